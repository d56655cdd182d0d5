//! A stage of the last release is converted, and a deployer releases a tag with nothing but its own key.

use std::fs;

use hive_tests::cluster::{Cluster, HOSTS};
use hive_tests::image::{Image, Images};
use hive_tests::swarm::patience;
use hive_tests::{Site, hive_program, said};

use crate::{released_cli, run};

const SERVICES: &str = "plugin: hive_services
services:
  web: {image: 'box:1', command: [sleep, 1d], stop_grace_period: 1s}
";

#[test]
#[ignore = "suite teams"]
fn a_released_stage_gets_a_deployer() {
    let (old, site, clone) = (released_cli(), Site::new(), Site::new());
    let (root, timeout) = (site.path(""), patience().as_secs().to_string());
    run(&old, &root, &["init", "released"]);
    fs::remove_dir_all(site.path("inventory")).unwrap();
    fs::rename(site.path("released/inventory"), site.path("inventory")).unwrap();
    site.edit("number_of_hosts: 3", "number_of_hosts: 1");
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    run(&old, &root, &["bake"]);
    run(&old, &root, &["run", "--no-wait"]);
    run(&old, &root, &["setup-hosts", "--timeout", &timeout]);

    let keys = tempfile::tempdir().unwrap();
    let [admin, deployer] = ["admin", "deployer"].map(|name| {
        run(
            "ssh-keygen",
            keys.path(),
            &["-q", "-t", "ed25519", "-N", "", "-f", name],
        );
        fs::read_to_string(keys.path().join(name).with_extension("pub")).unwrap()
    });
    let cluster = Cluster::of(site);
    let images = [("box:1", "one"), ("box:2", "two")].map(|(tag, version)| Image { tag, version });
    cluster.give(&Images::new(&images), &HOSTS[..1]);
    run(&old, &root, &["all", "-S", "build-networks"]);
    let operators = format!(
        "    keep_running_tag: [web]\n    operators:\n      alice: {{role: admin, keys: '{}'}}\n      \
         ci: {{role: deployer, services: web, keys: '{}'}}\n    number_of_hosts: 1",
        admin.trim(),
        deployer.trim()
    );
    let definition = cluster.path("inventory/hive.yml");
    let text = fs::read_to_string(&definition).unwrap();
    fs::write(
        &definition,
        text.replacen("    number_of_hosts: 1", &operators, 1),
    )
    .unwrap();

    let pull = || {
        run(
            "cp",
            &root,
            &[
                "-r",
                "inventory",
                "operators",
                clone.path("").to_str().unwrap(),
            ],
        )
    };
    let as_deployer = |arguments: &[&str]| {
        let mut command = clone.command(arguments);
        command
            .env("HIVE_IDENTITY", keys.path().join("deployer"))
            .output()
            .unwrap()
    };

    println!("== after an upgrade it releases, and `apply` keeps the tag");
    let hive = |arguments: &[&str]| run(hive_program(), &root, arguments);
    hive(&["lock", "--update"]);
    hive(&["apply", "--upgrade", "--yes"]);
    hive(&["operators", "sync"]);
    pull();
    let released = as_deployer(&["deploy", "web=2"]);
    assert!(released.status.success(), "{}", said(&released));
    hive(&["apply", "--yes"]);
    assert_eq!(
        cluster.sh(HOSTS[0], "docker service ls --format {{.Image}}"),
        "box:2"
    );
    assert!(cluster.ok(&["history"]).contains("ci  deploy"));
    let config = clone.path(".hive/private/ssh_config");
    let shell = std::process::Command::new("ssh")
        .arg("-F")
        .arg(config)
        .args([HOSTS[0], "id"])
        .output()
        .unwrap();
    assert!(
        said(&shell).contains("permission denied"),
        "{}",
        said(&shell)
    );
}
