//! A stage's defaults expose no port, key or traffic, and lose no manager or backup. Each test follows the printed advice.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use hive_builder::site_layer::{self, LayerFile};
use hive_site::{SourceFile, StageName};

use crate::git::shell;
use crate::site::{Site, assert_has, json};

const THREE: &str = "provider: prepared, cidr: 192.168.10.0/24, separate_repository: false, \
    ip_address_list: [192.168.10.11, 192.168.10.12, 192.168.10.13]";
const PUBLIC: &str = "provider: prepared, cidr: 203.0.113.0/24, separate_repository: false, \
    ip_address_list: [203.0.113.4, 203.0.113.77, 203.0.113.201]";
const CLEAN: &[&str] = &["exit 0", "\n0 errors, 0 warnings"];

fn definition(stage: &str) -> String {
    format!("plugin: hive_inventory\nname: example\nstages:\n  private: {{{stage}}}\n")
}

fn site(stage: &str) -> Site {
    let site = Site::empty();
    site.write("inventory/hive.yml", &definition(stage));
    site
}

/// Pretends that the stage has been set up.
fn running(stage: &str) -> Site {
    let site = site(stage);
    assert_has(&site.hive(&["seed", "--all"]), &["exit 0"]);
    let swarm = r#"{"version": 1, "known": {"epoch": 0, "cluster": "c"}}"#;
    site.write(".hive/private/swarm.json", swarm);
    site
}

/// The texts in backticks of the first hint.
fn advice(output: &str) -> Vec<String> {
    let (_, hint) = (output.split_once("help: "))
        .or(output.split_once("hint: "))
        .expect(output);
    let quoted = hint.lines().next().unwrap().split('`').skip(1).step_by(2);
    quoted.map(str::to_owned).collect()
}

/// Asserts that the commands that apply a site refuse it with `message`, and that others work. Returns the advice.
#[track_caller]
fn refused(site: &Site, message: &str) -> Vec<String> {
    let before = site.files();
    for command in [&["plan"][..], &["apply", "--yes"], &["all"]] {
        assert_has(&site.hive(command), &["exit 1", message]);
    }
    assert!(site.files() == before, "a refused command wrote files");
    assert_has(&site.hive(&["list-hosts"]), &["exit 0"]);
    assert!(!site.hive(&["status"]).contains(message));
    let output = site.hive(&["check"]);
    assert_has(&output, &["exit 1", message]);
    advice(output.split_once(message).unwrap().1)
}

/// The files that the stage's settings put into its image.
fn layer(stage: &str) -> Vec<LayerFile> {
    let (path, text) = ("inventory/hive.yml".into(), definition(stage));
    let site = hive_site::parse(&[SourceFile { path, text }]).unwrap().site;
    let stage = &site.stages[&StageName::Private];
    let mut files = site_layer::render("example", "private", &stage.settings, None).unwrap();
    files.extend(site_layer::options::render(
        &stage.options,
        Default::default(),
    ));
    files
}

fn firewall(stage: &str) -> String {
    let rules = layer(stage).into_iter();
    let rules = rules.filter(|file| file.path.ends_with("30-site.nft"));
    String::from_iter(rules.map(|file| String::from_utf8(file.content).unwrap()))
}

#[test]
fn a_port_that_is_bound_to_an_address_is_not_published_to_everybody() {
    let site = site(THREE);
    let define = |port: &str| {
        let text = format!("services: {{db: {{image: 'postgres:17', ports: [{port}]}}}}");
        site.write("compose.yml", &text);
    };
    for port in [
        "'127.0.0.1:5432:5432'",
        "'[::1]:5432:5432'",
        "'192.168.10.11::5432'",
        "{target: 5432, published: 5432, host_ip: 127.0.0.1}",
    ] {
        define(port);
        assert_has(
            &site.hive(&["stack", "deploy", "compose.yml", "shop", "--detach"]),
            &[
                "exit 1",
                "is bound to",
                "compose.yml:1",
                "`hive forward`",
                "remove the address",
            ],
        );
    }
    for port in [
        "'5432:5432'",
        "'0.0.0.0:5432:5432'",
        "{target: 5432, host_ip: '::'}",
    ] {
        define(port);
        let output = site.hive(&["stack", "config", "compose.yml"]);
        assert!(
            output.starts_with("exit 0") && !output.contains("warning"),
            "{output}"
        );
    }
}

