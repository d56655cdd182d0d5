//! Images, and the temporary bucket that each is uploaded to.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Result;
use base64::prelude::{BASE64_STANDARD, Engine};
use hive_builder::gce;
use md5::{Digest, Md5};
use reqwest::Method;
use reqwest::blocking::Body;
use reqwest::header::CONTENT_TYPE;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use super::Gcp;
use super::client::{STORAGE, path_of};
use crate::cloud::api::{UPLOAD, Upload};
use crate::cloud::parallel;
use crate::cloud::resource::{Kind, Resource};
use crate::cloud::retry::{ApiError, Class, REQUEST_TIMEOUT, allow, poll};

const BUCKET_PREFIX: &str = "hive-upload-";
const IMAGE_LABEL: &str = "hive-image";
/// The most objects that one `compose` request joins.
const MAX_PARTS: u64 = 32;
const MIN_PART: u64 = 1 << 20;
/// Bytes per second below which a part times out.
const MIN_RATE: u64 = 8 << 10;

/// The fields that hive reads of an image, bucket or object.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Item {
    name: String,
    self_link: String,
    description: String,
    status: String,
    labels: BTreeMap<String, String>,
    md5_hash: String,
}

fn items(gcp: &Gcp<'_>, url: &str, query: &[(&str, &str)]) -> Result<Vec<Item>> {
    Ok(gcp
        .pages::<Vec<Item>>(url, query)?
        .into_iter()
        .flatten()
        .collect())
}

fn buckets_url(gcp: &Gcp<'_>) -> String {
    format!("{}/storage/v1/b", gcp.storage)
}

pub fn list(gcp: &Gcp<'_>) -> Result<Vec<Resource>> {
    let mut found = poll("a pending image", || {
        let mut found = Vec::new();
        for image in items(gcp, &gcp.url(&gcp.path("global/images")), &[])? {
            match gcp
                .owned(&image.description)
                .filter(|tags| gcp.name(Kind::Image, &tags.name) == image.name)
            {
                Some(_) if matches!(image.status.as_str(), "PENDING" | "DELETING") => {
                    return Ok(None);
                }
                Some(tags) => found.push(
                    Resource::new(Kind::Image, tags.name)
                        .id(path_of(&image.self_link))
                        .ready(image.status == "READY"),
                ),
                None => {}
            }
        }
        Ok(Some(found))
    })?;
    for bucket in items(
        gcp,
        &buckets_url(gcp),
        &[("project", &gcp.project), ("prefix", BUCKET_PREFIX)],
    )? {
        let owned = gcp
            .owner_labels()
            .iter()
            .all(|(key, value)| bucket.labels.get(key) == Some(value));
        if let Some(image) = bucket.labels.get(IMAGE_LABEL).filter(|_| owned) {
            found.push(
                Resource::new(Kind::Bucket, image)
                    .id(&bucket.name)
                    .ready(false),
            );
        }
    }
    Ok(found)
}

pub fn publish(gcp: &Gcp<'_>, upload: &Upload<'_>, existing: &[Resource]) -> Result<Resource> {
    let archive = gce::ensure(upload.raw, upload.progress)?;
    let bucket = match existing
        .iter()
        .find(|resource| resource.is(Kind::Bucket, upload.name))
    {
        Some(bucket) => bucket.id.clone(),
        None => create_bucket(gcp, upload.name)?,
    };
    upload.progress.begin(UPLOAD, &bucket);
    write_object(gcp, &bucket, &archive, upload)?;
    upload.progress.end(UPLOAD);
    upload.progress.begin("register", "");
    let (collection, name) = (
        gcp.path("global/images"),
        gcp.name(Kind::Image, upload.name),
    );
    let features = ["UEFI_COMPATIBLE", "GVNIC", "VIRTIO_SCSI_MULTIQUEUE"]
        .map(|feature| json!({"type": feature}));
    let body = json!({
        "name": name,
        "description": serde_json::to_string(&gcp.tags(upload.name))?,
        "labels": gcp.labels(),
        "architecture": gcp.spec.architecture().gcp(),
        "guestOsFeatures": features,
        "storageLocations": [gcp.spec.region],
        "rawDisk": {"source": format!("{STORAGE}/{bucket}/{}", gce::FILE)},
    });
    gcp.operate(&Method::POST, &collection, Some(&body))?;
    delete_bucket(gcp, &bucket)?;
    upload.progress.end("register");
    Ok(Resource::new(Kind::Image, upload.name).id(&format!("{collection}/{name}")))
}

