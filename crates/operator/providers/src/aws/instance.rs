//! EC2 instances.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use aws_sdk_ec2::primitives::Blob;
use aws_sdk_ec2::types::{
    ArchitectureType, AttributeValue, BlockDeviceMapping, BootModeType, EbsBlockDevice,
    HttpTokensState, Instance, InstanceMetadataEndpointState, InstanceMetadataOptionsRequest,
    InstanceStateName as State, ResourceType, SecureBlobAttributeValue, VolumeType,
};
use base64::prelude::{BASE64_STANDARD, Engine};
use hive_inventory::cloud::AWS_MIRROR_DEVICE;

use super::client::{IDEMPOTENT, IDEMPOTENT_ON_NEW, pages, send};
use super::tags::{NAME, filter, tag};
use super::{Aws, ROOT_DEVICE};
use crate::cloud::api::Launch;
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::poll;
use crate::cloud::spec::Machine;

const IMAGE_TAG: &str = "hive-image";
const DISKS_TAG: &str = "hive-disks";

fn state(instance: &Instance) -> Option<&State> {
    instance.state()?.name()
}

pub fn observe(aws: &Aws<'_>, observed: &mut Observed) -> Result<()> {
    let list = |filters| -> Result<Vec<Instance>> {
        let reservations = pages!(
            aws,
            aws.ec2.describe_instances().set_filters(filters),
            reservations
        );
        let all = reservations
            .into_iter()
            .flat_map(|reservation| reservation.instances.unwrap_or_default());
        Ok(all
            .filter(|instance| state(instance) != Some(&State::Terminated))
            .collect())
    };
    // A terminating instance still holds its addresses, and a pending one may yet fail.
    let instances = poll("instances to finish starting or terminating", || {
        let instances = list(aws.owned())?;
        let busy = instances
            .iter()
            .any(|i| matches!(state(i), Some(State::ShuttingDown | State::Pending)));
        Ok((!busy).then_some(instances))
    })?;
    observed
        .resources
        .extend(instances.iter().filter_map(|instance| {
            Some(
                Resource::new(Kind::Instance, tag(instance.tags(), NAME)?)
                    .id(instance.instance_id()?)
                    .ready(state(instance) == Some(&State::Running))
                    .with(Property::InstanceType, instance.instance_type())
                    .with(Property::PrivateIp, instance.private_ip_address())
                    .with(Property::Image, tag(instance.tags(), IMAGE_TAG))
                    .with(Property::Disks, tag(instance.tags(), DISKS_TAG)),
            )
        }));
    let names = aws.spec.stage.hosts().iter().map(|host| host.name.as_str());
    let namesakes = list(Some(vec![filter("tag:Name", names)]))?;
    let foreign = namesakes
        .iter()
        .filter(|instance| !aws.owns(instance.tags()));
    for name in foreign
        .filter_map(|instance| tag(instance.tags(), "Name"))
        .collect::<BTreeSet<_>>()
    {
        observed.foreign(Kind::Instance, name);
    }
    Ok(())
}

pub fn check(aws: &Aws<'_>, machine: &Machine<'_>) -> Result<()> {
    let name = machine.instance_type;
    let found = send!(
        aws,
        IDEMPOTENT,
        aws.ec2
            .describe_instance_types()
            .instance_types(name.into())
    )?;
    let info = found
        .instance_types()
        .first()
        .with_context(|| format!("{} has no instance type {name}", aws.spec.region))?;
    let is_x86 = info.processor_info().is_some_and(|cpu| {
        cpu.supported_architectures()
            .contains(&ArchitectureType::X8664)
    });
    ensure!(
        is_x86,
        "instance type {name} is not x86-64; choose one such as t3.medium"
    );
    ensure!(
        info.supported_boot_modes().contains(&BootModeType::Uefi),
        "instance type {name} does not support UEFI; choose one such as t3.medium"
    );
    Ok(())
}

