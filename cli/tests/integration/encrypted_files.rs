//! Files in the encrypted store, and stored values in the inventory.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::git::shell;
use crate::init::assert_strictly_valid;
use crate::site::{Site, assert_has};

const COMPOSE: &str = "services:
  web:
    image: web
    environment: {ADMIN_PASSWORD: '${ADMIN_PASSWORD:-changeme}'}
    env_file: [{path: web.env, required: false}]
    secrets: [key]
    volumes: ['./tls:/tls:ro']
secrets: {key: {file: key.txt}}
";
const COMMIT: &str = "git add -A; git -c user.name=a -c user.email=a@a.example commit -qm commit";

fn committed_site() -> Site {
    let site = Site::empty();
    for (path, text) in [
        ("compose.yml", COMPOSE),
        (".env", "ADMIN_PASSWORD=hunter1\n"),
        ("web.env", "OTHER=hunter2\n"),
        ("key.txt", "hunter3"),
        ("tls/key.pem", "-----BEGIN PRIVATE KEY-----\nhunter4"),
    ] {
        site.write(&format!("app/{path}"), text);
    }
    let output = site.hive(&[
        "init",
        "shop",
        "--servers",
        "192.168.10.11",
        "--compose",
        "app",
    ]);
    assert!(
        output.starts_with("exit 0") && !output.contains("hunter"),
        "{output}"
    );
    shell(&site, &format!("cd shop; git init -q; {COMMIT}"));
    site
}

fn plan(site: &Site, directory: &str, stage: &str) -> String {
    site.hive_in(&site.path(directory), &["-s", stage, "plan", "--reveal"])
}

#[test]
fn a_clone_deploys_the_same_values_or_stops() {
    let site = committed_site();
    assert_strictly_valid(&site, "shop");
    assert_eq!(
        shell(&site, "grep -r hunter shop; git clone -q shop clone"),
        ""
    );
    let original = plan(&site, "shop", "private");
    assert_has(
        &original,
        &[
            "ADMIN_PASSWORD: hunter1",
            "OTHER: hunter2",
            "secrets./tls/key.pem",
        ],
    );
    let is_refused = |cause: &str| {
        let output = plan(&site, "clone", "private");
        assert_has(&output, &["exit 1\n", cause]);
        assert!(!output.contains("ADMIN_PASSWORD: "), "{output}");
        output
    };
    is_refused("is missing");
    shell(&site, "cp -a shop/.hive clone");
    assert_eq!(
        plan(&site, "clone", "private").replace("clone", "shop"),
        original
    );

    // Neither an optional file nor clear text at its path is a fallback.
    shell(
        &site,
        "cd clone; rm secrets/private/_files/*web*; echo OTHER=local >apps/shop/web.env",
    );
    let refusal = is_refused("has no version of it");
    let advice = refusal
        .split('`')
        .find(|part| part.starts_with("hive "))
        .unwrap();
    shell(
        &site,
        &format!("cd clone; EDITOR='echo OTHER=new >' {advice}"),
    );
    assert_has(&plan(&site, "clone", "private"), &["OTHER: new"]);
}

#[test]
fn an_edit_changes_one_stage_and_survives_a_new_key() {
    let site = committed_site();
    let edit = |editor: &str, file: &str| {
        shell(
            &site,
            &format!(
                "cd shop; EDITOR='{editor}' hive -s production secret edit {file} 2>&1; echo status $?"
            ),
        )
    };
    let before = site.files();
    for (editor, file, expected) in [
        ("false", "apps/shop/.env", "was not changed"),
        ("true", "./apps/shop/.env", "is unchanged"),
        ("true", "", "name the file to edit"),
        ("true", "../.env", "not a file of the site"),
        (
            "true",
            "apps/shop/compose.yml",
            "`hive secret encrypt apps/shop/compose.yml`",
        ),
    ] {
        assert_has(&edit(editor, file), &[expected]);
        assert_eq!(site.files(), before, "{expected}");
    }
    assert_has(
        &edit("sed -i s/hunter1/hunter5/", "apps/shop/.env"),
        &["status 0"],
    );
    assert_eq!(shell(&site, "grep -r hunter shop; true"), "");
    shell(
        &site,
        "cd shop; hive -s production keys rotate secrets; rm .hive/production/secrets.key.retired",
    );
    assert_has(
        &plan(&site, "shop", "production"),
        &["ADMIN_PASSWORD: hunter5"],
    );
    assert_has(
        &plan(&site, "shop", "private"),
        &["ADMIN_PASSWORD: hunter1"],
    );
    assert_has(
        &shell(&site, "cd shop; hive secret list"),
        &["apps/shop/.env", "file"],
    );

    // Clear text does not overwrite the stage's own values.
    let again = shell(
        &site,
        "cd shop; cp ../app/.env apps/shop; hive secret encrypt apps/shop/.env 2>&1; true",
    );
    assert_has(&again, &["stage production already has another version"]);
    assert_has(
        &plan(&site, "shop", "production"),
        &["ADMIN_PASSWORD: hunter5"],
    );
}

