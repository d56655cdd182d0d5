//! The EBS volumes of instances.

use anyhow::{Result, bail};
use aws_sdk_ec2::types::{
    BlockDeviceMapping, EbsBlockDevice, Instance, VolumeModificationState as State,
};
use hive_inventory::cloud::AWS_MIRROR_DEVICE;

use super::client::{AT_MOST_ONCE, IDEMPOTENT, IDEMPOTENT_ON_NEW, send};
use super::{Aws, ROOT_DEVICE};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::poll;
use crate::cloud::spec::Machine;

/// The types that can be boot disks. The first is the default.
pub const TYPES: [&str; 4] = ["gp3", "gp2", "io1", "io2"];
/// Provisioned volumes get gp3's baseline, as far as io1's ratio to the size allows.
const IOPS: u64 = 3000;
const IOPS_PER_GIB: u64 = 50;
const DEVICES: [(Kind, &str); 2] = [
    (Kind::BootDisk, ROOT_DEVICE),
    (Kind::MirrorDisk, AWS_MIRROR_DEVICE),
];

pub fn volume_type<'a>(aws: &Aws<'a>) -> &'a str {
    aws.spec
        .stage
        .cloud
        .disk_type
        .as_deref()
        .unwrap_or(TYPES[0])
}

pub fn mappings(aws: &Aws<'_>, machine: &Machine<'_>) -> Result<Vec<BlockDeviceMapping>> {
    let (host, mut mappings) = (machine.host, Vec::new());
    for ((kind, device), encrypted) in DEVICES
        .into_iter()
        .zip([host.disk_encrypted, host.mirrored_disk_encrypted])
    {
        let Some(gib) = machine.gib(kind) else {
            continue;
        };
        let mut volume = EbsBlockDevice::builder()
            .volume_size(gib.try_into()?)
            .volume_type(volume_type(aws).into())
            .delete_on_termination(true);
        if volume_type(aws).starts_with("io") {
            volume = volume.iops(IOPS.min(gib * IOPS_PER_GIB).try_into()?);
        }
        // An explicit `false` is an error in accounts that encrypt by default.
        if encrypted {
            volume = volume
                .encrypted(true)
                .set_kms_key_id(aws.spec.stage.kms_key_id.clone());
        }
        mappings.push(
            BlockDeviceMapping::builder()
                .device_name(device)
                .ebs(volume.build())
                .build(),
        );
    }
    Ok(mappings)
}

pub fn observe(
    aws: &Aws<'_>,
    instance: &Instance,
    host: &str,
    observed: &mut Observed,
) -> Result<()> {
    for (kind, device) in DEVICES {
        let mut mappings = instance.block_device_mappings().iter();
        let mapping = mappings.find(|mapping| mapping.device_name() == Some(device));
        let Some(id) = mapping.and_then(|mapping| mapping.ebs()?.volume_id()) else {
            continue;
        };
        for volume in send!(aws, IDEMPOTENT, aws.ec2.describe_volumes().volume_ids(id))?.volumes() {
            observed.resources.push(
                Resource::new(kind, host)
                    .id(id)
                    .with(Property::Capacity, volume.size())
                    .with(Property::DiskType, volume.volume_type()),
            );
        }
    }
    Ok(())
}

/// The new size is usable as soon as EBS begins to optimize the volume.
pub fn grow(aws: &Aws<'_>, id: &str, gib: u64) -> Result<()> {
    send!(
        aws,
        AT_MOST_ONCE,
        aws.ec2.modify_volume().volume_id(id).size(gib.try_into()?)
    )?;
    poll(id, || {
        let request = aws.ec2.describe_volumes_modifications().volume_ids(id);
        let found = send!(aws, IDEMPOTENT_ON_NEW, request)?;
        let last = found.volumes_modifications().last();
        match last.and_then(|change| change.modification_state()) {
            Some(State::Optimizing | State::Completed) => Ok(Some(())),
            Some(State::Failed) => bail!(
                "volume {id} did not grow: {}",
                last.and_then(|change| change.status_message())
                    .unwrap_or("no details")
            ),
            _ => Ok(None),
        }
    })
}
