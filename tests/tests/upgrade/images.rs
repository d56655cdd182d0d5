//! Good and bad images.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, PermissionsExt};

use hive_inventory::disk::SEED_SIZE;
use hive_tests::{Site, sha256};
use serde_json::Value;

use crate::{HOST, contains, status};

fn record(site: &Site) -> Value {
    serde_json::from_slice(&fs::read(site.images().join("hive.json")).unwrap()).unwrap()
}

fn bake(site: &Site) -> String {
    site.ok(&["bake"]);
    record(site)["image"]["image_version"]
        .as_str()
        .unwrap()
        .to_owned()
}

/// The running version and slot.
fn running(site: &Site) -> (String, String) {
    let boot = site.host(HOST).ready().boot.unwrap();
    (boot.image.image_version, boot.slot)
}

fn upgrade(site: &Site, arguments: &[&str], expected: i32) {
    let exit = site
        .command(&["upgrade", "--yes", "--timeout", "900"])
        .args(arguments)
        .status()
        .unwrap();
    assert_eq!(
        exit.code(),
        Some(expected),
        "{}\n{}",
        status(site),
        site.host(HOST).vm().serial_tail()
    );
}

fn falls_back(site: &Site, boot_timeout: u64, reason: &str) {
    let before = running(site);
    upgrade(site, &["--boot-timeout", &boot_timeout.to_string()], 1);
    let text = status(site);
    contains(
        text.split_once("failed and was rolled back: ")
            .expect(&text)
            .1,
        reason,
    );
    assert_eq!(running(site), before);
}

/// Flips a bit in the root's first block, as if the bake had produced it.
fn flip_root(site: &Site) {
    let (path, mut record) = (site.images().join("hive.raw"), record(site));
    let file = File::options().read(true).write(true).open(&path).unwrap();
    let (offset, mut byte) = (
        record["seed_offset"].as_u64().unwrap() + SEED_SIZE + 100,
        [0],
    );
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 1], offset).unwrap();
    contains(
        &site.refused(&["upgrade", "--yes"]),
        "modified after it was baked",
    );
    record["files"][0]["sha256"] = sha256(&path).into();
    fs::write(site.images().join("hive.json"), record.to_string()).unwrap();
}

pub fn corrupt_then_intact_root(site: &Site) {
    println!("== plan");
    site.image("packages: [tree]\nkernel_arguments: []");
    let version = bake(site);
    contains(&status(site), "the image is out of date");
    let plan = site.ok(&["upgrade", "--plan"]);
    contains(&plan, "+ tree ");
    contains(&plan, "Downtime: ");
    assert_eq!(site.hive(&["upgrade"]).status.code(), Some(2));

    println!("== corrupt root");
    flip_root(site);
    falls_back(site, 600, "the root does not verify");

    println!("== good image");
    flip_root(site);
    upgrade(site, &[], 0);
    assert_eq!(running(site), (version, "root-b".into()));
    site.host(HOST).sh("tree --version");
}

pub fn failing_docker(site: &Site) {
    println!("== image whose Docker fails");
    let masked = "kernel_arguments: [systemd.mask=docker.service]";
    site.edit("kernel_arguments: []", masked);
    bake(site);
    let usual = site.host(HOST).ready().ready_after_seconds.unwrap();
    falls_back(site, usual as u64 + 30, "Docker");
    site.edit(masked, "kernel_arguments: []");
}

pub fn settings_then_rollback(site: &Site) {
    println!("== good image afterwards, with the same root");
    let before = running(site);
    site.edit(
        "kernel_arguments: []",
        "kernel_arguments: [consoleblank=77]",
    );
    let version = bake(site);
    contains(&site.ok(&["upgrade", "--plan"]), "consoleblank=77");
    upgrade(site, &[], 0);
    assert_eq!(running(site), (version, before.1.clone()));
    let text = status(site);
    assert!(
        !text.contains("rolled back") && !text.contains("out of date"),
        "{text}"
    );

    println!("== rollback");
    upgrade(site, &["--rollback"], 0);
    assert_eq!(running(site), before);
    contains(
        &site.refused(&["upgrade", "--rollback", "--yes"]),
        "nothing to roll back",
    );
}

