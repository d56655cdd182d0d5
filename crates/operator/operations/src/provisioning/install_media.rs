//! Baking and seeding install media, for `bake`, `flash` and `build-infra`.

use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use hive_builder::bake::{BakeReport, BakeRequest, Format};
use hive_builder::cache::Cache;
use hive_builder::format::seed_volume::Document;
use hive_builder::media::drives::Drive;
use hive_builder::media::flash::SeededIso;
use hive_builder::media::{self, Media, MediaFormat, MediaRequest};
use hive_inventory::image::KernelFlavour;
use hive_site::{Host, Stage};

use crate::context_folder::make_folder;
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::invocation::progress::Reporter;
use crate::seeds::{Machines, Seeder, logins};
use crate::site::site_folder::SiteFolder;
use crate::swarm::confirmation;
use crate::{output, site_keys};

const NO_USB: &str = "the cloud kernel has no drivers for USB or physical servers; set `kernel: generic` under `image:` in inventory/hive.yml";

/// What goes on a stage's media.
pub fn request<'a>(
    folder: &SiteFolder,
    stage: &Stage,
    bake: &'a BakeRequest,
    format: MediaFormat,
) -> MediaRequest<'a> {
    MediaRequest {
        bake,
        format,
        hosts: stage
            .hosts()
            .iter()
            .map(|host| (host.name.clone(), stage.install(host)))
            .collect(),
        payload: folder.context().path("payload"),
    }
}

/// Writes media for an image that was just baked.
pub fn bake(
    folder: &SiteFolder,
    stage: &Stage,
    image: &BakeRequest,
    format: MediaFormat,
    report: &mut BakeReport,
    cache: &Cache,
) -> Result<Media> {
    if stage.image.kernel == KernelFlavour::Cloud {
        output::warn(NO_USB);
    }
    let request = request(folder, stage, image, format);
    Ok(media::bake(
        &request,
        report,
        cache,
        &std::env::current_exe()?,
        &Reporter::new(),
    )?)
}

/// Bakes the ISO, adds these hosts' seeds and writes the stage's `ssh_config`.
pub fn seeded_iso(
    global: &Global,
    folder: &SiteFolder,
    stage: &Stage,
    hosts: &[&Host],
) -> Result<SeededIso> {
    let context = folder.context().made()?;
    let seeder = Seeder::for_installation(&context, stage, Machines::OfProvider)?;
    let seed = |host: &&Host| Ok(Document::of(&host.name, seeder.export(host)?.as_bytes()));
    let documents = hosts.iter().map(seed).collect::<Result<Vec<_>>>()?;

    let iso = bake_all(global, folder, stage, &seeder, MediaFormat::Iso)?;
    logins::save(&context, stage, &seeder.admin)?;
    Ok(SeededIso::open(&iso.path, &documents)?)
}

/// Bakes the network boot installer and returns its path.
pub fn boot_file(global: &Global, folder: &SiteFolder, stage: &Stage) -> Result<PathBuf> {
    let context = folder.context().made()?;
    let seeder = Seeder::for_installation(&context, stage, Machines::OfProvider)?;
    Ok(bake_all(global, folder, stage, &seeder, MediaFormat::Pxe)?.path)
}

/// Bakes the image, then its media.
fn bake_all(
    global: &Global,
    folder: &SiteFolder,
    stage: &Stage,
    seeder: &Seeder<'_>,
    format: MediaFormat,
) -> Result<Media> {
    let mut image = crate::baking::request(folder, stage, vec![Format::Raw])?;
    image.settings.admin_keys = vec![seeder.admin.public.clone()];
    image.keys = Some(site_keys::find_or_make_public(
        &folder.context(),
        &stage.site,
    )?);
    make_folder(&image.out).with_context(|| format!("creating {}", image.out.display()))?;
    let cache = Cache::open(global.cache.as_deref())?;
    let mut report = hive_builder::bake::bake(
        &image,
        &crate::baking::layer(stage)?,
        &cache,
        &std::env::current_exe()?,
        &Reporter::new(),
    )?;
    bake(folder, stage, &image, format, &mut report, &cache)
}

/// Fails if the stage's installer could not read a USB drive.
pub fn check_usb_support(stage: &Stage) -> Result<()> {
    match stage.image.kernel {
        KernelFlavour::Cloud => Err(anyhow!(NO_USB).into()),
        KernelFlavour::Generic => Ok(()),
    }
}

/// The context of errors about a destination.
pub fn cannot_write(path: &Path) -> String {
    format!("cannot write the installer to {}", path.display())
}

/// The drive at `path`, unless it is in use or unsuitable.
pub fn drive(path: &Path) -> Result<Drive> {
    let drive = Drive::at(path).with_context(|| cannot_write(path))?;
    drive.check().with_context(|| cannot_write(path))?;
    Ok(drive)
}

/// Opens the drive and asks for confirmation. It stays open through the bake, so that its name
/// cannot come to mean another drive.
pub fn claim(global: &Global, drive: &Drive, yes: bool) -> Result<File> {
    let path = drive.path.display();
    let file = drive.open().map_err(|error| {
        let hint = match error.kind() {
            ErrorKind::PermissionDenied => {
                format!("run `sudo chown $USER {path}`, which lasts until the drive is unplugged")
            }
            _ => format!("`lsblk {path}` shows what uses it"),
        };
        CommandError::from(error)
            .about(&cannot_write(&drive.path))
            .hint(hint)
    })?;
    let model = drive.model.as_deref().unwrap_or("unknown model").trim();
    confirmation::ask(
        global,
        &format!(
            "All data on {path} ({model}, {}) will be erased.",
            output::size(drive.size)
        ),
        "erase",
        yes,
    )?;
    Ok(file)
}

/// Prints what was written and what to do next.
pub fn report(destination: &Path, stage: &Stage, hosts: &[&Host]) {
    let names: Vec<&str> = hosts.iter().map(|host| host.short_name()).collect();
    output::say(&format!(
        "{} installs {} and holds their private keys.\nBoot each machine from it. When the machine powers off, remove the media and power it on.\nThen run `hive -s {stage} apply`, which waits for the swarm and replaces these keys.",
        destination.display(),
        names.join(", "),
        stage = stage.name
    ));
}
