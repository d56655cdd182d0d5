//! Runs programs of another architecture in the build sandbox, with qemu-user.
//!
//! Since Linux 6.7 a user namespace can have its own binfmt_misc instance, so the machine's settings do not change.

use std::fs::{self, Permissions};
use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use hive_inventory::architecture::Architecture;
use hive_system::Program;
use rustix::fs::{Mode, OFlags, openat};
use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsmount, fsopen};

/// The variable that passes the result of [`rule`] to the sandbox.
pub(super) const RULE: &str = "HIVE_SANDBOX_BINFMT";

/// The binfmt_misc rule that the sandbox needs. `None` if this machine runs such programs without one.
pub(crate) fn rule(architecture: Architecture) -> Result<Option<String>> {
    if architecture == Architecture::NATIVE {
        return Ok(None);
    }
    let has_namespaces =
        has_binfmt_namespaces(&rustix::system::uname().release().to_string_lossy());
    if has_namespaces && let Some(emulator) = emulator(architecture) {
        // A little-endian 64-bit executable or shared object. P keeps argv[0], and F works in a chroot.
        let (zeros, ones) = (r"\x00".repeat(9), r"\xff".repeat(7));
        let magic = format!(
            r"\x7fELF\x02\x01\x01{zeros}\x02\x00\x{:02x}\x00",
            architecture.elf_machine()
        );
        let mask = format!(r"{ones}\x00{ones}\xff\xfe\xff\xff\xff");
        return Ok(Some(format!(
            ":hive:M::{magic}:{mask}:{}:PF",
            emulator.display()
        )));
    }
    if runs_directly(architecture).is_ok() {
        return Ok(None);
    }
    let need = match has_namespaces {
        true => format!("a static qemu-{}", architecture.machine()),
        false => "Linux 6.7 or later, or a binfmt_misc handler for qemu-user".into(),
    };
    bail!(
        "building for {architecture} on this machine needs {need}; run `apt-get install qemu-user-static`"
    )
}

fn has_binfmt_namespaces(release: &str) -> bool {
    let numbers = release
        .split(['.', '-'])
        .map_while(|part| part.parse::<u32>().ok());
    numbers.ge([6, 7])
}

/// Debian 13's `qemu-user` is static. In Debian 12, only `qemu-user-static` is.
fn emulator(architecture: Architecture) -> Option<PathBuf> {
    let directories = std::env::var_os("PATH")?;
    let names = ["-static", ""].map(|suffix| format!("qemu-{}{suffix}", architecture.machine()));
    std::env::split_paths(&directories)
        .flat_map(|directory| names.each_ref().map(|name| directory.join(name)))
        .find(|path| path.is_absolute() && is_static(path))
}

/// Whether a 64-bit ELF file has no `PT_INTERP` segment.
fn is_static(path: &Path) -> bool {
    const PT_INTERP: [u8; 4] = 3u32.to_le_bytes();
    let read = || {
        let file = fs::read(path).ok()?;
        Architecture::of_elf(&file)?;
        let offset = usize::from_le_bytes(*file.get(32..)?.first_chunk()?);
        let count = u16::from_le_bytes(*file.get(56..)?.first_chunk()?);
        let mut segments = file.get(offset..)?.chunks(56).take(count.into());
        Some(!segments.any(|segment| segment.starts_with(&PT_INTERP)))
    };
    read() == Some(true)
}

/// Tries a program, because a container inherits the machine's handlers but cannot list them.
fn runs_directly(architecture: Architecture) -> Result<()> {
    let mut file = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o700))
        .tempfile()?;
    file.write_all(crate::node_programs::get(architecture, "hived")?)?;
    let path = file.into_temp_path();
    Program::new(path.to_string_lossy().as_ref())
        .arg("--help")
        .output()?;
    Ok(())
}

/// Registers `rule` until the result is closed. The caller must have created its own user namespace.
pub(super) fn register(rule: &str) -> Result<OwnedFd> {
    let register = || -> rustix::io::Result<OwnedFd> {
        let instance = fsopen("binfmt_misc", FsOpenFlags::FSOPEN_CLOEXEC)?;
        fsconfig_create(&instance)?;
        let mount = fsmount(
            &instance,
            FsMountFlags::FSMOUNT_CLOEXEC,
            MountAttrFlags::empty(),
        )?;
        let file = openat(&mount, "register", OFlags::WRONLY, Mode::empty())?;
        rustix::io::write(file, rule.as_bytes())?;
        Ok(mount)
    };
    register().context("registering qemu-user in the build sandbox; the kernel needs binfmt_misc")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernel_releases_are_compared_by_number() {
        let releases = [
            "5.15.167.4-microsoft",
            "6.1.0-40-amd64",
            "6.7-rc1",
            "6.12.57+deb13-arm64",
            "7.0.0",
        ];
        assert_eq!(
            releases.map(has_binfmt_namespaces),
            [false, false, true, true, true]
        );
    }

    #[test]
    fn only_a_static_program_can_be_the_emulator() {
        let paths = ["/sbin/ldconfig", "/bin/ls", "/etc/passwd", "/nonexistent"];
        assert_eq!(
            paths.map(|path| is_static(path.as_ref())),
            [true, false, false, false]
        );
    }
}
