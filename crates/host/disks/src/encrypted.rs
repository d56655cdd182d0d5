//! LUKS2 below the physical volumes of a host whose state partition is encrypted.
//!
//! The host's recovery key opens them, so a reinstalled host can too. A scan shows an open partition as the device
//! on top of it, and decisions need not know about encryption.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use hive_inventory::encryption::{
    DIRECTORY, KEY_SLOT_OPTIONS, POOL_MAPPING, RECOVERY_KEYS, STATE_MAPPING,
};
use hive_system::atomic::{self, Durability};
use hive_system::{Failure, Program};

use crate::disk::{Content, Scan};
use crate::error::Error;
use crate::layout::Layout;
use crate::{area, scan};

/// cryptsetup's exit status for a wrong key.
const WRONG_KEY: i32 = 2;
/// cryptsetup's default for LUKS2.
const HEADER_BYTES: u64 = 16 << 20;

/// An open LUKS device of hive's.
pub(crate) struct Mapping {
    name: String,
    /// Such as `/dev/dm-2`.
    pub device: String,
    /// The partition below it.
    partition: String,
}

fn mappings() -> Vec<Mapping> {
    let entries = fs::read_dir("/sys/block").into_iter().flatten().flatten();
    let read = |entry: fs::DirEntry| {
        let name = fs::read_to_string(entry.path().join("dm/name")).ok()?;
        let name = name.trim().to_owned();
        let below = fs::read_dir(entry.path().join("slaves"))
            .ok()?
            .next()?
            .ok()?;
        (name == STATE_MAPPING || name.starts_with(POOL_MAPPING)).then(|| Mapping {
            name,
            device: format!("/dev/{}", entry.file_name().display()),
            partition: format!("/dev/{}", below.file_name().display()),
        })
    };
    entries.filter_map(read).collect()
}

/// The mapping that is this device, or is on top of it.
pub(crate) fn mapping(device: impl AsRef<Path>) -> Option<Mapping> {
    let device = fs::canonicalize(device).ok()?.display().to_string();
    let mut all = mappings().into_iter();
    all.find(|mapping| mapping.device == device || mapping.partition == device)
}

fn cryptsetup(action: &str) -> Program {
    let program = Program::new("cryptsetup").package("cryptsetup-bin");
    program.args([action, "--batch-mode", "--disable-external-tokens"])
}

/// Runs cryptsetup with a key, and returns whether the key was right.
fn with_key(program: &Program, key: &str) -> Result<bool, Error> {
    match program.clone().arg("--key-file=-").stdin(key).output() {
        Err(Failure::Failed { status, .. }) if status.code() == Some(WRONG_KEY) => Ok(false),
        result => result
            .map(|_| true)
            .map_err(Error::program("using an encrypted partition")),
    }
}

fn open_command(partition: &str) -> (Program, String) {
    let name = format!("{POOL_MAPPING}{}", partition.trim_start_matches("/dev/"));
    let program = cryptsetup("open").args(["--allow-discards", partition, &name]);
    (program, format!("/dev/mapper/{name}"))
}

/// The host's recovery keys.
pub struct Keys {
    /// Newest first, and not empty.
    all: Vec<String>,
    directory: PathBuf,
}

impl Keys {
    /// The keys of the system whose `/` is `root`; `None` if its disks are not encrypted.
    pub fn load(root: &Path) -> Result<Option<Self>, Error> {
        let directory = root.join(DIRECTORY.trim_start_matches('/'));
        if !directory.exists() {
            return Ok(None);
        }
        let path = directory.join(RECOVERY_KEYS);
        let text = fs::read_to_string(&path).map_err(Error::io("reading", &path))?;
        let all = Vec::from_iter(text.split_whitespace().map(str::to_owned));
        match all.is_empty() {
            true => Err(Error::io("reading", &path)(
                io::ErrorKind::UnexpectedEof.into(),
            )),
            false => Ok(Some(Self { all, directory })),
        }
    }

