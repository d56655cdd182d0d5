//! System disks as files, and systemd-boot's choice among their entries.

use std::fs::{self, File};
use std::path::Path;

use hive_fat::Volume;
use hive_firstboot::grow;
use hive_firstboot::state::random_guid;
use hive_gpt::blockdev::{Disk, FileDisk, Window};
use hive_upgrade::image::Image;
use hive_upgrade::uki;

pub fn volume<'a>(disk: &'a dyn Disk, name: &str) -> Volume<Window<'a, dyn Disk + 'a>> {
    let table = hive_gpt::read(disk).unwrap().table;
    let partition = table.named(name).unwrap();
    Volume::open(Window::new(disk, partition.offset(), partition.bytes())).unwrap()
}

fn rename(disk: &dyn Disk, from: &str, to: &str) {
    let mut esp = volume(disk, "esp");
    let content = esp.read_file(from).unwrap();
    esp.remove_atomically(from).unwrap();
    esp.write_atomically(to, content.as_slice()).unwrap();
}

/// Flashes an image and does to the disk what a successful first boot does.
pub fn install(source: &Path, image: &Image, path: &Path) -> FileDisk {
    fs::copy(source, path).unwrap();
    File::options()
        .write(true)
        .open(path)
        .unwrap()
        .set_len(24 << 30)
        .unwrap();
    let (disk, about) = (FileDisk::read_write(path).unwrap(), &image.description);
    let found = hive_gpt::read(&disk).unwrap();
    let table = grow::prepare(
        &disk,
        &found,
        about.root_guid,
        about.root_bytes,
        random_guid,
    )
    .unwrap();
    grow::complete(&disk, &table, |_| Ok(())).unwrap();
    let uki = format!("EFI/Linux/hive_{}", about.image.image_version);
    rename(&disk, &format!("{uki}+3.efi"), &format!("{uki}.efi"));
    disk
}

/// The default entry and its UKI. Panics if the choice would depend on the order of image versions.
fn default_entry(disk: &dyn Disk) -> (String, String) {
    let mut esp = volume(disk, "esp");
    let mut entries = Vec::new();
    for (directory, suffix) in [("loader/entries", ".conf"), ("EFI/Linux", ".efi")] {
        for file in esp.list(directory).unwrap_or_default() {
            let (name, path) = (
                file.name.to_lowercase(),
                format!("{directory}/{}", file.name),
            );
            if !name.starts_with("hive_") || !name.ends_with(suffix) {
                continue;
            }
            let text = match suffix {
                ".conf" => String::from_utf8(esp.read_file(&path).unwrap()).unwrap(),
                _ => format!("sort-key hive\nlinux {path}"),
            };
            let field = |key| {
                text.lines()
                    .find_map(|line| line.strip_prefix(key))
                    .unwrap()
                    .to_owned()
            };
            entries.push((
                (name.contains("+0"), field("sort-key ")),
                (path, field("linux ")),
            ));
        }
    }
    entries.sort();
    assert!(
        entries.get(1).is_none_or(|second| second.0 != entries[0].0),
        "{entries:?}"
    );
    entries.remove(0).1
}

/// The version, root, UKI and boot loader that the next boot would use.
pub fn bootable(disk: &dyn Disk) -> (String, [Vec<u8>; 3]) {
    let mut esp = volume(disk, "esp");
    let uki = esp.read_file(&default_entry(disk).1).unwrap();
    let about = uki::describe(&uki).unwrap();
    let table = hive_gpt::read(disk).unwrap().table;
    let mut root = vec![0; about.root_bytes as usize];
    disk.read_at(
        table.with_guid(about.root_guid).unwrap().offset(),
        &mut root,
    )
    .unwrap();
    (
        about.image.image_version,
        [root, uki, esp.read_file("EFI/BOOT/BOOTX64.EFI").unwrap()],
    )
}

/// Uses up a try as systemd-boot does, and returns the version booted.
pub fn boot(disk: &dyn Disk) -> String {
    let (version, entry) = (bootable(disk).0, default_entry(disk).0);
    if entry.contains("+1.") {
        rename(disk, &entry, &entry.replace("+1.", "+0-1."));
    }
    version
}
