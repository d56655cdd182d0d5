//! The kernel and initrd for kexec. The initrd carries the media, so the installer needs no network.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use hive_builder::format::initrd::Archive;
use hive_builder::format::uki;
use hive_inventory::disk::GIB;
use hive_inventory::install::{INITRD_MEDIA, INITRD_TAKEOVER, MEDIA_MANIFEST, Manifest, Takeover};

use super::login::Login;

/// The part of the installer that all hosts share.
pub struct Installer {
    kernel: Vec<u8>,
    initrd: Vec<u8>,
    command_line: String,
}

impl Installer {
    /// Reads a network boot file and the media beside it.
    pub fn read(boot_file: &Path) -> Result<Self> {
        let read =
            |path: &Path| fs::read(path).with_context(|| format!("reading {}", path.display()));
        let image = read(boot_file)?;
        let section = |name| {
            uki::section(&image, name)
                .with_context(|| format!("the installer has no section {name}"))
        };
        let manifest: Manifest =
            serde_json::from_slice(&read(&boot_file.with_file_name(MEDIA_MANIFEST))?)?;
        let files = || {
            manifest
                .esp
                .iter()
                .chain([&manifest.root])
                .chain(&manifest.payload)
        };
        ensure!(
            files().map(|file| file.size).sum::<u64>() + (image.len() as u64) < 2 * GIB,
            "the image and payload exceed 2 GiB, the limit of kexec; reduce the stage's `payload` directory"
        );
        let mut initrd = section(".initrd")?.to_vec();
        initrd.resize(initrd.len().next_multiple_of(4), 0);
        for file in files() {
            initrd.extend(archive(
                &format!("{INITRD_MEDIA}/{}", file.path),
                read(&boot_file.with_file_name(&file.path))?,
            )?);
        }
        Ok(Self {
            kernel: section(".linux")?.to_vec(),
            initrd,
            command_line: str::from_utf8(section(".cmdline")?)?
                .trim_end_matches(['\0', '\n'])
                .to_owned(),
        })
    }

    pub fn bytes(&self) -> u64 {
        (self.kernel.len() + self.initrd.len()) as u64
    }

    /// Loads it into a host's memory without starting it.
    pub fn load(&self, login: &Login, takeover: &Takeover) -> Result<()> {
        let request = archive(INITRD_TAKEOVER, serde_json::to_vec(takeover)?)?;
        let [kernel, initrd] =
            [self.kernel.len(), self.initrd.len() + request.len()].map(|size| size.to_string());
        login
            .run(
                include_str!("load.sh"),
                &[&kernel, &initrd, &self.command_line],
                &[&self.kernel, &self.initrd, &request],
            )
            .map(drop)
    }
}

fn archive(path: &str, content: Vec<u8>) -> Result<Vec<u8>> {
    let mut archive = Archive::new();
    archive.add_file(path, 0o600, content)?;
    Ok(archive.plain()?)
}
