//! Stages an image. Missing chunks are spooled and verified before the slots or the ESP change.

use std::collections::HashMap;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;

use anyhow::{Context, Result, ensure};
use hive_firstboot::encryption::encrypted_state;
use hive_firstboot::state::random_guid;
use hive_gpt::blockdev::{Disk, Window};
use hive_gpt::{Guid, Partition};
use hive_inventory::disk::{ETC_SEED_KEY, MIB, NAME_ROOT_A, NAME_ROOT_B, root_partition_uuid};
use hive_inventory::encryption::ETC_DISK_ENCRYPTION;
use hive_inventory::seed::VerifyingKey;

use super::esp::{Esp, LOADER, UKIS, loader_path, uki_path};
use crate::manifest::{Chunk, Manifest, SignedManifest, located, split, total};
use crate::uki::{self, Description};

/// Chunks per write to the slot, about 4 MiB.
const BATCH: usize = 200;

/// Where the host has a chunk, as an offset.
#[derive(Clone, Copy)]
enum Source {
    Disk(u64),
    BootFiles(u64),
    Spool(u64),
}

/// An image that the host has agreed to take.
pub struct Transfer<'a> {
    disk: &'a dyn Disk,
    spool: &'a File,
    manifest: Manifest,
    running: Description,
    seed_keys: VerifyingKey,
    /// The slot to write; `None` if one already holds the root.
    slot: Option<Partition>,
    /// The installed UKIs and boot loaders, concatenated.
    boot_files: Vec<u8>,
    sources: HashMap<Chunk, Source>,
    missing: Vec<(u64, Chunk)>,
}

impl<'a> Transfer<'a> {
    /// Checks the manifest and free space, and finds the chunks that the host has. Writes nothing.
    ///
    /// `spool` is a sparse copy of the payload, possibly left by an interrupted transfer.
    pub fn prepare(
        disk: &'a dyn Disk,
        running: &str,
        signed: &SignedManifest,
        spool: &'a File,
    ) -> Result<Self> {
        let mut esp = Esp::open(disk)?;
        let description = uki::describe(&esp.uki(running)?)?;
        let key = description
            .settings
            .get(ETC_SEED_KEY)
            .context("the running image has no seed key")?;
        let seed_keys = hive_firstboot::seed_keys::installed(disk)
            .map_or_else(|| VerifyingKey::from_text(key), Ok)?;
        let manifest = signed.verify(&seed_keys, &description.image)?;
        ensure!(
            manifest.image.image_version != running,
            "the host already runs image {running}"
        );
        let selection = esp.selection()?;
        ensure!(
            selection.trial.as_deref() != Some(running) || selection.accepted == selection.trial,
            "image {running} is still on trial; wait until the host accepts it or falls back"
        );
        let mut transfer = Self {
            disk,
            spool,
            manifest,
            running: description,
            seed_keys,
            slot: None,
            boot_files: Vec::new(),
            sources: HashMap::new(),
            missing: Vec::new(),
        };
        transfer.index_esp(&mut esp)?;
        transfer.index_slots()?;
        let skipped = if transfer.slot.is_some() {
            0
        } else {
            transfer.manifest.root.len()
        };
        for (offset, chunk) in transfer.manifest.payload().skip(skipped) {
            if !transfer.sources.contains_key(chunk) {
                transfer
                    .sources
                    .insert(chunk.clone(), Source::Spool(offset));
                if !transfer.holds(Source::Spool(offset), chunk) {
                    transfer.missing.push((offset, chunk.clone()));
                }
            }
        }
        let space = rustix::fs::fstatvfs(spool)?;
        let needed = transfer
            .missing
            .iter()
            .map(|(_, chunk)| chunk.bytes())
            .sum::<u64>()
            + 64 * MIB;
        ensure!(
            space.f_bavail * space.f_frsize >= needed,
            "/var needs {} MiB of free space for the transfer; `docker system df` shows what uses it",
            needed / MIB
        );
        Ok(transfer)
    }

