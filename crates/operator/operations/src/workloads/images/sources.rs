//! Fetches a stage's images to this machine, for bundles, install media and test copies.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use hive_builder::cache::{Cache, Inputs};
use hive_builder::lock::images::ImageLock;
use hive_builder::oci::archive::Contents;
use hive_builder::oci::{Image, ImageSpec};
use hive_builder::progress::Progress;
use hive_deploy::split_image;
use hive_inventory::image_name::DEFAULT_REGISTRY;
use hive_registry::{Login, Name, Pulled, Registry, archives};
use hive_site::StageName;
use hive_site::service::model::{Service, Services};
use serde_json::Value;

use super::{built_name, complete_spec, from_lock, imported, mirrored, registry};
use crate::error::{CommandError, Result, Usage};
use crate::invocation::progress::Reporter;
use crate::site::credentials;
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::workloads::pins::{self, lookup, record};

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
    /// The registry, with the digest that `hive.lock` has for the tag.
    Pinned(String),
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
        let (mut images, mut proposed) = (BTreeMap::new(), Vec::new());
        for (reference, source) in self.plan(context, services)? {
            if !matches!(source, Source::Lock(_)) {
                let image = self.fetch(context, &reference, &source, scratch).map_err(|error| {
                    error.hint(format!("supply the image with `--image {reference}=PATH`, or take built images from a running stage with `--images-from STAGE`"))
                })?;
                if matches!(source, Source::Registry) {
                    let users =
                        locked(context, services).filter(|it| it.image.reference() == reference);
                    let pin = lookup::pin_of(image.digest.as_str(), &image.image.config.bytes()?)?;
                    proposed.extend(users.map(|it| (pins::key(&it.name, &reference), pin.clone())));
                }
                images.insert(reference, image);
            }
        }
        // The next bundle then has the same images.
        record::edit(&context.folder.root, |lock| {
            proposed
                .into_iter()
                .for_each(|(key, pin)| lock.propose(&key, pin));
        });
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
        let (lock, stage) = (
            ImageLock::load(&context.folder.root)?,
            context.stage.name.name(),
        );
        let mut digests = BTreeMap::<&str, Vec<Option<String>>>::new();
        for service in locked(context, services) {
            let reference = service.image.reference();
            if self.images_from.is_none() || !reference.starts_with(&format!("{address}/")) {
                let entry = lock.inherited(&pins::key(&service.name, reference), stage);
                let all = digests.entry(reference).or_default();
                all.push(entry.map(|entry| entry.pin().digest));
            }
        }
        // The tag stands for one image, which is the newest if a service has no entry. Others are added by digest.
        for (reference, all) in digests {
            let by_tag = all.iter().min().cloned().flatten();
            for digest in all
                .into_iter()
                .flatten()
                .filter(|it| Some(it) != by_tag.as_ref())
            {
                plan.insert(
                    format!("{}@{digest}", split_image(reference).0),
                    Source::Registry,
                );
            }
            plan.extend(by_tag.map(|digest| (reference.to_owned(), Source::Pinned(digest))));
        }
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
            Source::Pinned(digest) => {
                let pulled = self.pull(context, &format!("{reference}@{digest}"), scratch);
                pulled.map_err(|error| error.hint("hive.lock pins this digest; `hive lock --update SERVICE` takes the tag's current image"))?
            }
            Source::Imported => imported(context)?.image(reference)?.into(),
            Source::File(path) => from_file(context, reference, path, scratch)?.into(),
            Source::Lock(spec) => from_lock(context, spec)?.into(),
        })
    }

    /// Downloads an image from the site registry, or from another with the stage's login.
    pub fn pull(&self, context: &Context<'_>, reference: &str, scratch: &Path) -> Result<Pulled> {
        let (reporter, step) = (Reporter::new(), format!("pull {reference}"));
        let pull = |registry: &Registry, name: &Name| {
            reporter.begin(&step, "");
            let pulled = registry.pull_for(context.stage.image.architecture, name, scratch)?;
            reporter.end(&step);
            Ok(pulled)
        };
        let own = registry::address(context)?;
        let Some(name) = reference.strip_prefix(&format!("{own}/")) else {
            return request(context, reference, pull);
        };
        let stage = self.images_from.unwrap_or(context.stage.name);
        let stage = context
            .folder
            .site
            .stage(&stage)
            .ok_or_else(|| Usage(format!("the site has no stage `{stage}`")))?;
        let registry = registry::connect(&super::context(context.global, context.folder, stage)?)?;
        Ok(pull(&registry, &registry.name(name)?)?)
    }
}

