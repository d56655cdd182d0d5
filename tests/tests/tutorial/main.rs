//! Runs the commands of the tutorial and of the short route against three VMs, and prints their output for the pages.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod application;
mod lan;
mod page;

use std::fs;
use std::path::Path;

use hive_tests::swarm::eventually;
use hive_tests::{Site, is_root, said, skipped};

use crate::lan::{HOSTS, Lan, STORAGE, WEBHOOK};
use crate::page::Page;

const TUTORIAL: &str = include_str!("../../../docs/guide/start/tutorial.md");
/// The reader's own values: a small disk, and the proxy's own CA in place of Let's Encrypt.
const EDITS: &str = r#"cd inventory
    echo '    disk_size: 24' >>hive.yml
    sed -i 's/{address/{certificates: local, address/' group_vars/production.yml"#;
/// In place of DNS, a public root certificate and a reader who tries again.
const CURLRC: &str = "resolve = www.example.com:443:192.168.10.100
cacert = ../root.pem
noproxy = *
fail
silent
max-time = 15
retry = 60
retry-delay = 3
retry-all-errors
";
const ROOT: &str =
    "hive exec hive-proxy -- cat /data/caddy/pki/authorities/local/root.crt >../root.pem";
const PAGE: &str = "curl https://www.example.com/";

/// Detaches on drop.
struct LoopDevice(String);

impl Drop for LoopDevice {
    fn drop(&mut self) {
        let mut losetup = std::process::Command::new("losetup");
        drop(losetup.args(["--detach", &self.0]).status());
    }
}

fn visit(text: &str) -> u32 {
    let number = text.strip_prefix("Hello, 192.168.10.1. This is visit ");
    let number = number.expect(text).trim_end_matches(['.', '\n']);
    number.parse().unwrap()
}

#[test]
fn three_servers_become_a_site_that_survives_the_rehearsals() {
    if !is_root() {
        return skipped("a network namespace and a loop device require root");
    }
    let scratch = Site::new();
    fs::write(scratch.path(".curlrc"), CURLRC).unwrap();
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = &mut Page::new(TUTORIAL, &repository, &scratch.path(""));
    page.substitute("~/mysite", scratch.path("mysite").to_str().unwrap());
    page.substitute("https://ntfy.example.com", format!("http://{WEBHOOK}"));
    page.substitute("format: ntfy", "format: ntfy\n  delay_seconds: 20");
    page.substitute(
        "s3:https://storage.example.com",
        format!("rest:http://{STORAGE}"),
    );
    page.substitute("hive apply", "hive apply --yes");
    page.substitute("hive upgrade", "hive upgrade --yes");
    page.substitute("hive backup restore", "hive backup restore --yes");

    describe_and_flash(page);
    let lan = &mut Lan::start(&scratch);
    println!("{}", lan.install(&scratch.path("drive")));
    (0..HOSTS.len()).for_each(|index| lan.power_on(index));
    page.run("hive setup-hosts");
    let backed_up = deploy_and_back_up(page, lan);
    pull_cord(page, lan, backed_up);
    upgrade(page);

    page.run("hive exec db");
    assert_eq!(visit(&page.run(PAGE)), 1);
    page.run("hive backup restore");
    assert!(visit(&page.run(PAGE)) > backed_up);
    page.run("hive doctor hardware");
    page.substitute("hive doctor failover", "hive doctor failover --yes");
    page.run("hive doctor failover");
    page.assert_finished();
}

fn describe_and_flash(page: &mut Page) {
    page.run("cp");
    page.run("cd");
    page.run("hive set");
    page.also(EDITS);
    page.add_to("inventory/group_vars/production.yml");
    page.substitute("hive secret set", "echo dummy | hive secret set");
    page.run("hive secret set");
    page.run("hive check");
    // The test runs as root, on machines that may lack sudo.
    page.substitute("sudo chown", "chown");
    flash(page, |page| {
        page.run("sudo chown");
        page.run("hive flash")
    });
}

/// Runs the `steps` that write the USB drive, which is a loop device.
fn flash(page: &mut Page, steps: impl FnOnce(&mut Page) -> String) {
    let drive =
        LoopDevice(page.also("truncate -s 1000000000 ../drive; losetup -f --show ../drive"));
    page.substitute("flash /dev", "flash --yes --allow-fixed /dev");
    page.substitute("/dev/sdX", &drive.0);
    steps(page);
    // This fills the cache, so that building the container images needs no route out.
    page.also("hive -s production bundle create ../site.bundle; rm ../site.bundle");
}

/// Returns the number of visits in the backup.
fn deploy_and_back_up(page: &mut Page, lan: &Lan) -> u32 {
    page.run("hive apply");
    page.run("hive ps");
    wait_for(page, "hive volumes");
    page.run("hive volumes");
    page.also(ROOT);
    visit(&page.run(PAGE));

    page.run("hive alerts test");
    lan.has_received(&["POST /ops ", "[TEST]"]).unwrap();

    let visits = (0..5).map(|_| visit(&page.also(PAGE))).max().unwrap();
    page.run("hive backup run");
    assert_ne!(page.also("ls ../storage/backups/snapshots"), "");
    page.run("hive backup secret");
    visits
}

fn wait_for(page: &Page, command: &str) {
    eventually(command, || {
        let output = page.shell(command);
        output.status.success().then_some(()).ok_or(said(&output))
    });
}

fn pull_cord(page: &mut Page, lan: &mut Lan, visits: u32) {
    let host =
        page.also("hive ssh -- docker service ps -f desired-state=running --format {{.Node}} db");
    let index = HOSTS.iter().position(|name| *name == host).expect(&host);
    let alert = |lan: &Lan, label: &str| {
        let texts = [label, &format!("host {host}"), "is down"];
        eventually(label, || lan.has_received(&texts));
    };
    println!("== {host} loses power");
    lan.pull_cord(index);
    assert!(visit(&page.run(PAGE)) > visits);
    assert!(page.run_with_status("hive status", 1).contains(&host));
    alert(lan, "[PROBLEM]");

    lan.power_on(index);
    alert(lan, "[RESOLVED]");
    for command in ["hive status", "hive volumes"] {
        wait_for(page, command);
        page.run(command);
    }
}

fn upgrade(page: &mut Page) {
    let before = visit(&page.also(PAGE));
    page.add_to("inventory/hive.yml");
    for command in ["hive lock", "hive bake", "hive upgrade", "hive apply"] {
        page.run(command);
    }
    for host in HOSTS {
        page.also(&format!("hive ssh -t {host} -- htop --version"));
    }
    assert!(visit(&page.also(PAGE)) > before);
}
