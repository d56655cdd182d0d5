//! Elastic File System, through its REST API.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use aws_sdk_ec2::types::{AttributeBooleanValue, VpcAttributeName};

use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::{IDEMPOTENT, IDEMPOTENT_ON_NEW, send};
use super::signed::{self, EFS, domain};
use super::{Aws, network};
use crate::cloud::http::Reply;
use crate::cloud::nfs::{NfsExport, NfsService};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow, poll};
use crate::cloud::tagging::TagMap;
use crate::cloud::tags::fingerprint;

const MOUNT_OPTIONS: &str =
    "nfsvers=4.1,rsize=1048576,wsize=1048576,hard,timeo=600,retrans=2,noresvport";

/// A file system or a mount target.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Item {
    file_system_id: String,
    mount_target_id: Option<String>,
    subnet_id: String,
    life_cycle_state: String,
    tags: Vec<Tag>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Tag {
    key: String,
    value: String,
}

impl Item {
    fn resource(&self, kind: Kind, name: &str) -> Resource {
        let id = self
            .mount_target_id
            .as_ref()
            .unwrap_or(&self.file_system_id);
        Resource::new(kind, name)
            .id(id)
            .ready(self.life_cycle_state != "error")
    }
}

/// Identifies the stage's file system: EFS creates only one per token.
fn creation_token(aws: &Aws<'_>) -> String {
    format!("hive-{}", fingerprint(&aws.spec.name()))
}

fn request(aws: &Aws<'_>, method: &Method, path: &str, body: Option<&Value>) -> Result<Reply> {
    let (path, body) = (
        format!("{}/{path}", EFS.version),
        body.map(Value::to_string),
    );
    let headers = [("content-type", "application/json")];
    signed::request(
        aws,
        &EFS,
        method,
        &path,
        &headers,
        &body.unwrap_or_default(),
    )
}

/// Waits until no item is being created or deleted. Each query here fits one page.
fn settled(aws: &Aws<'_>, query: &str) -> Result<Vec<Item>> {
    #[derive(Deserialize)]
    struct Page {
        #[serde(rename = "FileSystems", alias = "MountTargets")]
        items: Vec<Item>,
    }
    poll("EFS", || {
        let Page { mut items } = request(aws, &Method::GET, query, None)?.json()?;
        items.retain(|item| item.life_cycle_state != "deleted");
        let is_busy = items
            .iter()
            .any(|item| matches!(item.life_cycle_state.as_str(), "creating" | "deleting"));
        Ok((!is_busy).then_some(items))
    })
}

/// The collection of a resource type, and the query parameter that selects one item.
fn collection(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::MountTarget => ("mount-targets", "MountTargetId"),
        _ => ("file-systems", "FileSystemId"),
    }
}

impl NfsService for Aws<'_> {
    /// EFS allows one mount target per zone.
    fn wanted(&self) -> Vec<Resource> {
        let mut by_zone = BTreeMap::new();
        for subnet in self
            .spec
            .resources()
            .iter()
            .filter(|r| r.kind == Kind::Subnet)
        {
            if let Some(zone) = network::zone(self, subnet) {
                by_zone
                    .entry(zone)
                    .or_insert_with(|| Resource::new(Kind::MountTarget, &subnet.name));
            }
        }
        by_zone
            .into_values()
            .chain([Resource::new(Kind::NfsServer, self.spec.name())])
            .collect()
    }

    fn list(&self, observed: &mut Observed) -> Result<()> {
        for system in settled(
            self,
            &format!("file-systems?CreationToken={}", creation_token(self)),
        )? {
            let id = &system.file_system_id;
            let mut server = system.resource(Kind::NfsServer, &self.spec.name());
            if let Some(wanted) = self.spec.options.aws_efs_backup
                && server.ready
                && has_backups(self, id)? != wanted
            {
                server = server.ready(false).marked(Property::Outdated, true);
            }
            observed.resources.push(server.with(
                Property::Endpoint,
                Some(format!("{id}.efs.{}", domain(self))),
            ));
            for target in settled(self, &format!("mount-targets?FileSystemId={id}"))? {
                let subnet = observed
                    .all(Kind::Subnet)
                    .find(|subnet| subnet.id == target.subnet_id);
                let resource =
                    subnet.map(|subnet| target.resource(Kind::MountTarget, &subnet.name));
                observed.resources.extend(resource);
            }
        }
        Ok(())
    }

    fn export(&self, endpoint: &str, volume: &str) -> NfsExport {
        NfsExport {
            server: endpoint.to_owned(),
            path: "/".into(),
            directory: Some(volume.to_owned()),
            options: MOUNT_OPTIONS.into(),
        }
    }
}

