//! Elastic File System, through its REST API.

use std::collections::BTreeMap;
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use aws_sdk_ec2::config::ProvideCredentials;
use aws_sdk_ec2::types::AttributeBooleanValue;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::{IDEMPOTENT, IDEMPOTENT_ON_NEW, classify, send};
use super::{Aws, network};
use crate::cloud::http::{self, Reply, environment};
use crate::cloud::nfs::{NfsExport, NfsService};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow, poll, retry};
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

fn domain(aws: &Aws<'_>) -> String {
    let region = aws.spec.region;
    let suffix = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("{region}.amazonaws.com{suffix}")
}

/// Identifies the stage's file system: EFS creates only one per token.
fn creation_token(aws: &Aws<'_>) -> String {
    format!("hive-{}", fingerprint(&aws.spec.name()))
}

fn request(aws: &Aws<'_>, method: &Method, path: &str, body: Option<&Value>) -> Result<Reply> {
    let endpoint = environment(&["AWS_ENDPOINT_URL_EFS"])
        .or_else(|| aws.config.endpoint_url().map(str::to_owned))
        .unwrap_or_else(|| format!("https://elasticfilesystem.{}", domain(aws)));
    let url = format!("{}/2015-02-01/{path}", endpoint.trim_end_matches('/'));
    let body = body.map(Value::to_string).unwrap_or_default();
    let provider = aws
        .config
        .credentials_provider()
        .context("cannot load AWS credentials")?;
    let client = match &aws.ca_bundle {
        Some(bundle) => http::client().tls_backend_preconfigured(bundle.clone().config()?),
        None => http::client(),
    };
    let client = client.build()?;
    retry(IDEMPOTENT, || {
        let identity = aws.runtime.block_on(provider.provide_credentials())?.into();
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region(aws.spec.region)
            .name("elasticfilesystem")
            .time(SystemTime::now())
            .settings(SigningSettings::default())
            .build()?;
        let headers = [("content-type", "application/json")];
        let signable = SignableRequest::new(
            method.as_str(),
            &url,
            headers.into_iter(),
            SignableBody::Bytes(body.as_bytes()),
        )?;
        let (signed, _) = sign(signable, &parameters.into())?.into_parts();
        let mut request = client.request(method.clone(), &url).body(body.clone());
        for (name, value) in signed.headers().chain(headers) {
            request = request.header(name, value);
        }
        http::exchange(request, |reply| {
            let class = match (
                reply.header("x-amzn-ErrorType").unwrap_or_default(),
                reply.status,
            ) {
                (code, _) if code.starts_with("MountTargetConflict") => Class::Exists,
                (code, status) => classify(code, Some(status)),
            };
            reply.error(class, reply.excerpt())
        })
    })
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
            let server = system.resource(Kind::NfsServer, &self.spec.name());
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
        // The file system's name resolves only with this attribute.
        let enabled = AttributeBooleanValue::builder().value(true).build();
        let modify = aws
            .ec2
            .modify_vpc_attribute()
            .vpc_id(shared(Kind::Network)?)
            .enable_dns_hostnames(enabled);
        send!(aws, IDEMPOTENT_ON_NEW, modify)?;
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

fn file_system(aws: &Aws<'_>) -> Value {
    let (stage, name) = (aws.spec.stage, format!("efs-{}", aws.spec.name()));
    let tags = aws.owner().into_iter().chain([("Name", name.as_str())]);
    let tags: Vec<_> = tags
        .map(|(key, value)| json!({"Key": key, "Value": value}))
        .collect();
    let encrypted = stage
        .hosts()
        .iter()
        .any(|host| host.mirrored_disk_encrypted);
    let mut body =
        json!({"CreationToken": creation_token(aws), "Encrypted": encrypted, "Tags": tags});
    if let Some(key) = stage.kms_key_id.as_deref().filter(|_| encrypted) {
        body["KmsKeyId"] = key.into();
    }
    body
}

pub fn delete(aws: &Aws<'_>, resource: &Resource) -> Result<()> {
    let ((path, key), id) = (collection(resource.kind), &resource.id);
    request(aws, &Method::DELETE, &format!("{path}/{id}"), None)?;
    allow(Class::NotFound, settled(aws, &format!("{path}?{key}={id}"))).map(drop)
}
