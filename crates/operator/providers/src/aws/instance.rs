//! EC2 instances.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use aws_sdk_ec2::primitives::Blob;
use aws_sdk_ec2::types::{
    Address, AttributeBooleanValue, AttributeValue, Filter, HttpTokensState, Instance,
    InstanceAttributeName, InstanceMetadataEndpointState, InstanceMetadataOptionsRequest,
    InstanceNetworkInterfaceSpecification, InstanceStateName as State, ResourceType,
    SecureBlobAttributeValue,
};
use base64::prelude::{BASE64_STANDARD, Engine};

use super::client::{IDEMPOTENT, IDEMPOTENT_ON_NEW, pages, send};
use super::tags::{NAME, filter, tag};
use super::{Aws, disks};
use crate::cloud::api::Launch;
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow, poll};
use crate::cloud::spec::Machine;

const IMAGE_TAG: &str = "hive-image";
const DISKS_TAG: &str = "hive-disks";
/// The client token of the launch. A copy has this tag too, but another token.
const TOKEN_TAG: &str = "hive-token";

fn state(instance: &Instance) -> Option<&State> {
    instance.state()?.name()
}

/// The instances that are not terminated.
pub fn list(aws: &Aws<'_>, filters: Option<Vec<Filter>>) -> Result<Vec<Instance>> {
    let request = aws.ec2.describe_instances().set_filters(filters);
    let all = pages!(aws, request, reservations)
        .into_iter()
        .flat_map(|reservation| reservation.instances.unwrap_or_default());
    Ok(all
        .filter(|instance| state(instance) != Some(&State::Terminated))
        .collect())
}

/// Whether hive launched an instance that has the tags of `host`. The console and AWS Backup copy tags.
fn is_original(
    aws: &Aws<'_>,
    instance: &Instance,
    host: &str,
    addresses: &[Address],
    vpc: Option<&str>,
) -> bool {
    if let Some(token) = tag(instance.tags(), TOKEN_TAG) {
        return instance.client_token() == Some(token);
    }
    // Earlier releases set no such tag. Only one instance can have the host's addresses.
    let has_address = addresses.iter().any(|address| {
        address.instance_id == instance.instance_id
            && aws.owns(address.tags())
            && tag(address.tags(), NAME) == Some(host)
    });
    let private_ip = (aws.spec.stage.host(host)).map(|host| host.private_ip.to_string());
    instance.vpc_id() == vpc && (has_address || instance.private_ip_address == private_ip)
}

