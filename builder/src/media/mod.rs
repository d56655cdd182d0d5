//! Install media, derived from a baked raw image.
//!
//! [`bake`] writes them, [`flash`] copies an ISO with seeds to a file or a drive, and [`drives`]
//! decides which drives may be overwritten.

mod content;
pub mod drives;
pub mod flash;
mod payload;
mod record;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use hive_fat::Volume;
use hive_inventory::architecture::Architecture;
use hive_inventory::disk::{MIB, NAME_SEED};
use hive_inventory::install::{HostInstall, MEDIA_ESP, MEDIA_SEEDS, MediaFile};
use serde::Serialize;

use crate::bake::secure_boot::{CERTIFICATE_FILE, Signer};
use crate::bake::{BakeReport, BakeRequest, Format, packages, relock, steps};
use crate::cache::{Cache, Inputs, Scratch, sha256_file};
use crate::chroot::ToolTask;
use crate::format::media::BOOT_FILE;
pub use crate::format::media::MediaFormat;
use crate::format::{drivers, guid, iso, seed_volume};
use crate::namespace::{self, Task};
use crate::progress::Progress;
use crate::{fetch, tools};
use payload::PayloadFile;

/// What goes on the media besides the image.
#[derive(Debug, Clone)]
pub struct MediaRequest<'a> {
    /// The request for the image.
    pub bake: &'a BakeRequest,
    /// The kind of media.
    pub format: MediaFormat,
    /// Install settings by full host name.
    pub hosts: BTreeMap<String, HostInstall>,
    /// A directory whose files are copied to every installed host. It need not exist.
    pub payload: PathBuf,
}

/// Finished media.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Media {
    /// The kind of media.
    pub format: MediaFormat,
    /// The ISO, or the boot file in the network boot directory.
    pub path: PathBuf,
    /// Size of that file in bytes.
    pub size: u64,
    /// Its SHA-256.
    pub sha256: String,
}

/// Whether the media match the last baked image and the request. Changes nothing.
pub fn is_current(request: &MediaRequest<'_>) -> Result<bool> {
    let (Some(baked), Some(lock)) = (
        crate::bake::record::Record::load(&request.bake.out),
        crate::lock::Lock::load(&request.bake.site)?,
    ) else {
        return Ok(false);
    };
    let key = key(
        request,
        &baked.image.image_version,
        &steps::tool_inputs(&lock, &request.bake.shared(packages::INSTALLER)),
        &payload::list(&request.payload)?,
    )?;
    Ok(record::current(&request.bake.out, request.format, &key).is_some())
}

/// Writes media for the image in `report` unless they are up to date, and adds the step to it.
pub fn bake(
    request: &MediaRequest<'_>,
    report: &mut BakeReport,
    cache: &Cache,
    program: &Path,
    progress: &dyn Progress,
) -> Result<Media> {
    let start = std::time::Instant::now();
    let (bake, format) = (request.bake, request.format);
    let architecture = bake.image.architecture;
    format.check(architecture)?;
    let payload = payload::list(&request.payload)?;
    let lock = relock::lock_for_media(bake, cache, progress)?;
    let boot = packages::set(&bake.stage, "boot");
    let needed = [lock.set(&bake.shared(packages::INSTALLER)), lock.set(&boot)].concat();
    cache.uses(needed.iter().map(|package| package.sha256.as_str()));
    let tool_inputs = steps::tool_inputs(&lock, &bake.shared(packages::INSTALLER));
    let key = key(request, &report.image_version, &tool_inputs, &payload)?;
    if let Some(media) = record::current(&bake.out, format, &key) {
        return Ok(media);
    }
    fetch::fetch(
        cache,
        &bake.site,
        || packages::archives(bake),
        &needed,
        bake.offline,
        progress,
    )?;
    progress.begin(format.name(), "");
    let tools = tools::ensure(bake, &lock, packages::INSTALLER, cache, progress)?;

    let scratch = Scratch::after_sweep(&bake.out, ".baking-")?;
    let work = scratch.path();
    let tree = work.join(MediaFormat::Pxe.output());
    let raw = report
        .files
        .iter()
        .find(|file| file.format == Format::Raw)
        .context("the bake has no raw image")?;
    let parts = content::Parts {
        raw: &raw.path,
        stub: &crate::bake::image::stub(&packages::files(cache, &lock, &boot), architecture)?,
        busybox: fs::read(tools.join("usr/bin/busybox")).context("reading busybox")?,
        drivers: fs::read(bake.out.join(drivers::FILE)).context(
            "reading the installer's drivers; remove the images directory and bake again",
        )?,
        hosts: request.hosts.clone(),
        payload: payload.iter().map(|item| item.file.clone()).collect(),
    };
    let mut installer =
        content::write(&tree, parts).context("collecting the files of the installer")?;
    // The installer is signed if the image is.
    let mut certificate = None;
    if tree.join(MEDIA_ESP).join(CERTIFICATE_FILE).exists() {
        let signer = Signer::open(bake, &lock, cache, program, progress)?;
        installer = signer.sign(&installer)?;
        certificate = Some(signer.certificate()?);
    }
    copy_payload(&tree, &payload).context("copying the payload")?;
    match format {
        MediaFormat::Iso => {
            let task = iso_task(
                work,
                tools,
                &installer,
                certificate.as_deref(),
                architecture,
            )
            .context("preparing the ISO")?;
            namespace::run(program, &Task::Tool(task), progress)
                .context("writing the ISO (xorriso)")?;
            let file = File::options()
                .read(true)
                .write(true)
                .open(format.main_file(work))?;
            iso::name_partitions(&file, key.as_bytes()).context("naming the ISO's partitions")?;
        }
        MediaFormat::Pxe => pxe(&tree, &installer).context("writing the network boot files")?,
    }
    let media = record::publish(work, &bake.out, format, key)?;
    progress.end(format.name());
    report.rebuilt.push(format.name().to_owned());
    report.seconds += start.elapsed().as_secs_f64();
    Ok(media)
}

