//! A baked disk image as the source of an upgrade.

use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use hive_gpt::blockdev::{Disk, FileDisk, Window};

use crate::manifest::{Manifest, split};
use crate::slots::esp::{Esp, UKIS};
use crate::uki::{self, Description};

/// An open `hive.raw`.
pub struct Image {
    /// Its chunks.
    pub manifest: Manifest,
    /// Its version and settings.
    pub description: Description,
    disk: FileDisk,
    root_offset: u64,
    /// The UKI followed by the boot loader.
    boot_files: Vec<u8>,
}

impl Image {
    /// Reads and chunks an image.
    pub fn open(path: &Path) -> Result<Self> {
        Self::read(path).with_context(|| {
            format!(
                "the image {} is truncated or damaged; run `hive bake`",
                path.display()
            )
        })
    }

    fn read(path: &Path) -> Result<Self> {
        let disk = FileDisk::read_only(path)?;
        let table = hive_gpt::read(&disk)?.table;
        let mut esp = Esp::open(&disk)?;
        let (uki_path, _) = esp.own_files(UKIS)?.pop().context("it has no UKI")?;
        let uki = esp.volume.read_file(&uki_path)?;
        let description = uki::describe(&uki)?;
        let loader = esp
            .volume
            .read_file(description.image.architecture().boot_loader())?;
        let root = table
            .with_guid(description.root_guid)
            .context("it has no root partition")?;
        ensure!(
            root.bytes() >= description.root_bytes,
            "its root partition is too short"
        );
        Ok(Self {
            manifest: Manifest {
                image: description.image.clone(),
                root: split(Window::new(&disk, root.offset(), description.root_bytes))?,
                uki: split(uki.as_slice())?,
                loader: split(loader.as_slice())?,
            },
            description,
            root_offset: root.offset(),
            boot_files: [uki, loader].concat(),
            disk,
        })
    }

    /// Size of the whole payload.
    pub fn bytes(&self) -> u64 {
        self.description.root_bytes + self.boot_files.len() as u64
    }

    /// Writes the chunks at these ascending payload offsets, and returns the number of bytes.
    pub fn send(&self, offsets: &[u64], output: &mut dyn Write) -> Result<u64> {
        let mut sent = 0;
        for (offset, chunk) in self
            .manifest
            .payload()
            .filter(|(offset, _)| offsets.binary_search(offset).is_ok())
        {
            let length = chunk.bytes() as usize;
            if let Some(offset) = offset.checked_sub(self.description.root_bytes) {
                output.write_all(&self.boot_files[offset as usize..][..length])?;
            } else {
                let mut data = vec![0; length];
                self.disk.read_at(self.root_offset + offset, &mut data)?;
                output.write_all(&data)?;
            }
            sent += chunk.bytes();
        }
        Ok(sent)
    }
}