/// The services whose tag `hive.lock` pins.
pub(crate) fn locked<'s>(
    context: &Context<'s>,
    services: &'s Services,
) -> impl Iterator<Item = &'s Service> + use<'s> {
    let (all, stage) = (services.services.values(), context.stage);
    let built = all.clone().filter(|it| it.build_on(stage.name).is_some());
    let built = BTreeSet::from_iter(built.map(|service| service.image.reference()));
    all.filter(move |service| {
        let reference = service.image.reference();
        !reference.contains('@')
            && !built.contains(reference)
            && !stage.keep_running_tag.contains(&service.name)
    })
}

/// Runs `work` with the registry of an outside image and the stage's login. As in Docker, the mirrors come first for the
/// default registry.
pub(crate) fn request<T>(
    context: &Context<'_>,
    reference: &str,
    work: impl Fn(&Registry, &Name) -> anyhow::Result<T>,
) -> Result<T> {
    let name = Name::parse(reference)?;
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let mirrors = match Variables::new(context, &evaluation).value("hive_registry_mirror")? {
        _ if name.registry() != DEFAULT_REGISTRY => Vec::new(),
        Some(Value::Array(mirrors)) => mirrors,
        mirror => Vec::from_iter(mirror),
    };
    let mut mirror_error = None;
    for url in mirrors.iter().filter_map(Value::as_str) {
        let mirror = Registry::mirror(url)?;
        match work(&mirror, &name.at(mirror.address())) {
            Ok(result) => return Ok(result),
            Err(error) => mirror_error = Some(CommandError::from(error)),
        }
    }
    let all = credentials::of(context, &evaluation, &registry::address(context)?)?;
    let login = hive_deploy::logins::for_image(&all, reference).cloned();
    let login = login.and_then(|login| {
        Some(Login {
            user: login.username?,
            password: login.password?,
        })
    });
    let result = work(&Registry::remote(name.registry(), login)?, &name);
    // A mirror that lacks one image may still have the next.
    result.map_err(CommandError::from).map_err(|error| {
        mirror_error
            .filter(|_| is_unreachable(&error))
            .unwrap_or(error)
    })
}

/// Whether each further request to that registry would wait for the same timeout.
pub(crate) fn is_unreachable(error: &CommandError) -> bool {
    error.text().contains("error sending request")
}

/// Takes an outside image from the cache on this machine, or downloads it there. Returns it with its directory.
pub(crate) fn cached(context: &Context<'_>, reference: &str) -> Result<(Pulled, PathBuf)> {
    let (cache, architecture) = (
        Cache::open(context.global.cache.as_deref())?,
        context.stage.image.architecture,
    );
    request(context, reference, |registry, name| {
        let digest = registry.resolve(name)?;
        let name = name.with_digest(&digest)?;
        let pull = |directory: &Path| registry.pull_for(architecture, &name, directory);
        let inputs = Inputs::default()
            .text("digest", digest)
            .text("architecture", architecture.to_string());
        let directory = cache.step("pull", &inputs, |directory| pull(directory).map(drop))?;
        Ok((pull(&directory)?, directory))
    })
}

/// The only image in a file, or the one named `reference`.
fn from_file(context: &Context<'_>, reference: &str, path: &Path, scratch: &Path) -> Result<Image> {
    let contents = Contents::read(context.stage.image.architecture, path, scratch)?;
    let image = archives::select(&contents, reference);
    Ok(image
        .with_context(|| format!("selecting an image from {}", path.display()))?
        .clone())
}
