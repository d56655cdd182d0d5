//! `hive secret`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;

use crate::site::{Site, assert_has, json};

/// The name that the secret `token` would have in the swarm.
fn planned_name(site: &Site) -> String {
    let plan = json(&site.hive(&["plan", "--json", "--reveal"]));
    assert!(!plan.to_string().contains("hunter"), "{plan}");
    let mut changes = plan["plan"]["changes"].as_array().unwrap().iter();
    let secret = changes.find(|change| change["kind"] == "secret").unwrap();
    secret["name"].as_str().unwrap().to_owned()
}

#[test]
fn a_value_is_stored_encrypted_replaced_and_removed() {
    let site = Site::sample();
    site.services(
        "secrets: {token: {external: api}}\nservices:\n  web: {image: nginx, secrets: [token]}\n",
    );
    assert_has(
        &site.hive_reading(&["secret", "set", "api"], b"hunter2\n\xff"),
        &["exit 0"],
    );
    assert!(
        site.files()
            .values()
            .all(|content| !String::from_utf8_lossy(content).contains("hunter"))
    );
    assert_has(
        &site.hive(&["secret", "list"]),
        &["NAME  SOURCE\napi   supplied\n"],
    );
    let first = planned_name(&site);
    assert!(
        first.starts_with("token-") && first == planned_name(&site),
        "{first}"
    );

    site.hive_reading(&["secret", "set", "api"], b"hunter3");
    assert_ne!(planned_name(&site), first);

    assert_has(&site.hive(&["secret", "rm", "api"]), &["exit 2", "--yes"]);
    assert_has(&site.hive(&["secret", "rm", "api", "--yes"]), &["exit 0"]);
    assert_eq!(
        json(&site.hive(&["secret", "list", "--json"]))["secrets"],
        serde_json::json!([])
    );
    assert_has(
        &site.hive(&["secret", "rm", "api", "--yes"]),
        &["exit 2", "no supplied secret `api`"],
    );
    assert_eq!(planned_name(&site), "api");
}

#[test]
fn bad_input_leaves_the_store_unchanged() {
    let site = Site::sample();
    site.hive_reading(&["secret", "set", "api"], b"old");
    let before = site.files();
    for (name, value, expected) in [
        ("api", &b""[..], "is empty"),
        ("api", &vec![b'x'; 500 * 1024], "too large"),
        ("../api", b"x", "invalid secret name"),
        ("api=hunter2", b"x", "invalid secret name"),
    ] {
        let output = site.hive_reading(&["secret", "set", name], value);
        assert!(
            output.contains(expected)
                && !output.contains("hunter")
                && !output.starts_with("exit 0"),
            "{output}"
        );
    }
    assert_eq!(site.files(), before);

    fs::remove_file(site.path(".hive/private/secrets.key")).unwrap();
    assert_has(
        &site.hive_reading(&["secret", "set", "other"], b"x"),
        &["exit 1", "restore the key"],
    );
    assert_has(&site.hive(&["secret", "list"]), &["exit 0", "api"]);
}

#[test]
fn a_value_in_an_argument_is_refused_and_not_repeated() {
    for value in ["hunter2", "--hunter2", "-hunter2"] {
        let output = Site::sample().hive(&["secret", "set", "api", value]);
        assert!(!output.contains("unter2"), "{output}");
        assert_has(&output, &["exit 2", "standard input"]);
    }
}

#[test]
fn the_operators_own_files_need_no_key_and_are_not_to_be_deleted() {
    let site = Site::sample();
    site.write("secrets/private/.gitkeep", "");
    site.write("secrets/private/db", "own");
    site.services("secrets: {db: {file: secrets/private/db}}\nservices: {}\n");
    assert_has(&site.hive(&["plan"]), &["exit 100", "create secret db"]);
    assert_has(
        &site.hive_reading(&["secret", "set", "api", "-s", "private"], b"x"),
        &["exit 0"],
    );
    site.services("secrets: {db: {generate: {length: 20}}}\nservices: {}\n");
    let output = site.hive(&["plan"]);
    assert!(
        output.contains("your own file") && !output.contains("delete"),
        "{output}"
    );
}

#[test]
fn the_prompt_stores_a_paste_exactly_or_refuses_it() {
    const PASTE: &str = "import os, pty, sys
pid, terminal = pty.fork()
if not pid: os.execv(sys.argv[1], [sys.argv[1], 'secret', 'set', 'api'])
output = b''
while b'Value of api: ' not in output: output += os.read(terminal, 999)
os.write(terminal, sys.argv[2].encode())
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))";
    let site = Site::sample();
    site.services("secrets: {token: {external: api}}\nservices: {}\n");
    let paste = |text: &str| {
        let mut python = std::process::Command::new("python3");
        python.args(["-c", PASTE, env!("CARGO_BIN_EXE_hive"), text]);
        python.current_dir(site.path("")).status().unwrap().code()
    };
    site.hive_reading(&["secret", "set", "api"], b"hunter2");
    let piped = planned_name(&site);
    for text in [
        "first\nsecond\n",
        "first\nsecond",
        &format!("{}\n", "x".repeat(6000)),
    ] {
        assert_eq!(paste(text), Some(1));
    }
    assert_eq!(planned_name(&site), piped);
    site.hive_reading(&["secret", "set", "api"], b"other");
    assert_eq!(paste("hunter2\n"), Some(0));
    assert_eq!(planned_name(&site), piped);
}