    /// Runs cryptsetup with each key until one is right, and returns that key.
    fn try_all(&self, program: &Program) -> Result<Option<&str>, Error> {
        for key in &self.all {
            if with_key(program, key)? {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    fn require(&self, program: &Program, partition: &str) -> Result<&str, Error> {
        self.try_all(program)?.ok_or_else(|| {
            let cause = io::Error::other("none of the host's recovery keys fits");
            Error::io("unlocking", Path::new(partition))(cause)
        })
    }

    /// Exists while a partition that was found empty is being encrypted. Half a header, or the noise that unwritten
    /// blocks decrypt to, would otherwise look like data.
    fn intent(&self, partition: &str) -> Result<PathBuf, Error> {
        let uuid = Program::new("blkid")
            .args([
                "--probe",
                "--match-tag=PART_ENTRY_UUID",
                "--output=value",
                partition,
            ])
            .text()
            .map_err(Error::program(format!("identifying {partition}")))?;
        if uuid.trim().is_empty() {
            let cause = io::Error::other("it has no partition GUID");
            return Err(Error::io("identifying", Path::new(partition))(cause));
        }
        Ok(self.directory.join(format!("formatting-{}", uuid.trim())))
    }

    /// Encrypts an empty partition and opens it.
    pub(crate) fn format(&self, partition: &str) -> Result<(), Error> {
        let intent = self.intent(partition)?;
        let temporary = intent.with_extension("new");
        atomic::replace(&intent, &temporary, 0o600, b"", Durability::Synced)
            .map_err(Error::io("writing", &intent))?;
        let doing = || Error::program(format!("encrypting {partition}"));
        if let Some(mapping) = mapping(partition) {
            let close = cryptsetup("close").arg(mapping.name);
            close.output().map_err(doing())?;
        }
        // cryptsetup prefers 4096 bytes, but all replicas of a volume need the same sector size.
        let disk = scan::below(partition).pop().unwrap_or_default();
        let format = cryptsetup("luksFormat")
            .args(["--type=luks2", "--key-file=-"])
            .args(KEY_SLOT_OPTIONS)
            .arg(format!("--sector-size={}", scan::again(&disk)?.sector))
            .arg(partition);
        format.stdin(&*self.all[0]).output().map_err(doing())?;
        let (open, device) = open_command(partition);
        self.require(&open, partition)?;
        let clear = |file: File| {
            let end = io::Seek::seek(&mut &file, io::SeekFrom::End(0))?;
            // Signatures are searched for at both ends.
            for offset in [0, end.saturating_sub(area::LENGTH as u64)] {
                file.write_all_at(&vec![0; area::LENGTH], offset)?;
            }
            file.sync_all()
        };
        let cleared = File::options().write(true).open(&device).and_then(clear);
        cleared.map_err(Error::io("clearing", Path::new(&device)))?;
        fs::remove_file(&intent)
            .and_then(|()| File::open(&self.directory)?.sync_all())
            .map_err(Error::io("removing", &intent))
    }

    /// Opens hive's encrypted partitions, and finishes an interrupted [`Self::format`].
    ///
    /// It goes by the kernel's partitions, as LVM does. A scan shows none on a disk that has just been enlarged.
    pub(crate) fn open(&self, layout: &Layout) -> Result<(), Error> {
        let disks = scan::list(layout)?;
        let all = disks.iter().flat_map(|disk| disk.partitions());
        for part in all.filter(|part| part.has_name(hive_gpt::mirrored::NAME)) {
            let partition = &part.path;
            // The scan reports a disk that cannot be read.
            if self.intent(partition).is_ok_and(|intent| intent.exists()) {
                self.format(partition)?;
            } else if mapping(partition).is_none()
                && scan::probe::device(partition).is_ok_and(|found| found == ["crypto_LUKS"])
            {
                self.try_all(&open_command(partition).0)?;
            }
        }
        Ok(())
    }

    /// Replaces earlier recovery keys with the newest on all open partitions, including the state partition.
    ///
    /// # Errors
    /// cryptsetup fails. Every partition still opens with one of the keys.
    pub fn rekey(&self) -> Result<(), Error> {
        let mut all = mappings().into_iter().filter(|_| self.all.len() > 1);
        all.try_for_each(|mapping| self.rekey_partition(&mapping.partition))
    }

    fn rekey_partition(&self, partition: &str) -> Result<(), Error> {
        let test = cryptsetup("open").args(["--test-passphrase", partition]);
        let (working, newest) = (self.require(&test, partition)?, &self.all[0]);
        if working != newest {
            let add = cryptsetup("luksAddKey")
                .args(KEY_SLOT_OPTIONS)
                .arg(partition);
            let added = add.stdin(format!("{working}\n{newest}\n")).output();
            added.map_err(Error::program(format!("adding a key to {partition}")))?;
        }
        for old in self.all.iter().filter(|key| *key != newest) {
            // Concurrent runs can add a key twice.
            while with_key(&cryptsetup("luksRemoveKey").arg(partition), old)? {}
        }
        Ok(())
    }
}

/// The devices of hive's partitions for mirrored volumes, with their signatures.
fn partitions(seen: &Scan) -> impl Iterator<Item = (&str, &[String])> {
    let tables = seen.disks.iter().filter_map(|disk| match &disk.content {
        Content::Table(table) => Some(&table.partitions),
        _ => None,
    });
    let ours = tables.flatten().filter(|part| part.ours);
    ours.filter_map(|part| Some((part.path()?, &part.signatures[..])))
}

/// The advice for a physical volume from before the host was encrypted.
pub(crate) fn unencrypted(seen: &Scan) -> Option<String> {
    let (device, _) = partitions(seen)
        .find(|(device, signatures)| *signatures == ["LVM2_member"] && mapping(device).is_none())?;
    Some(format!(
        "{device} holds unencrypted mirrored volumes, which an encrypted host does not use. If other hosts or a backup \
         have their data, erase it with `systemctl stop hive-disks && blkdiscard -z -f {device} && systemctl start hive-disks`"
    ))
}

/// Extends the mapping on a partition that has grown. Returns the device that holds the data.
pub(crate) fn grow(device: &Path) -> Result<PathBuf, Error> {
    let Some(mapping) = mapping(device) else {
        return Ok(device.to_owned());
    };
    let bytes = |device: &str| crate::grow::device_bytes(Path::new(device));
    if bytes(&mapping.device)? + HEADER_BYTES < bytes(&mapping.partition)?
        && let Some(keys) = Keys::load(Path::new("/"))?
    {
        keys.require(&cryptsetup("resize").arg(&mapping.name), &mapping.partition)?;
    }
    Ok(mapping.device.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rekeying_leaves_only_the_newest_key_and_can_be_repeated() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(4 << 20).unwrap();
        let partition = file.path().to_str().unwrap();
        let format = cryptsetup("luksFormat").args(KEY_SLOT_OPTIONS);
        assert!(with_key(&format.args(["--offset=4096", partition]), "a").unwrap());
        let keys = |all: &[&str]| Keys {
            all: all.iter().map(|key| (*key).to_owned()).collect(),
            directory: PathBuf::new(),
        };
        let test = cryptsetup("open").args(["--test-passphrase", partition]);
        let opening = || ["a", "b", "c"].map(|key| with_key(&test, key).unwrap());
        keys(&["c", "b"]).rekey_partition(partition).unwrap_err();
        assert_eq!(opening(), [true, false, false]);
        for _ in 0..2 {
            keys(&["c", "b", "a"]).rekey_partition(partition).unwrap();
            assert_eq!(opening(), [false, false, true]);
        }
    }
}
