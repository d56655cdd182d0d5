//! Snapshots and AMIs.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock};

use anyhow::{Context, Result, bail};
use aws_sdk_ebs::types::{ChecksumAggregationMethod, ChecksumAlgorithm, Tag};
use aws_sdk_ec2::types::{
    BlockDeviceMapping, BootModeValues, EbsBlockDevice, ImageState, ImdsSupportValues,
    ResourceType, SnapshotState, VolumeType,
};
use base64::prelude::{BASE64_STANDARD, Engine};
use hive_inventory::disk::GIB;
use ring::digest::{SHA256, digest};

use super::client::{AT_MOST_ONCE, IDEMPOTENT, IDEMPOTENT_ON_NEW, pages, send};
use super::tags::{NAME, tag};
use super::{Aws, ROOT_DEVICE};
use crate::cloud::api::{UPLOAD, Upload};
use crate::cloud::parallel;
use crate::cloud::resource::{Kind, Resource};
use crate::cloud::retry::{ApiError, Class, poll, retry};

const BLOCK: u64 = 512 << 10;

pub fn list(aws: &Aws<'_>) -> Result<Vec<Resource>> {
    let images = poll("a pending image", || {
        let images = pages!(
            aws,
            aws.ec2
                .describe_images()
                .owners("self")
                .set_filters(aws.owned()),
            images
        );
        Ok(images
            .iter()
            .all(|image| image.state != Some(ImageState::Pending))
            .then_some(images))
    })?;
    // Backups of instances and volumes may copy the tags. Their name or description differs.
    let images = images.iter().filter_map(|image| {
        let name =
            tag(image.tags(), NAME).filter(|name| image.name == Some(full_name(aws, name)))?;
        Some(
            Resource::new(Kind::Image, name)
                .id(image.image_id()?)
                .ready(image.state == Some(ImageState::Available)),
        )
    });
    let snapshots = pages!(
        aws,
        aws.ec2
            .describe_snapshots()
            .owner_ids("self")
            .set_filters(aws.owned()),
        snapshots
    );
    let snapshots = snapshots.iter().filter_map(|snapshot| {
        let name = tag(snapshot.tags(), NAME)
            .filter(|name| snapshot.description == Some(full_name(aws, name)))?;
        Some(
            Resource::new(Kind::Snapshot, name)
                .id(snapshot.snapshot_id()?)
                .ready(snapshot.state == Some(SnapshotState::Completed)),
        )
    });
    Ok(images.chain(snapshots).collect())
}

/// AMI names have at most 128 characters.
fn full_name(aws: &Aws<'_>, name: &str) -> String {
    format!("hive-{:.100}-{name}", aws.spec.name())
}

pub fn publish(aws: &Aws<'_>, upload: &Upload<'_>, existing: &[Resource]) -> Result<Resource> {
    let snapshot = match existing
        .iter()
        .find(|r| r.is(Kind::Snapshot, upload.name) && r.ready)
    {
        Some(snapshot) => snapshot.id.clone(),
        None => write_snapshot(aws, upload)?,
    };
    upload.progress.begin("register", "");
    poll(&snapshot, || {
        let found = send!(
            aws,
            IDEMPOTENT_ON_NEW,
            aws.ec2.describe_snapshots().snapshot_ids(&snapshot)
        )?;
        match found
            .snapshots()
            .first()
            .map(|s| (s.state(), s.state_message()))
        {
            Some((Some(SnapshotState::Completed), _)) => Ok(Some(())),
            Some((Some(SnapshotState::Error), reason)) => bail!(
                "snapshot {snapshot} failed: {}",
                reason.unwrap_or("no details")
            ),
            _ => Ok(None),
        }
    })?;
    let root = EbsBlockDevice::builder()
        .snapshot_id(&snapshot)
        .volume_type(VolumeType::Gp3)
        .delete_on_termination(true);
    let request = aws
        .ec2
        .register_image()
        .name(full_name(aws, upload.name))
        .architecture(aws.spec.architecture().aws().into())
        .virtualization_type("hvm")
        .boot_mode(BootModeValues::Uefi)
        .ena_support(true)
        .imds_support(ImdsSupportValues::V20)
        .root_device_name(ROOT_DEVICE)
        .block_device_mappings(
            BlockDeviceMapping::builder()
                .device_name(ROOT_DEVICE)
                .ebs(root.build())
                .build(),
        )
        .tag_specifications(aws.tags(ResourceType::Image, &[(NAME, upload.name)]));
    let id = send!(aws, AT_MOST_ONCE, request)?
        .image_id
        .context("EC2 returned no image ID")?;
    poll(&id, || {
        let found = send!(
            aws,
            IDEMPOTENT_ON_NEW,
            aws.ec2.describe_images().image_ids(&id)
        )?;
        match found.images().first().and_then(|image| image.state()) {
            Some(ImageState::Available) => Ok(Some(())),
            Some(ImageState::Pending) | None => Ok(None),
            Some(state) => bail!("image {id} is in state {state}"),
        }
    })?;
    upload.progress.end("register");
    Ok(Resource::new(Kind::Image, upload.name).id(&id))
}