#[test]
fn a_high_port_is_private_and_one_that_the_site_chose_needs_a_decision() {
    const DROP: &str = "proto-dst >= 10000 drop";
    let site = site(THREE);
    site.services("services: {db: {image: db, ports: ['5432', '8080:80']}}");
    assert_has(&site.hive(&["check"]), CLEAN);
    assert_has(&firewall(THREE), &[DROP]);
    // The forwarded ports of local VMs stay open to the operator's machine.
    assert_has(
        &firewall("provider: vagrant, cidr: 192.168.10.0/24"),
        &["saddr 10.0.2.2/32 return", DROP],
    );

    site.write(
        "compose.yml",
        "services: {game: {image: game, ports: ['25565:25565/udp']}}",
    );
    for services in [
        "services: {game: {image: game, ports: ['25565:25565/udp']}}",
        "stacks: {play: {file: compose.yml}}",
    ] {
        site.write("inventory/hive.yml", &definition(THREE));
        site.services(services);
        let lines = refused(&site, "does not state whether 25565/udp of");
        assert_eq!(lines.len(), 2);
        for (line, is_open) in lines.iter().zip([true, false]) {
            let stage = format!("{THREE}, {line}");
            site.write("inventory/hive.yml", &definition(&stage));
            assert_has(&site.hive(&["check"]), CLEAN);
            assert_eq!(firewall(&stage).contains("proto-dst 25565 return"), is_open);
        }
    }
}

#[test]
fn public_addresses_are_neither_trusted_nor_sent_in_clear_text_by_default() {
    let site = site(PUBLIC);
    let seed = || site.hive(&["seed", "p-hive0", "--stdout"]);
    let lines = refused(&site, "every machine in it would be trusted");
    assert_has(&seed(), &["exit 1", &lines[0]]);
    let define = |keys: &str| {
        let stage = format!("{PUBLIC}, {keys}");
        site.write("inventory/hive.yml", &definition(&stage));
        firewall(&stage).contains("saddr 203.0.113.0/24 return")
    };

    assert!(!define(&lines[..2].join(", ")));
    assert_has(&site.hive(&["check"]), CLEAN);
    assert_has(&seed(), &["exit 0", "wireguard"]);
    assert!(define(&lines[2]));
    assert_has(&site.hive(&["check"]), CLEAN);

    define(&lines[0]);
    for line in refused(&site, "clear text between public addresses") {
        define(&format!("{}, {line}", lines[0]));
        assert_has(&site.hive(&["check"]), CLEAN);
    }
}

#[test]
fn three_servers_do_not_get_one_manager_by_default() {
    let stage = THREE.replace("separate_repository: false, ", "");
    let site = site(&stage);
    let lines = refused(&site, "would have one manager");
    assert_has(&site.hive(&["seed", "--all"]), &["exit 1", &lines[0]]);
    for (line, nodes) in lines.iter().zip([3, 2]) {
        site.write(
            "inventory/hive.yml",
            &definition(&format!("{stage}, {line}")),
        );
        assert_has(&site.hive(&["check"]), CLEAN);
        let inventory = json(&site.hive(&["inventory"]));
        assert_eq!(inventory["hives"]["hosts"].as_array().unwrap().len(), nodes);
    }
}

#[test]
fn a_request_for_encrypted_disks_is_not_ignored() {
    let site = site(&format!("{THREE}, mirrored_disk_encrypted: true"));
    let lines = refused(&site, "would not be encrypted");
    site.edit(&format!("{}: true", lines[0]), &lines[1]);
    assert_has(&site.hive(&["check"]), CLEAN);
}

#[test]
fn the_repository_role_moves_only_if_the_stage_names_its_host() {
    const LAST: &str = ", 192.168.10.13";
    let repository =
        |site: &Site| json(&site.hive(&["inventory"]))["repository"]["hosts"][0].clone();
    let site = running(THREE);
    site.edit(LAST, &format!("{LAST}, 192.168.10.14"));
    let lines = refused(
        &site,
        "would move to p-hive3, without the registry, backups and logs on p-hive2",
    );
    assert_has(&site.hive(&["seed", "p-hive3"]), &["exit 1", &lines[0]]);
    site.edit("provider", &format!("{}, provider", lines[0]));
    assert_has(&site.hive(&["seed", "p-hive3"]), &["exit 0"]);
    assert_eq!(repository(&site), "p-hive2.example");
    // Without the line again, the new host has keys, but has never had the role.
    site.edit(&format!("{}, ", lines[0]), "");
    refused(&site, "would move to p-hive3");

    let site = running(THREE);
    site.edit(LAST, "");
    let lines = refused(&site, "would move to p-hive1");
    site.edit("provider", &format!("{}, provider", lines[0]));
    assert_has(&site.hive(&["check"]), CLEAN);
}

#[test]
fn another_host_leaves_the_image_as_it_is() {
    for three in [
        THREE.to_owned(),
        THREE.replace("cidr: 192.168.10.0/24, ", ""),
    ] {
        assert_eq!(
            layer(&three),
            layer(&three.replace("10.13", "10.13, 192.168.10.14"))
        );
    }
}