pub fn create(aws: &Aws<'_>, wanted: &Resource, observed: &Observed) -> Result<Resource> {
    let shared = |kind| observed.id(kind, &aws.spec.name());
    let body = if wanted.kind == Kind::MountTarget {
        json!({
            "FileSystemId": shared(Kind::NfsServer)?,
            "SubnetId": observed.id(Kind::Subnet, &wanted.name)?,
            "SecurityGroups": [shared(Kind::SecurityGroup)?],
            "IpAddress": aws.spec.spare_addresses(&wanted.name)?.end(),
        })
    } else {
        enable_dns_names(aws, shared(Kind::Network)?)?;
        file_system(aws)
    };
    let (path, key) = collection(wanted.kind);
    let created = request(aws, &Method::POST, path, Some(&body))?
        .json::<Item>()?
        .resource(wanted.kind, &wanted.name);
    for item in settled(aws, &format!("{path}?{key}={}", created.id))? {
        ensure!(
            item.life_cycle_state != "error",
            "{} has failed",
            created.id
        );
    }
    Ok(created)
}

/// The file system's name resolves only with this attribute.
fn enable_dns_names(aws: &Aws<'_>, vpc: &str) -> Result<()> {
    if aws.spec.borrowed_network().is_none() {
        let enabled = AttributeBooleanValue::builder().value(true).build();
        let modify = aws.ec2.modify_vpc_attribute().vpc_id(vpc);
        return send!(aws, IDEMPOTENT_ON_NEW, modify.enable_dns_hostnames(enabled)).map(drop);
    }
    let describe = aws.ec2.describe_vpc_attribute().vpc_id(vpc);
    let found = send!(
        aws,
        IDEMPOTENT,
        describe.attribute(VpcAttributeName::EnableDnsHostnames)
    )?;
    ensure!(
        found
            .enable_dns_hostnames
            .and_then(|attribute| attribute.value)
            == Some(true),
        "EFS needs DNS host names in {vpc}, which hive does not change; enable them, then run the command again"
    );
    Ok(())
}

fn file_system(aws: &Aws<'_>) -> Value {
    let (stage, name) = (aws.spec.stage, format!("efs-{}", aws.spec.name()));
    let tags = aws.common_tags().chain([("Name", name.as_str())]);
    let tags: Vec<_> = tags
        .map(|(key, value)| json!({"Key": key, "Value": value}))
        .collect();
    let has_own_key = stage
        .hosts()
        .iter()
        .any(|host| host.mirrored_disk_encrypted);
    // With the default, bursting, a small file system becomes slow when its credits are used up.
    let mut body = json!({"CreationToken": creation_token(aws), "Encrypted": true, "ThroughputMode": "elastic", "Tags": tags});
    if let Some(key) = stage.kms_key_id.as_deref().filter(|_| has_own_key) {
        body["KmsKeyId"] = key.into();
    }
    if let Some(wanted) = aws.spec.options.aws_efs_backup {
        body["Backup"] = wanted.into();
    }
    body
}

fn has_backups(aws: &Aws<'_>, id: &str) -> Result<bool> {
    // A file system that never had backups has no policy.
    let found = request(
        aws,
        &Method::GET,
        &format!("file-systems/{id}/backup-policy"),
        None,
    );
    let policy = allow(Class::NotFound, found)?.map(|reply| reply.json::<Value>());
    let policy = policy.transpose()?.unwrap_or_default();
    Ok(matches!(
        policy["BackupPolicy"]["Status"].as_str(),
        Some("ENABLED" | "ENABLING")
    ))
}

/// Turns the automatic backups of AWS Backup on or off.
pub fn set_backups(aws: &Aws<'_>, id: &str) -> Result<()> {
    let status = match aws.spec.options.aws_efs_backup {
        Some(true) => "ENABLED",
        _ => "DISABLED",
    };
    let body = json!({"BackupPolicy": {"Status": status}});
    request(
        aws,
        &Method::PUT,
        &format!("file-systems/{id}/backup-policy"),
        Some(&body),
    )
    .map(drop)
}

pub fn tags(aws: &Aws<'_>, id: &str) -> Result<TagMap> {
    let systems = settled(aws, &format!("file-systems?FileSystemId={id}"))?;
    let tags = systems.into_iter().flat_map(|system| system.tags);
    Ok(tags.map(|tag| (tag.key, tag.value)).collect())
}

pub fn add_tags(aws: &Aws<'_>, id: &str, tags: &TagMap) -> Result<()> {
    let tags = Vec::from_iter(
        tags.iter()
            .map(|(key, value)| json!({"Key": key, "Value": value})),
    );
    let body = json!({"Tags": tags});
    request(
        aws,
        &Method::POST,
        &format!("resource-tags/{id}"),
        Some(&body),
    )
    .map(drop)
}

pub fn delete(aws: &Aws<'_>, resource: &Resource) -> Result<()> {
    let ((path, key), id) = (collection(resource.kind), &resource.id);
    request(aws, &Method::DELETE, &format!("{path}/{id}"), None)?;
    allow(Class::NotFound, settled(aws, &format!("{path}?{key}={id}"))).map(drop)
}
