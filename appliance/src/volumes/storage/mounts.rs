//! The system calls for mounts of DRBD devices. They block while DRBD suspends I/O.

use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::Path;

use hive_inventory::volumes::FileSystemReport;
use hive_volumes::FileSystem;
use hive_volumes::driver::FOLDER;
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags};

use super::damage;
use super::error::{Error, Result};

/// The major number of DRBD's devices (Documentation/admin-guide/devices.txt).
pub const MAJOR: u32 = 147;
const MOUNT_POINT_MODE: u32 = 0o711;
const MOUNTINFO: &str = "/proc/self/mountinfo";

/// The minor number of the DRBD device that is mounted at `at`.
pub(super) fn minor_at(at: &Path) -> Result<Option<u32>> {
    let table = fs::read_to_string(MOUNTINFO);
    let table = table.map_err(|e| Error::io("reading", Path::new(MOUNTINFO), e))?;
    Ok(find(&table, at))
}

/// Finds the topmost mount of a whole file system. Bind mounts of its directories do not count.
fn find(mountinfo: &str, at: &Path) -> Option<u32> {
    mountinfo.lines().rev().find_map(|line| {
        let mut fields = line.split(' ').skip(2);
        let (major, minor) = fields.next()?.split_once(':')?;
        let (root, mount_point) = (fields.next()?, fields.next()?);
        let is_match = major.parse() == Ok(MAJOR) && root == "/" && Path::new(mount_point) == at;
        minor.parse().ok().filter(|_| is_match)
    })
}

/// Mounts a device and creates [`FOLDER`] in it.
pub(super) fn mount(device: &str, file_system: FileSystem, at: &Path) -> Result<()> {
    let mut builder = fs::DirBuilder::new();
    let created = builder.recursive(true).mode(MOUNT_POINT_MODE).create(at);
    created.map_err(|e| Error::io("creating", at, e))?;
    // ext4 would otherwise continue after finding corruption. XFS always shuts down.
    let options = (file_system == FileSystem::Ext4).then_some(c"errors=remount-ro");
    rustix::mount::mount(device, at, file_system.name(), MountFlags::empty(), options)
        .map_err(|e| damage::of_mount(e, Error::io(&format!("mounting {device} at"), at, e)))?;
    let data = at.join(FOLDER);
    match fs::create_dir(&data) {
        Err(e) if e.kind() != io::ErrorKind::AlreadyExists => Err(Error::io("creating", &data, e)),
        _ => Ok(()),
    }
}

/// Unmounts in every mount namespace. Succeeds if nothing is mounted.
pub fn unmount(at: &Path) -> Result<()> {
    match rustix::mount::unmount(at, UnmountFlags::NOFOLLOW) {
        Ok(()) | Err(Errno::INVAL | Errno::NOENT) => {
            // A private namespace keeps its copy of the mount, and with it the device open. Removing the mount point
            // detaches those copies (mount_namespaces(7)). If that fails and there is one, the demotion reports it.
            let _ = fs::remove_dir(at);
            Ok(())
        }
        Err(Errno::BUSY) => Err(Error::Busy(at.to_owned())),
        Err(e) => Err(Error::io("unmounting", at, e)),
    }
}

/// The size in bytes of a device that is up. This does not open it.
pub fn device_size(minor: u8) -> Option<u64> {
    let path = format!("/sys/block/drbd{minor}/size");
    let sectors: u64 = fs::read_to_string(path).ok()?.trim().parse().ok()?;
    Some(sectors * 512).filter(|bytes| *bytes > 0)
}

/// The usage of the file system that is mounted at `at`, if one is.
pub(super) fn usage(at: &Path) -> Option<FileSystemReport> {
    let stats = rustix::fs::statvfs(at).ok()?;
    let parent = fs::metadata(at.parent()?).ok()?;
    (fs::metadata(at).ok()?.dev() != parent.dev()).then(|| FileSystemReport {
        bytes: stats.f_blocks * stats.f_frsize,
        used: stats.f_blocks.saturating_sub(stats.f_bfree) * stats.f_frsize,
    })
}

/// Why the file system at `at` no longer works. This neither reads nor writes the device.
pub(super) fn probe(at: &Path) -> Option<String> {
    // After a shutdown, both file systems fail this before they look for the attribute.
    if rustix::fs::getxattr(at, "user.hive", &mut [0_u8; 0][..]) == Err(Errno::IO) {
        return Some("it has shut down after an error".into());
    }
    let table = fs::read_to_string(MOUNTINFO).ok()?;
    is_read_only(&table, at).then(|| "it has become read-only after an error".into())
}

/// By the options of the superblock. Linux 6.15 and later show `emergency_ro` for ext4.
fn is_read_only(mountinfo: &str, at: &Path) -> bool {
    let is_ours = |line: &&str| line.split(' ').nth(4).map(Path::new) == Some(at);
    let options = mountinfo.lines().rfind(is_ours);
    let options = options.and_then(|line| line.rsplit(' ').next());
    options.is_some_and(|options| {
        options
            .split(',')
            .any(|o| ["ro", "emergency_ro"].contains(&o))
    })
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn an_unmount_reaches_private_mount_namespaces() {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().join("web");
        fs::create_dir(&at).unwrap();
        if rustix::mount::mount("none", &at, "tmpfs", MountFlags::empty(), None).is_err() {
            return hive_testkit::skip("mounting requires root");
        }
        let mut child = Command::new("unshare")
            .args(["--mount", "sh", "-c", "echo; read _"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut started = BufReader::new(child.stdout.take().unwrap()).lines();
        started.next().unwrap().unwrap();
        let has_mount = || {
            let table = fs::read_to_string(format!("/proc/{}/mountinfo", child.id())).unwrap();
            table.contains(at.to_str().unwrap())
        };
        let before = has_mount();
        assert_eq!(unmount(&at), Ok(()));
        assert_eq!((before, has_mount()), (true, false));
        child.wait().unwrap();
    }

    #[test]
    fn only_whole_drbd_devices_are_found() {
        let table = "\
30 28 259:4 / /var rw,relatime shared:3 - ext4 /dev/nvme0n1p5 rw
90 30 147:1 / /var/lib/hive/volumes/web rw,relatime shared:9 - xfs /dev/drbd1 rw
91 30 147:1 /data /srv/part rw,relatime shared:9 - xfs /dev/drbd1 rw
92 30 147:11 / /mnt rw - ext4 /dev/drbd11 rw
93 92 147:12 / /mnt rw - ext4 /dev/drbd12 rw
nonsense
";
        let paths = ["/var", "/var/lib/hive/volumes/web", "/srv/part", "/mnt"];
        let minors = paths.map(|at| find(table, Path::new(at)));
        assert_eq!(minors, [None, Some(1), None, Some(12)]);
    }

    #[test]
    fn a_superblock_is_read_only_by_either_option() {
        for (options, expected) in [
            ("rw,errors=remount-ro", false),
            ("ro,errors=remount-ro", true),
            ("rw,emergency_ro", true),
        ] {
            let table = format!("90 30 147:1 / /v rw,relatime - ext4 /dev/drbd1 {options}\n");
            assert_eq!(is_read_only(&table, Path::new("/v")), expected, "{options}");
            assert!(!is_read_only(&table, Path::new("/w")));
        }
    }

    #[test]
    fn a_plain_directory_is_unmounted_and_has_no_usage() {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().join("web");
        assert_eq!(unmount(&at), Ok(()));
        fs::create_dir(&at).unwrap();
        assert_eq!(usage(&at), None);
        if rustix::process::geteuid().is_root() {
            assert_eq!(unmount(&at), Ok(()));
        }
    }
}
