//! Gallery images, and the temporary managed disk that each is uploaded to.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use hive_builder::format::vhd;
use hive_inventory::architecture::Architecture;
use md5::{Digest, Md5};
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use super::Azure;
use super::naming::{DEFINITION, Item, NoProperties};
use crate::cloud::api::{UPLOAD, Upload};
use crate::cloud::http::{class_of_status, exchange};
use crate::cloud::parallel;
use crate::cloud::resource::{Kind, Observed, Resource};
use crate::cloud::retry::{Class, allow, retry};

/// The unit of disk sizes, and the size of one request.
const MIB: u64 = 1 << 20;
const MIN_SIZE: u64 = 20 * MIB;
const ACCESS_SECONDS: u32 = 24 * 3600;
const BLOB_API_VERSION: &str = "2021-12-02";
const SECURITY_TYPE: &str = "SecurityType";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Disk {
    disk_state: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Definition {
    architecture: String,
    features: Vec<Feature>,
}

#[derive(Deserialize)]
struct Feature {
    name: String,
    value: String,
}

/// The result of `beginGetAccess`, which may be nested in `properties.output`.
#[derive(Deserialize)]
struct Access {
    #[serde(rename = "accessSAS")]
    url: Option<String>,
    #[serde(rename = "properties", alias = "output")]
    nested: Option<Box<Access>>,
}

impl Access {
    fn into_url(self) -> Option<String> {
        self.url.or_else(|| self.nested?.into_url())
    }
}

pub fn list(azure: &Azure<'_>) -> Result<Vec<Resource>> {
    let mut found = Vec::new();
    for kind in [Kind::Gallery, Kind::UploadDisk, Kind::Image] {
        for (mut resource, _) in
            azure.owned_items::<NoProperties>(kind, &[], &mut Observed::default())?
        {
            resource.ready &= !kind.is_temporary();
            found.push(resource);
        }
    }
    Ok(found)
}

pub fn publish(azure: &Azure<'_>, upload: &Upload<'_>) -> Result<Resource> {
    let disk = azure.id(Kind::UploadDisk, upload.name);
    upload.progress.begin(UPLOAD, "");
    ensure_definition(azure)?;
    write_disk(azure, &disk, upload)?;
    upload.progress.end(UPLOAD);
    upload.progress.begin("register", "");
    let id = azure.id(Kind::Image, upload.name);
    let properties = json!({
        "storageProfile": {"osDiskImage": {"source": {"id": disk}}},
        "publishingProfile": {"targetRegions": [{"name": azure.location}]},
    });
    azure.put(&id, upload.name, json!({"properties": properties}))?;
    delete_disk(azure, &disk)?;
    upload.progress.end("register");
    Ok(Resource::new(Kind::Image, upload.name).id(&id))
}

fn ensure_definition(azure: &Azure<'_>) -> Result<()> {
    let (gallery, name) = (azure.id(Kind::Gallery, ""), azure.spec.name());
    let definition = json!({"properties": {
        "osType": "Linux",
        // Azure then expects no provisioning agent.
        "osState": "Specialized",
        "hyperVGeneration": "V2",
        "architecture": azure.spec.architecture().azure(),
        "identifier": {"publisher": "hive", "offer": "hive", "sku": azure.spec.stage.name.name()},
        "features": [
            {"name": "DiskControllerTypes", "value": "NVMe,SCSI"},
            // The default supports Trusted Launch, and accepts no managed disk as a source.
            {"name": SECURITY_TYPE, "value": "Standard"},
        ],
    }});
    // An earlier release may have left a definition with that default. One that has versions is known to work.
    let definition_id = format!("{gallery}/{DEFINITION}");
    if let Some(existing) = azure.get_owned::<Definition>(&definition_id)? {
        let Definition {
            architecture,
            features,
        } = existing.properties();
        let architecture = Architecture::parse(architecture).unwrap_or_default();
        let matches = architecture == azure.spec.architecture();
        let is_standard = features
            .iter()
            .any(|f| f.name == SECURITY_TYPE && f.value == "Standard");
        if !(matches && is_standard) && azure.items::<NoProperties>(Kind::Image)?.is_empty() {
            azure.operate(&Method::DELETE, &definition_id, None)?;
        } else {
            anyhow::ensure!(
                matches,
                "the stage's gallery holds {architecture} images; restore `image.architecture`, or destroy the stage with `hive build-infra -D`"
            );
        }
    }
    for (id, body) in [(gallery, json!({})), (definition_id, definition)] {
        let existing = azure.get_owned::<NoProperties>(&id)?;
        if !existing.is_some_and(|item| item.resource(Kind::Gallery, &name).ready) {
            azure.put(&id, &name, body)?;
        }
    }
    Ok(())
}

/// Streams the raw image as a fixed VHD.
fn write_disk(azure: &Azure<'_>, disk: &str, upload: &Upload<'_>) -> Result<()> {
    let raw = upload.raw;
    let size = raw.size.next_multiple_of(MIB).max(MIN_SIZE);
    let footer = vhd::footer(size, &raw.sha256);
    // The disk of an interrupted run may be sealed with incomplete contents.
    if azure.get_owned::<Disk>(disk)?.is_some() {
        delete_disk(azure, disk)?;
    }
    let mut properties = json!({
        "osType": "Linux",
        "hyperVGeneration": "V2",
        "creationData": {"createOption": "Upload", "uploadSizeBytes": size + footer.len() as u64},
    });
    if azure.spec.architecture() != Architecture::Amd64 {
        properties["supportedCapabilities"] =
            json!({"architecture": azure.spec.architecture().azure()});
    }
    azure.put(
        disk,
        upload.name,
        json!({"sku": {"name": "Standard_LRS"}, "properties": properties}),
    )?;
    let url = grant_access(azure, disk)?;
    let (file, sent) = (File::open(&raw.path)?, AtomicU64::new(0));
    parallel::map(
        &Vec::from_iter((0..raw.size).step_by(MIB as usize)),
        upload.jobs,
        |&offset| {
            let (mut data, length) = (vec![0; MIB as usize], MIB.min(raw.size - offset));
            file.read_exact_at(&mut data[..length as usize], offset)?;
            // Unwritten pages read as zeros.
            if data.chunks(4096).any(|page| page != [0; 4096]) {
                write_pages(azure, &url, offset, &data)?;
            }
            upload.progress.advance(
                UPLOAD,
                sent.fetch_add(length, Ordering::Relaxed) + length,
                raw.size,
            );
            Ok(())
        },
    )?;
    write_pages(azure, &url, size, &footer)?;
    azure.post(&format!("{disk}/endGetAccess"))
}

fn grant_access(azure: &Azure<'_>, disk: &str) -> Result<String> {
    let body = json!({"access": "Write", "durationInSeconds": ACCESS_SECONDS});
    let started = azure.operate(
        &Method::POST,
        &format!("{disk}/beginGetAccess"),
        Some(&body),
    )?;
    let access: Access = match started
        .header("Location")
        .or(started.header("Azure-AsyncOperation"))
    {
        Some(link) => azure.follow(link)?.json()?,
        None => started.json()?,
    };
    access.into_url().context("Azure returned no upload URL")
}

fn write_pages(azure: &Azure<'_>, url: &str, offset: u64, data: &[u8]) -> Result<()> {
    let checksum = BASE64_STANDARD.encode(Md5::digest(data));
    retry(&[Class::Uncertain], || {
        let request = azure
            .http
            .put(url)
            .query(&[("comp", "page")])
            .header("x-ms-version", BLOB_API_VERSION)
            .header("x-ms-page-write", "update")
            .header(
                "x-ms-range",
                format!("bytes={offset}-{}", offset + data.len() as u64 - 1),
            )
            .header("Content-MD5", &checksum)
            .body(data.to_vec());
        exchange(request, |reply| {
            let class = match reply.header("x-ms-error-code") {
                Some("ServerBusy") => Class::Busy,
                Some("Md5Mismatch") => Class::Uncertain,
                _ => class_of_status(reply.status),
            };
            reply.error(class, reply.excerpt())
        })
        .map(drop)
    })
}

/// A disk cannot be deleted while its upload URL is valid.
pub fn delete_disk(azure: &Azure<'_>, id: &str) -> Result<()> {
    if azure.get::<Item<Disk>>(id)?.properties().disk_state == "ActiveUpload" {
        // Revoking reports an error if the footer is missing.
        allow(Class::Invalid, azure.post(&format!("{id}/endGetAccess")))?;
    }
    azure.operate(&Method::DELETE, id, None).map(drop)
}

pub fn delete_gallery(azure: &Azure<'_>, id: &str) -> Result<()> {
    allow(
        Class::NotFound,
        azure.operate(&Method::DELETE, &format!("{id}/{DEFINITION}"), None),
    )?;
    azure.operate(&Method::DELETE, id, None).map(drop)
}
