//! Takes over running Linux hosts: checks them over ssh, then starts the installer with kexec.
//!
//! No host restarts until all have passed the checks, been confirmed and loaded the installer.

mod checks;
mod facts;
mod handover;
mod installer;
mod login;
mod network;
mod paths;
#[cfg(test)]
mod tests;

use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use hive_inventory::disk::MIB;
use hive_inventory::install::{Takeover, Target};
use hive_site::{Host, Stage};

use crate::context_folder::ContextFolder;
use crate::error::Result;
use crate::seeds::{Machines, Seeder};
use crate::{machines, output};
use facts::{Disk, Facts};
use installer::Installer;
use login::Login;
use network::Network;

/// The size of a small installer, for the checks before the bake.
const ESTIMATE: u64 = 256 * MIB;
/// Server firmware alone can take ten minutes.
const TIMEOUT: Duration = Duration::from_secs(1800);
const POLL: Duration = Duration::from_secs(10);
const BOOT_ORDER: &str = r"make the firmware or the provider start \EFI\BOOT\BOOTX64.EFI on hive's disk (at OVH, set `efiBootloaderPath`)";
/// Delayed, so that ssh returns before the connection ends.
const START: &str = "if [ -d /run/systemd/system ]; then
    systemd-run --quiet sh -c 'sleep 3; systemctl kexec'
else
    nohup sh -c 'sleep 3; sync; kexec --exec' >/dev/null 2>&1 </dev/null &
fi";

/// A `prepared` stage.
#[derive(Debug, Clone, Copy)]
pub struct Prepared<'a> {
    context: &'a ContextFolder,
    stage: &'a Stage,
}

/// A host that passed the checks. It displays as what a takeover would do.
pub struct Candidate<'a> {
    /// The host.
    pub host: &'a Host,
    login: Login,
    facts: Facts,
    disk: Disk,
    network: Network,
}

impl fmt::Display for Candidate<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "take over {}", self.host.name)?;
        for disk in self.facts.disks() {
            let action = if disk.path == self.disk.path {
                "ERASE"
            } else {
                "keep "
            };
            writeln!(
                f,
                "  {action} {}: {}, model {:?}, serial {:?}, mounts {}",
                disk.path,
                output::size(disk.fingerprint.size),
                disk.model,
                disk.serial,
                disk.mounts
            )?;
            if disk.path != self.disk.path && self.facts.has_esp(&disk) {
                writeln!(
                    f,
                    "  warning: {} keeps a boot loader, which may start the old system again; {BOOT_ORDER}",
                    disk.path
                )?;
            }
        }
        writeln!(f, "  keep  {}", self.network.summary())?;
        for route in self.network.routes() {
            writeln!(f, "  keep  route {route}")?;
        }
        for path in &self.network.kept_paths {
            writeln!(f, "  same  route to {path}")?;
        }
        self.network
            .warnings
            .iter()
            .try_for_each(|warning| writeln!(f, "  warning: {warning}"))
    }
}

impl Candidate<'_> {
    fn has_restarted_old_system(&self) -> bool {
        let boot = self.login.run(
            "! command -v hived && cat /proc/sys/kernel/random/boot_id",
            &[],
            &[],
        );
        boot.is_ok_and(|boot| !boot.contains(self.facts.text("boot")))
    }
}

impl<'a> Prepared<'a> {
    /// The stage with its private directory.
    pub fn new(context: &'a ContextFolder, stage: &'a Stage) -> Self {
        Self { context, stage }
    }

