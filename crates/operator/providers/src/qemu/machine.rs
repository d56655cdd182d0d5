//! One host of a stage as a virtual machine.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;

use anyhow::Context;
use hive_builder::bake::record::Record;
use hive_inventory::architecture::Architecture;
use hive_inventory::options::local_disk_serial;
use hive_qemu::{
    Accelerator, Disk, Error as VmError, Forward, Nic, ScaledClock, Smbios, Switch, Vm, VmConfig,
};
use hive_site::{Host, Stage};
use serde::{Deserialize, Serialize};

use super::{disk, wiring};
use crate::context_folder::{ContextFolder, write};
use crate::error::Result;
use crate::host_key;
use crate::seeds::Seeder;
use crate::ssh_files::Login;

/// Memory in MB where the definition leaves it to the provider.
const MEMORY: u64 = 1536;
/// Disk in GB where the definition leaves it to the provider.
const DISK: u64 = 24;
/// The version of [`Made`].
const VERSION: u32 = 1;

/// A host of a stage on this computer.
#[derive(Debug, Clone, Copy)]
pub struct Machine<'a> {
    /// The stage's folder.
    pub context: &'a ContextFolder,
    /// The stage.
    pub stage: &'a Stage,
    /// The host.
    pub host: &'a Host,
}

/// What the disk of a machine was made of, beside it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Made {
    version: u32,
    /// Version of the image.
    pub image_version: String,
    /// Where the seed lies on the disk, in bytes.
    seed_offset: u64,
    /// The port of this computer that leads to sshd, as it was last.
    pub ssh_port: u16,
    /// The seed on the disk.
    seed: String,
    /// Earlier releases, which had only amd64, do not record it.
    #[serde(default)]
    architecture: String,
}

