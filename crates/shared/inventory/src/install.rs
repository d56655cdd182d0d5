//! The contract between install media and the installer.
//!
//! The installer is the image's own kernel and initrd plus a [`Manifest`]. The manifest is inside
//! the UKI and lists every other file with its hash, so a signature on the UKI covers them all.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// In the initrd: the [`Manifest`] as JSON. If it exists, `hive-init` runs the installer.
pub const INITRD_MANIFEST: &str = "/hive/install.json";
/// In the initrd: BusyBox, for DHCP, TFTP and HTTP.
pub const INITRD_BUSYBOX: &str = "/hive/busybox";
/// Volume ID of the ISO.
pub const VOLUME_ID: &str = "HIVE_INSTALL";
/// On the media: a copy of the manifest, by which an installer recognizes its own media.
pub const MEDIA_MANIFEST: &str = "install.json";
/// On the media: prefix of the files of the installed system's ESP.
pub const MEDIA_ESP: &str = "esp/";
/// On the media: prefix of the files that are copied to [`HOST_PAYLOAD`].
pub const MEDIA_PAYLOAD: &str = "payload/";
/// On network media: the seed volume.
pub const MEDIA_SEEDS: &str = "seeds.img";
/// On network media, optional: the URL of a faster copy of the directory.
pub const MEDIA_URL: &str = "url";
/// On an installed host: the payload of the media.
pub const HOST_PAYLOAD: &str = "/var/lib/hive/payload";

/// What the installer writes, and where.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The root file system with its verity tree.
    pub root: MediaFile,
    /// Files under [`MEDIA_ESP`].
    pub esp: Vec<MediaFile>,
    /// Files under [`MEDIA_PAYLOAD`].
    pub payload: Vec<MediaFile>,
    /// Settings by full host name.
    pub hosts: BTreeMap<String, HostInstall>,
}

/// A file on the media.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MediaFile {
    /// Path from the top of the media.
    pub path: String,
    /// Size in bytes.
    pub size: u64,
    /// SHA-256 in hex.
    pub sha256: String,
}

/// How one host is installed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostInstall {
    /// The system disk.
    pub target: Target,
    /// Whether other systems' data on it may be erased without confirmation.
    pub overwrite: bool,
    /// GiB for the system when the disk also holds the mirrored volumes.
    pub system_gib: u64,
}

impl Default for HostInstall {
    fn default() -> Self {
        // hive-builder's default `disk_size`.
        Self {
            target: Target::Any,
            overwrite: false,
            system_gib: 100,
        }
    }
}

/// Which disk becomes the system disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// The only eligible empty disk.
    Any,
    /// hive-builder's default: the first fixed `sd` disk if it is eligible, else as [`Self::Any`].
    PreferSda,
    /// A kernel name, a name under `/dev/disk/by-id`, or a serial number.
    Named(String),
}

/// In the initrd: a [`Takeover`] as JSON. If it exists, the installer runs unattended and reboots.
pub const INITRD_TAKEOVER: &str = "/hive/takeover.json";
/// In the initrd of a takeover: the directory with the files of the manifest.
pub const INITRD_MEDIA: &str = "/hive/media";

/// An installation that a running system starts with kexec.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Takeover {
    /// The disk that the operator agreed to erase.
    pub disk: DiskFingerprint,
    /// The host's signed seed.
    pub seed: String,
    /// systemd-networkd files by path below `/etc`.
    pub network: BTreeMap<String, String>,
}

/// Identifies a disk across kernels, which may name it differently.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskFingerprint {
    /// Size in bytes.
    pub size: u64,
    /// SHA-256 in hex of the first 1024 bytes: the MBR and the GPT header.
    pub head: String,
}