    /// Checks the hosts that do not run hive yet. Changes nothing on them.
    pub fn inspect(&self, hosts: &[&'a Host]) -> Result<Vec<Candidate<'a>>> {
        if machines::are_here(self.context, self.stage) {
            return Err(anyhow!(
                "this stage is running in local VMs; stop them with `hive run --stop`"
            )
            .into());
        }
        let (mut candidates, mut problems) = (Vec::<Candidate<'a>>::new(), Vec::new());
        for &host in hosts {
            if handover::complete(self.context, host)? {
                output::say(&format!("{} already runs hive", host.name));
                continue;
            }
            let login = Login::open(self.context, self.stage, host)?;
            let target = match self.stage.install(host).target {
                Target::Named(name) => name,
                _ => String::new(),
            };
            let peers = self
                .stage
                .hosts()
                .iter()
                .filter(|peer| peer.index != host.index);
            let peers = Vec::from_iter(peers.map(|peer| peer.private_ip.to_string())).join(" ");
            let facts = Facts(
                login
                    .run(include_str!("probe.sh"), &[&target, &peers], &[])
                    .with_context(|| format!("inspecting {}", host.name))?,
            );
            if let Some(other) = candidates
                .iter()
                .find(|other| other.facts.text("boot") == facts.text("boot"))
            {
                problems.push(format!(
                    "{} and {} are the same machine; correct their addresses",
                    other.host.name, host.name
                ));
            }
            match checks::check(self.stage, host, &facts, ESTIMATE) {
                Ok((disk, network)) => candidates.push(Candidate {
                    host,
                    login,
                    facts,
                    disk,
                    network,
                }),
                Err(error) => problems.push(error.to_string()),
            }
        }
        match problems.is_empty() {
            true => Ok(candidates),
            false => Err(anyhow!("{}\nNo host was changed.", problems.join("\n")).into()),
        }
    }

    /// Erases and installs the hosts, and waits until they accept ssh. `boot_file` is the stage's
    /// network boot installer.
    ///
    /// # Errors
    /// The installer does not load, or a host does not come back with hive.
    pub fn take_over(&self, candidates: &[Candidate<'_>], boot_file: &Path) -> Result<()> {
        let installer = Installer::read(boot_file)?;
        let seeder = Seeder::open(self.context, self.stage, Machines::OfProvider)?;
        for (index, candidate) in candidates.iter().enumerate() {
            self.load(candidate, &installer, &seeder).map_err(|error| {
                unload(&candidates[..index]);
                error.about(&format!(
                    "cannot load the installer on {}; nothing was erased",
                    candidate.host.name
                ))
            })?;
        }
        // One at a time: whatever loses the first host would lose the others too.
        for (index, candidate) in candidates.iter().enumerate() {
            let host = &candidate.host.name;
            candidate
                .login
                .run(START, &[], &[])
                .inspect_err(|_| unload(&candidates[index..]))
                .with_context(|| format!("starting the installer on {host}"))?;
            output::say(&format!("{host}: installing"));
            self.wait(candidate)
                .inspect_err(|_| unload(&candidates[index + 1..]))?;
        }
        Ok(())
    }

    fn load(
        &self,
        candidate: &Candidate<'_>,
        installer: &Installer,
        seeder: &Seeder<'_>,
    ) -> Result<()> {
        let Candidate { host, facts, .. } = candidate;
        checks::check(self.stage, host, facts, installer.bytes())?;
        handover::prepare(
            self.context,
            self.stage,
            host,
            &seeder.admin,
            facts.ssh_port(),
        )?;
        output::say(&format!(
            "{}: uploading the installer ({})",
            host.name,
            output::size(installer.bytes())
        ));
        let takeover = Takeover {
            disk: candidate.disk.fingerprint.clone(),
            seed: seeder.text(host)?,
            network: candidate.network.files(),
        };
        Ok(installer.load(&candidate.login, &takeover)?)
    }

    fn wait(&self, candidate: &Candidate<'_>) -> Result<()> {
        let (context, host) = (self.context, candidate.host);
        Self::wait_until(candidate, || handover::complete(context, host)).map_err(|error| {
            error.hint(
                "the installer reports on the machine's console; run this command again to resume",
            )
        })?;
        // The first boot used `BootNext`, and so proves nothing about later ones.
        output::say(&format!("{}: restarting to test its boot order", host.name));
        let first = handover::reboot(context, host)?;
        Self::wait_until(candidate, || {
            Ok(handover::boot_id(context, host).is_some_and(|boot| boot != first))
        })
        .map_err(|error| {
            error.hint(format!(
                "hive is installed; {BOOT_ORDER}, and reset the machine"
            ))
        })?;
        output::say(&format!("{} runs hive", host.name));
        Ok(())
    }

    fn wait_until(candidate: &Candidate<'_>, runs_hive: impl Fn() -> Result<bool>) -> Result<()> {
        let (name, start) = (&candidate.host.name, Instant::now());
        while !runs_hive()? {
            let problem = if candidate.has_restarted_old_system() {
                "restarted its previous system"
            } else if start.elapsed() > TIMEOUT {
                "has not responded for 30 minutes"
            } else {
                std::thread::sleep(POLL);
                continue;
            };
            return Err(anyhow!("{name} {problem}").into());
        }
        Ok(())
    }
}

/// A loaded installer could start at the next reboot.
fn unload(candidates: &[Candidate<'_>]) {
    for Candidate { host, login, .. } in candidates {
        if let Err(error) = login.run(
            "kexec --kexec-file-syscall --unload || kexec --unload",
            &[],
            &[],
        ) {
            output::warn(&format!(
                "run `kexec --unload` on {} before you reboot it: {error}",
                host.name
            ));
        }
    }
}
