//! The rescue shell: the root file system of the install media, verified and writable in memory.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use hive_inventory::disk::INITRD_SITE_ETC;
use hive_inventory::options::{ETC_CONSOLE_PASSWORD, ETC_SECURE_BOOT};
use rustix::mount::{MountFlags, mount};

use super::network::busybox;
use super::write::Writer;
use crate::failure::{Cause, Explain, Failure};
use crate::root_program::{RootPrograms, said};

const MEMORY: &str = "/rescue";
const IMAGE: &str = "/rescue/root.erofs";
const ROOT: &str = "/rescue/root";
const MORE_MEMORY: &str = "the rescue shell needs 1.5 GiB of RAM";

/// Who may use the shell.
#[derive(Debug, PartialEq, Eq)]
pub enum Access {
    Open,
    /// Whoever knows the password with this hash.
    Password(String),
}

impl Access {
    /// `None` for a signed installer without a password. Its shell would let anyone run code past Secure Boot.
    pub fn of_image() -> Option<Self> {
        Self::of(Path::new(INITRD_SITE_ETC))
    }

    fn of(etc: &Path) -> Option<Self> {
        match fs::read_to_string(etc.join(ETC_CONSOLE_PASSWORD)) {
            Ok(hash) => Some(Self::Password(hash)),
            Err(error) if error.kind() != io::ErrorKind::NotFound => None,
            Err(_) => (!etc.join(ETC_SECURE_BOOT).exists()).then_some(Self::Open),
        }
    }
}

/// Runs the shell on a console, such as `ttyS0`, until it exits.
pub fn shell(writer: &Writer<'_>, access: &Access, console: &str) -> Result<(), Failure> {
    let memory = fs::create_dir_all(MEMORY)
        .and_then(|()| {
            Ok(mount(
                "tmpfs",
                MEMORY,
                "tmpfs",
                MountFlags::empty(),
                c"size=90%",
            )?)
        })
        .and_then(|()| File::create(IMAGE));
    // Mounting the media's own copy would let it change after the check.
    let root = &writer.manifest.root;
    writer.copy(
        root,
        &mut memory.explain("cannot create a RAM disk", MORE_MEMORY)?,
    )?;
    writer.verify(
        root,
        File::open(IMAGE).explain("cannot read the RAM disk", MORE_MEMORY)?,
    )?;
    mount_root().explain("cannot mount the rescue system", MORE_MEMORY)?;
    let programs = RootPrograms::new(ROOT)?;
    writer
        .console
        .warn("rescue shell; no disk is mounted, and `exit` restarts the machine");
    login(&programs, access, console).explain("cannot start the rescue shell", super::REBAKE)
}

fn mount_root() -> Result<(), Cause> {
    for directory in ["lower", "upper", "work", "root"] {
        fs::create_dir(Path::new(MEMORY).join(directory))?;
    }
    let output = busybox(&[
        "mount",
        "-t",
        "erofs",
        "-o",
        "loop,ro",
        IMAGE,
        "/rescue/lower",
    ])
    .output()?;
    if !output.status.success() {
        return Err(said(&output).into());
    }
    let layers = c"lowerdir=/rescue/lower,upperdir=/rescue/upper,workdir=/rescue/work";
    mount("overlay", ROOT, "overlay", MountFlags::empty(), layers)?;
    // Root's home directory is a link into the state partition.
    let home = Path::new(ROOT).join("root");
    drop(fs::remove_file(&home));
    fs::create_dir_all(home)?;
    Ok(fs::create_dir_all(Path::new(ROOT).join("run/lock"))?)
}

fn login(programs: &RootPrograms, access: &Access, console: &str) -> io::Result<()> {
    // tty0 is an alias of the current virtual terminal, and cannot be a controlling terminal.
    let device = format!("/dev/{}", if console == "tty0" { "tty1" } else { console });
    let program = match access {
        Access::Open => ["bash", "-i"],
        Access::Password(hash) => {
            fs::write(
                format!("{ROOT}/etc/shadow"),
                format!("root:{hash}:::::::\n"),
            )?;
            ["sulogin", &device]
        }
    };
    let terminal = File::options().read(true).write(true).open(&device)?;
    let mut command = programs.command("/usr/bin/setsid", &["--ctty", "--wait"]);
    command.args(program).env("TERM", "linux");
    command
        .stdin(terminal.try_clone()?)
        .stdout(terminal.try_clone()?);
    command.stderr(terminal).status().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signed_installer_has_no_shell_without_a_password() {
        let etc = tempfile::tempdir().unwrap();
        fs::create_dir(etc.path().join("hive")).unwrap();
        assert_eq!(Access::of(etc.path()), Some(Access::Open));
        fs::write(etc.path().join(ETC_SECURE_BOOT), "certificate").unwrap();
        assert_eq!(Access::of(etc.path()), None);
        fs::write(etc.path().join(ETC_CONSOLE_PASSWORD), "hash").unwrap();
        assert_eq!(
            Access::of(etc.path()),
            Some(Access::Password("hash".into()))
        );
    }
}
