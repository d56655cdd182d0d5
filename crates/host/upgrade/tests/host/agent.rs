//! The agent in a directory tree, with stand-ins for systemd's programs that log their calls.

use std::fs;

use hive_firstboot::etc_layer::{SiteLayer, render};
use hive_firstboot::state::write_lasting;
use hive_gpt::blockdev::{Disk as _, FileDisk};
use hive_inventory::encryption::NO_CREDENTIALS;
use hive_inventory::options::ETC_SECURE_BOOT;
use hive_inventory::seed::Seed;
use hive_inventory::upgrade::ESP_FAILURE;
use hive_upgrade::agent::Agent;
use hive_upgrade::protocol::{HostState, NextImage, Request};
use hive_upgrade::slots::esp::Esp;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::disk::{boot, volume};
use crate::fixture::Site;

const PROGRAM: &str = r#"#!/bin/sh
call="${0##*/} $*"
echo "$call" >>"${0%/*}/../../run/calls"
case $call in
"systemctl reboot" | "systemctl is-active ssh.service" | "systemctl stop hive-seed-revert.timer") ;;
"systemctl reload hive-firewall.service" | "systemctl restart hived.service" | "networkctl reload") ;;
"systemctl --no-block try-restart follow-swarm-service.service") ;;
"systemd-run "*" --on-active=120 "*" upgrade revert-seed") ;;
*) exit 1 ;;
esac
"#;

struct Host {
    site: Site,
    disk: FileDisk,
    agent: Agent,
}

impl Host {
    fn new() -> Self {
        let site = Site::new();
        for name in ["systemctl", "systemd-run", "networkctl"] {
            write_lasting(&site.path("usr/bin").join(name), 0o755, PROGRAM.as_bytes()).unwrap();
        }
        let host = Self {
            disk: site.install("a"),
            agent: Agent::new(&site.path("")),
            site,
        };
        host.write(
            "etc/hive/seed-key.pub",
            host.site.key.verifying_key().to_text(),
        );
        host.write("etc/hive/admin", "admin\n");
        host.write("etc/systemd/system/follow-swarm-service.service", "");
        host.boot(true);
        host
    }

    fn write(&self, path: &str, text: impl ToString) {
        write_lasting(&self.site.path(path), 0o644, text.to_string().as_bytes()).unwrap();
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.site.path(path)).unwrap_or_default()
    }

    /// Boots, lets the timeout pass and runs the supervisor. Returns the version booted.
    fn boot(&self, has_quorum: bool) -> String {
        drop(fs::remove_dir_all(self.site.path("run")));
        let version = boot(&self.disk);
        let image =
            hive_upgrade::uki::describe(&Esp::open(&self.disk).unwrap().uki(&version).unwrap())
                .unwrap()
                .image;
        let report = json!({
            "version": 2, "image": image, "disk": "/disk", "slot": "", "seed_source": "disk",
            "first_boot": false, "notices": [],
        });
        let status = json!({
            "version": 2, "host": "h0", "ready": has_quorum, "waiting_for": [], "boot": report,
            "root_verified": true, "docker": "26", "swarm": {"role": "manager", "quorum": has_quorum},
        });
        let mut status = status;
        if let Ok(changes) =
            serde_json::from_str::<serde_json::Map<_, _>>(&self.read("status-changes"))
        {
            status.as_object_mut().unwrap().extend(changes);
        }
        self.write("run/hive/boot.json", report);
        self.write("run/hive/status.json", status);
        self.write("proc/uptime", "601.00 1.00");
        let boot_id = "proc/sys/kernel/random/boot_id";
        self.write(boot_id, self.read(boot_id) + "x");
        self.agent.run(&["supervise"]).unwrap();
        version
    }

    fn call<T: DeserializeOwned>(&self, request: Request) -> Result<T, String> {
        let mut output = Vec::new();
        self.agent
            .serve(&mut format!("{}\n", json!(request)).as_bytes(), &mut output)
            .unwrap();
        serde_json::from_str(String::from_utf8(output).unwrap().lines().nth(1).unwrap()).unwrap()
    }

    fn state(&self) -> HostState {
        self.call(Request::State).unwrap()
    }

    fn try_image(&self, version: &str, is_rollback: bool) -> Result<(), String> {
        let image = Some(NextImage {
            version: version.into(),
            timeout: 600,
            is_rollback,
        });
        self.call(Request::Reboot {
            boot_id: self.state().boot_id,
            image,
        })
    }

    fn is_rebooting(&self) -> bool {
        self.read("run/calls").contains("reboot")
    }
}