impl Machine<'_> {
    fn folder(&self) -> PathBuf {
        self.context.machine(self.host.short_name())
    }

    fn disk(&self) -> PathBuf {
        self.folder().join("disk.raw")
    }

    /// The file and serial number of each volume group's disk.
    fn mirrored(&self) -> impl Iterator<Item = (PathBuf, String)> {
        let groups = self.stage.options.volume_groups.get(self.host.short_name());
        (0..groups.map_or(1, Vec::len))
            .map(local_disk_serial)
            .map(|serial| (self.folder().join(format!("{serial}.raw")), serial))
    }

    /// The machine if it runs.
    pub fn running(&self) -> Result<Option<Vm>> {
        match Vm::attach(&self.folder()) {
            Ok(vm) => Ok(Some(vm)),
            Err(VmError::NotRunning { .. }) => Ok(None),
            Err(other) => Err(other.into()),
        }
    }

    /// Whether it runs, as far as can be told.
    pub fn is_running(&self) -> bool {
        Vm::runs_in(&self.folder()).unwrap_or(true)
    }

    /// What its disk was made of; `None`: it has none.
    pub fn made(&self) -> Option<Made> {
        let text = fs::read(self.folder().join("host.json")).ok()?;
        let made: Made = serde_json::from_slice(&text).ok()?;
        (made.version == VERSION && self.disk().exists()).then_some(made)
    }

    fn gigabytes(&self) -> u64 {
        self.host.disk_gb.unwrap_or(DISK)
    }

    /// The image that a new disk is made of.
    ///
    /// # Errors
    /// It is gone, or larger than the disk is to be.
    pub fn image(&self, record: &Record) -> Result<PathBuf> {
        record.check_architecture(self.stage.image.architecture)?;
        disk::raw_image(record, self.gigabytes())
    }

    /// Starts it, on the disk that it has or on a new one. `fresh` takes a new one in any case.
    ///
    /// # Errors
    /// The disks can't be made, or QEMU does not start.
    pub fn start(
        &self,
        record: &Record,
        seeder: &Seeder<'_>,
        switch: &Switch,
        how: How,
    ) -> Result<Vm> {
        let seed = seeder.text(self.host)?;
        let folder = self.folder();
        fs::create_dir_all(&folder).with_context(|| format!("making {}", folder.display()))?;
        let anew = how.fresh || !self.disk().exists();
        let image = anew.then(|| self.image(record)).transpose()?;
        if how.fresh {
            self.forget()?;
        }
        let mut made = match self.made() {
            Some(made) => made,
            None => Made {
                version: VERSION,
                image_version: record.image.image_version.clone(),
                seed_offset: record.seed_offset,
                ssh_port: 0,
                seed: String::new(),
                architecture: record.image.architecture().to_string(),
            },
        };
        let installed = Architecture::parse(&made.architecture).unwrap_or_default();
        if installed != self.stage.image.architecture {
            return Err(anyhow::anyhow!("its disk holds an {installed} system; restore `image.architecture`, or erase the disks with `hive run --fresh`").into());
        }
        if let Some(image) = image {
            // Before the disk, which may outlive a start that fails: then it is known what it is made of.
            made.seed.clone_from(&seed);
            self.write(&made)?;
            disk::make(
                &image,
                &self.disk(),
                self.gigabytes(),
                made.seed_offset,
                seed.as_bytes(),
            )?;
        } else if made.seed != seed {
            disk::reseed(&self.disk(), made.seed_offset, seed.as_bytes())?;
        }
        made.seed = seed;
        if let Some(size) = self.host.mirrored_disk_gb {
            for (path, _) in self.mirrored() {
                disk::make_empty(&path, size)?;
            }
        }
        if self.stage.options.disk_encryption.is_some() {
            hive_qemu::add_tpm(&folder)?;
        }
        let config = self.config(switch, how.accelerator, made.ssh_port)?;
        let vm = Vm::start_with_clock(config, ScaledClock::load(&self.context.vm_clock())?)?;
        let address = vm.forwarded(self.stage.ssh_port());
        made.ssh_port = address.map_or(0, |address| address.port());
        self.write(&made)?;
        Ok(vm)
    }

    /// Completes what an interrupted start left out.
    pub fn started(&self, vm: &Vm) -> Result<()> {
        let address = vm.forwarded(self.stage.ssh_port());
        match (self.made(), address) {
            (Some(made), Some(address)) if made.ssh_port != address.port() => self.write(&Made {
                ssh_port: address.port(),
                ..made
            }),
            // It was started with another port, and is reached as before.
            _ => Ok(()),
        }
    }

    fn write(&self, made: &Made) -> Result<()> {
        let text = serde_json::to_vec_pretty(made).context("recording the disk's source image")?;
        write(&self.folder().join("host.json"), 0o600, &text)
    }

    fn config(&self, switch: &Switch, accelerator: Accelerator, port: u16) -> Result<VmConfig> {
        let name = self.host.short_name();
        let mac = |cable| wiring::mac(self.stage.name, self.host, cable);
        // The port that it had, so that addresses in a person's shell history stay right.
        let port = if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            port
        } else {
            0
        };
        let ssh = Forward {
            host: port,
            ..Forward::tcp(self.stage.ssh_port())
        };
        let megabytes = self.host.memory_mb.unwrap_or(MEMORY);
        let mut config = VmConfig::new(name, self.folder())
            .memory(u32::try_from(megabytes).context("memory_size is too large")?)
            .disk(Disk::raw(self.disk()).serial("system"))
            .nic(Nic::user(mac(wiring::Cable::Outside), [ssh]))
            .nic(Nic::switch(mac(wiring::Cable::Inside), switch.port(name)?))
            .detached();
        if self.host.mirrored_disk_gb.is_some() {
            config.disks.extend(
                self.mirrored()
                    .map(|(path, serial)| Disk::raw(path).serial(serial)),
            );
        }
        config.cpus = u32::try_from(self.host.cpus.unwrap_or(1)).context("cpus is too large")?;
        for nic in &mut config.nics {
            if let hive_qemu::Network::User { isolated, .. } = &mut nic.network {
                *isolated = self.context.isolation_marker().exists();
            }
        }
        let architecture = self.stage.image.architecture;
        config.program = architecture.qemu().into();
        config.accelerator = accelerator.for_guest(architecture);
        config.smbios = Smbios {
            serial: Some(name.to_owned()),
            ..Smbios::default()
        };
        Ok(config)
    }

    /// Removes its disks; its key stays.
    fn forget(&self) -> Result<()> {
        let files = ["host.json", "disk.raw", "vars.fd"].map(|file| self.folder().join(file));
        for path in files
            .into_iter()
            .chain(self.mirrored().map(|(path, _)| path))
        {
            match fs::remove_file(&path) {
                Err(e) if e.kind() != std::io::ErrorKind::NotFound => {
                    Err(e).with_context(|| format!("removing {}", path.display()))?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// How it is reached; `None`: it was never started.
    pub fn login(&self) -> Result<Option<Login>> {
        let Some(made) = self.made().filter(|m| m.ssh_port != 0) else {
            return Ok(None);
        };
        let key = host_key::of_host(self.context, self.host.short_name(), &self.host.name)?;
        Ok(Some(Login {
            host: self.host.name.clone(),
            short_name: self.host.short_name().to_owned(),
            address: "127.0.0.1".into(),
            port: made.ssh_port,
            host_key: key.public,
        }))
    }
}

/// How machines are started.
#[derive(Debug, Clone, Copy)]
pub struct How {
    /// With new disks.
    pub fresh: bool,
    /// By what they are executed.
    pub accelerator: Accelerator,
}