pub fn hang(site: &Site) {
    println!("== image that never starts its services");
    site.image("kernel_arguments: [systemd.unit=slices.target]");
    bake(site);
    falls_back(site, 30, "crashed or hung");
}

/// dockerd starts with this runtime, but no container does.
const BROKEN_RUNC: &str = r#"#!/bin/sh -e
runc=$(readlink -f "$(command -v runc)")
mv "$runc" "$runc.real"
printf '#!/bin/sh\ncase " $* " in *" create "*) exit 1 ;; esac\nexec %s "$@"\n' "$runc.real" >"$runc"
chmod 755 "$runc"
"#;

/// A timeout that a healthy boot of the host meets. A boot that restores a swarm and its services takes longer
/// than the first one, and the difference grows with the load on the machine.
fn boot_timeout(site: &Site, host: &str) -> u64 {
    2 * site.host(host).ready().ready_after_seconds.unwrap() as u64 + 45
}

pub fn broken_runtime(site: &Site) {
    println!("== image whose runtime starts no container");
    fs::create_dir(site.path("addon")).unwrap();
    let script = site.path("addon/runc");
    fs::write(&script, BROKEN_RUNC).unwrap();
    fs::set_permissions(script, fs::Permissions::from_mode(0o755)).unwrap();
    site.edit("packages: [tree]", "addon: addon");
    bake(site);
    falls_back(site, boot_timeout(site, HOST), "cannot start a container");
}

pub fn broken_service(site: &Site) {
    println!("== image that lacks a file which a service mounts");
    site.host(HOST).sh(
        "docker service create --quiet --name needy --no-resolve-image --mount type=bind,src=/usr/bin/tree,dst=/tree \
         $(docker service inspect --format {{.Spec.TaskTemplate.ContainerSpec.Image}} web) sleep 1d",
    );
    site.edit("addon: addon", "kernel_arguments: [consoleblank=77]");
    let version = bake(site);
    let error = site.refused(&["upgrade", "--yes"]);
    let stopped = error.split_once("error: ").expect(&error).1;
    contains(stopped, "needy");
    contains(stopped, "--ignore-service");
    assert!(!error.contains("not checked"), "{error}");
    upgrade(site, &["--ignore-service", "needy"], 0);
    assert_eq!(running(site).0, version);
}

pub fn rollback_with_a_full_disk(site: &Site) {
    println!("== rollback to another root while /var is full");
    let host = site.host(HOST);
    // Without Docker, nothing frees space during the shutdown.
    host.sh("hived upgrade rollback; systemctl stop hived docker.socket docker; journalctl --relinquish-var");
    host.sh("fallocate -l 1T /var/filler; cat /dev/zero >/var/rest; sync");
    let boot = "cat /proc/sys/kernel/random/boot_id";
    let before = host.sh(boot);
    host.vm().reset().unwrap();
    hive_tests::swarm::eventually("the previous image", || {
        let now = host.try_sh(boot)?;
        (now != before).then_some(()).ok_or_else(String::new)
    });
    contains(&host.sh("dmesg"), "/var is full");
    host.sh("tree --version && rm /var/filler /var/rest && systemctl restart docker");
    host.ready();
}

pub fn no_network(site: &Site, host: &str) {
    println!("== image without a network");
    site.image("kernel_arguments: [systemd.mask=systemd-networkd.service]");
    bake(site);
    let timeout = boot_timeout(site, host).to_string();
    upgrade(site, &["-l", host, "--boot-timeout", &timeout], 1);
    contains(
        &status(site),
        "rolled back: the host reaches none of the hosts",
    );
}
