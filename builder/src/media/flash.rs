//! Copying the ISO with seeds to a file or a drive, and reading it back.

use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use hive_inventory::disk::{MIB, NAME_SEED, SEED_SIZE};
use rustix::fs::{Advice, MemfdFlags, fadvise, memfd_create};

use crate::cache::Scratch;
use crate::format::iso;
use crate::format::seed_volume::{self, Document};
use crate::progress::Progress;

const CHUNK: u64 = 4 * MIB;

/// An ISO with its seed volume replaced in memory.
#[derive(Debug)]
pub struct SeededIso {
    iso: File,
    size: u64,
    seeds: File,
    seeds_at: u64,
}

impl SeededIso {
    /// Opens a baked ISO, which is not modified.
    pub fn open(path: &Path, documents: &[Document]) -> Result<Self> {
        let iso = File::open(path).with_context(|| format!("opening {}", path.display()))?;
        let seeds = File::from(memfd_create("seeds", MemfdFlags::CLOEXEC)?);
        seed_volume::write(&seeds, None)?;
        seed_volume::inject_seeds(&seeds, 0, SEED_SIZE, documents)?;
        Ok(Self {
            size: iso.metadata()?.len(),
            seeds_at: iso::partition(&iso, NAME_SEED)?.offset(),
            iso,
            seeds,
        })
    }

