//! `hive seed`: the documents that make machines hosts, and their way onto images and sticks.

use std::path::PathBuf;
use std::process::ExitCode;

use hive_builder::format::seed_volume::Document;
use hive_inventory::seed::MachineMatch;
use hive_operations::invocation::args::Global;
use hive_operations::provisioning::machines::chosen;
use hive_operations::site::site_folder::SiteFolder;
use hive_seeds::machines::wiring::{self, Cable};
use hive_site::{Host, Provider, Stage};
use serde::Serialize;

use crate::context_folder::write;
use crate::error::{Result, Usage};
use crate::seeds::{Machines, Seeder, document, logins};
use crate::{output, seed_target};

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A seed gives a machine its identity: name, addresses, certificate, keys and \
     peers. It contains private keys, which `hive apply` replaces once all hosts are up, so write the seed \
     again for each installation. A file in a Git repository is added to .gitignore. Without a target, \
     seeds are written to .hive/STAGE/seeds.\n\nIf a drive has several seeds, each machine uses \
     the one that matches its hardware (`machines` in the inventory), or the one chosen in the \
     boot menu. Existing seeds on the target are erased; nothing else on it changes."
)]
pub struct Seed {
    /// Hosts by full or short name
    #[arg(value_name = "HOST", required_unless_present = "all")]
    hosts: Vec<String>,
    /// All hosts of the stage
    #[arg(long, conflicts_with = "hosts")]
    all: bool,
    /// Write the seeds into a copy of a baked image or ISO
    #[arg(long, value_name = "IMAGE", group = "target")]
    into: Option<PathBuf>,
    /// Write the seeds to a drive that has a HIVE-SEED partition or file system
    #[arg(long, value_name = "DEV", group = "target")]
    device: Option<PathBuf>,
    /// Create a seed disk to attach to a VM; FILE ends in .img, .raw, .qcow2, .vmdk or .vdi
    #[arg(long, value_name = "FILE", group = "target")]
    disk: Option<PathBuf>,
    /// Create a copy of the baked OVA that has the seed disk attached
    #[arg(long, value_name = "FILE", group = "target")]
    ova: Option<PathBuf>,
    /// Print the seed of one host
    #[arg(long, group = "target")]
    stdout: bool,
    /// Print what was written as JSON
    #[arg(long, conflicts_with = "stdout")]
    json: bool,
}

/// A seed that was written.
#[derive(Debug, Serialize)]
struct Written {
    host: String,
    path: PathBuf,
    document: String,
    #[serde(skip_serializing_if = "MachineMatch::is_empty")]
    machine: MachineMatch,
}

impl Seed {
    /// Writes the seeds.
    ///
    /// # Errors
    /// There is no such host, keys are missing, or the target does not take them.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let mut hosts = chosen(stage, &self.hosts)?;
        hosts.sort_by_key(|host| host.index);
        hosts.dedup_by_key(|host| host.index);
        if self.stdout && hosts.len() != 1 {
            return Err(Usage("--stdout prints the seed of one host".into()).into());
        }
        let context = folder.context().made()?;
        // A private VM network has no DHCP server that knows the inventory's addresses.
        let is_local_vm = self.disk.as_ref().or(self.ova.as_ref()).is_some()
            && matches!(stage.provider, Provider::Qemu | Provider::Vagrant);
        let machines = if is_local_vm {
            Machines::Here
        } else {
            Machines::OfProvider
        };
        let seeder = Seeder::for_installation(&context, stage, machines)?;
        logins::save(&context, stage, &seeder.admin)?;
        let stdout = std::fs::canonicalize("/proc/self/fd/1").ok();
        let redirected = stdout.filter(|path| self.stdout && path.is_file());
        let files = [&self.into, &self.disk, &self.ova, &redirected];
        for file in files.into_iter().flatten() {
            hive_seeds::git::hide(&folder.root, file, "private keys")?;
        }
        // `hive run` gives the local VMs their seeds itself.
        let is_exported = self.has_medium() || !stage.provider.is_local();
        let mut texts = Vec::new();
        for host in hosts {
            let text = match is_exported {
                true => seeder.export(host)?,
                false => seeder.text(host)?,
            };
            texts.push((host, text));
        }
        if self.stdout {
            output::data(
                &texts
                    .iter()
                    .map(|(_, text)| text.as_str())
                    .collect::<String>(),
            )?;
            return Ok(ExitCode::SUCCESS);
        }
        let alone = texts.len() == 1 && !self.all;
        let documents: Vec<Document> = texts
            .iter()
            .map(|(host, text)| match alone && self.has_medium() {
                true => Document::only(text.as_bytes()),
                false => Document::of(&host.name, text.as_bytes()),
            })
            .collect();
        let medium = if let Some(image) = &self.into {
            seed_target::into_image(&context, image, &documents)?;
            Some(image)
        } else if let Some(device) = &self.device {
            seed_target::into_device(device, &documents)?;
            Some(device)
        } else if let Some(disk) = &self.disk {
            seed_target::create_disk(disk, &documents)?;
            Some(disk)
        } else if let Some(ova) = &self.ova {
            seed_target::create_ova(ova, &context.images().join("hive.ova"), &documents)?;
            Some(ova)
        } else {
            None
        };
        let mut written = Vec::new();
        for ((host, _), document) in texts.iter().zip(&documents) {
            let path = match medium {
                Some(medium) => medium.clone(),
                None => {
                    let path = context.seeds().join(&document.name);
                    write(&path, 0o600, &document.content)?;
                    path
                }
            };
            let mut seed = describe(stage, host, path, &document.name);
            if is_local_vm {
                seed.machine = document::recognised_by(stage, host, true);
                output::say(&format!(
                    "{} needs network adapters with the MAC addresses {} (DHCP) and {} ({})",
                    host.short_name(),
                    wiring::mac(stage.name, host, Cable::Outside),
                    wiring::mac(stage.name, host, Cable::Inside),
                    host.address_with_prefix()
                ));
            }
            written.push(seed);
        }
        self.tell(&written, medium.is_some())?;
        Ok(ExitCode::SUCCESS)
    }

    fn has_medium(&self) -> bool {
        self.into.is_some() || self.device.is_some() || self.disk.is_some() || self.ova.is_some()
    }

    fn tell(&self, written: &[Written], medium: bool) -> Result<()> {
        let unknown: Vec<&str> = written
            .iter()
            .filter(|seed| seed.machine.is_empty())
            .map(|seed| seed.host.as_str())
            .collect();
        if medium && written.len() > 1 && !unknown.is_empty() {
            output::warn(&format!(
                "the inventory does not identify the machine of {}: choose the host in the boot \
                 menu, or set its mac, serial or uuid under `machines` in the stage",
                unknown.join(", ")
            ));
        }
        if self.json {
            return output::json("seed", &written);
        }
        let line = |seed: &Written| match medium {
            true => format!("{}  {}\n", seed.path.display(), seed.document),
            false => format!("{}\n", seed.path.display()),
        };
        output::data(&written.iter().map(line).collect::<String>())
    }
}

fn describe(stage: &Stage, host: &Host, path: PathBuf, document: &str) -> Written {
    Written {
        host: host.name.clone(),
        path,
        document: document.to_owned(),
        machine: document::recognised_by(stage, host, stage.provider == Provider::Qemu),
    }
}
