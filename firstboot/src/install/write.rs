//! Writing the target disk. It is not bootable from the first write until the last.

use std::io::{self, Read, Write};

use hive_fat::Volume;
use hive_gpt::Partition;
use hive_gpt::blockdev::{Disk, Window};
use hive_inventory::disk::{MIB, NAME_SEED, SECTOR, SEED_FILE};
use hive_inventory::install::{MEDIA_ESP, Manifest, MediaFile};
use sha2::{Digest, Sha256};

use super::CHECK_DISK;
use super::drives::{EDGE, marker};
use super::layout::{Layout, Volumes};
use super::media::Media;
use crate::console::Console;
use crate::failure::{Cause, Explain, Failure};

const REWRITE: &str = "write the install media again, or check the connection to it";

/// Copies files from the media and verifies them.
pub struct Writer<'a> {
    pub media: &'a Media,
    pub manifest: &'a Manifest,
    pub console: &'a Console,
}

impl Writer<'_> {
    /// Verifies all files, so that corrupt media do not cost a working system.
    pub fn check_media(&self) -> Result<(), Failure> {
        self.console.warn("verifying the install media");
        let Manifest {
            root, esp, payload, ..
        } = self.manifest;
        esp.iter()
            .chain([root])
            .chain(payload)
            .try_for_each(|file| self.check(file))
    }

    /// Writes and verifies the partitions, calls `create_state`, and writes the table last.
    pub fn install(
        &self,
        disk: &dyn Disk,
        layout: &Layout,
        seed: Option<&str>,
        create_state: impl FnOnce() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut boot_files = Vec::new();
        for file in &self.manifest.esp {
            let mut content = Vec::new();
            self.copy(file, &mut content)?;
            self.verify(file, &content[..])?;
            boot_files.push((
                file.path.strip_prefix(MEDIA_ESP).unwrap_or(&file.path),
                content,
            ));
        }
        invalidate(disk, layout).explain("cannot write to the disk", CHECK_DISK)?;
        let root = &self.manifest.root;
        let slot = || Window::new(disk, layout.root.offset(), root.size);
        self.copy(root, &mut slot())?;
        self.console.warn("verifying the disk");
        disk.flush_and_evict()
            .explain("cannot write the root", CHECK_DISK)?;
        self.verify(root, slot())?;
        fat(disk, &layout.esp, "ESP", &boot_files).explain("cannot write the ESP", CHECK_DISK)?;
        let seed = seed.map(|text| (SEED_FILE, text.into()));
        fat(disk, &layout.seed, NAME_SEED, seed.as_slice())
            .explain("cannot write the seed", CHECK_DISK)?;
        create_state()?;
        hive_gpt::write(disk, &layout.table).explain("cannot write the partition table", CHECK_DISK)
    }

    /// Copies a file from the media, with progress for large files.
    pub fn copy(&self, file: &MediaFile, to: &mut dyn Write) -> Result<(), Failure> {
        let mut from = self
            .media
            .open(&file.path)
            .explain(unreadable(file), REWRITE)?;
        let mut buffer = vec![0; MIB as usize];
        for done in (0..file.size).step_by(buffer.len()) {
            if done % (64 * MIB) == 0 && file.size > 64 * MIB {
                self.console.warn(&format!(
                    "copying {}: {}%",
                    file.path,
                    done * 100 / file.size
                ));
            }
            let chunk = &mut buffer[..MIB.min(file.size - done) as usize];
            from.read_exact(chunk).explain(unreadable(file), REWRITE)?;
            to.write_all(chunk)
                .explain(format!("cannot write {}", file.path), CHECK_DISK)?;
        }
        Ok(())
    }

    /// Verifies a copy. On a mismatch, reads the original again to blame the right device.
    pub fn verify(&self, file: &MediaFile, copy: impl Read) -> Result<(), Failure> {
        if sha256(copy).explain(format!("cannot read {} back", file.path), CHECK_DISK)?
            == file.sha256
        {
            return Ok(());
        }
        self.check(file)?;
        Err(Failure::new(
            format!("the copy of {} differs from the original", file.path),
            CHECK_DISK,
        ))
    }

    fn check(&self, file: &MediaFile) -> Result<(), Failure> {
        let hash = self
            .media
            .open(&file.path)
            .and_then(|from| sha256(from.take(file.size)));
        if hash.explain(unreadable(file), REWRITE)? == file.sha256 {
            return Ok(());
        }
        Err(Failure::new(
            format!(
                "the install media are corrupt: {} has the wrong checksum",
                file.path
            ),
            REWRITE,
        ))
    }
}

fn unreadable(file: &MediaFile) -> String {
    format!("cannot read {} from the install media", file.path)
}

fn sha256(mut from: impl Read) -> io::Result<String> {
    let mut hash = Sha256::new();
    let mut buffer = vec![0; MIB as usize];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(hex::encode(hash.finalize())),
            read => hash.update(&buffer[..read]),
        }
    }
}

/// Marks the disk as being installed and clears old signatures. A table that locates mirrored
/// volumes stays until the new one replaces it, so that a retry finds them.
fn invalidate(disk: &dyn Disk, layout: &Layout) -> io::Result<()> {
    let zero = |from: u64, to: u64| disk.write_at(from, &vec![0; (to - from) as usize]);
    if layout.volumes == Volumes::Kept
        && let Ok(old) = hive_gpt::read(disk)
        && !old.primary_good
    {
        // The new table overwrites the backup first, which must not be the only copy.
        hive_gpt::write_primary(disk, &old.table)?;
    }
    disk.write_at(0, &marker())?;
    disk.flush()?;
    if layout.volumes == Volumes::Kept {
        zero(hive_gpt::HEAD_SECTORS * SECTOR, EDGE)?;
    } else {
        zero(SECTOR, EDGE)?;
        disk.flush()?;
        zero(disk.size() - 2 * EDGE, disk.size())?;
    }
    if let Volumes::New(start) = layout.volumes {
        // ZFS and LUKS2 keep signatures up to 4 MiB into a partition.
        zero(start, start + 4 * EDGE)?;
    }
    disk.flush()
}

/// Creates a FAT volume with these files and reads them back.
fn fat(
    disk: &dyn Disk,
    partition: &Partition,
    label: &str,
    files: &[(&str, Vec<u8>)],
) -> Result<(), Cause> {
    let window = || Window::new(disk, partition.offset(), partition.bytes());
    let [a, b, c, d, ..] = partition.guid.0;
    hive_fat::format(
        &mut window(),
        partition.bytes(),
        u32::from_le_bytes([a, b, c, d]),
        label,
    )?;
    let mut volume = Volume::open(window())?;
    for (path, content) in files {
        volume.write_atomically(path, &content[..])?;
    }
    disk.flush_and_evict()?;
    let mut volume = Volume::open(window())?;
    for (path, content) in files {
        if volume.read_file(path)? != *content {
            return Err(format!("the copy of {path} differs from the original").into());
        }
    }
    Ok(())
}
