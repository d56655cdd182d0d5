//! Glance images.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::Duration;

use anyhow::{Result, bail};
use reqwest::Method;
use reqwest::blocking::Body;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE};
use ring::digest;
use serde::Deserialize;

use super::Openstack;
use super::client::Service;
use crate::cloud::api::{UPLOAD, Upload};
use crate::cloud::resource::{Kind, Resource};
use crate::cloud::retry::{ApiError, Class, REQUEST_TIMEOUT, poll};
use crate::cloud::tags::Tags;

/// Set after the checksum is compared, so that an interruption cannot skip the comparison.
const VERIFIED: &str = "hive-verified";
/// Bytes per second below which the upload times out.
const MIN_RATE: u64 = 64 << 10;
const PROPERTIES: [(&str, &str); 10] = [
    ("disk_format", "raw"),
    ("container_format", "bare"),
    ("visibility", "private"),
    ("architecture", "x86_64"),
    ("os_type", "linux"),
    ("hw_firmware_type", "uefi"),
    ("hw_machine_type", "q35"),
    ("hw_disk_bus", "virtio"),
    // Puts the config drive on a bus that every kernel flavor supports.
    ("hw_cdrom_bus", "scsi"),
    ("hw_scsi_model", "virtio-scsi"),
];

#[derive(Deserialize)]
struct Image {
    id: String,
    name: Option<String>,
    status: String,
    tags: Vec<String>,
    os_hash_algo: Option<String>,
    os_hash_value: Option<String>,
    #[serde(flatten)]
    owner: Tags,
}

fn name(cloud: &Openstack<'_>, image: &str) -> String {
    format!("{}-{image}", cloud.spec.name())
}

pub fn list(cloud: &Openstack<'_>) -> Result<Vec<Resource>> {
    let mut images: Vec<Image> = cloud.list(
        Service::Image,
        "images",
        &format!("owner={}", cloud.session.project.id),
    )?;
    // A snapshot of a server inherits the properties of its image, but has another name.
    images.retain(|image| {
        cloud.spec.owns(&image.owner) && image.name == Some(name(cloud, &image.owner.name))
    });
    let resources = images.iter().map(|image| {
        Resource::new(Kind::Image, &image.owner.name)
            .id(&image.id)
            .ready(image.status == "active" && image.tags.iter().any(|tag| tag == VERIFIED))
    });
    Ok(resources.collect())
}

pub fn publish(cloud: &Openstack<'_>, upload: &Upload<'_>) -> Result<Resource> {
    let mut body = serde_json::to_value(cloud.spec.tags(upload.name))?;
    body["name"] = name(cloud, upload.name).into();
    for (key, value) in PROPERTIES {
        body[key] = value.into();
    }
    let Image { id, .. } = cloud
        .write(Service::Image, &Method::POST, "images", &body)?
        .json()?;
    let path = format!("images/{id}");
    upload.progress.begin(UPLOAD, &id);
    write_data(cloud, &format!("{path}/file"), upload)?;
    let image = poll("the image to become active", || {
        let image: Image = cloud.get(Service::Image, &path)?.json()?;
        Ok((image.status != "saving").then_some(image))
    })?;
    if image.status != "active"
        || image.os_hash_value != Some(checksum(upload, image.os_hash_algo.as_deref())?)
    {
        let message = format!(
            "the stored image is incomplete or has another checksum (status {})",
            image.status
        );
        return Err(ApiError {
            operation: format!("uploading {path}"),
            class: Class::Uncertain,
            message,
        }
        .into());
    }
    cloud.send(
        Service::Image,
        &Method::PUT,
        &format!("{path}/tags/{VERIFIED}"),
        &[Class::Uncertain],
        |request| Ok(request.header(CONTENT_LENGTH, 0)),
    )?;
    upload.progress.end(UPLOAD);
    Ok(Resource::new(Kind::Image, upload.name).id(&id))
}

/// Reports its position through a channel, because a request body cannot borrow.
struct Reader {
    file: File,
    position: u64,
    report: Sender<Option<u64>>,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read(buffer)?;
        self.position += length as u64;
        let _ = self.report.send(Some(self.position));
        Ok(length)
    }
}

/// Glance accepts the data only as one stream.
fn write_data(cloud: &Openstack<'_>, path: &str, upload: &Upload<'_>) -> Result<()> {
    let ((report, positions), size) = (mpsc::channel(), upload.raw.size);
    thread::scope(|scope| {
        scope.spawn(move || {
            while let Ok(Some(position)) = positions.recv() {
                upload.progress.advance(UPLOAD, position, size);
            }
        });
        let result = cloud.send(Service::Image, &Method::PUT, path, &[], |request| {
            let reader = Reader {
                file: File::open(&upload.raw.path)?,
                position: 0,
                report: report.clone(),
            };
            Ok(request
                .header(CONTENT_TYPE, "application/octet-stream")
                .timeout(REQUEST_TIMEOUT + Duration::from_secs(size / MIN_RATE))
                .body(Body::sized(BufReader::with_capacity(1 << 20, reader), size)))
        });
        let _ = report.send(None);
        result.map(drop)
    })
}

fn checksum(upload: &Upload<'_>, algorithm: Option<&str>) -> Result<String> {
    let mut hash = digest::Context::new(match algorithm.unwrap_or("none") {
        "sha256" => return Ok(upload.raw.sha256.clone()),
        "sha384" => &digest::SHA384,
        "sha512" => &digest::SHA512,
        other => {
            bail!("cannot verify the upload: Glance's hashing algorithm is {other}, not SHA-2")
        }
    });
    let mut reader = BufReader::with_capacity(1 << 20, File::open(&upload.raw.path)?);
    while let length @ 1.. = reader.fill_buf()?.len() {
        hash.update(reader.buffer());
        reader.consume(length);
    }
    Ok(hex::encode(hash.finish()))
}
