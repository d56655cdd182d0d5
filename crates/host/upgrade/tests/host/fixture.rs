//! Small images with the layout of baked ones.

use std::fs::File;
use std::io::Cursor;
use std::path::PathBuf;

use hive_firstboot::state::random_guid;
use hive_gpt::blockdev::{Disk, FileDisk, Window};
use hive_gpt::{Guid, Partition, Table};
use hive_inventory::disk::{TYPE_ESP, TYPE_ROOT, TYPE_SEED, root_partition_uuid};
use hive_inventory::seed::SigningKey;
use hive_upgrade::image::Image;
use hive_upgrade::slots::Transfer;

use crate::disk::{self, volume};

const ROOT_BLOCKS: usize = 200;

pub struct Site {
    directory: tempfile::TempDir,
    pub key: SigningKey,
}

fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    fastrand::Rng::with_seed(seed).fill(&mut bytes);
    bytes
}

impl Site {
    pub fn new() -> Self {
        Self {
            directory: tempfile::tempdir().unwrap(),
            key: SigningKey::generate().unwrap().0,
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Roots with different numbers differ by an insertion, which shifts all later bytes.
    pub fn bake(&self, version: &str, root: u64) -> Image {
        self.bake_with(version, root, &[])
    }

    /// `settings` are further files of the site layer, by path in the initrd.
    pub fn bake_with(&self, version: &str, root: u64, settings: &[(&str, &str)]) -> Image {
        let hash = format!("{root:x}").repeat(64);
        let about = serde_json::json!({
            "version": 1, "site": "example", "stage": "private", "image_version": version,
            "kernel": "6.12", "root_hash": hash, "drbd": "",
        });
        let files = [
            (
                "hive/cmdline",
                format!("hive.roothash={hash} hive.rootblocks={ROOT_BLOCKS}"),
            ),
            (
                "hive/etc/hive/seed-key.pub",
                self.key.verifying_key().to_text(),
            ),
            ("hive/image.json", about.to_string()),
        ];
        let settings = settings.iter().map(|&(name, text)| (name, text.to_owned()));
        let files = files.into_iter().chain(settings).map(|(name, text)| {
            (
                cpio::NewcBuilder::new(name).mode(0o100644),
                Cursor::new(text),
            )
        });
        let uki = cpio::write_cpio(files, noise(100, 200_000)).unwrap();
        let mut data = noise(101, 1 << 20);
        data.splice(300_000..300_000, noise(root, 1001 * root as usize));

        let path = self.path(version);
        File::create(&path).unwrap().set_len(21 << 20).unwrap();
        let disk = FileDisk::read_write(&path).unwrap();
        let layout = [
            (1, "esp", TYPE_ESP, 1..9, random_guid()),
            (2, "HIVE-SEED", TYPE_SEED, 9..17, random_guid()),
            (
                3,
                "root-a",
                TYPE_ROOT,
                17..19,
                root_partition_uuid(&hash).unwrap().parse().unwrap(),
            ),
        ];
        let partitions = layout.map(|(number, name, kind, mib, guid)| Partition {
            number,
            kind: Guid::known(kind),
            guid,
            first: mib.start * 2048,
            last: mib.end * 2048 - 1,
            attributes: 0,
            name: name.into(),
        });
        for part in &partitions[..2] {
            hive_fat::format(
                &mut Window::new(&disk, part.offset(), part.bytes()),
                part.bytes(),
                1,
                &part.name,
            )
            .unwrap();
        }
        disk.write_at(partitions[2].offset(), &data).unwrap();
        let last = disk.size() / 512 - 1;
        let table = Table {
            disk: random_guid(),
            first_usable: 34,
            last_usable: last - 33,
            backup_at: last,
            partitions: partitions.into(),
        };
        hive_gpt::write(&disk, &table).unwrap();
        let mut esp = volume(&disk, "esp");
        esp.write_atomically(&format!("EFI/Linux/hive_{version}+3.efi"), uki.as_slice())
            .unwrap();
        esp.write_atomically("EFI/BOOT/BOOTX64.EFI", noise(200 + root, 9000).as_slice())
            .unwrap();
        Image::open(&path).unwrap()
    }

    /// The file `disk` of a host that runs this version with root 1.
    pub fn install(&self, version: &str) -> FileDisk {
        disk::install(
            &self.path(version),
            &self.bake(version, 1),
            &self.path("disk"),
        )
    }

    /// Stages an image, and returns the chunks' offsets and bytes that were sent.
    pub fn stage(
        &self,
        disk: &dyn Disk,
        running: &str,
        image: &Image,
    ) -> anyhow::Result<(Vec<u64>, Vec<u8>)> {
        let spool = tempfile::tempfile()?;
        let transfer = Transfer::prepare(disk, running, &image.manifest.sign(&self.key)?, &spool)?;
        let (offsets, mut chunks) = (transfer.missing(), Vec::new());
        image.send(&offsets, &mut chunks)?;
        transfer.install(&mut chunks.as_slice())?;
        Ok((offsets, chunks))
    }
}
