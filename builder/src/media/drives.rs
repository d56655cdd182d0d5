//! The drives of the operator's machine, and which of them may be overwritten.

use std::fs::File;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use hive_system::Program;
use serde::{Deserialize, Serialize};

/// A block device as `lsblk` reports it.
#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Drive {
    /// The device file.
    pub path: PathBuf,
    /// Size in bytes.
    pub size: u64,
    /// The model, if the drive reports one.
    pub model: Option<String>,
    #[serde(rename = "type", skip_serializing)]
    kind: String,
    #[serde(rename = "log-sec", skip_serializing)]
    sector: u64,
    #[serde(skip_serializing)]
    rm: bool,
    #[serde(skip_serializing)]
    ro: bool,
    #[serde(skip_serializing)]
    tran: Option<String>,
    #[serde(skip_serializing)]
    mountpoint: Option<String>,
    #[serde(skip_serializing)]
    children: Vec<Drive>,
}

/// The removable drives that have a medium.
pub fn removable() -> Result<Vec<Drive>> {
    let mut drives = lsblk(None)?;
    drives.retain(|drive| drive.is_removable() && drive.kind == "disk" && drive.size > 0);
    Ok(drives)
}

fn lsblk(device: Option<&Path>) -> Result<Vec<Drive>> {
    #[derive(Deserialize)]
    struct Output {
        blockdevices: Vec<Drive>,
    }
    // Without NAME the output is not a tree.
    let columns = "NAME,PATH,SIZE,MODEL,TYPE,LOG-SEC,RM,RO,TRAN,MOUNTPOINT";
    let text = Program::new("lsblk")
        .package("util-linux")
        .args(["--json", "--bytes", "--output", columns])
        .args(device)
        .text()?;
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    Ok(serde_json::from_str::<Output>(&text)
        .context("parsing the output of lsblk")?
        .blockdevices)
}

impl Drive {
    /// The drive at `path`, which may be a symbolic link.
    pub fn at(path: &Path) -> Result<Self> {
        let path = path.canonicalize()?;
        ensure!(
            path.metadata()?.file_type().is_block_device(),
            "it is not a block device"
        );
        lsblk(Some(&path))?.pop().context("it has no medium")
    }

    /// Whether it is removable or attached by USB.
    pub fn is_removable(&self) -> bool {
        self.rm || self.tran.as_deref() == Some("usb")
    }

    /// Whether hive's installer is all that it holds.
    pub fn holds_installer(&self) -> bool {
        File::open(&self.path).is_ok_and(|file| crate::format::iso::is_installer(&file))
    }

    /// Fails if the drive is in use or cannot boot the ISO.
    pub fn check(&self) -> Result<()> {
        self.check_unused()?;
        match self.kind.as_str() {
            "disk" | "loop" => {}
            "rom" => bail!("it is an optical drive; write an ISO file and burn that"),
            _ => bail!("it is a partition or volume; name the whole drive"),
        }
        ensure!(!self.ro, "it is read-only");
        ensure!(
            self.sector == 512,
            "it has {}-byte sectors; the installer needs 512",
            self.sector
        );
        Ok(())
    }

    fn check_unused(&self) -> Result<()> {
        let path = self.path.display();
        match self.mountpoint.as_deref() {
            Some(
                at @ ("/" | "/boot" | "/boot/efi" | "/efi" | "/usr" | "/var" | "/home" | "[SWAP]"),
            ) => bail!("it is a system disk of this machine ({path} holds {at})"),
            Some(at) => bail!("{path} is mounted at {at}; unmount it first"),
            None => {}
        }
        for child in &self.children {
            child.check_unused()?;
            ensure!(
                child.kind == "part",
                "{path} is in use by {}",
                child.path.display()
            );
        }
        Ok(())
    }

    /// Opens it exclusively. The kernel refuses if it is in use in any mount namespace, and
    /// prevents mounts while it is open.
    pub fn open(&self) -> std::io::Result<File> {
        File::options()
            .read(true)
            .write(true)
            .custom_flags(libc::O_EXCL)
            .open(&self.path)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_whole_unused_drives_pass() {
        let check = |key: &str, value| {
            let mut drive = json!({"path": "x", "type": "disk", "log-sec": 512, "model": null});
            drive[key] = value;
            serde_json::from_value::<Drive>(drive).unwrap().check()
        };
        check("children", json!([{"type": "part", "mountpoint": null}])).unwrap();
        let below = |child| json!([{"type": "part", "children": [child]}]);
        for (key, value, expected) in [
            ("mountpoint", json!("/media/x"), "unmount it"),
            (
                "children",
                json!([{"type": "part", "mountpoint": "[SWAP]"}]),
                "system disk",
            ),
            (
                "children",
                below(json!({"type": "crypt", "mountpoint": "/"})),
                "system disk",
            ),
            ("children", below(json!({"type": "lvm"})), "in use by"),
            ("type", json!("part"), "whole drive"),
            ("type", json!("rom"), "burn"),
            ("ro", json!(true), "read-only"),
            ("log-sec", json!(4096), "4096-byte"),
        ] {
            let error = check(key, value).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
