//! The output of `probe.sh`.

use anyhow::{Context, Result};
use hive_inventory::disk::SECTOR;
use hive_inventory::install::DiskFingerprint;
use serde::de::DeserializeOwned;

/// What a running system reported, in named sections.
#[derive(Debug)]
pub struct Facts(pub String);

/// A whole, writable disk.
#[derive(Debug, Clone)]
pub struct Disk {
    pub path: String,
    pub fingerprint: DiskFingerprint,
    pub sector: u64,
    pub is_removable: bool,
    pub serial: String,
    pub model: String,
    pub mounts: String,
}

impl Facts {
    /// A section; empty if its command failed.
    pub fn text(&self, name: &str) -> &str {
        let mut sections = self
            .0
            .split("\n@@")
            .filter_map(|section| section.split_once('\n'));
        sections
            .find(|(found, _)| *found == name)
            .map_or("", |(_, text)| text.trim())
    }

    /// A section that counts KiB, in bytes.
    pub fn bytes(&self, name: &str) -> u64 {
        self.text(name)
            .parse::<u64>()
            .unwrap_or(0)
            .saturating_mul(1024)
    }

    /// A section of `ip -json`.
    pub fn list<T: DeserializeOwned>(&self, name: &str) -> Result<Vec<T>> {
        match self.text(name) {
            "" => Ok(Vec::new()),
            text => serde_json::from_str(text)
                .with_context(|| format!("cannot parse the {name} that `ip -json` reports")),
        }
    }

    /// The names and drivers of the physical interfaces.
    pub fn interfaces(&self) -> impl Iterator<Item = (&str, &str)> {
        self.text("interfaces")
            .lines()
            .filter_map(|line| line.split_once(' '))
    }

    /// The address that the ssh connection came from.
    pub fn client(&self) -> Option<std::net::IpAddr> {
        self.text("connection").split(' ').next()?.parse().ok()
    }

    /// The port that sshd listens on.
    pub fn ssh_port(&self) -> Option<u16> {
        self.text("connection").split(' ').nth(3)?.parse().ok()
    }

    /// Whether a disk has an EFI system partition.
    pub fn has_esp(&self, disk: &Disk) -> bool {
        let expected = format!("{} c12a7328-f81f-11d2-ba4b-00a0c93ec93b", disk.path);
        self.text("partition-types")
            .lines()
            .any(|line| line == expected)
    }

    pub fn disks(&self) -> Vec<Disk> {
        let parse = |line: &str| {
            let [
                path,
                sectors,
                sector,
                removable,
                head,
                serial,
                model,
                mounts,
            ] = Vec::from_iter(line.split('\t').map(str::trim))[..]
            else {
                return None;
            };
            Some(Disk {
                path: path.into(),
                fingerprint: DiskFingerprint {
                    size: sectors.parse::<u64>().ok()?.checked_mul(SECTOR)?,
                    head: head.into(),
                },
                sector: sector.parse().ok()?,
                is_removable: removable == "1",
                serial: serial.into(),
                model: model.into(),
                mounts: mounts.into(),
            })
        };
        self.text("disks").lines().filter_map(parse).collect()
    }
}