fn key(
    request: &MediaRequest<'_>,
    image: &str,
    tools: &Inputs,
    payload: &[PayloadFile],
) -> Result<String> {
    let inputs = tools
        .clone()
        .text("image", image)
        .text("hosts", serde_json::to_string(&request.hosts)?);
    Ok(payload
        .iter()
        .fold(inputs, |inputs, item| {
            inputs.text(&item.file.path, &item.file.sha256)
        })
        .key())
}

fn iso_task(
    work: &Path,
    tools: PathBuf,
    installer: &[u8],
    certificate: Option<&[u8]>,
    architecture: Architecture,
) -> Result<ToolTask> {
    let size = (installer.len() as u64 + 2 * MIB).next_multiple_of(MIB);
    let mut volume = Volume::open(fat(&work.join("esp"), size, "HIVE-BOOT")?)?;
    volume.write_atomically(architecture.boot_loader(), installer)?;
    if let Some(certificate) = certificate {
        volume.write_atomically(CERTIFICATE_FILE, certificate)?;
    }
    seed_volume::write(&content::create(&work.join("seed"))?, None)?;
    let tree = MediaFormat::Pxe.output();
    let binds = vec![(work.to_owned(), "out".to_owned())];
    let command = iso::command(
        &format!("/out/{tree}"),
        "/out/esp",
        "/out/seed",
        &format!("/out/{}", MediaFormat::Iso.output()),
    );
    Ok(ToolTask {
        tools,
        binds,
        command,
    })
}

fn pxe(tree: &Path, installer: &[u8]) -> Result<()> {
    fs::write(tree.join(BOOT_FILE), installer)?;
    // Enough for hundreds of seeds, and quick over TFTP.
    fat(&tree.join(MEDIA_SEEDS), 4 * MIB, NAME_SEED).map(drop)
}

fn copy_payload(tree: &Path, payload: &[PayloadFile]) -> Result<()> {
    for PayloadFile { source, file } in payload {
        let size = std::io::copy(
            &mut File::open(source)?,
            &mut content::create(&tree.join(&file.path))?,
        )?;
        ensure!(
            size == file.size,
            "{} changed during the bake",
            source.display()
        );
    }
    Ok(())
}

fn fat(path: &Path, size: u64, label: &str) -> Result<File> {
    let mut file = content::create(path)?;
    file.set_len(size)?;
    hive_fat::format(&mut file, size, guid::volume_id(label, b""), label)?;
    Ok(file)
}

fn describe(file: &Path, path: String) -> Result<MediaFile> {
    let (sha256, size) =
        sha256_file(file).with_context(|| format!("reading {}", file.display()))?;
    Ok(MediaFile { path, size, sha256 })
}