#[test]
fn git_sees_no_file_with_a_seed() {
    let site = site(THREE);
    let hive = env!("CARGO_BIN_EXE_hive");
    // The site becomes a repository only afterwards.
    site.write(".gitignore", "no final newline");
    for _ in 0..2 {
        shell(
            &site,
            &format!("rm -f first.img; '{hive}' seed p-hive0 --disk first.img"),
        );
    }
    crate::seed::support::golden(&site.path("copy.img"));
    shell(
        &site,
        &format!(
            "set -e; git init -q; mkdir media; ln -s copy.img link
        '{hive}' seed p-hive0 --disk 'media/[a] *#!.img '.img; '{hive}' seed --all --into link
        '{hive}' seed p-hive0 --stdout >seed.json; git add -A"
        ),
    );
    assert_eq!(
        shell(&site, "git ls-files | xargs"),
        ".gitignore inventory/hive.yml link media/.gitignore\n"
    );
    assert_eq!(
        shell(&site, "cat .gitignore"),
        "no final newline\n/first.img\n/copy.img\n/seed.json\n"
    );

    crate::seed::support::golden(&site.path("tracked.img"));
    shell(&site, "git add tracked.img");
    let seed = || site.hive(&["seed", "p-hive0", "--into", "tracked.img"]);
    let output = seed();
    assert_has(&output, &["exit 1", "Git tracks tracked.img"]);
    shell(
        &site,
        &format!("git diff --quiet tracked.img && {}", advice(&output)[0]),
    );
    assert_has(&seed(), &["exit 0"]);
    assert!(!shell(&site, "git add -An").contains("tracked"));
}

#[test]
fn no_key_is_created_in_a_directory_that_git_would_add() {
    let site = site(THREE);
    shell(&site, "git init -q; mkdir keys; touch keys/mine");
    let seed = || site.hive(&["seed", "p-hive0", "--context-dir", "keys"]);
    let output = seed();
    assert_has(&output, &["exit 1", "Git would add the private keys"]);
    shell(&site, &advice(&output)[0].replace("[SITE]", "."));
    assert_has(&seed(), &["exit 0"]);
    assert!(!shell(&site, "git add -An").contains("keys"));
}

#[test]
fn a_merge_conflict_in_the_lock_is_to_be_resolved() {
    let site = site(THREE);
    site.write(
        "hive.lock",
        "version = 1\n<<<<<<< ours\n=======\n>>>>>>> theirs\n",
    );
    let output = site.hive(&["check"]);
    assert_has(&output, &["exit 1", "merge conflict at line 2; resolve it"]);
    assert!(!output.contains("remove"), "{output}");
}

#[test]
fn the_last_service_can_be_deleted_from_its_file() {
    let site = site(THREE);
    for rest in ["", "stacks:\n", "services:\n"] {
        site.services(rest);
        assert_has(&site.hive(&["check"]), CLEAN);
    }
}

#[test]
fn a_plan_names_the_backups_that_it_ends() {
    let site = site(THREE);
    site.hive(&["seed", "--all"]);
    let deployed = serde_json::json!({
        "scripts": {"db": [{"name": "shop", "ext": "sql", "backup_command": "dump"}]},
        "restic": {"repository": "sftp:u@h:2222/backups", "password": "x"},
    });
    site.write(".hive/private/repository.json", &deployed.to_string());
    site.services("services: {db: {image: db, volumes: [{source: data, target: /d, type: volume, drbd: {fstype: xfs, size: 1G}}]}}");
    let plan = |variables: &str| {
        site.write("inventory/group_vars/all.yml", variables);
        site.hive(&["plan"])
    };
    assert_has(
        &plan("hive_backup_volumes: []"),
        &[
            "! ENDS the backup shop of service db",
            "! volume data gets NO backups",
            "! ENDS the off-site copy;",
        ],
    );
    // That address is an error only for a stage that has no backups there.
    let restic = |address| format!("hive_backup_restic: {{repository: '{address}', password: x}}");
    let kept = plan(&restic("sftp:u@h:2222/backups"));
    assert!(
        kept.contains("exit 100") && !kept.contains("off-site") && !kept.contains("NO backups"),
        "{kept}"
    );
    assert_has(
        &plan(&restic("sftp:u@h:2223/backups")),
        &["exit 1", "sftp://USER@HOST:PORT//PATH"],
    );
    for address in ["sftp://u@h:2223//backups", "sftp:u@h:./2223/backups"] {
        assert_has(
            &plan(&restic(address)),
            &["exit 100", "ENDS the off-site copy at its current address"],
        );
    }
    assert_has(
        &plan("hive_backup_volumes: [dta]"),
        &["exit 1", "`data` would have no backup"],
    );
    assert_has(
        &plan("hive_backup_volumes: [dta]\nhive_backup_ignore: [data]"),
        &["exit 100"],
    );
}

#[test]
fn a_constraint_on_the_zone_is_checked() {
    let site = site(&format!(
        "{THREE}, machines: {{p-hive0: {{zone: a}}, p-hive1: {{zone: b}}}}"
    ));
    for (zone, expected) in [("b", "0 warnings"), ("c", "can run on no host")] {
        site.services(&format!("services: {{web: {{image: web, placement: {{constraints: [node.labels.zone == {zone}]}}}}}}"));
        assert_has(&site.hive(&["check"]), &[expected]);
    }
}