#[test]
fn a_site_of_release_0_5_0_is_reported_until_one_command_converts_it() {
    let site = Site::empty();
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/site-0.5.0");
    shell(
        &site,
        &format!("cp -r {fixture} shop; cd shop; git init -q; {COMMIT}"),
    );
    let warning = "apps/shop/.env has a password in clear text";
    let check = site.hive_in(&site.path("shop"), &["check"]);
    assert_has(
        &check,
        &["exit 0", warning, "apps/shop/key.txt has a password"],
    );
    let changes = |output: &str| {
        let (changes, _) = output.split_once("--- err").unwrap();
        // The names of secrets follow the stage's key, which the conversion creates.
        Vec::from_iter(
            changes
                .lines()
                .filter(|line| !line.contains("shop_key-"))
                .map(str::to_owned),
        )
    };
    let before = plan(&site, "shop", "production");
    assert_has(
        &before,
        &["exit 100", "DB_PASSWORD: dummy-password", warning],
    );

    let advice = check
        .split('`')
        .find(|part| part.starts_with("hive "))
        .unwrap();
    assert_has(
        &shell(&site, &format!("cd shop; {advice} 2>&1; {COMMIT}")),
        &["Git's history still has"],
    );
    assert_eq!(shell(&site, "cd shop; git grep dummy; true"), "");
    assert_strictly_valid(&site, "shop");
    assert_eq!(
        changes(&plan(&site, "shop", "production")),
        changes(&before)
    );
    assert_has(
        &shell(&site, &format!("cd shop; {advice} 2>&1")),
        &["No stack has"],
    );
}

#[test]
fn a_committed_password_of_the_application_is_reported_until_the_stage_has_another() {
    let site = Site::empty();
    site.write(
        "app/compose.yml",
        "services: {web: {image: web, env_file: .env}}",
    );
    site.write("app/.env", "API_KEY=shared\n");
    shell(&site, &format!("cd app; git init -q; {COMMIT}"));
    let output = shell(&site, "cd app; hive init --compose . 2>&1");
    assert_has(
        &output,
        &[
            "has a password of stage private",
            "`hive -s private secret edit .env`",
        ],
    );
    shell(
        &site,
        "cd app; EDITOR='sed -i s/shared/own/' hive -s private secret edit .env",
    );
    assert_strictly_valid(&site, "app");
}

#[test]
fn the_inventory_reads_a_stored_value() {
    let site = Site::sample();
    site.services(
        "services: {web: {image: web, environment: {A: \"{{ lookup('secret', 'a') }}!\"}}}",
    );
    assert_has(
        &site.hive(&["check"]),
        &["exit 1\n", "`hive -s private secret set a`"],
    );
    assert_has(
        &site.hive_reading(&["-s", "private", "secret", "set", "a"], b"hunter2\n"),
        &["exit 0"],
    );
    assert_has(&site.hive(&["plan", "--reveal"]), &["A: hunter2!"]);
}

#[test]
fn no_second_key_is_created_for_a_stage_whose_operators_share_one() {
    let site = Site::empty();
    let key = shell(
        &site,
        "ssh-keygen -q -t ed25519 -N '' -f key; cut -d' ' -f1,2 key.pub",
    );
    let stage =
        "provider: prepared, cidr: 10.9.0.0/24, number_of_hosts: 1, separate_repository: false";
    let operators = format!(
        "operators: {{alice: {{role: admin, keys: {}}}}}",
        key.trim()
    );
    let stages = format!("stages:\n  private: {{{stage}}}\n  production: {{{stage}, {operators}}}");
    site.write(
        "inventory/hive.yml",
        &format!("plugin: hive_inventory\nname: example\n{stages}"),
    );
    site.write("app.ini", "password = a");
    let run = |script: &str| {
        shell(
            &site,
            &format!("export HIVE_IDENTITY=$PWD/key; ({script}) 2>&1; echo status $?"),
        )
    };
    let shared = run(
        "echo a | hive -s production secret set a && hive -s production seed hive0 --disk seed.raw &&
        unshare -rn hive -s production operators sync && mv .hive/production/secrets.key . && rm -r .hive",
    );
    assert_has(&shared, &["status 0"]);

    let refusal = run("hive secret encrypt app.ini");
    assert_has(&refusal, &["lacks the key of stage production", "status 1"]);
    let advice = refusal.split('`').nth(1).unwrap();
    let script = format!(
        "{advice}; hive secret encrypt app.ini && cmp secrets.key .hive/production/secrets.key"
    );
    assert_has(
        &run(&script),
        &["Encrypted app.ini for private, production", "status 0"],
    );
}