#[test]
fn an_image_that_does_not_attach_a_volume_falls_back() {
    let host = Host::new();
    let volume = |resource| {
        let report = json!({
            "turn": 1, "birthmark": "", "size": 1, "minor": 1, "file_system": "xfs", "part": "copy",
            "settled": true, "resource": resource,
        });
        host.write(
            "status-changes",
            json!({"volumes": {"version": 1, "volumes": {"db": report}}}),
        );
    };
    let with_disk = |disk| json!({"primary": false, "disk": disk, "suspended": false, "quorum": true, "peers": {}});
    host.site
        .stage(&host.disk, "a", &host.site.bake("b", 2))
        .unwrap();
    for (resource, is_accepted) in [
        (json!(null), false),
        (with_disk("Diskless"), false),
        (with_disk("Outdated"), true),
    ] {
        volume(with_disk("UpToDate"));
        assert_eq!(host.boot(true), "a");
        host.try_image("b", false).unwrap();
        volume(resource);
        assert_eq!(host.boot(true), "b");
        assert_eq!(host.state().is_accepted(), is_accepted);
        let trial = host.read("var/lib/hive/upgrade/trial.json");
        assert_eq!(trial.contains("volumes are not attached: db"), !is_accepted);
    }
    assert!(host.state().unchecked[0].contains("starting a container"));
}

#[test]
fn a_sole_managers_state_is_saved_before_an_upgrade_and_kept_by_a_rollback() {
    let host = Host::new();
    host.write(
        "status-changes",
        json!({"swarm": {"role": "manager", "quorum": true, "managers": 1}}),
    );
    host.site
        .stage(&host.disk, "a", &host.site.bake("b", 2))
        .unwrap();
    for (version, is_rollback) in [("b", false), ("a", true)] {
        host.boot(true);
        host.write("var/lib/docker/swarm/raft/log", format!("before {version}"));
        host.try_image(version, is_rollback).unwrap();
        assert_eq!(host.read("var/lib/hive/upgrade/swarm/raft/log"), "before b");
    }
}

#[test]
fn failing_images_fall_back_and_accepted_ones_stay() {
    let host = Host::new();
    let (b, c) = (host.site.bake("b", 2), host.site.bake("c", 3));
    host.site.stage(&host.disk, "a", &b).unwrap();
    host.call::<()>(Request::Reboot {
        boot_id: "earlier".into(),
        image: None,
    })
    .unwrap();
    assert!(host.try_image("c", false).is_err() && !host.is_rebooting());

    host.try_image("b", false).unwrap();
    assert_eq!(boot(&host.disk), "b");
    volume(&host.disk, "esp")
        .write_atomically(ESP_FAILURE, b"bad root")
        .unwrap();
    assert_eq!(host.boot(true), "a");
    assert_eq!(
        host.state().failure.unwrap().to_string(),
        "image b failed and was rolled back: bad root"
    );

    host.try_image("b", false).unwrap();
    assert_eq!(host.boot(false), "b");
    assert!(host.is_rebooting());
    assert!(
        host.site
            .stage(&host.disk, "b", &c)
            .unwrap_err()
            .to_string()
            .contains("on trial")
    );
    assert_eq!(host.boot(true), "a");
    assert!(
        host.state()
            .failure
            .unwrap()
            .to_string()
            .contains("not rejoined")
    );
    assert!(host.agent.run(&["rollback"]).is_err());

    host.site.stage(&host.disk, "a", &c).unwrap();
    host.try_image("c", false).unwrap();
    for has_quorum in [true, false, false, true] {
        assert_eq!(host.boot(has_quorum), "c");
        assert!(!host.is_rebooting() && host.state().failure.is_none());
    }

    host.try_image(&host.state().selection.previous.unwrap(), true)
        .unwrap();
    assert_eq!([host.boot(true), host.boot(true)], ["a", "a"]);
    assert_eq!(host.state().selection.previous, None);

    host.write(
        "sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c",
        "\x06\0\0\0\x01",
    );
    assert!(
        host.try_image("c", false)
            .unwrap_err()
            .contains("Secure Boot")
    );
}

