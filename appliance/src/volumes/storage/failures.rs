//! The flags and times of disk failures, by a volume's instance ID.
//!
//! A flag must survive a power failure although the disk is gone, and `/var` may be on the same disk. It is therefore
//! also stored in a UEFI variable. `/run` has the working copy.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use rustix::fs::{IFlags, ioctl_setflags};

use super::error::{Error, Result, removed};
use crate::durable;
use crate::paths::Paths;

const VARIABLE_PREFIX: &str = "HiveFailedDisk";
const VENDOR: &str = "-6c1d52f4-8e0b-4b7a-9d35-27c3a9e1f580";
/// Non-volatile, with boot service and runtime access, and one byte of data.
const VARIABLE: [u8; 5] = [7, 0, 0, 0, 1];

#[derive(Debug, Clone)]
pub struct DiskFailures {
    run: PathBuf,
    var: PathBuf,
    firmware: PathBuf,
    times: PathBuf,
}

impl DiskFailures {
    pub fn new(paths: &Paths) -> Self {
        Self {
            run: paths.volumes_now.join("failed-disks"),
            var: paths.volumes_kept.with_file_name("failed-disks"),
            firmware: paths.root().join("sys/firmware/efi/efivars"),
            times: paths.volumes_now.join("disk-failures"),
        }
    }

    /// Restores the flags of an earlier boot.
    pub fn restore(&self) -> Result<()> {
        let variables = names(&self.firmware)?;
        let variables = (variables.iter())
            .filter_map(|name| name.strip_prefix(VARIABLE_PREFIX)?.strip_suffix(VENDOR));
        for instance in variables.chain(names(&self.var)?.iter().map(String::as_str)) {
            let path = self.run.join(instance);
            durable::replace(&path, b"").map_err(|e| Error::io("writing", &path, e))?;
        }
        Ok(())
    }

    pub fn is_flagged(&self, instance: &str) -> bool {
        self.run.join(instance).exists()
    }

    /// Sets the flag everywhere, and returns the errors. `/var` is last, since a failed write to it reboots the host.
    pub fn flag(&self, instance: &str) -> Vec<Error> {
        let variable = |path: &Path, _: &[u8]| match path.exists() {
            true => Ok(()),
            false => File::create_new(path)?.write_all(&VARIABLE),
        };
        type Writer = fn(&Path, &[u8]) -> io::Result<()>;
        let places: [(PathBuf, Writer); 3] = [
            (self.run.join(instance), durable::replace),
            (self.variable(instance), variable),
            (self.var.join(instance), durable::store),
        ];
        let write = |(path, write): (PathBuf, Writer)| {
            (write(&path, b"").err()).map(|error| Error::io("writing", &path, error))
        };
        places.into_iter().filter_map(write).collect()
    }

    /// Removes the flag. The working copy is last, so that an interruption repeats this.
    pub fn clear(&self, instance: &str) -> Result<()> {
        let variable = self.variable(instance);
        // efivarfs makes unknown variables immutable. If this fails, so does the removal.
        let _ = File::open(&variable).map(|file| ioctl_setflags(file, IFlags::empty()));
        for path in [variable, self.var.join(instance), self.run.join(instance)] {
            removed(&path, fs::remove_file(&path))?;
        }
        match File::open(&self.var).and_then(|directory| directory.sync_all()) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => {
                Err(Error::io("syncing", &self.var, e))
            }
            _ => Ok(()),
        }
    }

    /// Counts a failure at a Unix time.
    pub fn count(&self, instance: &str, now: u64) -> Result<()> {
        let path = self.times.join(instance).join(now.to_string());
        durable::replace(&path, b"").map_err(|e| Error::io("writing", &path, e))
    }

    /// The Unix times of the failures since the boot.
    pub fn times(&self, instance: &str) -> Vec<u64> {
        let names = names(&self.times.join(instance)).unwrap_or_default();
        names.iter().filter_map(|name| name.parse().ok()).collect()
    }

    fn variable(&self, instance: &str) -> PathBuf {
        (self.firmware).join(format!("{VARIABLE_PREFIX}{instance}{VENDOR}"))
    }
}

fn names(directory: &Path) -> Result<Vec<String>> {
    let name = |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into());
    match fs::read_dir(directory).and_then(|entries| entries.map(name).collect()) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names.map_err(|e| Error::io("reading", directory, e)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_survives_a_reboot_in_either_place_until_it_is_cleared() {
        for lost in ["var", "sys"] {
            let dir = tempfile::tempdir().unwrap();
            let failures = DiskFailures::new(&Paths::below(dir.path()));
            fs::create_dir_all(&failures.firmware).unwrap();
            let reboot = || {
                fs::remove_dir_all(dir.path().join("run")).unwrap();
                failures.restore().unwrap();
            };
            for _ in 0..2 {
                assert_eq!(failures.flag("0a"), []);
            }
            failures.count("0a", 7).unwrap();
            assert_eq!(failures.times("0a"), [7]);
            fs::remove_dir_all(dir.path().join(lost)).unwrap();
            reboot();
            assert!(failures.is_flagged("0a") && !failures.is_flagged("0b"));
            failures.clear("0a").unwrap();
            assert!(!failures.is_flagged("0a"));
            reboot();
            assert!(!failures.is_flagged("0a"));
        }
    }
}