    /// The files of other images. A counted name of the running UKI may share its clusters, so it stays.
    fn obsolete(&self, esp: &mut Esp<'_>) -> Result<Vec<(String, u64)>> {
        let running = uki_path(&self.running.image.image_version);
        let counted = running.replace(".efi", "+");
        let mut files = esp.own_files(UKIS)?;
        files.retain(|(path, _)| *path != running && !path.starts_with(&counted));
        Ok(files)
    }

    fn index_esp(&mut self, esp: &mut Esp<'_>) -> Result<()> {
        let available = esp.volume.free_bytes()
            + self
                .obsolete(esp)?
                .iter()
                .map(|(_, size)| size)
                .sum::<u64>();
        let needed = total(&self.manifest.uki) + 2 * total(&self.manifest.loader) + MIB;
        ensure!(
            available >= needed,
            "the ESP is full: {} KiB are available and {} KiB needed; remove files that are not hive's",
            available >> 10,
            needed >> 10
        );
        let new = &self.manifest.image.image_version;
        for path in [
            uki_path(&self.running.image.image_version),
            LOADER.into(),
            uki_path(new),
            loader_path(new),
        ] {
            let content = esp.read(&path)?.unwrap_or_default();
            for (offset, chunk) in located(&split(content.as_slice())?) {
                self.sources.insert(
                    chunk.clone(),
                    Source::BootFiles(self.boot_files.len() as u64 + offset),
                );
            }
            self.boot_files.extend(content);
        }
        Ok(())
    }

    fn root_guid(&self) -> Result<Guid> {
        Ok(root_partition_uuid(&self.manifest.image.root_hash)
            .context("the manifest's root hash is invalid")?
            .parse()?)
    }

    fn index_slots(&mut self) -> Result<()> {
        if self.manifest.image.root_hash == self.running.image.root_hash {
            return Ok(());
        }
        let table = hive_gpt::read(self.disk)?.table;
        let active = table
            .with_guid(self.running.root_guid)
            .context("the running slot is not on the disk")?;
        let name = if active.name == NAME_ROOT_A {
            NAME_ROOT_B
        } else {
            NAME_ROOT_A
        };
        let slot = table
            .named(name)
            .with_context(|| format!("the disk has no partition {name}"))?;
        let needed = total(&self.manifest.root);
        ensure!(
            needed <= slot.bytes(),
            "the root needs {} MiB, but {name} has {} MiB; remove packages or reinstall the host",
            needed.div_ceil(MIB),
            slot.bytes() / MIB
        );
        if slot.guid == self.root_guid()? && self.holds_root(slot) {
            return Ok(());
        }
        let chunks = split(Window::new(
            self.disk,
            active.offset(),
            self.running.root_bytes,
        ))?;
        self.sources.extend(
            located(&chunks)
                .map(|(offset, chunk)| (chunk.clone(), Source::Disk(active.offset() + offset))),
        );
        self.slot = Some(slot.clone());
        Ok(())
    }

    fn read(&self, source: Source, chunk: &Chunk) -> Result<Vec<u8>> {
        let length = chunk.bytes() as usize;
        let mut data = vec![0; length];
        match source {
            Source::Disk(offset) => self.disk.read_at(offset, &mut data)?,
            Source::Spool(offset) => self.spool.read_exact_at(&mut data, offset)?,
            Source::BootFiles(offset) => {
                data.copy_from_slice(&self.boot_files[offset as usize..][..length])
            }
        }
        Ok(data)
    }

    fn holds(&self, source: Source, chunk: &Chunk) -> bool {
        self.read(source, chunk)
            .is_ok_and(|data| Chunk::of(&data) == *chunk)
    }

    fn holds_root(&self, slot: &Partition) -> bool {
        located(&self.manifest.root)
            .all(|(offset, chunk)| self.holds(Source::Disk(slot.offset() + offset), chunk))
    }

