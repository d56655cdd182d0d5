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
