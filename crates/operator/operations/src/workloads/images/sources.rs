//! Fetches a stage's images to this machine, for bundles and install media.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use hive_builder::oci::archive::Contents;
use hive_builder::oci::{Image, ImageSpec};
use hive_builder::progress::Progress;
use hive_registry::{Login, Name, Pulled, Registry, archives};
use hive_site::StageName;
use hive_site::service::model::Services;

use super::{built_name, complete_spec, from_lock, imported, mirrored, registry};
use crate::error::{Result, Usage};
use crate::invocation::progress::Reporter;
use crate::site::credentials;
use crate::site::outside;
use crate::site::phase_context::Context;

/// Where images come from, if not from their own registry.
#[derive(Debug, Default, clap::Args)]
pub struct Sources {
    /// Add an image, or read it from an OCI layout or `docker save` archive; may be repeated
    #[arg(long, value_name = "REFERENCE[=PATH]")]
    image: Vec<String>,
    /// Take the images of the site registry, such as those built by roles, from this stage
    #[arg(long, value_name = "STAGE")]
    images_from: Option<StageName>,
}

enum Source {
    Registry,
    Imported,
    File(PathBuf),
    Lock(Box<ImageSpec>),
}

impl Sources {
    /// The images that are not built from the lock, by their reference in the inventory.
    pub fn for_bundle(
        &self,
        context: &Context<'_>,
        services: &Services,
        scratch: &Path,
    ) -> Result<BTreeMap<String, Pulled>> {
        let mut images = BTreeMap::new();
        for (reference, source) in self.plan(context, services)? {
            if !matches!(source, Source::Lock(_)) {
                let image = self.fetch(context, &reference, &source, scratch).map_err(|error| {
                    error.hint(format!("supply the image with `--image {reference}=PATH`, or take built images from a running stage with `--images-from STAGE`"))
                })?;
                images.insert(reference, image);
            }
        }
        Ok(images)
    }

    /// All images, by the reference under which they are deployed.
    pub fn for_hosts(
        &self,
        context: &Context<'_>,
        scratch: &Path,
    ) -> Result<BTreeMap<String, Pulled>> {
        let mut images = BTreeMap::new();
        for (mut reference, source) in self.plan(context, &super::services(context)?)? {
            let image = self.fetch(context, &reference, &source, scratch)?;
            if matches!(source, Source::Imported) {
                reference = mirrored(&reference, &registry::address(context)?)?;
            }
            images.insert(reference, image);
        }
        Ok(images)
    }

    fn plan(&self, context: &Context<'_>, services: &Services) -> Result<BTreeMap<String, Source>> {
        let address = registry::address(context)?;
        let references = services
            .services
            .values()
            .map(|service| service.image.reference().to_owned());
        let mut plan: BTreeMap<_, _> = references
            .map(|reference| (reference, Source::Registry))
            .collect();
        for (name, service) in &services.services {
            if let Some(spec) = service
                .build_on(context.stage.name)
                .and_then(|build| complete_spec(name, build))
            {
                plan.insert(
                    format!("{address}/{}", built_name(name)),
                    Source::Lock(spec.into()),
                );
            }
        }
        plan.extend(
            imported(context)?
                .references()
                .map(|reference| (reference.clone(), Source::Imported)),
        );
        for argument in &self.image {
            let (reference, source) = match argument.split_once('=') {
                Some((reference, path)) => (reference, Source::File(path.into())),
                None => (argument.as_str(), Source::Registry),
            };
            Name::parse(reference).map_err(|error| Usage(error.to_string()))?;
            plan.insert(reference.into(), source);
        }
        Ok(plan)
    }

    fn fetch(
        &self,
        context: &Context<'_>,
        reference: &str,
        source: &Source,
        scratch: &Path,
    ) -> Result<Pulled> {
        Ok(match source {
            Source::Registry => self.pull(context, reference, scratch)?,
            Source::Imported => imported(context)?.image(reference)?.into(),
            Source::File(path) => from_file(context, reference, path, scratch)?.into(),
            Source::Lock(spec) => from_lock(context, spec)?.into(),
        })
    }

    /// Downloads an image from the site registry, or from another with the stage's login.
    pub fn pull(&self, context: &Context<'_>, reference: &str, scratch: &Path) -> Result<Pulled> {
        let own = registry::address(context)?;
        let (registry, name) = if let Some(name) = reference.strip_prefix(&format!("{own}/")) {
            let stage = self.images_from.unwrap_or(context.stage.name);
            let stage = context
                .folder
                .site
                .stage(&stage)
                .ok_or_else(|| Usage(format!("the site has no stage `{stage}`")))?;
            let registry =
                registry::connect(&super::context(context.global, context.folder, stage)?)?;
            let name = registry.name(name)?;
            (registry, name)
        } else {
            let name = Name::parse(reference)?;
            let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
            let all = credentials::of(context, &evaluation, &own)?;
            let login = hive_deploy::logins::for_image(&all, reference).cloned();
            let login = login.and_then(|login| {
                Some(Login {
                    user: login.username?,
                    password: login.password?,
                })
            });
            (Registry::remote(name.registry(), login)?, name)
        };
        let (reporter, step) = (Reporter::new(), format!("pull {reference}"));
        reporter.begin(&step, "");
        let pulled = registry.pull_for(context.stage.image.architecture(), &name, scratch)?;
        reporter.end(&step);
        Ok(pulled)
    }
}

/// The only image in a file, or the one named `reference`.
fn from_file(context: &Context<'_>, reference: &str, path: &Path, scratch: &Path) -> Result<Image> {
    let contents = Contents::read_for(context.stage.image.architecture(), path, scratch)?;
    let image = archives::select(&contents, reference);
    Ok(image
        .with_context(|| format!("selecting an image from {}", path.display()))?
        .clone())
}