/// Bucket names are global. A random one cannot have been claimed by a third party.
fn create_bucket(gcp: &Gcp<'_>, image: &str) -> Result<String> {
    let name = format!("{BUCKET_PREFIX}{}", uuid::Uuid::new_v4().simple());
    let mut labels = gcp.labels();
    labels.insert(IMAGE_LABEL.into(), image.into());
    let body = json!({
        "name": name,
        "location": gcp.spec.region,
        "labels": labels,
        "iamConfiguration": {"uniformBucketLevelAccess": {"enabled": true}},
        "softDeletePolicy": {"retentionDurationSeconds": "0"},
    });
    gcp.send::<IgnoredAny>(|http| {
        Ok(http
            .post(buckets_url(gcp))
            .query(&[("project", &gcp.project)])
            .json(&body))
    })?;
    Ok(name)
}

/// A parallel composite upload. Parts that an earlier attempt stored are not sent again.
fn write_object(
    gcp: &Gcp<'_>,
    bucket: &str,
    archive: &gce::Archive,
    upload: &Upload<'_>,
) -> Result<()> {
    let objects = format!("{}/{bucket}/o", buckets_url(gcp));
    let stored = items(gcp, &objects, &[])?;
    let part_size = archive.size.div_ceil(MAX_PARTS).max(MIN_PART);
    let sent = AtomicU64::new(0);
    let parts = parallel::map(
        &Vec::from_iter(0..archive.size.div_ceil(part_size)),
        upload.jobs,
        |index| {
            let (name, offset) = (format!("part-{index:02}"), index * part_size);
            let length = part_size.min(archive.size - offset);
            let checksum = md5(section(&archive.path, offset, length)?)?;
            if !stored
                .iter()
                .any(|part| part.name == name && part.md5_hash == checksum)
            {
                let part: Item = gcp.send(|http| {
                    Ok(http
                        .post(format!("{}/upload/storage/v1/b/{bucket}/o", gcp.storage))
                        .query(&[("uploadType", "media"), ("name", &name)])
                        .header(CONTENT_TYPE, "application/octet-stream")
                        .timeout(REQUEST_TIMEOUT + Duration::from_secs(length / MIN_RATE))
                        .body(Body::sized(section(&archive.path, offset, length)?, length)))
                })?;
                if part.md5_hash != checksum {
                    let message = "the stored data has another checksum".to_owned();
                    return Err(ApiError {
                        operation: format!("uploading {name}"),
                        class: Class::Uncertain,
                        message,
                    }
                    .into());
                }
            }
            upload.progress.advance(
                UPLOAD,
                sent.fetch_add(length, Ordering::Relaxed) + length,
                archive.size,
            );
            Ok(json!({"name": name}))
        },
    )?;
    let body = json!({"sourceObjects": parts, "destination": {"contentType": "application/gzip"}});
    gcp.send(|http| {
        Ok(http
            .post(format!("{objects}/{}/compose", gce::FILE))
            .json(&body))
    })
    .map(|IgnoredAny| ())
}

fn section(path: &Path, offset: u64, length: u64) -> io::Result<io::Take<File>> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(offset))?;
    Ok(file.take(length))
}

fn md5(data: impl Read) -> io::Result<String> {
    let (mut reader, mut hash) = (BufReader::with_capacity(64 << 10, data), Md5::new());
    while let length @ 1.. = reader.fill_buf()?.len() {
        hash.update(reader.buffer());
        reader.consume(length);
    }
    Ok(BASE64_STANDARD.encode(hash.finalize()))
}

pub fn delete_bucket(gcp: &Gcp<'_>, name: &str) -> Result<()> {
    let url = format!("{}/{name}", buckets_url(gcp));
    let delete = |url: &str| {
        allow(
            Class::NotFound,
            gcp.send::<IgnoredAny>(|http| Ok(http.delete(url))),
        )
    };
    let objects = items(gcp, &format!("{url}/o"), &[])?;
    parallel::map(&objects, 8, |object| {
        delete(&format!("{url}/o/{}", object.name))
    })?;
    delete(&url).map(drop)
}
