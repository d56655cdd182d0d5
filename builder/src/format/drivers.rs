//! The installer's additional kernel modules: every wired network driver with its firmware, the keyboard drivers, and
//! `loop` for the rescue shell. The system's initrd stays small, since its root has the same drivers.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use hive_inventory::disk::INITRD_MODULES;

use crate::format::initrd::Archive;
use crate::format::modules::{ModuleTree, Selection, Wanted, parse_list};

/// Where modules lie in the initrd.
pub(crate) const MODULES_FOLDER: &str = "/lib/modules";
/// The cpio archive, in the output of the root step and in the images directory.
pub const FILE: &str = "installer-drivers.cpio";
const NETWORK: [&str; 2] = ["kernel/drivers/net/ethernet/", "kernel/drivers/net/usb/"];
/// `hid-generic` ignores a keyboard for which the kernel has a special driver.
const KEYBOARDS: &str = "kernel/drivers/hid/hid-";

/// Builds the archive from an unpacked root. `initrd_list` names the modules that the system's initrd has.
pub fn archive(root: &Path, release: &str, initrd_list: &str) -> Result<Vec<u8>> {
    let directory = root.join("usr/lib/modules").join(release);
    let tree = ModuleTree::read(&directory)?;
    let mut wanted = parse_list(initrd_list)?;
    let system = Selection::of(&tree, &wanted)?;
    let network = NETWORK.iter().flat_map(|prefix| tree.names_below(prefix));
    wanted.extend(
        network
            .chain(tree.names_below(KEYBOARDS))
            .chain(["loop"])
            .map(|name| Wanted {
                name: name.to_owned(),
                optional: true,
                coldplug: true,
            }),
    );
    let installer = Selection::of(&tree, &wanted)?;

    let mut archive = Archive::new();
    let aliases = installer.coldplug_text(MODULES_FOLDER).into_bytes();
    archive.add_file(&format!("{INITRD_MODULES}.alias"), 0o644, aliases)?;
    let firmware = root.join("usr/lib/firmware");
    for path in &installer.files {
        let module = read(&directory.join(path))?;
        if firmware.is_dir() && NETWORK.iter().any(|prefix| path.starts_with(prefix)) {
            for name in firmware_names(&module, path)? {
                if let Some(file) = resolve(&firmware, &name) {
                    archive.add_file(&format!("/lib/firmware/{name}"), 0o644, read(&file)?)?;
                }
            }
        }
        if !system.files.contains(path) {
            archive.add_file(&format!("{MODULES_FOLDER}/{path}"), 0o644, module)?;
        }
    }
    Ok(archive.plain()?)
}

/// The `firmware=` entries of a module's `.modinfo` section.
fn firmware_names(module: &[u8], path: &str) -> Result<Vec<String>> {
    let unpacked = match path.ends_with(".xz") {
        true => &liblzma::decode_all(module).with_context(|| format!("unpacking {path}"))?,
        false => module,
    };
    let entries = unpacked.split(|byte| *byte == 0);
    Ok(entries
        .filter_map(|entry| str::from_utf8(entry.strip_prefix(b"firmware=")?).ok())
        .map(str::to_owned)
        .collect())
}

/// An installed firmware file. An absolute link would lead to the build machine's files.
fn resolve(firmware: &Path, name: &str) -> Option<PathBuf> {
    let file = firmware.join(name).canonicalize().ok()?;
    (file.starts_with(firmware.canonicalize().ok()?) && file.is_file()).then_some(file)
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("reading {}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn the_installer_gets_the_other_network_drivers_and_their_firmware() {
        let root = tempfile::tempdir().unwrap();
        let put = |path: &str, content: &[u8]| {
            let path = root.path().join("usr/lib").join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        };
        let info = b"ice code\0firmware=ice.pkg\0firmware=absent.bin\0firmware=outside\0";
        let modules = [
            (
                "net/ethernet/ice.ko.xz",
                liblzma::encode_all(&info[..], 0).unwrap(),
            ),
            ("net/ethernet/igb.ko", b"igb code".to_vec()),
            ("net/wireless/iwl.ko", b"wireless code".to_vec()),
        ];
        let mut dependencies = String::new();
        for (path, content) in &modules {
            put(&format!("modules/6/kernel/drivers/{path}"), content);
            dependencies += &format!("kernel/drivers/{path}:\n");
        }
        put("modules/6/modules.dep", dependencies.as_bytes());
        put(
            "modules/6/modules.alias",
            b"alias pci:a* ice\nalias pci:b* igb\n",
        );
        put("modules/6/modules.builtin", b"");
        put("firmware/ice-1.pkg", b"ice firmware");
        put("private", b"another file");
        let firmware = root.path().join("usr/lib/firmware");
        symlink("ice-1.pkg", firmware.join("ice.pkg")).unwrap();
        symlink(
            root.path().join("usr/lib/private"),
            firmware.join("outside"),
        )
        .unwrap();

        let archive = archive(root.path(), "6", "@igb").unwrap();
        let text = String::from_utf8_lossy(&archive);
        for present in [
            "pci:a*\t",
            "pci:b*\t",
            "ice.ko.xz\0",
            "lib/firmware/ice.pkg\0",
            "ice firmware",
        ] {
            assert!(text.contains(present), "{present}");
        }
        for absent in ["igb code", "wireless", "another file"] {
            assert!(!text.contains(absent), "{absent}");
        }
    }
}
