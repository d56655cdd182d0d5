//! Images for hypervisors, derived from a baked raw image.

mod ova;
mod vagrant_box;

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use hive_inventory::architecture::Architecture;
use hive_inventory::disk::GIB;
use hive_inventory::image::{ImageSettings, KernelFlavour};
use serde::Serialize;

use crate::bake::{BakeRequest, ImageFile, packages};
use crate::cache::Cache;
use crate::chroot::ToolTask;
use crate::derived::{Derivation, DerivedFile};
use crate::format::vhd;
use crate::lock::Lock;
use crate::namespace::{self, Task};
use crate::progress::Progress;
use crate::tools;

pub use ova::add_seed_disk;

/// A sparse VMDK must be smaller than 2 TiB.
const MAX_DISK_GIB: u64 = 2047;

/// A format for a hypervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum VmFormat {
    /// A fixed VHD for Azure.
    Vhd,
    /// A Vagrant box for the libvirt provider.
    Box,
    /// An appliance for VMware and VirtualBox.
    Ova,
}

impl VmFormat {
    /// Its name, which is also the name of its bake step.
    pub fn name(self) -> &'static str {
        self.derivation().step
    }

    /// Checks that an image with these settings can boot in this format.
    ///
    /// # Errors
    /// The format describes an amd64 machine, or the kernel has no driver for the disk.
    /// Debian's cloud kernel has `ahci` from trixie on.
    pub fn check(self, image: &ImageSettings) -> Result<()> {
        ensure!(
            self == Self::Vhd || image.architecture == Architecture::Amd64,
            "the format {} is not supported on {}; use `--format qcow2`",
            self.name(),
            image.architecture
        );
        ensure!(
            self != Self::Ova || image.kernel != KernelFlavour::Cloud || image.suite != "bookworm",
            "an OVA has its disk on SATA, for which bookworm's cloud kernel has no driver; set `kernel: generic` or `suite: trixie` under `image`"
        );
        Ok(())
    }

    fn derivation(self) -> Derivation {
        let (step, file) = match self {
            Self::Vhd => ("vhd", "hive.vhd"),
            Self::Box => ("box", "hive.box"),
            Self::Ova => ("ova", "hive.ova"),
        };
        Derivation { step, file }
    }
}

/// The virtual machine that a box or OVA describes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Machine {
    /// Number of virtual CPUs.
    pub cpus: u64,
    /// Memory in MiB.
    pub memory_mib: u64,
    /// Size of the system disk in GiB. The first boot partitions the space after the image.
    pub disk_gib: u64,
}

/// An image to derive.
#[derive(Debug, Clone)]
pub struct VmImage<'a> {
    /// The baked raw image.
    pub raw: &'a ImageFile,
    /// The format.
    pub format: VmFormat,
    /// The virtual hardware.
    pub machine: Machine,
}

impl VmImage<'_> {
    /// Whether the file exists and is up to date.
    pub fn is_current(&self) -> bool {
        self.format
            .derivation()
            .current(self.raw, &self.settings())
            .is_some()
    }

    /// Writes the file beside the raw image, unless it is up to date. `program` is the `hive` executable.
    ///
    /// # Errors
    /// The disk size is out of range, qemu-img fails, or a file cannot be written.
    pub fn ensure(
        &self,
        request: &BakeRequest,
        cache: &Cache,
        program: &Path,
        progress: &dyn Progress,
    ) -> Result<DerivedFile> {
        self.format.check(&request.image)?;
        let convert = |disk: &Path, options: &str| {
            let lock = Lock::load(&request.site)?.context("the site has no hive.lock")?;
            let tools = tools::ensure(request, &lock, packages::TOOLS, cache, progress)?;
            let task = self.conversion(&tools, disk, options)?;
            namespace::run(program, &Task::Tool(task), progress)
        };
        self.format
            .derivation()
            .ensure(self.raw, &self.settings(), progress, |out| {
                match self.format {
                    VmFormat::Vhd => {
                        // The raw image is already sized in whole MiB.
                        let size = fs::copy(&self.raw.path, out)?;
                        Ok(File::options()
                            .append(true)
                            .open(out)?
                            .write_all(&vhd::footer(size, &self.raw.sha256))?)
                    }
                    VmFormat::Box => {
                        convert(&out.with_file_name(vagrant_box::DISK), "-O qcow2")?;
                        vagrant_box::write(out, &self.machine, &request.settings.admin)
                    }
                    VmFormat::Ova => {
                        convert(
                            &out.with_file_name(ova::DISK),
                            "-O vmdk -o subformat=streamOptimized",
                        )?;
                        ova::write(out, &self.machine, &self.raw.sha256)
                    }
                }
            })
    }

    fn settings(&self) -> String {
        serde_json::json!(self.machine).to_string()
    }

    /// Prepares the qemu-img run that writes the raw image to `disk`, padded to the machine's disk size.
    fn conversion(&self, tools: &Path, disk: &Path, options: &str) -> Result<ToolTask> {
        let (gib, least) = (self.machine.disk_gib, self.raw.size / GIB + 1);
        ensure!(
            (least..=MAX_DISK_GIB).contains(&gib),
            "`disk_size` is {gib} GiB; this format needs {least} to {MAX_DISK_GIB}"
        );
        File::create(disk.with_file_name("padding"))?.set_len(gib * GIB - self.raw.size)?;
        let [source, target] = [self.raw.path.as_path(), disk]
            .map(|path| path.file_name().unwrap_or_default().display());
        // One coroutine, so that clusters are allocated in order.
        let command = format!(
            "qemu-img convert -m 1 -f raw {options} /work/{source} /out/padding /out/{target}"
        );
        let directory = |file: &Path| file.with_file_name(".").canonicalize();
        Ok(ToolTask {
            tools: tools.to_owned(),
            binds: vec![
                (directory(&self.raw.path)?, "work".into()),
                (directory(disk)?, "out".into()),
            ],
            command: command.split(' ').map(str::to_owned).collect(),
        })
    }
}

/// Removes the images of an earlier bake.
pub fn remove_stale(raw: &ImageFile) {
    for format in [VmFormat::Vhd, VmFormat::Box, VmFormat::Ova] {
        format.derivation().remove_stale(raw);
    }
}

/// Writes a reproducible ustar archive of files that are in the same directory as `out`.
fn archive(out: &Path, members: &[&str]) -> Result<()> {
    let mut archive = tar::Builder::new(File::create(out)?);
    for name in members {
        let file = File::open(out.with_file_name(name))?;
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(tar::EntryType::Regular);
        header.set_size(file.metadata()?.len());
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        archive.append_data(&mut header, name, file)?;
    }
    Ok(archive.finish()?)
}
