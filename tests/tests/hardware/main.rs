//! One host with the generic kernel, on unusual hardware.

#![allow(clippy::unwrap_used, reason = "tests")]

mod console;
mod generic;

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use hive_inventory::node::NodeStatus;
use hive_tests::{Site, said};

/// A baked site with one host at 10.0.2.15, and a copy of its image.
fn baked(image: &str) -> (Site, PathBuf) {
    let site = Site::new();
    let definition = format!(
        "plugin: hive_inventory\nname: hive.example\nimage: {image}\nfirewall: {{published_ports: below-10000}}\nstages:\n  private: \
         {{provider: prepared, cidr: 10.0.2.0/24, ip_address_list: [10.0.2.15], number_of_hosts: 1, separate_repository: false, mirrored_disk_size: 2}}\n"
    );
    fs::write(site.path("inventory/hive.yml"), definition).unwrap();
    site.ok(&["bake"]);
    let disk = site.path("disk.raw");
    fs::copy(site.images().join("hive.raw"), &disk).unwrap();
    (site, disk)
}

/// A root shell on the host.
struct Shell<'a>(&'a Site, SocketAddr);

impl Shell<'_> {
    fn run(&self, script: &str) -> Result<String, String> {
        let output = Command::new("ssh")
            .args([
                "-oBatchMode=yes",
                "-oStrictHostKeyChecking=no",
                "-oUserKnownHostsFile=/dev/null",
                "-oConnectTimeout=30",
                "-oLogLevel=ERROR",
                "-i",
            ])
            .arg(self.0.path(".hive/private/id_ed25519"))
            .arg(format!("ssh://admin@{}", self.1))
            .arg(format!("sudo bash -ec '{}'", script.replace('\'', r"'\''")))
            .output()
            .unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout)
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ")),
            false => Err(said(&output)),
        }
    }

    fn status(&self) -> Option<NodeStatus> {
        std::thread::sleep(std::time::Duration::from_secs(5));
        let status: NodeStatus =
            serde_json::from_str(&self.run("hived status --json").ok()?).unwrap();
        println!("waiting for {:?}", status.waiting_for);
        Some(status)
    }

    /// Runs every script, and fails if any did not print what is expected.
    fn check(&self, checks: &[(&str, &str)]) {
        let failures = checks.iter().filter(|(script, expected)| {
            let actual = self.run(script);
            println!(
                "{}: {actual:?}, expected {expected:?}",
                script.lines().next().unwrap()
            );
            actual.as_deref() != Ok(expected)
        });
        assert_eq!(failures.count(), 0);
    }
}
