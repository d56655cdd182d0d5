//! Trial boots: starting one, accepting the image, and falling back.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use hive_gpt::blockdev::FileDisk;
use hive_inventory::disk::RUN_STATUS;
use hive_inventory::node::{NodeStatus, SwarmRole};
use hive_inventory::options::ETC_SECURE_BOOT;
use hive_inventory::upgrade::{ESP_FAILURE, RUN_ACCEPTED};
use hive_system::Program;

use super::probe::Baseline;
use super::{Agent, RESTARTING, UNCHECKED};
use crate::changes::Weakness;
use crate::protocol::{HostState, NextImage, SAVED_SWARM, TRIAL, Trial};
use crate::slots::esp::Esp;
use crate::uki;

const BASELINE: &str = "/var/lib/hive/upgrade/baseline.json";
const DOCKER_SWARM: &str = "/var/lib/docker/swarm";
const POLL: Duration = Duration::from_secs(2);

/// Why the image does not work.
pub(crate) fn unhealthy(status: &NodeStatus, must_rejoin: bool) -> Option<String> {
    let has_joined = status.swarm.as_ref().is_some_and(|swarm| match swarm.role {
        SwarmRole::Manager => swarm.quorum == Some(true),
        // A worker keeps its role while it reaches no manager.
        role => role == SwarmRole::Worker && status.ready,
    });
    let has_booted = status.boot.as_ref().is_some_and(|boot| {
        boot.seed_source.is_some()
            && (boot.image.drbd.is_empty() || status.drbd.as_ref() == Some(&boot.image.drbd))
    });
    if (status.ready || has_booted && status.root_verified && status.docker.is_some())
        && (has_joined || !must_rejoin)
    {
        return None;
    }
    Some(match status.waiting_for.is_empty() {
        true => "the host has not rejoined the swarm".into(),
        false => status.waiting_for.join("; "),
    })
}

/// Refuses an image that the firmware would reject, since the machine would stop instead of falling back.
pub fn check_signer(
    state: &HostState,
    running: &BTreeMap<String, String>,
    next: &BTreeMap<String, String>,
) -> Result<()> {
    let signer = next.get(ETC_SECURE_BOOT);
    ensure!(
        !state.secure_boot || (signer.is_some() && signer == running.get(ETC_SECURE_BOOT)),
        "Secure Boot is on, and the image is not signed with the same key as the running one; bake with that key, or turn Secure Boot off in the firmware"
    );
    Ok(())
}

fn check_installed(state: &HostState, esp: &mut Esp<'_>, version: &str) -> Result<()> {
    super::seed_keys::check_image(esp, version)?;
    let running = uki::describe(&esp.uki(&state.image)?)?;
    check_signer(
        state,
        &running.settings,
        &uki::describe(&esp.uki(version)?)?.settings,
    )
}

impl Agent {
    pub(super) fn reboot(&self, boot_id: &str, image: Option<NextImage>) -> Result<()> {
        let _lock = self.lock()?;
        let state = self.state()?;
        if state.boot_id != boot_id || self.path(RESTARTING).exists() {
            return Ok(());
        }
        if let Some(image) = image {
            let (disk, _) = self.disk(FileDisk::read_write)?;
            let mut esp = Esp::open(&disk)?;
            check_installed(&state, &mut esp, &image.version)?;
            let baseline = self.baseline(&state.boot_id, state.status.as_ref());
            self.store(BASELINE, &baseline)?;
            let swarm = state
                .status
                .as_ref()
                .and_then(|status| status.swarm.as_ref());
            // A rollback keeps the copy from before the upgrade, which the older engine can read.
            if !image.is_rollback && swarm.is_some_and(|swarm| swarm.managers == Some(1)) {
                self.save_swarm().context("saving the swarm state")?;
            }
            let must_rejoin = state
                .status
                .is_some_and(|status| unhealthy(&status, true).is_none());
            let trial = Trial {
                image,
                boot_id: state.boot_id,
                must_rejoin,
                reason: None,
            };
            self.store(TRIAL, &trial)?;
            esp.start_trial(&trial.image.version, trial.image.timeout)?;
        }
        self.restart()
    }

    /// Docker does not support downgrading its data, and no other manager has this state.
    fn save_swarm(&self) -> Result<()> {
        let (saved, partial) = (
            self.path(SAVED_SWARM),
            self.path(&format!("{SAVED_SWARM}.new")),
        );
        let remove = |path| Program::new("rm").arg("-rf").arg(path).output();
        remove(&partial)?;
        Program::new("cp")
            .arg("--archive")
            .args([&self.path(DOCKER_SWARM), &partial])
            .output()?;
        remove(&saved)?;
        fs::rename(&partial, &saved)?;
        Ok(rustix::fs::syncfs(File::open(&saved)?)?)
    }