#[test]
fn signed_images_that_bypass_the_binding_are_reported_and_removed() {
    let host = Host::new();
    host.write("var/lib/hive/encryption/recovery-keys", "");
    let upgrade = |from: &str, to: &str, root, mode: &str, arguments: &str| {
        let mode = format!("{mode:?}");
        let settings = [
            (&*format!("hive/etc/{ETC_SECURE_BOOT}"), "signer"),
            ("hive/etc/hive/disk-encryption.json", &mode),
            ("hive/etc/hive/kernel-arguments", arguments),
        ];
        let image = host.site.bake_with(to, root, &settings);
        host.site.stage(&host.disk, from, &image).unwrap();
        host.try_image(to, false).unwrap();
        host.write("etc/hive/disk-encryption.json", &mode);
    };
    let is_on_disk = |version: &str| {
        let table = hive_gpt::read(&host.disk).unwrap().table;
        // Clusters are allocated from the start, and the images are small.
        let mut disk = vec![0; 16 << 20];
        let offset = table.named("esp").unwrap().offset();
        host.disk.read_at(offset, &mut disk).unwrap();
        let text = format!(r#""image_version":"{version}""#);
        memchr::memmem::find(&disk, text.as_bytes()).is_some()
    };
    upgrade("a", "tpm", 2, "tpm", "");
    assert_eq!(host.boot(true), "tpm");
    assert_eq!(host.agent.notices(), [""; 0]);

    // The fallback stays until the image is accepted.
    upgrade("tpm", "released", 3, "secure-boot", "");
    assert_eq!(host.boot(false), "released");
    assert!(host.agent.notices()[0].contains("image tpm"));
    assert!(host.agent.run(&["prune-images"]).is_err() && is_on_disk("tpm"));
    assert_eq!(host.boot(true), "tpm");
    host.try_image("released", false).unwrap();
    assert_eq!(host.boot(true), "released");
    assert!(host.state().selection.previous.is_none() && !is_on_disk("tpm"));
    assert_eq!(host.agent.notices(), [""; 0]);

    // The last release's image stays for a rollback.
    upgrade("released", "current", 4, "secure-boot", NO_CREDENTIALS);
    assert_eq!(host.boot(true), "current");
    assert_eq!(host.state().selection.previous.unwrap(), "released");
    assert!(host.agent.notices()[0].contains("`sudo hived upgrade prune-images`"));
    for _ in 0..2 {
        host.agent.run(&["prune-images"]).unwrap();
        assert!(host.state().selection.previous.is_none() && !is_on_disk("released"));
        assert_eq!(host.agent.notices(), [""; 0]);
    }

    upgrade("current", "next", 5, "secure-boot", NO_CREDENTIALS);
    assert_eq!(host.boot(true), "next");
    host.agent.run(&["prune-images"]).unwrap();
    assert_eq!(host.state().selection.previous.unwrap(), "current");
    assert_eq!(host.agent.notices(), [""; 0]);
}

fn seed(addresses: &[u8], dhcp: bool) -> Seed {
    let peer = |(index, last)| json!({"host": format!("h{index}.example"), "address": format!("192.0.2.{last}"), "member": "manager"});
    let seed = json!({
        "version": 2, "site": "example", "stage": "private", "host": "h0.example",
        "admin_keys": ["ssh-ed25519 AAAA"], "interfaces": [{"name": "eth0", "dhcp": dhcp}],
        "peers": addresses.iter().enumerate().map(peer).collect::<Vec<_>>(),
    });
    serde_json::from_value(seed).unwrap()
}

#[test]
fn a_seed_is_stored_only_when_confirmed() {
    let host = Host::new();
    let files = |seed: &Seed| {
        render(
            Some(seed),
            &SiteLayer {
                admin: "admin".into(),
                ..SiteLayer::default()
            },
        )
        .unwrap()
    };
    let is_in_force = |seed: &Seed| {
        Seed::from_json(&host.read("run/hive/seed.json")).unwrap() == *seed
            && files(seed)
                .iter()
                .all(|file| host.read(&format!("etc/{}", file.path)).as_bytes() == file.content)
    };
    let signed = |seed: &Seed| json!(host.site.key.sign(seed).unwrap()).to_string();
    let apply = |text| host.call::<()>(Request::ApplySeed(text));
    let confirm = |text| host.call::<()>(Request::ConfirmSeed(text));
    let stored = || volume(&host.disk, "HIVE-SEED").read_file("seed.json").ok();
    let (first, offline, grown) = (seed(&[1], true), seed(&[1], false), seed(&[1, 2], true));
    host.write("run/hive/seed.json", json!(first));
    for file in files(&first) {
        host.write(
            &format!("etc/{}", file.path),
            String::from_utf8(file.content).unwrap(),
        );
    }

    let foreign = json!(Site::new().key.sign(&grown).unwrap()).to_string();
    assert!(apply(foreign).unwrap_err().contains("signature"));
    assert!(
        apply(signed(&seed(&[9], true)))
            .unwrap_err()
            .contains("cannot change its address")
    );
    assert_eq!(host.read("run/calls"), "");

    apply(signed(&offline)).unwrap();
    assert!(is_in_force(&offline));
    host.agent.run(&["revert-seed"]).unwrap();
    assert_eq!(
        host.read("run/calls").matches("networkctl reload").count(),
        2
    );
    assert!(confirm(signed(&offline)).is_err());
    assert!(is_in_force(&first) && stored().is_none());

    for seed in [&grown, &first] {
        apply(signed(seed)).unwrap();
        confirm(signed(seed)).unwrap();
        host.agent.run(&["revert-seed"]).unwrap();
        assert!(is_in_force(seed));
        assert_eq!(stored().unwrap(), signed(seed).as_bytes());
    }
}

#[test]
fn upgrades_and_rollbacks_follow_a_new_seed_key() {
    let mut host = Host::new();
    host.write("etc/machine-id", "1");
    let stale = host.site.bake("stale", 2);
    host.site.stage(&host.disk, "a", &stale).unwrap();
    let old = std::mem::replace(&mut host.site.key, Site::new().key);
    let (key, b) = (
        host.site.key.verifying_key().to_text(),
        host.site.bake("b", 3),
    );
    let refusal = |host: &Host, image| {
        host.site
            .stage(&host.disk, "a", image)
            .unwrap_err()
            .to_string()
    };
    assert!(refusal(&host, &b).contains("hive keys rotate seed"));

    host.agent.run(&["add-seed-key", &key]).unwrap();
    assert!(host.agent.run(&["keep-seed-key", &key]).is_err());
    let signed = json!(host.site.key.sign(&seed(&[1], true)).unwrap()).to_string();
    volume(&host.disk, "HIVE-SEED")
        .write_atomically("seed.json", signed.as_bytes())
        .unwrap();
    host.agent.run(&["keep-seed-key", &key]).unwrap();

    assert!(
        host.try_image("stale", false)
            .unwrap_err()
            .contains("seed key that was replaced")
    );
    assert!(refusal(&host, &stale).contains("another seed key"));
    let new = std::mem::replace(&mut host.site.key, old);
    assert!(refusal(&host, &b).contains("signature is invalid"));
    host.site.key = new;
    host.site.stage(&host.disk, "a", &b).unwrap();
    host.try_image("b", false).unwrap();
    assert_eq!(host.boot(true), "b");
    host.try_image("a", true).unwrap();
}