pub fn launch(aws: &Aws<'_>, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
    let (machine, host) = (launch.machine, launch.machine.host);
    let disk = |device: &str, gib: u64, encrypted: bool| -> Result<_> {
        let mut volume = EbsBlockDevice::builder()
            .volume_size(gib.try_into()?)
            .volume_type(VolumeType::Gp3)
            .delete_on_termination(true);
        // An explicit `false` is an error in accounts that encrypt by default.
        if encrypted {
            volume = volume
                .encrypted(true)
                .set_kms_key_id(aws.spec.stage.kms_key_id.clone());
        }
        Ok(BlockDeviceMapping::builder()
            .device_name(device)
            .ebs(volume.build())
            .build())
    };
    // With one hop, containers cannot get the token that reading the seed takes.
    let metadata = InstanceMetadataOptionsRequest::builder()
        .http_endpoint(InstanceMetadataEndpointState::Enabled)
        .http_tokens(HttpTokensState::Required)
        .http_put_response_hop_limit(1);
    let disks = machine.disks();
    let tags = [
        ("Name", host.name.as_str()),
        (NAME, host.short_name()),
        (IMAGE_TAG, &launch.image.name),
        (DISKS_TAG, &disks),
    ];
    let mut request = aws
        .ec2
        .run_instances()
        .client_token(uuid::Uuid::new_v4().to_string())
        .min_count(1)
        .max_count(1)
        .image_id(&launch.image.id)
        .instance_type(machine.instance_type.into())
        .subnet_id(observed.id(Kind::Subnet, &host.subnet)?)
        .private_ip_address(host.private_ip.to_string())
        .security_group_ids(observed.id(Kind::SecurityGroup, &aws.spec.name())?)
        .user_data(BASE64_STANDARD.encode(launch.seed))
        .metadata_options(metadata.build())
        .block_device_mappings(disk(ROOT_DEVICE, machine.disk_gib, host.disk_encrypted)?)
        .tag_specifications(aws.tags(ResourceType::Instance, &tags))
        .tag_specifications(aws.tags(ResourceType::Volume, &[("Name", &host.name)]));
    if let Some(gib) = machine.mirror_gib {
        request = request.block_device_mappings(disk(
            AWS_MIRROR_DEVICE,
            gib,
            host.mirrored_disk_encrypted,
        )?);
    }
    let created = send!(aws, IDEMPOTENT_ON_NEW, request)?;
    let id = created
        .instances()
        .first()
        .and_then(Instance::instance_id)
        .context("EC2 returned no instance ID")?;
    wait(aws, id, &State::Running)?;
    Ok(id.to_owned())
}

pub fn start(aws: &Aws<'_>, instance: &Resource, machine: &Machine<'_>, seed: &str) -> Result<()> {
    let id = &instance.id;
    wait(aws, id, &State::Stopped)?;
    let modify = || aws.ec2.modify_instance_attribute().instance_id(id);
    let seed = SecureBlobAttributeValue::builder()
        .value(Blob::new(seed))
        .build();
    send!(aws, IDEMPOTENT, modify().user_data(seed))?;
    if instance.get(Property::InstanceType) != Some(machine.instance_type) {
        let instance_type = AttributeValue::builder()
            .value(machine.instance_type)
            .build();
        send!(aws, IDEMPOTENT, modify().instance_type(instance_type))?;
    }
    send!(aws, IDEMPOTENT, aws.ec2.start_instances().instance_ids(id))?;
    wait(aws, id, &State::Running)
}

pub fn stop(aws: &Aws<'_>, id: &str) -> Result<()> {
    send!(aws, IDEMPOTENT, aws.ec2.stop_instances().instance_ids(id))?;
    wait(aws, id, &State::Stopped)
}

pub fn terminate(aws: &Aws<'_>, id: &str) -> Result<()> {
    send!(
        aws,
        IDEMPOTENT,
        aws.ec2.terminate_instances().instance_ids(id)
    )?;
    wait(aws, id, &State::Terminated)
}

fn wait(aws: &Aws<'_>, id: &str, wanted: &State) -> Result<()> {
    let mut was_pending = false;
    poll(&format!("instance {id} to be {wanted}"), || {
        let found = send!(
            aws,
            IDEMPOTENT_ON_NEW,
            aws.ec2.describe_instances().instance_ids(id)
        )?;
        let instance = found
            .reservations()
            .first()
            .and_then(|reservation| reservation.instances().first());
        match instance.and_then(state) {
            Some(state) if state == wanted => return Ok(Some(())),
            Some(State::Pending) => was_pending = true,
            // An unusable KMS key, for example, fails only after the request has succeeded.
            Some(state)
                if *state == State::Terminated || (*state == State::Stopped && was_pending) =>
            {
                let reason = instance.and_then(|instance| instance.state_reason()?.message());
                bail!(
                    "instance {id} is {state}: {}",
                    reason.unwrap_or("no details")
                );
            }
            _ => {}
        }
        Ok(None)
    })
}
