//! Changes the seed of a running host. It reaches the disk only when the CLI confirms it over a new
//! connection; until then a timer or a reboot restores the previous one.

use std::fs::{self, Permissions};
use std::net::{IpAddr, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use hive_disks::encrypted::Keys;
use hive_fat::Volume;
use hive_firstboot::encryption::Store;
use hive_firstboot::etc_layer::{self, EtcFile, SiteLayer};
use hive_firstboot::hardware;
use hive_firstboot::state::write_lasting;
use hive_gpt::blockdev::{FileDisk, Window};
use hive_inventory::disk::{
    ETC_SEED_KEY, HIVED_PORT, NAME_SEED, RUN_SEED, SEED_FILE, SEED_FILE_SUFFIX,
};
use hive_inventory::seed::{Seed, VerifyingKey};
use hive_inventory::upgrade::{SEED_OVERRIDE, SeedOverride};

use super::Agent;
use crate::changes;
use crate::protocol::{PREVIOUS_SEED, SEED_TIMEOUT};

/// The peers that were reachable before a network change.
const REACHABLE: &str = "/run/hive/seed-peers.json";
const TIMER: &str = "hive-seed-revert.timer";
/// Units that read the seed or its files when they start.
const READERS: [&str; 5] = [
    "follow-swarm-service.service",
    "hive-agent.service",
    "hive-logs.service",
    "hive-registry.service",
    "hive-zabbix-agent.service",
];

fn is_reachable(peer: &IpAddr) -> bool {
    TcpStream::connect_timeout(&(*peer, HIVED_PORT).into(), Duration::from_secs(3)).is_ok()
}

impl Agent {
    fn verify_seed(&self, text: &str) -> Result<Seed> {
        Ok(VerifyingKey::from_text(&self.text(&format!("/etc/{ETC_SEED_KEY}"))?)?.open(text)?)
    }

    pub(super) fn apply_seed(&self, text: &str) -> Result<()> {
        let _lock = self.lock()?;
        let new = self.verify_seed(text)?;
        self.revert_seed()?;
        let old: Seed = self.load(RUN_SEED)?;
        changes::check_seed(&old, &new)?;
        let store = Store::new(&self.root);
        store.check_recovery_key(&new).map_err(anyhow::Error::msg)?;
        self.render(&old, &new)?;
        if let Some(me) = new
            .me()
            .filter(|me| Some(&me.machine) != old.me().map(|old| &old.machine))
            && let Some(reason) = me.machine.mismatch(&hardware::machine(&self.path("/sys")))
        {
            bail!("the seed is for another machine: {reason}; correct `machines` in the inventory");
        }
        let peers = new
            .peers
            .iter()
            .filter(|peer| !old.has_network_of(&new) && peer.host != new.host);
        let reachable: Vec<_> = peers
            .map(|peer| peer.address)
            .filter(is_reachable)
            .collect();
        self.store(REACHABLE, &reachable)?;
        self.stop_timer();
        self.program("systemd-run")
            .args([
                "--collect",
                "--unit",
                TIMER,
                "--timer-property=AccuracySec=1s",
            ])
            .arg(format!("--on-active={SEED_TIMEOUT}"))
            .arg(std::env::current_exe()?)
            .args(["upgrade", "revert-seed"])
            .output()?;
        self.store(PREVIOUS_SEED, &old)?;
        self.switch(&old, &new)
    }

    /// Fails only if there is no timer, and one that fires without a previous seed does nothing.
    fn stop_timer(&self) {
        drop(self.systemctl(&["stop", TIMER]));
    }

    pub(super) fn revert_seed(&self) -> Result<()> {
        if self.path(PREVIOUS_SEED).exists() {
            self.switch(&self.load(RUN_SEED)?, &self.load(PREVIOUS_SEED)?)?;
        }
        self.remove(PREVIOUS_SEED)
    }

    pub(super) fn confirm_seed(&self, text: &str) -> Result<()> {
        let _lock = self.lock()?;
        ensure!(
            self.verify_seed(text)? == self.load::<Seed>(RUN_SEED)?,
            "the host has reverted the seed"
        );
        if !self.path(PREVIOUS_SEED).exists() {
            return Ok(());
        }
        let peers: Vec<IpAddr> = self.load(REACHABLE)?;
        ensure!(
            peers.is_empty() || peers.iter().any(is_reachable),
            "the host no longer reaches its peers"
        );
        let store = Store::new(&self.root);
        if store.exists() {
            let seed = self.load(RUN_SEED)?;
            store.save(&seed, text).context("storing the seed")?;
            Keys::load(&self.root)?.map_or(Ok(()), |keys| keys.rekey())?;
        } else {
            self.write_seed_partition(text)?;
        }
        let mut stored: SeedOverride = self.load(SEED_OVERRIDE).unwrap_or_default();
        stored.replaces.push(self.load(PREVIOUS_SEED)?);
        stored.text = text.to_owned();
        self.store(SEED_OVERRIDE, &stored)?;
        self.remove(PREVIOUS_SEED)?;
        self.stop_timer();
        Ok(())
    }

    fn write_seed_partition(&self, text: &str) -> Result<()> {
        let (disk, _) = self.disk(FileDisk::read_write)?;
        let table = hive_gpt::read(&disk)?.table;
        let partition = table
            .named(NAME_SEED)
            .context("the disk has no seed partition")?;
        let mut volume = Volume::open(Window::new(&disk, partition.offset(), partition.bytes()))?;
        volume.write_atomically(SEED_FILE, text.as_bytes())?;
        for entry in volume.list("")? {
            if entry.name.to_ascii_lowercase().ends_with(SEED_FILE_SUFFIX) {
                volume.remove_atomically(&entry.name)?;
            }
        }
        Ok(())
    }

    /// The files of both seeds, keeping the lines in `/etc` that did not come from the old one.
    fn render(&self, old: &Seed, new: &Seed) -> Result<[Vec<EtcFile>; 2]> {
        let without = |path: &str, is_seeded: &dyn Fn(&str) -> bool| -> Result<String> {
            Ok(self
                .text(path)?
                .lines()
                .filter(|line| !is_seeded(line))
                .flat_map(|line| [line, "\n"])
                .collect())
        };
        let admin = self.text("/etc/hive/admin")?.trim().to_owned();
        let is_key = |line: &str| old.admin_keys.iter().any(|key| key.trim() == line);
        let is_peer = |line: &str| {
            line.split_whitespace()
                .any(|name| old.peers.iter().any(|peer| peer.host == name))
        };
        let site = SiteLayer {
            admin_keys: without(&format!("/etc/ssh/authorized_keys.d/{admin}"), &is_key)?,
            hosts: Some(without("/etc/hosts", &is_peer)?),
            admin,
        };
        Ok([
            etc_layer::render(Some(old), &site)?,
            etc_layer::render(Some(new), &site)?,
        ])
    }

    fn switch(&self, old: &Seed, new: &Seed) -> Result<()> {
        let [before, after] = self.render(old, new)?;
        self.store(RUN_SEED, new)?;
        for file in before
            .iter()
            .filter(|file| after.iter().all(|kept| kept.path != file.path))
        {
            self.remove(&format!("/etc/{}", file.path))?;
        }
        for file in after.iter().filter(|file| !before.contains(file)) {
            let path = self.path("/etc").join(&file.path);
            write_lasting(&path, file.mode, &file.content)
                .and_then(|()| fs::set_permissions(&path, Permissions::from_mode(file.mode)))
                .with_context(|| format!("writing {}", path.display()))?;
        }
        // All are attempted: one failing unit must not keep a revert from restoring the network.
        let mut results = vec![
            self.systemctl(&["reload", "hive-firewall.service"]),
            self.update_tunnel(&before, &after),
            self.systemctl(&["restart", "hived.service"]),
        ];
        let mut restart = vec!["--no-block", "try-restart"];
        restart.extend(
            READERS
                .into_iter()
                .filter(|unit| self.path("/etc/systemd/system").join(unit).exists()),
        );
        results.push(self.systemctl(&restart));
        if old.disks != new.disks {
            results.push(self.systemctl(&["--no-block", "restart", "hive-disks.service"]));
        }
        if old.ssh_host_key != new.ssh_host_key {
            results.push(self.systemctl(&["reload", "ssh.service"]));
        }
        if !old.has_network_of(new) {
            self.program("networkctl").arg("reload").output()?;
        }
        results.into_iter().collect()
    }
}
