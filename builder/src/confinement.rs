//! What the work inside namespaces can reach: the folders that it names, and no more rights than a program in a
//! container has. Scripts of packages and the site's addons run there, and whoever bakes may be root.

use std::collections::BTreeSet;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use rustix::fs::{Mode, OFlags, open};
use rustix::mount::{MountFlags, UnmountFlags, mount, mount_bind_recursive, unmount};
use rustix::process::{chdir, pivot_root, setsid};
use rustix::thread::{
    CapabilitySet, capabilities, clear_ambient_capability_set, remove_capability_from_bounding_set,
    set_capabilities,
};

use crate::chroot::Chroot;

/// What the new root is mounted over at first; every system has it.
const STAGE: &str = "/tmp";
/// What programs may do beyond what every user may (capabilities(7)): what owns and changes files, and what changes
/// users. Not among them are mounts, device nodes, the kernel, other processes' insides and a root of their own.
const RIGHTS: CapabilitySet = CapabilitySet::CHOWN
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::SETFCAP)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETPCAP)
    .union(CapabilitySet::SETUID);

/// Confines this process, the first of its namespaces, and the programs that it starts. It keeps its own rights: it has
/// to mount.
pub fn confine(folders: &BTreeSet<PathBuf>) -> Result<()> {
    // Otherwise /dev/tty were the terminal of whoever bakes, and could be typed on.
    setsid().context("leaving the terminal")?;
    show_only(folders)?;
    limit_programs().context("dropping privileges for package scripts")
}

/// Leaves nothing to be seen but the folders, in their own places. A link that a script laid can then lead the builder
/// itself nowhere else, either.
fn show_only(folders: &BTreeSet<PathBuf>) -> Result<()> {
    // They may lie below the stage.
    let held = folders.iter().map(|folder| {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let opened = open(folder, flags, Mode::empty());
        let opened = opened.with_context(|| format!("opening {}", folder.display()))?;
        Ok((folder, opened))
    });
    let held = held.collect::<Result<Vec<_>>>()?;
    let stage = Path::new(STAGE);
    let flags = MountFlags::NOSUID | MountFlags::NODEV;
    mount("tmpfs", stage, "tmpfs", flags, c"mode=0755").context("mounting an empty root")?;
    Chroot::enter(stage)?.stay();
    for (folder, opened) in held {
        let place = stage.join(folder.strip_prefix("/").unwrap_or(folder));
        std::fs::create_dir_all(&place).with_context(|| format!("making {}", place.display()))?;
        mount_bind_recursive(format!("/proc/self/fd/{}", opened.as_raw_fd()), &place)
            .with_context(|| format!("showing {}", folder.display()))?;
    }
    // pivot_root(2): the old root comes to lie over the new one, and is taken away.
    chdir(stage)
        .and_then(|()| pivot_root(".", "."))
        .and_then(|()| unmount(".", UnmountFlags::DETACH))
        .and_then(|()| chdir("/"))
        .context("changing to an empty root")
}

fn limit_programs() -> rustix::io::Result<()> {
    for (_, right) in CapabilitySet::all().difference(RIGHTS).iter_names() {
        remove_capability_from_bounding_set(right)?;
    }
    clear_ambient_capability_set()?;
    let mut own = capabilities(None)?;
    own.inheritable = CapabilitySet::empty();
    set_capabilities(None, own)
}
