//! Files and values that the real ansible-vault encrypted (formats 1.1 and 1.2).

#![allow(clippy::unwrap_used)]

use crate::site;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use site::Site;

const FILE: &str = include_str!("../roles/site/inventory/group_vars/all/file.yml");
const VALUE: &str = include_str!("../roles/site/inventory/group_vars/all/inline.yml");

/// The evaluated variables of a host, or the error.
fn evaluate(file: &str, password: Option<&str>) -> String {
    let site = Site::sample();
    fs::create_dir_all(site.path("inventory/group_vars")).unwrap();
    fs::write(site.path("inventory/group_vars/hives.yml"), file).unwrap();
    let lookup = "read: \"{{ lookup('file', 'inventory/group_vars/hives.yml') }}\"\n";
    fs::write(
        site.path("inventory/group_vars/servers.yml"),
        [VALUE, lookup].concat(),
    )
    .unwrap();
    if let Some(password) = password {
        fs::write(site.path("password"), password).unwrap();
        let mode = if password.starts_with("#!") {
            0o700
        } else {
            0o600
        };
        fs::set_permissions(site.path("password"), Permissions::from_mode(mode)).unwrap();
        site.hive(&["set", "vault_password_file", "password"]);
    }
    site.hive(&["inventory", "--evaluated", "--host", "p-hive0.hive.example"])
}

#[test]
fn files_values_and_lookups_are_decrypted() {
    let windows = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
    for (file, password) in [
        (FILE, "test password"),
        (&windows, "test password\r\n"),
        (FILE, "#!/bin/sh\necho test password"),
    ] {
        let text = evaluate(file, Some(password));
        for value in [
            "\"from-file\"",
            "\"from-value\"",
            "\"file_secret: from-file\"",
        ] {
            assert!(text.contains(value), "{text}");
        }
    }
}

#[test]
fn errors_name_the_file_and_the_cause() {
    for (file, password, cause) in [
        (FILE, None, "no vault password is set"),
        (FILE, Some("other"), "the password is wrong"),
        (FILE, Some("#!/bin/sh\nexit 3"), "the script failed"),
        (&FILE[..100], Some("test password"), "damaged"),
        (&format!("{FILE}3030"), Some("test password"), "altered"),
    ] {
        let text = evaluate(file, password);
        assert!(
            text.starts_with("exit 1") && text.contains("hives.yml:1") && text.contains(cause),
            "{text}"
        );
    }
}

/// Of the two files below: `api_key: *STARRED-SECRET`, and `db_password` given twice.
const PASSWORD: &str = "diagnostics";
const BROKEN: &str = include_str!("../vault/broken.yml");
const DUPLICATE: &str = include_str!("../vault/duplicate.yml");

#[test]
fn diagnostics_do_not_quote_decrypted_text() {
    for (file, place) in [(BROKEN, "hives.yml:1:10"), (DUPLICATE, "hives.yml:2:1")] {
        let site = Site::sample();
        fs::create_dir_all(site.path("inventory/group_vars")).unwrap();
        fs::write(site.path("inventory/group_vars/hives.yml"), file).unwrap();
        fs::write(site.path("password"), PASSWORD).unwrap();
        site.hive(&["set", "vault_password_file", "password"]);
        let text = site.hive(&["list-hosts"]);
        assert!(text.contains(place) && !text.contains("SECRET"), "{text}");
    }
}

#[test]
fn errors_do_not_quote_a_decrypted_value_or_a_stored_credential() {
    let site = Site::sample();
    fs::create_dir_all(site.path("inventory/group_vars")).unwrap();
    let variables = format!("{VALUE}hive_safe_sshd_port: \"{{{{ inline_secret }}}}\"\n");
    fs::write(site.path("inventory/group_vars/all.yml"), variables).unwrap();
    fs::write(site.path("password"), "test password").unwrap();
    site.hive(&["set", "vault_password_file", "password"]);
    let text = site.hive(&["bake", "--plan"]);
    assert!(
        text.contains("hive_safe_sshd_port") && !text.contains("from-value"),
        "{text}"
    );

    for stored in [
        "azure_secret: SECRET\n",
        "azure_secret:\n  global: *SECRET\n",
    ] {
        fs::write(site.path(".hive/persistents.yml"), stored).unwrap();
        let text = site.hive(&["list-hosts"]);
        assert!(
            text.contains("at line ") && !text.contains("SECRET"),
            "{text}"
        );
    }
}