    fn assemble(&self, chunks: &[Chunk]) -> Result<Vec<u8>> {
        let parts: Result<Vec<_>> = chunks
            .iter()
            .map(|chunk| self.read(self.sources[chunk], chunk))
            .collect();
        Ok(parts?.concat())
    }

    /// Payload offsets of the chunks to send, ascending.
    pub fn missing(&self) -> Vec<u64> {
        self.missing.iter().map(|(offset, _)| *offset).collect()
    }

    /// Receives the missing chunks and installs the image, without selecting it for the next boot.
    pub fn install(self, input: &mut dyn Read) -> Result<()> {
        for (offset, chunk) in &self.missing {
            let mut data = vec![0; chunk.bytes() as usize];
            input
                .read_exact(&mut data)
                .context("the image is truncated")?;
            ensure!(
                Chunk::of(&data) == *chunk,
                "the image does not match its manifest at byte {offset}"
            );
            self.spool
                .write_all_at(&data, *offset)
                .context("spooling the image in /var")?;
        }
        let (uki, loader) = (
            self.assemble(&self.manifest.uki)?,
            self.assemble(&self.manifest.loader)?,
        );
        let settings = uki::describe(&uki)?.settings;
        let baked = settings.get(ETC_SEED_KEY).map_or("", |key| key.trim());
        ensure!(
            self.seed_keys.to_text().lines().any(|key| key == baked),
            "the image has another seed key and would reject this host's seed; run `hive bake`"
        );
        ensure!(
            settings.contains_key(ETC_DISK_ENCRYPTION)
                || encrypted_state(self.disk, &hive_gpt::read(self.disk)?.table).is_none(),
            "the host's disks are encrypted, and the image could not open them; restore `encryption.disks` and run `hive bake`, or reinstall the host"
        );
        let version = &self.manifest.image.image_version;
        let mut esp = Esp::open(self.disk)?;
        if self.slot.is_none() && esp.read(&uki_path(version))?.as_ref() == Some(&uki) {
            return Ok(());
        }
        esp.accept(&self.running.image.image_version, None)?;
        for (path, _) in self.obsolete(&mut esp)? {
            esp.volume.remove_atomically(&path)?;
        }
        if let Some(slot) = &self.slot {
            self.write_root(slot)?;
        }
        if esp.read(LOADER)?.as_ref() != Some(&loader) {
            self.write_file(&mut esp, &loader_path(version), &loader)?;
        }
        self.write_file(&mut esp, &uki_path(version), &uki)
    }

    fn write_root(&self, slot: &Partition) -> Result<()> {
        self.set_guid(slot, random_guid())?;
        let mut offset = slot.offset();
        for batch in self.manifest.root.chunks(BATCH) {
            self.disk.write_at(offset, &self.assemble(batch)?)?;
            // A large backlog would stall Raft's writes to the same disk.
            self.disk.flush()?;
            offset += total(batch);
        }
        self.disk.flush_and_evict()?;
        ensure!(
            self.holds_root(slot),
            "{} does not read back as written; check the disk",
            slot.name
        );
        self.set_guid(slot, self.root_guid()?)
    }

    fn write_file(&self, esp: &mut Esp<'_>, path: &str, content: &[u8]) -> Result<()> {
        esp.volume.write_atomically(path, content)?;
        self.disk.flush_and_evict()?;
        ensure!(
            esp.volume.read_file(path)? == content,
            "{path} does not read back as written; check the disk"
        );
        Ok(())
    }

    fn set_guid(&self, slot: &Partition, guid: Guid) -> Result<()> {
        let mut table = hive_gpt::read(self.disk)?.table;
        for partition in table
            .partitions
            .iter_mut()
            .filter(|partition| partition.number == slot.number)
        {
            partition.guid = guid;
        }
        hive_gpt::write(self.disk, &table).context("writing the partition table")
    }
}
