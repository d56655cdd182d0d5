//! What all media have in common: the image's files, their manifest and the installer UKI.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

use anyhow::{Context, Result};
use hive_fat::Volume;
use hive_gpt::blockdev::Window;
use hive_inventory::disk::{NAME_ESP, NAME_ROOT_A};
use hive_inventory::install::{
    HostInstall, INITRD_BUSYBOX, INITRD_MANIFEST, MEDIA_ESP, MEDIA_MANIFEST, Manifest, MediaFile,
};

use super::describe;
use crate::format::{esp, initrd, iso, uki};

const ROOT: &str = "root.erofs";

pub struct Parts<'a> {
    pub raw: &'a Path,
    pub stub: &'a [u8],
    pub busybox: Vec<u8>,
    pub drivers: Vec<u8>,
    pub hosts: BTreeMap<String, HostInstall>,
    pub payload: Vec<MediaFile>,
}

/// Extracts the raw image into `tree`, adds the manifest, and returns the installer.
pub fn write(tree: &Path, parts: Parts<'_>) -> Result<Vec<u8>> {
    let mut raw = File::open(parts.raw)?;
    let root = iso::partition(&raw, NAME_ROOT_A)?;
    raw.seek(SeekFrom::Start(root.offset()))?;
    io::copy(
        &mut (&raw).take(root.bytes()),
        &mut create(&tree.join(ROOT))?,
    )?;
    let mut manifest = Manifest {
        root: describe(&tree.join(ROOT), ROOT.into())?,
        esp: Vec::new(),
        payload: parts.payload,
        hosts: parts.hosts,
    };

    let boot = iso::partition(&raw, NAME_ESP)?;
    let mut volume = Volume::open(Window::new(&raw, boot.offset(), boot.bytes()))?;
    let mut system = None;
    let mut directories = vec![String::new()];
    while let Some(directory) = directories.pop() {
        for entry in volume.list(&directory)? {
            let name = format!("{directory}{}", entry.name);
            if entry.folder {
                directories.push(name + "/");
                continue;
            }
            let content = volume.read_file(&name)?;
            let path = format!("{MEDIA_ESP}{name}");
            create(&tree.join(&path))?.write_all(&content)?;
            manifest.esp.push(describe(&tree.join(&path), path)?);
            if name.starts_with(esp::IMAGES) {
                system = Some(content);
            }
        }
    }
    let system = system.context("the image has no UKI")?;
    let manifest = serde_json::to_vec_pretty(&manifest)?;
    fs::write(tree.join(MEDIA_MANIFEST), &manifest)?;

    let mut archive = initrd::Archive::new();
    archive.add_file(INITRD_MANIFEST, 0o644, manifest)?;
    archive.add_file(INITRD_BUSYBOX, 0o755, parts.busybox)?;
    let section = |name| {
        uki::section(&system, name).with_context(|| format!("the UKI has no section {name}"))
    };
    Ok(uki::assemble(&uki::Parts {
        stub: parts.stub,
        os_release: str::from_utf8(section(".osrel")?)?,
        cmdline: str::from_utf8(section(".cmdline")?)?,
        uname: str::from_utf8(section(".uname")?)?,
        linux: section(".linux")?,
        initrd: &[section(".initrd")?, &parts.drivers, &archive.plain()?],
    })?)
}

/// Creates a file and its parent directories.
pub fn create(path: &Path) -> Result<File> {
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| File::create_new(path))
        .with_context(|| format!("creating {}", path.display()))
}
