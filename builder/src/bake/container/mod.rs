//! Builds container images from package sets in `hive.lock`.

mod owners;

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::{BakeRequest, packages, relock};
use crate::cache::{Cache, Inputs};
use crate::lock::Lock;
use crate::lock::accounts::{Accounts, Renumbering};
use crate::oci::layer::{self, Format, LayerTask, Summary};
use crate::oci::{Blob, Digest, Image, ImageSpec, set_name, split};
use crate::progress::Progress;
use crate::recipe;
use crate::tree::ground::Place;
use crate::{fetch, namespace};

/// The step's name in the cache.
const STEP: &str = "container";
const SPLIT_STEP: &str = "layers";

/// Builds an image or takes it from the cache. `program` is the `hive` executable.
pub fn build(
    request: &BakeRequest,
    spec: &ImageSpec,
    cache: &Cache,
    program: &Path,
    progress: &dyn Progress,
) -> Result<Image> {
    let base = package_layer(request, spec, cache, program, progress)?;
    let set = set_name(&request.stage, &spec.name);
    let changes = match Accounts::load(&request.site, &set)? {
        Some(recorded) => recorded.renumbering(&owners::accounts(&[base.blob(cache)?])?)?,
        None => Renumbering::default(),
    };
    let last_update = Lock::load(&request.site)?.and_then(|lock| lock.last_update(&set));
    let format = Format::for_suite(&request.image.suite);
    let mut layers = Vec::from_iter(
        base.split(cache, format, &changes)?
            .into_iter()
            .map(|(layer, diff_id)| ((format, layer), diff_id)),
    );
    if !spec.files.is_empty() {
        let (layer, diff_id) = layer::from_files(&spec.files)?;
        layers.push(((Format::Gzip, layer), diff_id));
    }
    let (layers, diff_ids): (Vec<_>, Vec<_>) = layers.into_iter().unzip();
    Image::assemble(
        spec.config
            .render(&diff_ids, request.image.architecture, last_update),
        layers,
    )
}

/// A layer of installed packages in the cache. Images with the same packages share it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackageLayer {
    inputs: Inputs,
    summary: Summary,
}

impl PackageLayer {
    pub(crate) fn digest(&self) -> &Digest {
        &self.summary.digest
    }

    pub(crate) fn blob(&self, cache: &Cache) -> Result<Blob> {
        let dir = cache
            .lookup(STEP, &self.inputs)
            .context("the image layer was removed from the cache")?;
        Ok(Blob::at(
            dir.join(layer::FILE),
            self.digest().clone(),
            self.summary.size,
        ))
    }

    /// The same files as layers that other images share, each with its uncompressed digest.
    fn split(
        &self,
        cache: &Cache,
        format: Format,
        changes: &Renumbering,
    ) -> Result<Vec<(Blob, Digest)>> {
        let inputs = self
            .inputs
            .clone()
            .text("layer", self.digest().as_str())
            .text("format", format.media_type())
            .text("accounts", format!("{changes:?}"));
        let dir = cache.step(SPLIT_STEP, &inputs, |out| {
            let (mut whole, scratch) = (self.blob(cache)?, cache.scratch("accounts")?);
            if *changes != Renumbering::default() {
                whole = owners::renumber(&whole, changes, &scratch.path().join(layer::FILE))
                    .context("restoring the user and group IDs of hive.lock")?;
            }
            let layers =
                split::split(&whole, format, out).context("splitting the image into layers")?;
            Ok(fs::write(
                out.join(layer::SUMMARY),
                serde_json::to_vec(&layers)?,
            )?)
        })?;
        let layers: Vec<Summary> = serde_json::from_slice(&fs::read(dir.join(layer::SUMMARY))?)?;
        let blob = |Summary {
                        digest,
                        size,
                        diff_id,
                    }| (Blob::at(dir.join(digest.hex()), digest, size), diff_id);
        Ok(layers.into_iter().map(blob).collect())
    }

    /// Adds the layer to a cache from a verified file on the same file system.
    pub(crate) fn restore(&self, cache: &Cache, file: &Path) -> Result<()> {
        let step = cache.step(STEP, &self.inputs, |out| {
            fs::hard_link(file, out.join(layer::FILE))?;
            Ok(fs::write(
                out.join(layer::SUMMARY),
                serde_json::to_vec(&self.summary)?,
            )?)
        });
        step.map(drop)
    }
}

/// Installs the packages of an image as one layer, unless it is cached.
pub fn package_layer(
    request: &BakeRequest,
    spec: &ImageSpec,
    cache: &Cache,
    program: &Path,
    progress: &dyn Progress,
) -> Result<PackageLayer> {
    let lock = relock::container_images(
        request,
        std::slice::from_ref(spec),
        cache,
        None,
        &[],
        progress,
    )?;
    let set = set_name(&request.stage, &spec.name);
    let locked = lock.set(&set);
    cache.uses(locked.iter().map(|package| package.sha256.as_str()));
    let mut inputs = Inputs::default()
        .text("hive itself", env!("HIVE_BUILDER_SOURCES"))
        .bytes("scrub list", recipe::container_scrub().as_bytes());
    for package in &locked {
        inputs = inputs.text(&format!("package {}", package.name), &package.sha256);
    }
    for (name, content) in &spec.scripts {
        inputs = inputs.bytes(&format!("script {name}"), content);
    }
    let step = format!("image {}", spec.name);
    let dir = cache.step(STEP, &inputs, |out| {
        let archives = || packages::archives(request);
        fetch::fetch(
            cache,
            &request.site,
            archives,
            &locked,
            request.offline,
            progress,
        )?;
        progress.begin(&step, &format!("{} packages", locked.len()));
        let scratch = cache.scratch("tree")?;
        let task = LayerTask {
            packages: packages::files(cache, &lock, &set),
            scripts: spec.scripts.clone(),
            scratch: scratch.path().to_owned(),
            place: Place::choose()?,
            out: out.to_owned(),
        };
        namespace::run_job(program, &task, request.image.architecture, progress)?;
        progress.end(&step);
        Ok(())
    });
    let dir = dir.with_context(|| format!("building {step}"))?;
    let summary = serde_json::from_slice(&fs::read(dir.join(layer::SUMMARY))?)?;
    Ok(PackageLayer { inputs, summary })
}
