//! What the hosts report beyond Docker: mirrored volumes, virtual IPs, backups and host images.

use serde::Serialize;

use crate::snapshot::Instant;

/// The data of the Volumes, Virtual IPs, Backups and Images views.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Stage {
    /// Mirrored volumes.
    pub volumes: Vec<Volume>,
    /// Virtual IPs.
    pub vips: Vec<VirtualIp>,
    /// Backups on the repository host.
    pub backups: Vec<Backup>,
    /// Why the backups could not be listed.
    pub backups_error: Option<String>,
    /// The image of each host.
    pub images: Vec<HostImage>,
}

/// A mirrored volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Volume {
    /// Its name.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// The used space, if it is mounted.
    pub used_bytes: Option<u64>,
    /// The hosts on which it is primary.
    pub primary: Vec<String>,
    /// The number of replicas.
    pub replicas: usize,
    /// The number of replicas that are up to date.
    pub up_to_date: usize,
    /// Why it is degraded; empty if it is healthy.
    pub faults: Vec<String>,
}

/// A virtual IP.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct VirtualIp {
    /// The address.
    pub address: String,
    /// The service that it follows.
    pub service: String,
    /// The hosts that hold it.
    pub holders: Vec<String>,
}

/// A backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Backup {
    /// Its name.
    pub name: String,
    /// The service or other target.
    pub target: String,
    /// When it last succeeded.
    pub last_success: Option<Instant>,
    /// The number of files kept.
    pub files: usize,
    /// Their total size.
    pub bytes: u64,
    /// Set if it failed or is overdue.
    pub fault: Option<String>,
}

/// The image that a host runs. Versions are `None` if the host is unreachable.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct HostImage {
    /// The host's name.
    pub host: String,
    /// The image version.
    pub version: Option<String>,
    /// The kernel release.
    pub kernel: Option<String>,
    /// The Docker version.
    pub docker: Option<String>,
    /// The DRBD version.
    pub drbd: Option<String>,
}