/// A site with two stages and these files. A file that starts with `#!` or is named `executable` may be run.
fn site_with(files: &[(&str, &str)]) -> Site {
    let site = Site::empty();
    let inventory = "plugin: hive_inventory\nname: example\nstages:\n  private: {provider: prepared, cidr: 192.0.2.0/24, owns_cidr: true}\n  \
        production: {provider: prepared, cidr: 198.51.100.0/24, owns_cidr: true}";
    for (name, text) in [("inventory/hive.yml", inventory)].iter().chain(files) {
        fs::create_dir_all(site.path(name).parent().unwrap()).unwrap();
        fs::write(site.path(name), text).unwrap();
        if text.starts_with("#!") || *name == "executable" {
            fs::set_permissions(site.path(name), Permissions::from_mode(0o700)).unwrap();
        }
    }
    site
}

#[test]
fn the_password_of_another_stage_is_not_needed() {
    for name in [
        "group_vars/production.yml",
        "host_vars/hive0.example/vault.yml",
    ] {
        let site = site_with(&[(&format!("inventory/{name}"), FILE)]);
        let output = site.hive(&["-s", "private", "list-hosts"]);
        assert!(
            output.starts_with("exit 0") && output.contains("p-hive0"),
            "{output}"
        );
        let output = site.hive(&["-s", "production", "list-hosts"]);
        assert!(
            output.starts_with("exit 1") && output.contains(name),
            "{output}"
        );
    }
}

#[test]
fn password_sources_work_as_in_ansible() {
    let site = site_with(&[
        ("inventory/group_vars/all.yml", FILE),
        (
            "inventory/group_vars/servers.yml",
            "read: \"{{ lookup('unvault', 'inventory/group_vars/all.yml') }}\"",
        ),
        ("password", "test password"),
        ("executable", "test password"),
        ("ask", "#!/bin/sh\nread -r answer; echo \"$answer\""),
        (
            "etc/ansible.cfg",
            "[defaults]\nvault_password_file = ../password ; comment",
        ),
    ]);
    let decrypted = r#""file_secret: from-file\n""#;
    for (prefix, expected) in [
        (
            "ANSIBLE_VAULT_IDENTITY_LIST=a@absent,b@password",
            &["warning: the password file absent", decrypted][..],
        ),
        (
            "echo test password | ANSIBLE_VAULT_PASSWORD_FILE=ask",
            &[decrypted],
        ),
        ("ANSIBLE_CONFIG=etc/ansible.cfg", &[decrypted]),
        ("ANSIBLE_VAULT_PASSWORD_FILE=executable", &["chmod -x"]),
        (
            "chmod -x executable; ANSIBLE_VAULT_PASSWORD_FILE=executable",
            &[decrypted],
        ),
    ] {
        let script = format!("{prefix} \"$0\" inventory --evaluated --host p-hive0.example 2>&1");
        let output = std::process::Command::new("sh")
            .args(["-c", &script, env!("CARGO_BIN_EXE_hive")])
            .current_dir(site.path(""))
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(
            expected.iter().all(|part| text.contains(part)),
            "{prefix}: {text}"
        );
    }
}

#[test]
fn an_encrypted_file_of_a_secret_is_deployed_decrypted() {
    let site = Site::sample();
    site.write("key", FILE);
    site.write(
        "compose.yml",
        "services: {a: {image: a}}\nsecrets: {key: {file: key}}",
    );
    site.services("secrets: {key: {file: key}}\nservices: {}\n");
    site::assert_has(&site.hive(&["check"]), &["exit 0", "no vault password"]);
    for command in [&["plan"][..], &["stack", "config", "compose.yml"]] {
        site::assert_has(&site.hive(command), &["exit 1", "no vault password"]);
    }
    site.write("password", "test password");
    site.hive(&["set", "vault_password_file", "password"]);
    site::assert_has(&site.hive(&["stack", "config", "compose.yml"]), &["exit 0"]);
    // With a stored key, the planned name follows only the content.
    site.hive_reading(&["secret", "set", "other"], b"x");
    let encrypted = site.hive(&["plan"]);
    site::assert_has(&encrypted, &["create secret key-"]);
    site.write("key", "file_secret: from-file\n");
    assert_eq!(site.hive(&["plan"]), encrypted);
}

/// The two files end in `password:hunter2}` and `password: abc,hunter2}`.
#[test]
fn a_password_that_a_typo_made_a_key_is_not_quoted() {
    let site = Site::sample();
    site.write("password", "test password");
    site.hive(&["set", "vault_password_file", "password"]);
    for file in [
        include_str!("../vault/no_space.yml"),
        include_str!("../vault/comma.yml"),
    ] {
        site.write("inventory/group_vars/all.yml", file);
        let output = site.hive(&["check"]);
        site::assert_has(&output, &["exit 1", "unknown key `(hidden)`", "all.yml:2"]);
        assert!(!output.contains("hunter"), "{output}");
    }
}