    /// Replaces a file atomically. Only its owner can read it, since seeds hold private keys.
    pub fn write_file(&self, path: &Path, progress: &dyn Progress) -> Result<()> {
        let scratch = Scratch::after_sweep(
            path.parent().context("it is not a file name")?,
            ".hive-iso-",
        )?;
        // An interrupted run leaves the directory behind.
        std::fs::write(scratch.path().join(".gitignore"), "*\n")?;
        let temporary = scratch.path().join("iso");
        let file = File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&temporary)?;
        self.write(&file, progress)?;
        Ok(std::fs::rename(temporary, path)?)
    }

    /// Overwrites a drive.
    pub fn write_drive(&self, mut drive: &File, progress: &dyn Progress) -> Result<()> {
        let size = drive.seek(SeekFrom::End(0))?;
        ensure!(
            size >= self.size,
            "it has {} MiB and the installer needs {} MiB; use a larger drive",
            size / MIB,
            self.size.div_ceil(MIB)
        );
        // Old seeds lie at the end of the old ISO, which may be larger than this one.
        if let Ok(old) = iso::partition(drive, NAME_SEED) {
            let end = size.min(old.offset().saturating_add(SEED_SIZE));
            let length = end.saturating_sub(old.offset());
            drive.write_all_at(&vec![0; length as usize], old.offset())?;
            drive.sync_all()?;
        }
        // Firmware may restore an old table from its backup at the end of the drive.
        for at in [0, size - MIB] {
            drive.write_all_at(&vec![0; MIB as usize], at)?;
        }
        drive.sync_all()?;
        self.write(drive, progress)
    }

    /// Writes the first chunk last, so that an incomplete copy does not boot.
    fn write(&self, out: &File, progress: &dyn Progress) -> Result<()> {
        let rest = || (CHUNK..self.size).step_by(CHUNK as usize);
        progress.begin("write", "");
        for at in rest() {
            out.write_all_at(&self.chunk(at)?, at)?;
            // Otherwise progress would only show the page cache filling.
            if at % (8 * CHUNK) == 0 {
                out.sync_data()?;
            }
            progress.advance("write", at, self.size);
        }
        progress.end("write");
        progress.begin("verify", "");
        self.verify(out, rest(), progress)?;
        out.write_all_at(&self.chunk(0)?, 0)?;
        self.verify(out, 0..1, &crate::progress::Silent)?;
        progress.end("verify");
        Ok(())
    }

    fn verify(
        &self,
        out: &File,
        chunks: impl Iterator<Item = u64>,
        progress: &dyn Progress,
    ) -> Result<()> {
        out.sync_all()?;
        fadvise(out, 0, None, Advice::DontNeed)?;
        for at in chunks {
            let expected = self.chunk(at)?;
            let mut found = vec![0; expected.len()];
            out.read_exact_at(&mut found, at)
                .context("reading it back")?;
            ensure!(
                found == expected,
                "the data read back near {} MiB differs from what was written; use another drive",
                at / MIB
            );
            progress.advance("verify", at, self.size);
        }
        Ok(())
    }

    fn chunk(&self, at: u64) -> Result<Vec<u8>> {
        let end = self.size.min(at + CHUNK);
        let mut chunk = vec![0; (end - at) as usize];
        self.iso
            .read_exact_at(&mut chunk, at)
            .context("reading the ISO")?;
        let (from, to) = (at.max(self.seeds_at), end.min(self.seeds_at + SEED_SIZE));
        if from < to {
            self.seeds.read_exact_at(
                &mut chunk[(from - at) as usize..(to - at) as usize],
                from - self.seeds_at,
            )?;
        }
        Ok(chunk)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::progress::Silent;

    fn filled(size: u64, byte: u8) -> File {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&vec![byte; size as usize], 0).unwrap();
        file
    }

    fn sample() -> SeededIso {
        let size = 20 * MIB + 2048;
        SeededIso {
            iso: filled(size, 1),
            size,
            seeds: filled(SEED_SIZE, 2),
            seeds_at: MIB,
        }
    }

    fn byte(file: &File, at: u64) -> u8 {
        let mut byte = [0];
        file.read_exact_at(&mut byte, at).unwrap();
        byte[0]
    }

    #[test]
    fn overlays_the_seeds_and_clears_the_old_backup_table() {
        let drive = filled(24 * MIB, 9);
        sample().write_drive(&drive, &Silent).unwrap();
        let offsets = [
            MIB - 1,
            MIB,
            17 * MIB - 1,
            17 * MIB,
            20 * MIB + 2047,
            22 * MIB,
            24 * MIB - 1,
        ];
        assert_eq!(offsets.map(|at| byte(&drive, at)), [1, 2, 2, 1, 1, 9, 0]);
    }

    #[test]
    fn the_seeds_of_a_larger_installer_are_erased() {
        let drive = filled(48 * MIB, 9);
        let seeds = hive_gpt::Partition {
            number: 3,
            kind: hive_gpt::Guid([1; 16]),
            guid: hive_gpt::Guid([2; 16]),
            first: 24 * 2048,
            last: 40 * 2048 - 1,
            attributes: 0,
            name: NAME_SEED.into(),
        };
        let mut array = vec![0; 128 * hive_gpt::ENTRY_BYTES];
        seeds.encode_into(&mut array);
        let header = hive_gpt::Header::template(512, seeds.guid, (34, 47 * 2048), 128);
        let header = hive_gpt::seal(&header, 1, 48 * 2048 - 1, 2, &array);
        drive.write_all_at(&[header, array].concat(), 512).unwrap();
        sample().write_drive(&drive, &Silent).unwrap();
        let offsets = [24 * MIB, 40 * MIB - 1, 40 * MIB];
        assert_eq!(offsets.map(|at| byte(&drive, at)), [0, 0, 9]);
    }

    #[test]
    fn a_small_drive_is_refused_unchanged() {
        let drive = filled(2 * MIB, 9);
        let error = sample().write_drive(&drive, &Silent).unwrap_err();
        assert!(error.to_string().contains("needs 21 MiB"), "{error}");
        assert_eq!(byte(&drive, 0), 9);
    }

    #[test]
    fn a_drive_that_loses_data_is_reported_and_not_bootable() {
        struct Corrupt<'a>(&'a File);
        impl Progress for Corrupt<'_> {
            fn end(&self, _: &str) {
                self.0.write_all_at(&[7], 9 * MIB).unwrap();
            }
            fn begin(&self, _: &str, _: &str) {}
            fn cached(&self, _: &str) {}
            fn advance(&self, _: &str, _: u64, _: u64) {}
            fn warn(&self, _: &str) {}
        }
        let drive = filled(24 * MIB, 9);
        let error = sample().write_drive(&drive, &Corrupt(&drive)).unwrap_err();
        assert!(error.to_string().contains("near 8 MiB differs"), "{error}");
        assert_eq!(byte(&drive, 510), 0);
    }
}
