//! This host's replicas, and the logical volumes beside them.

use std::fs;
use std::time::Duration;

use hive_inventory::volumes::VolumeReport;
use hive_system::{Program, lvm};
use hive_volumes::seen::{DiskState, proc_drbd};
use serde::{Deserialize, Serialize};

use crate::{Error, Result};

const TIMEOUT: Duration = Duration::from_secs(120);
const SECTOR_BYTES: u64 = 512;

/// This host's replica of a mirrored volume.
#[derive(Debug, Serialize, Deserialize)]
pub struct Replica {
    /// The volume.
    pub name: String,
    /// Its volume group.
    pub group: String,
    /// The type of its file system.
    pub file_system: String,
    #[serde(skip)]
    pub(crate) minor: u8,
}

impl Replica {
    /// `report` is what hived reports of the volume.
    pub fn find(name: &str, report: Option<&VolumeReport>) -> Result<Self> {
        let report = report.ok_or_else(|| Error::NoVolume(name.into()))?;
        let backing = drbdadm("sh-ll-dev", name)?;
        let path = backing
            .strip_prefix("/dev/")
            .and_then(|it| it.split_once('/'));
        let (group, _) = path.ok_or_else(|| Error::NoReplica(name.into()))?;
        Ok(Self {
            name: name.to_owned(),
            group: group.to_owned(),
            file_system: report.file_system.clone(),
            minor: report.minor,
        })
    }

    /// Fails unless it is up to date. A standby that has lost its peer may lack writes, and still count as that.
    pub(crate) fn require_current(&self, is_standby: bool) -> Result {
        let states = drbdadm("dstate", &self.name)?.trim().to_owned();
        let mut required = states.split('/').take(1 + usize::from(is_standby));
        if required.all(|state| DiskState::named(state) == Some(DiskState::UpToDate)) {
            return Ok(());
        }
        let volume = self.name.clone();
        Err(Error::NotCurrent { volume, states })
    }

    /// See [`proc_drbd::settled_writes`].
    pub(crate) fn settled_writes(&self) -> Option<u64> {
        proc_drbd::settled_writes(&fs::read_to_string("/proc/drbd").ok()?, self.minor)
    }

    /// The size of its DRBD device.
    pub(crate) fn device_bytes(&self) -> Option<u64> {
        let sectors = fs::read_to_string(format!("/sys/block/drbd{}/size", self.minor)).ok()?;
        Some(sectors.trim().parse::<u64>().ok()? * SECTOR_BYTES)
    }
}

fn drbdadm(command: &str, volume: &str) -> Result<String> {
    Ok(Program::new("drbdadm")
        .args([command, volume])
        .within(TIMEOUT)
        .text()?)
}

/// The logical volumes of a group.
pub fn logical_volumes(group: &str) -> Result<Vec<lvm::LogicalVolume>> {
    Ok(lvm::read_list(&lvm::list(group).within(TIMEOUT).text()?)?)
}

/// The tag by which hived recognizes the logical volume `name` as one of a mirrored volume.
pub(crate) fn instance_tag(group: &str, name: &str) -> Result<Option<String>> {
    let all = logical_volumes(group)?.into_iter();
    let mut tags = all.filter(|it| it.name == name).flat_map(|it| it.tags);
    Ok(tags.find(|tag| tag.starts_with("hive.volume.")))
}

/// Removes the logical volumes of a group whose names are selected.
pub fn remove(group: &str, is_selected: impl Fn(&str) -> bool) -> Result {
    for volume in logical_volumes(group)?
        .iter()
        .filter(|it| is_selected(&it.name))
    {
        lvm::remove(group, &volume.name).output()?;
    }
    Ok(())
}
