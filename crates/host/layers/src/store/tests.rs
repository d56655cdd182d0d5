use std::process::Command;

use super::*;
use crate::Name::{Addon, Settings};

struct Host {
    store: Store,
    _root: tempfile::TempDir,
}

impl Host {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let host = Self {
            store: Store::new(root.path()),
            _root: root,
        };
        host.boot(":");
        host
    }

    /// Rebuilds `/etc`, with `seed` as the last step before the layers.
    fn boot(&self, seed: &str) -> Vec<String> {
        for volatile in ["etc", "run"] {
            optional(fs::remove_dir_all(self.store.root.join(volatile))).unwrap();
        }
        fs::create_dir(self.store.etc()).unwrap();
        self.sh("mkdir old drbd.d; echo 1 | tee hosts old/a motd issue; ln -s hosts link");
        self.sh(seed);
        self.store.restore()
    }

    fn sh(&self, script: &str) -> String {
        let output = Command::new("sh")
            .args(["-ec", script])
            .current_dir(self.store.etc())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn record(&self, name: Name, script: &str) {
        self.store.begin(name).unwrap();
        self.sh(script);
        self.store.commit(name, Some("r")).unwrap();
    }

    fn tree(&self) -> Tree {
        entry::scan(&self.store.etc()).unwrap()
    }
}

#[test]
fn every_kind_of_change_survives_a_reboot_and_is_reverted_by_a_reset() {
    let host = Host::new();
    let pristine = host.tree();
    host.record(
        Addon,
        r"mkdir -m 700 new; printf '\377' > new/key; chmod 400 new/key issue; echo 2 >> hosts",
    );
    host.record(
        Addon,
        "rm -r old link motd; ln -s new old; echo x > link; mkdir motd; echo 3 >> hosts",
    );
    let changed = host.tree();
    assert_eq!(host.boot(":"), [""; 0]);
    assert_eq!(host.tree(), changed);
    host.store.reset(Addon).unwrap();
    assert_eq!(host.tree(), pristine);
    assert_eq!(host.store.list(), []);
}

#[test]
fn the_console_status_of_hived_is_not_recorded() {
    let host = Host::new();
    host.sh("mkdir issue.d");
    host.record(Addon, "touch issue.d/50-hive.issue issue.d/role.issue");
    assert_eq!(host.store.list()[0].paths, ["issue.d/role.issue"]);
}

#[test]
fn manual_edits_and_volume_definitions_are_not_recorded() {
    let host = Host::new();
    host.sh("touch manual");
    host.record(Addon, "touch role drbd.d/db.res");
    let notices = [host.store.list()[0].to_string()];
    assert_eq!(notices, ["addon layer: /etc/role"]);
    assert!(Addon.is_reported(&notices) && !Settings.is_reported(&notices));
}

#[test]
fn a_new_seed_wins_over_the_layer() {
    let host = Host::new();
    host.record(Addon, "echo 2 | tee hosts motd");
    assert!(host.boot("echo seed > hosts")[0].contains("/etc/hosts"));
    assert_eq!(host.sh("cat hosts motd"), "seed\n2\n");
    assert_eq!(host.store.list()[0].revision, None);
}

#[test]
fn an_interrupted_run_keeps_its_changes_in_its_own_layer() {
    let host = Host::new();
    host.store.begin(Addon).unwrap();
    host.sh("touch a");
    host.record(Settings, "touch b");
    let notices = Vec::from_iter(host.store.list().iter().map(Summary::to_string));
    assert_eq!(
        notices,
        [
            "settings layer: /etc/b",
            "addon layer (incomplete; run `hive setup-hosts`): /etc/a"
        ]
    );
}

#[test]
fn a_damaged_layer_changes_nothing_and_can_be_reset() {
    let host = Host::new();
    host.record(Addon, "echo 2 > hosts");
    host.sh("truncate -s -9 ../var/lib/hive/layers/addon.jsonl");
    assert!(host.boot(":")[0].contains("damaged"));
    assert_eq!(host.sh("cat hosts"), "1\n");
    host.store.reset(Addon).unwrap();
    assert_eq!(host.boot(":"), [""; 0]);
}

#[test]
fn an_oversized_etc_is_refused() {
    let host = Host::new();
    host.store.begin(Addon).unwrap();
    host.sh("truncate -s 10G huge");
    assert!(
        host.store
            .commit(Addon, Some("r"))
            .unwrap_err()
            .to_string()
            .contains("/etc/huge")
    );
    assert_eq!(host.store.list()[0].revision, None);
}

#[test]
fn a_created_layer_applies_at_boot_and_addons_can_edit_it() {
    let host = Host::new();
    let files = [("old/new".to_owned(), "a".to_owned())].into();
    host.store.create(Name::Network, "1", &files).unwrap();
    assert!(host.boot(":").is_empty());
    host.store.begin(Addon).unwrap();
    host.sh("printf b >>old/new");
    host.store.commit(Addon, Some("1")).unwrap();
    assert!(host.boot(":").is_empty());
    assert_eq!(host.sh("cat old/new"), "ab");
}
