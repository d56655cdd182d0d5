//! Builds a stage's host image, and its container images that consist of locked packages.

use anyhow::Context as _;
use hive_builder::bake::{self, BakeReport, BakeRequest, Format, StepPlan};
use hive_builder::cache::Cache;
use hive_builder::namespace::this_program;
use hive_builder::oci::{Image, ImageSpec};
use hive_builder::site_layer;
use hive_inventory::encryption::DiskEncryption;
use hive_site::Stage;

use crate::admin_key::AdminKey;
use crate::context_folder::make_folder;
use crate::error::Result;
use crate::invocation::args::Global;
use crate::invocation::progress::{Reporter, seconds};
use crate::site::phase_context::Context;
use crate::site::site_folder::SiteFolder;
use crate::{output, site_keys};

/// What the builder is to bake for a stage.
///
/// # Errors
/// What is persisted for the stage can't be read.
pub fn request(folder: &SiteFolder, stage: &Stage, formats: Vec<Format>) -> Result<BakeRequest> {
    Ok(BakeRequest {
        site: folder.root.clone(),
        name: folder.site.name.clone(),
        stage: stage.name.name().to_owned(),
        image: crate::repository::config::image(folder, stage)?,
        drbd: stage.drbd.clone(),
        settings: stage.settings.clone(),
        keys: None,
        out: folder.context_of(stage.name)?.images(),
        formats,
        locked: false,
        offline: false,
    })
}

/// The site layer files that do not come from [`BakeRequest::settings`].
pub fn layer(stage: &Stage) -> Result<Vec<site_layer::LayerFile>> {
    Ok(site_layer::options::render(
        &stage.options,
        stage.image.architecture,
    ))
}

/// The steps of a bake and whether each is cached. Adds the stage's public keys to `request`, but creates none.
pub fn plan(
    folder: &SiteFolder,
    stage: &Stage,
    request: &mut BakeRequest,
    with_admin_key: bool,
    cache: &Cache,
) -> Result<Vec<StepPlan>> {
    let context = folder.context();
    if let Some(key) = AdminKey::public(&context)?.filter(|_| with_admin_key) {
        request.settings.admin_keys = vec![key];
    }
    request.keys = site_keys::find_public(&context)?;
    Ok(bake::plan(request, &layer(stage)?, cache)?)
}

/// Bakes the host image. Adds the stage's public keys to `request`, and creates them if necessary.
pub fn run(
    folder: &SiteFolder,
    stage: &Stage,
    request: &mut BakeRequest,
    with_admin_key: bool,
    cache: &Cache,
) -> Result<BakeReport> {
    let context = folder.context().made()?;
    let comment = format!("{}@{}", stage.settings.admin, stage.site);
    let key = AdminKey::find_or_make_public(&context, &comment)?;
    if with_admin_key {
        request.settings.admin_keys = vec![key];
    }
    request.keys = Some(site_keys::find_or_make_public(&context, &stage.site)?);
    if folder.variables.is_true("verbose") {
        output::say(&format!("cache: {}", cache.root().display()));
    }
    if stage.options.disk_encryption == Some(DiskEncryption::Tpm) {
        output::say(
            "`encryption.disks: true` protects a disk without its machine, but not a stolen machine; see docs/guide/configure/encryption.md",
        );
    }
    let program = std::env::current_exe().context("finding the path of this program")?;
    make_folder(&request.out).with_context(|| format!("making {}", request.out.display()))?;
    Ok(bake::bake(
        request,
        &layer(stage)?,
        cache,
        &program,
        &Reporter::new(),
    )?)
}

/// Bakes with the default options, for an operation that needs an image.
pub fn implied(global: &Global) -> Result<()> {
    let folder = SiteFolder::open(global)?;
    let stage = folder.stage(global)?;
    let cache = Cache::open(global.cache.as_deref())?;
    let mut request = request(&folder, stage, vec![Format::Raw])?;
    let report = run(&folder, stage, &mut request, true, &cache)?;
    output::say(&summary(&report, stage));
    Ok(())
}

/// The result of a bake in a few lines.
pub fn summary(report: &BakeReport, stage: &Stage) -> String {
    let took = seconds(std::time::Duration::from_secs_f64(report.seconds));
    let image = &report.image_version;
    if report.rebuilt.is_empty() {
        return format!("stage {}: image {image} is up to date ({took})", stage.name);
    }
    format!(
        "stage {}: image {image} baked in {took}\n  root {}\n  drbd {}",
        stage.name, report.root_hash, report.drbd
    )
}

/// Builds an image from the lock or takes it from the cache.
pub fn from_lock(context: &Context<'_>, spec: &ImageSpec) -> Result<Image> {
    let request = request(context.folder, context.stage, Vec::new())?;
    let cache = Cache::open(context.global.cache.as_deref())?;
    Ok(bake::container::build(
        &request,
        spec,
        &cache,
        &this_program()?,
        &Reporter::new(),
    )?)
}
