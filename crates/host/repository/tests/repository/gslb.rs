//! `examples/gslb`, from its roles to DNS responses.

use std::fs;
use std::process::Command;

use crate::site::Site;
use crate::stage::{available, stdout};

#[test]
#[ignore = "suite repository"]
fn dns_stops_returning_a_host_whose_web_server_is_down() {
    if !available(&["sshd", "dig", "docker-registry"]) {
        return;
    }
    let ansible = match hive_testkit::venv(&["ansible==12.0.0"]) {
        Ok(directory) => directory.join("bin/ansible-playbook"),
        Err(reason) => return hive_testkit::skip(reason),
    };
    let site = Site::new();
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples/gslb");
    stdout(
        Command::new("cp")
            .current_dir(example)
            .args(["-r", "inventory", "roles"])
            .arg(site.path(""))
            .output()
            .unwrap(),
    );
    // Namespaces have neither DRBD nor a routing mesh.
    let path = site.path("inventory/services.yml");
    let adapt = |line: &str| match line.trim().split(':').next() {
        Some("drbd") => String::new(),
        Some("ports") => "    networks: [host]\n".into(),
        _ => format!("{line}\n"),
    };
    fs::write(
        &path,
        fs::read_to_string(&path)
            .unwrap()
            .lines()
            .map(adapt)
            .collect::<String>(),
    )
    .unwrap();
    let stage = site.start();
    site.hive(&format!("set ansible_playbook {}", ansible.display()));
    for phase in [
        "setup-hosts",
        "build-images",
        "deploy-services",
        "initialize-services",
    ] {
        site.hive(phase);
    }
    let server = stage
        .manager
        .sh("docker service ps dns -f desired-state=running --format '{{.Node}}'");
    let resolves_to = |addresses: &[String]| {
        let dig = format!("dig +short @{server}.test.example www.gslb.example | sort | xargs");
        stage
            .repository
            .wait_until(&format!("test \"$({dig})\" = '{}'", addresses.join(" ")));
    };
    resolves_to(&[stage.manager.address(), stage.worker.address()]);
    stage
        .manager
        .sh("docker service update -d --constraint-add node.role==manager web");
    resolves_to(&[stage.manager.address()]);

    site.hive("backup run");
    stage.repository.sh("dexec dns sh -c 'pdnsutil delete-zone gslb.example && pdns_control purge'; rm -r /var/lib/docker-registry/*");
    resolves_to(&[]);
    site.hive("backup restore -l dns,hive-registry --yes");
    resolves_to(&[stage.manager.address()]);
    assert!(site.hive("images ls").contains("image_dns"));
    assert!(site.hive("logs --history dns").contains("PowerDNS"));
}