pub fn observe(aws: &Aws<'_>, addresses: &[Address], observed: &mut Observed) -> Result<()> {
    // A terminating instance still holds its addresses, and a pending one may yet fail.
    let instances = poll("instances to finish starting or terminating", || {
        let instances = list(aws, aws.owned())?;
        let busy = instances
            .iter()
            .any(|i| matches!(state(i), Some(State::ShuttingDown | State::Pending)));
        Ok((!busy).then_some(instances))
    })?;
    let network = observed.all(Kind::Network).next().cloned();
    let vpc = network.as_ref().map(|network| network.id.as_str());
    for instance in &instances {
        let (tags, id) = (instance.tags(), instance.instance_id().unwrap_or_default());
        let Some(host) = tag(tags, NAME) else {
            continue;
        };
        if !is_original(aws, instance, host, addresses, vpc) {
            observed.copy(id, host);
            continue;
        }
        observed.resources.push(
            Resource::new(Kind::Instance, host)
                .id(id)
                .ready(state(instance) == Some(&State::Running))
                .marked(Property::Protected, tag(tags, TOKEN_TAG).is_some())
                .with(Property::InstanceType, instance.instance_type())
                .with(Property::PrivateIp, instance.private_ip_address())
                .with(Property::Image, tag(tags, IMAGE_TAG))
                .with(Property::Disks, tag(tags, DISKS_TAG)),
        );
        // Reading volumes takes a permission that a stage with unchanged disks does not need.
        let has_changed =
            (aws.spec.machine(host)).is_ok_and(|m| Some(&*m.disks()) != tag(tags, DISKS_TAG));
        let settings = &aws.spec.stage.cloud;
        if has_changed || settings.disk_type.is_some() || !settings.tags.is_empty() {
            disks::observe(aws, instance, host, observed)?;
        }
    }
    if let Some(vpc) = vpc.filter(|_| aws.spec.borrowed_network().is_none()) {
        for instance in list(aws, Some(vec![filter("vpc-id", [vpc])]))? {
            let id = instance.instance_id.unwrap_or_default();
            if observed.all(Kind::Instance).all(|host| host.id != id) {
                observed.dependents.push((Kind::Network, id));
            }
        }
    }
    let names = aws.spec.stage.hosts().iter().map(|host| host.name.as_str());
    let namesakes = list(aws, Some(vec![filter("tag:Name", names)]))?;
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

pub fn launch(aws: &Aws<'_>, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
    let (machine, host) = (launch.machine, launch.machine.host);
    // With one hop, containers cannot get the token that reading the seed takes.
    let metadata = InstanceMetadataOptionsRequest::builder()
        .http_endpoint(InstanceMetadataEndpointState::Enabled)
        .http_tokens(HttpTokensState::Required)
        .http_put_response_hop_limit(1);
    let (disks, token) = (machine.disks(), uuid::Uuid::new_v4().to_string());
    let tags = [
        ("Name", host.name.as_str()),
        (NAME, host.short_name()),
        (IMAGE_TAG, &launch.image.name),
        (DISKS_TAG, &disks),
        (TOKEN_TAG, &token),
    ];
    let request = aws
        .ec2
        .run_instances()
        .client_token(&token)
        .min_count(1)
        .max_count(1)
        .image_id(&launch.image.id)
        .instance_type(machine.instance_type.into())
        // Terminating it deletes its replicas.
        .disable_api_termination(true)
        .user_data(BASE64_STANDARD.encode(launch.seed))
        .metadata_options(metadata.build())
        .set_block_device_mappings(Some(disks::mappings(aws, machine)?))
        .tag_specifications(aws.tags(ResourceType::Instance, &tags))
        .tag_specifications(aws.tags(ResourceType::Volume, &[("Name", &host.name)]));
    let subnet = observed.id(Kind::Subnet, &host.subnet)?;
    let group = observed.id(Kind::SecurityGroup, &aws.spec.name())?;
    let request = if machine.is_public {
        request
            .subnet_id(subnet)
            .private_ip_address(host.private_ip.to_string())
            .security_group_ids(group)
    } else {
        // Only this form overrides a subnet that assigns public addresses.
        let interface = InstanceNetworkInterfaceSpecification::builder()
            .device_index(0)
            .subnet_id(subnet)
            .private_ip_address(host.private_ip.to_string())
            .groups(group)
            .associate_public_ip_address(false)
            .delete_on_termination(true);
        request.network_interfaces(interface.build())
    };
    let created = send!(aws, IDEMPOTENT_ON_NEW, request)?;
    let id = created
        .instances()
        .first()
        .and_then(Instance::instance_id)
        .context("EC2 returned no instance ID")?;
    wait(aws, id, &State::Running)?;
    Ok(id.to_owned())
}

/// A policy for an earlier release does not allow this request. That release never removed a seed.
pub fn has_user_data(aws: &Aws<'_>, id: &str) -> Result<bool> {
    let request = (aws.ec2.describe_instance_attribute())
        .instance_id(id)
        .attribute(InstanceAttributeName::UserData);
    let found = allow(Class::Denied, send!(aws, IDEMPOTENT, request))?;
    Ok(found.is_none_or(|found| {
        (found.user_data().and_then(|data| data.value())).is_some_and(|text| !text.is_empty())
    }))
}

pub fn set_user_data(aws: &Aws<'_>, id: &str, text: &str) -> Result<()> {
    let value = SecureBlobAttributeValue::builder().value(Blob::new(text));
    let request = aws.ec2.modify_instance_attribute().instance_id(id);
    send!(aws, IDEMPOTENT, request.user_data(value.build())).map(drop)
}

pub fn console(aws: &Aws<'_>, id: &str) -> Result<String> {
    let request = aws.ec2.get_console_output().instance_id(id).latest(true);
    let encoded = send!(aws, IDEMPOTENT, request)?.output.unwrap_or_default();
    let bytes = BASE64_STANDARD.decode(String::from_iter(encoded.split_whitespace()))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

pub fn start(
    aws: &Aws<'_>,
    instance: &Resource,
    machine: &Machine<'_>,
    seed: Option<&str>,
) -> Result<()> {
    let id = &instance.id;
    wait(aws, id, &State::Stopped)?;
    if let Some(seed) = seed {
        set_user_data(aws, id, seed)?;
    }
    if instance.get(Property::InstanceType) != Some(machine.instance_type) {
        let instance_type = AttributeValue::builder()
            .value(machine.instance_type)
            .build();
        let request = aws.ec2.modify_instance_attribute().instance_id(id);
        send!(aws, IDEMPOTENT, request.instance_type(instance_type))?;
    }
    send!(aws, IDEMPOTENT, aws.ec2.start_instances().instance_ids(id))?;
    wait(aws, id, &State::Running)
}

pub fn stop(aws: &Aws<'_>, id: &str) -> Result<()> {
    send!(aws, IDEMPOTENT, aws.ec2.stop_instances().instance_ids(id))?;
    wait(aws, id, &State::Stopped)
}

pub fn terminate(aws: &Aws<'_>, instance: &Resource) -> Result<()> {
    let id = &instance.id;
    if instance.has(Property::Protected) {
        let off = AttributeBooleanValue::builder().value(false).build();
        let request = aws.ec2.modify_instance_attribute().instance_id(id);
        send!(aws, IDEMPOTENT, request.disable_api_termination(off))?;
    }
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