    fn restart(&self) -> Result<()> {
        self.store(RESTARTING, &())?;
        self.systemctl(&["reboot"])
            .inspect_err(|_| drop(self.remove(RESTARTING)))
    }

    pub(super) fn accept(&self, version: &str) -> Result<()> {
        let _lock = self.lock()?;
        ensure!(!self.path(RESTARTING).exists(), "the host is restarting");
        let trial = self
            .load::<Trial>(TRIAL)
            .ok()
            .filter(|trial| trial.image.version == version);
        let status = self
            .load(RUN_STATUS)
            .ok()
            .context("hived has not reported a status")?;
        if let Some(reason) = unhealthy(
            &status,
            trial.as_ref().is_some_and(|trial| trial.must_rejoin),
        ) {
            bail!(reason);
        }
        self.systemctl(&["is-active", "ssh.service"])
            .ok()
            .context("sshd is not running")?;
        let state = self.state()?;
        ensure!(
            state.image == version,
            "the host runs image {}",
            state.image
        );
        if !state.is_accepted() {
            // An older agent starts a trial without a baseline, and leaves that of an earlier one.
            let baseline = self.load::<Baseline>(BASELINE).ok().filter(|baseline| {
                trial
                    .as_ref()
                    .is_some_and(|trial| trial.boot_id == baseline.boot_id)
            });
            let unchecked = self.verify(&baseline.unwrap_or_default(), &status)?;
            self.store(UNCHECKED, &unchecked)?;
            let is_upgrade = trial.as_ref().is_some_and(|trial| !trial.image.is_rollback);
            let (disk, _) = self.disk(FileDisk::read_write)?;
            Esp::open(&disk)?.accept(
                version,
                state.selection.accepted.as_deref().filter(|_| is_upgrade),
            )?;
        }
        self.store(&format!("/run/{RUN_ACCEPTED}"), &())?;
        if trial.is_none() {
            return Ok(());
        }
        // The trial ends afterwards, so that a boot after a power failure repeats this.
        if let Err(error) = self.prune_images(|weakness| weakness == Weakness::Unbound) {
            eprintln!("removing the previous image: {error:#}");
        }
        self.remove(TRIAL)
    }

    /// In a trial boot, accepts the image once it is healthy, or reboots at the timeout.
    pub(super) fn supervise(&self) -> Result<()> {
        let state = self.state()?;
        let Some(mut trial) = self
            .load::<Trial>(TRIAL)
            .ok()
            .filter(|trial| trial.image.version == state.image)
        else {
            return Ok(());
        };
        while let Err(error) = self.accept(&state.image) {
            let lock = self.lock()?;
            if self.state()?.is_accepted() {
                self.store(&format!("/run/{RUN_ACCEPTED}"), &())?;
                return self.remove(TRIAL);
            }
            let reason = Some(format!("{error:#}"));
            if trial.reason != reason {
                trial.reason = reason;
                // A full /var must not prevent the fallback.
                if let Err(error) = self.store(TRIAL, &trial) {
                    eprintln!("{error:#}");
                }
            }
            let uptime: u64 = self
                .text("/proc/uptime")?
                .split('.')
                .next()
                .unwrap_or_default()
                .parse()?;
            if uptime >= trial.image.timeout {
                eprintln!("{trial}");
                return self.restart();
            }
            drop(lock);
            sleep(POLL);
        }
        Ok(())
    }

    /// The failed trial. The reason from `hive-init` is copied to `/var`, where `hive status` reads it.
    pub(super) fn failure(
        &self,
        esp: &mut Esp<'_>,
        boot_id: &str,
        running: &str,
    ) -> Result<Option<Trial>> {
        let Some(mut trial) = self
            .load::<Trial>(TRIAL)
            .ok()
            .filter(|trial| trial.has_failed(boot_id, running))
        else {
            return Ok(None);
        };
        if trial.reason.is_none()
            && let Some(reason) = esp.read(ESP_FAILURE)?
        {
            trial.reason = Some(String::from_utf8_lossy(&reason).into_owned());
            // If /var is full, the next request reads the reason again.
            drop(self.store(TRIAL, &trial));
        }
        Ok(Some(trial))
    }

    /// Makes the previous image the default without a trial, for a stage that has no quorum.
    pub(super) fn select_previous(&self) -> Result<String> {
        let _lock = self.lock()?;
        let state = self.state()?;
        let previous = state
            .selection
            .previous
            .clone()
            .context("this host has no previous image")?;
        let (disk, _) = self.disk(FileDisk::read_write)?;
        let mut esp = Esp::open(&disk)?;
        check_installed(&state, &mut esp, &previous)?;
        esp.accept(&previous, None)?;
        Ok(previous)
    }
}