/// Zero blocks are sent too: on an encrypted volume, omitted blocks read as random data and fail dm-verity.
fn write_snapshot(aws: &Aws<'_>, upload: &Upload<'_>) -> Result<String> {
    let (file, size) = (File::open(&upload.raw.path)?, upload.raw.size);
    let tags = aws
        .tags(ResourceType::Snapshot, &[(NAME, upload.name)])
        .tags
        .unwrap_or_default();
    let tags = tags
        .into_iter()
        .map(|tag| Tag::builder().set_key(tag.key).set_value(tag.value).build());
    let request = aws
        .ebs
        .start_snapshot()
        .volume_size(size.div_ceil(GIB).try_into()?)
        .description(full_name(aws, upload.name))
        .client_token(uuid::Uuid::new_v4().to_string())
        .set_tags(Some(tags.collect()));
    let id = send!(aws, IDEMPOTENT, request)?
        .snapshot_id
        .context("EBS returned no snapshot ID")?;
    upload.progress.begin(UPLOAD, &id);
    let (sent, link) = (AtomicU64::new(0), RwLock::new(()));
    let blocks = Vec::from_iter(0..size.div_ceil(BLOCK));
    let checksums = parallel::map(&blocks, upload.jobs, |&block| {
        let length = BLOCK.min(size - block * BLOCK);
        let mut data = vec![0; BLOCK as usize];
        file.read_exact_at(&mut data[..length as usize], block * BLOCK)?;
        let (checksum, index) = (digest(&SHA256, &data), block.try_into()?);
        let data = bytes::Bytes::from(data);
        put_block(&link, || {
            aws.call_once(|| {
                aws.ebs
                    .put_snapshot_block()
                    .snapshot_id(&id)
                    .block_index(index)
                    .block_data(data.clone().into())
                    .data_length(BLOCK as i32)
                    .checksum(BASE64_STANDARD.encode(checksum))
                    .checksum_algorithm(ChecksumAlgorithm::ChecksumAlgorithmSha256)
                    .send()
            })
            .map(drop)
        })?;
        upload.progress.advance(
            UPLOAD,
            sent.fetch_add(length, Ordering::Relaxed) + length,
            size,
        );
        Ok(checksum.as_ref().to_vec())
    })?;
    let request = aws
        .ebs
        .complete_snapshot()
        .snapshot_id(&id)
        .changed_blocks_count(blocks.len().try_into()?)
        .checksum(BASE64_STANDARD.encode(digest(&SHA256, &checksums.concat())))
        .checksum_algorithm(ChecksumAlgorithm::ChecksumAlgorithmSha256)
        .checksum_aggregation_method(ChecksumAggregationMethod::ChecksumAggregationLinear);
    send!(aws, IDEMPOTENT, request)?;
    upload.progress.end(UPLOAD);
    Ok(id)
}

/// EBS can take two minutes to know a new snapshot, and rejects blocks that arrive too slowly. So a block is
/// repeated after any such error, and then has the `link` to itself.
fn put_block(link: &RwLock<()>, send: impl Fn() -> Result<()>) -> Result<()> {
    let mut is_first = true;
    retry(&[], || {
        let result = if std::mem::take(&mut is_first) {
            let _shared = link.read().unwrap_or_else(PoisonError::into_inner);
            send()
        } else {
            let _alone = link.write().unwrap_or_else(PoisonError::into_inner);
            send()
        };
        result.map_err(|mut error| {
            if let Some(ApiError {
                class: class @ (Class::Invalid | Class::NotFound | Class::Uncertain),
                ..
            }) = error.downcast_mut()
            {
                *class = Class::Busy;
            }
            error
        })
    })
    .context("cannot upload a block; on a slow link, lower `--jobs` of `hive publish`")
}

pub fn delete(aws: &Aws<'_>, resource: &Resource) -> Result<()> {
    match resource.kind {
        Kind::Image => send!(
            aws,
            IDEMPOTENT,
            aws.ec2.deregister_image().image_id(&resource.id)
        )
        .map(drop),
        _ => send!(
            aws,
            IDEMPOTENT,
            aws.ec2.delete_snapshot().snapshot_id(&resource.id)
        )
        .map(drop),
    }
}
