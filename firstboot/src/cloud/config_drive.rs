//! OpenStack's config drive: an ISO 9660 or FAT volume with the label `config-2`.

use std::fs::{self, File};
use std::io::{Read, Seek};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use hive_fat::Volume;
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};

const LABEL: &str = "config-2";
const USER_DATA: &str = "openstack/latest/user_data";
const MOUNT_POINT: &str = "/run/config-drive";

/// The user data on the first config drive that has any.
pub(super) fn user_data() -> Option<String> {
    let bytes = media().find_map(|(device, file)| match is_labelled_iso(&file) {
        true => from_iso(&device),
        false => from_fat(file),
    })?;
    String::from_utf8(bytes).ok()
}

/// Whether there is a config drive that [`user_data`] can read only with the ISO 9660 driver.
pub(super) fn is_iso() -> bool {
    media().any(|(_, file)| is_labelled_iso(&file))
}

/// Empty drives are left out, because opening one can be slow.
fn media() -> impl Iterator<Item = (PathBuf, File)> {
    let entries = fs::read_dir("/sys/block").into_iter().flatten().flatten();
    entries.filter_map(|entry| {
        let size = fs::read_to_string(entry.path().join("size")).ok()?;
        let device = Path::new("/dev").join(entry.file_name());
        let file = (size.trim() != "0").then(|| File::open(&device))?.ok()?;
        Some((device, file))
    })
}

/// Reads the primary volume descriptor (ECMA-119, 8.4).
fn is_labelled_iso(file: &File) -> bool {
    let mut descriptor = [0; 72];
    file.read_exact_at(&mut descriptor, 16 * 2048).is_ok()
        && descriptor.starts_with(b"\x01CD001")
        && descriptor[40..]
            .trim_ascii_end()
            .eq_ignore_ascii_case(LABEL.as_bytes())
}

fn from_iso(device: &Path) -> Option<Vec<u8>> {
    fs::create_dir_all(MOUNT_POINT).ok()?;
    mount(device, MOUNT_POINT, "iso9660", MountFlags::RDONLY, None).ok()?;
    let bytes = fs::read(Path::new(MOUNT_POINT).join(USER_DATA));
    let _ = unmount(MOUNT_POINT, UnmountFlags::DETACH);
    bytes.ok()
}

fn from_fat(medium: impl Read + Seek) -> Option<Vec<u8>> {
    let mut volume = Volume::open(medium).ok()?;
    volume
        .label()
        .ok()?
        .filter(|label| label.eq_ignore_ascii_case(LABEL))?;
    volume.read_file(USER_DATA).ok()
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    #[test]
    fn only_a_volume_with_the_label_is_read() {
        for (label, expected) in [("CONFIG-2", Some(b"{}".to_vec())), ("BACKUP", None)] {
            let mut medium = Cursor::new(vec![0u8; 4 << 20]);
            hive_fat::format(&mut medium, 4 << 20, 1, label).unwrap();
            let mut volume = Volume::open(medium).unwrap();
            volume.write_atomically(USER_DATA, &b"{}"[..]).unwrap();
            assert_eq!(from_fat(volume.into_inner()), expected);
        }
    }
}
