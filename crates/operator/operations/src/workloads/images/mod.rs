//! The container images of a stage: building them from the lock and getting them to the hosts.

pub(crate) mod accounts;
mod engine;
pub mod garbage;
mod publish;
pub mod registry;
pub mod sources;

use hive_builder::bundle::Imported;
use hive_builder::cache::Cache;
use hive_builder::lock::Lock;
use hive_builder::node_programs;
use hive_builder::oci::{self, Image, ImageSpec, RunConfig};
use hive_builder::recipe::TreeFile;
use hive_registry::Name;
use hive_site::Stage;
use hive_site::service::model::{ImageBuild, Services};
use hive_site::service::{HiveWide, ImageBase, https};

use crate::baking;
use crate::error::Result;
use crate::invocation::args::Global;
use crate::invocation::progress::Reporter;
use crate::invocation::variables::Variables;
use crate::site::outside;
use crate::site::phase_context::{Context, Options};
use crate::site::site_folder::SiteFolder;
use crate::workloads::hive_wide;
pub(crate) use engine::{push, tag_options};
pub use publish::publish;

/// Runs the registry's client from asynchronous code. It blocks, which the runtime's thread does not allow.
pub(crate) fn blocking<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let result = std::thread::scope(|scope| scope.spawn(work).join());
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The context of any stage, for commands that are not phases.
pub fn context<'a>(
    global: &'a Global,
    folder: &'a SiteFolder,
    stage: &'a Stage,
) -> Result<Context<'a>> {
    let variables = match stage.name == folder.variables.stage() {
        true => folder.variables.clone(),
        false => Variables::load(&folder.root, stage.name)?,
    };
    let private = folder.context_of(stage.name)?;
    Ok(Context {
        global,
        folder,
        stage,
        private,
        variables,
        options: Options::default(),
    })
}

/// Reads the services' images without [`redirect`].
pub fn services(context: &Context<'_>) -> Result<Services> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let hive = hive_wide::of(context, &evaluation)?;
    Ok(context
        .folder
        .site
        .services_for_roles(context.stage, &evaluation, &hive)?)
}

/// Points references to the images of an imported bundle at the site registry.
pub fn redirect(context: &Context<'_>, hive: &mut HiveWide) -> Result<()> {
    for reference in imported(context)?.references() {
        let target = mirrored(reference, &hive.registry)?;
        for mapped in hive
            .tag_mapping
            .values_mut()
            .filter(|mapped| *mapped == reference)
        {
            mapped.clone_from(&target);
        }
        hive.tag_mapping.entry(reference.clone()).or_insert(target);
    }
    Ok(())
}

pub(crate) fn imported(context: &Context<'_>) -> Result<Imported> {
    let imported = Imported::load(&context.private.path(""))?;
    imported.check_architecture(context.stage.image.architecture)?;
    Ok(imported)
}

/// The full reference of an imported image in the site registry.
pub(crate) fn mirrored(reference: &str, registry: &str) -> Result<String> {
    Ok(format!(
        "{registry}/{}",
        Name::parse(reference)?.mirrored(registry)
    ))
}

/// The name in the site registry of the image built for a service.
fn built_name(service: &str) -> String {
    format!("image_{service}:latest")
}

/// What to build from the lock for a service; `None` unless its image has `packages`.
pub fn spec(service: &str, build: &ImageBuild) -> Option<ImageSpec> {
    let ImageBase::Packages(packages) = build.base() else {
        return None;
    };
    let config = RunConfig {
        env: build.env.clone(),
        entrypoint: build.entrypoint.clone(),
        command: build.command.clone(),
        user: build.user.clone(),
        working_dir: build.working_dir.clone(),
        stop_signal: build.stop_signal.clone(),
        expose: build.expose.clone(),
    };
    Some(ImageSpec {
        config,
        ..ImageSpec::new(service, packages).with_suite(build.suite())
    })
}

/// Builds an image from the lock or takes it from the cache. That of the HTTPS proxy also gets its program.
pub fn from_lock(context: &Context<'_>, spec: &ImageSpec) -> Result<Image> {
    let mut spec = spec.clone();
    if spec.name == https::SERVICE {
        spec.files.push(TreeFile {
            path: https::PROGRAM.trim_start_matches('/').into(),
            mode: 0o755,
            content: proxy_program(context.stage)?.into(),
        });
    }
    baking::from_lock(context, &spec)
}

/// The program of the HTTPS proxy for the stage's architecture.
pub(crate) fn proxy_program(stage: &Stage) -> Result<&'static [u8]> {
    Ok(node_programs::get(stage.image.architecture, "hive-proxy")?)
}

/// [`spec`], if no roles are applied on top.
fn complete_spec(service: &str, build: &ImageBuild) -> Option<ImageSpec> {
    spec(service, build).filter(|_| build.roles.is_empty())
}

/// Images that hive itself runs on the stage.
fn built_in(context: &Context<'_>) -> Result<Vec<ImageSpec>> {
    Ok(Vec::from_iter(crate::workloads::zabbix::wanted_image(
        context,
    )?))
}

/// Everything that the stage builds from the lock, including bases for roles.
pub fn specs(context: &Context<'_>, services: &Services) -> Result<Vec<ImageSpec>> {
    let all = services.services.iter();
    let own = all.filter_map(|(name, service)| spec(name, service.build_on(context.stage.name)?));
    Ok(own.chain(built_in(context)?).collect())
}

/// Makes the stage's image sets in the lock match `specs`.
pub fn lock(
    context: &Context<'_>,
    specs: &[ImageSpec],
    cache: &Cache,
    update: Option<&[String]>,
) -> Result<Lock> {
    lock_with_upgrades(context, specs, cache, update, &[])
}

/// Like [`lock`], and lets the images named in `upgrades` replace the major version of a database.
pub fn lock_with_upgrades(
    context: &Context<'_>,
    specs: &[ImageSpec],
    cache: &Cache,
    update: Option<&[String]>,
    upgrades: &[String],
) -> Result<Lock> {
    let request = baking::request(context.folder, context.stage, Vec::new())?;
    hive_builder::bake::relock::container_images(
        &request,
        specs,
        cache,
        update,
        upgrades,
        &Reporter::new(),
    )?;
    let _guard = Lock::turn(&request.site)?;
    let mut lock = Lock::load(&request.site)?.unwrap_or_default();
    let (prefix, count) = (oci::set_name(&request.stage, ""), lock.sets.len());
    lock.retain_sets(|set| {
        set.strip_prefix(&prefix)
            .is_none_or(|name| specs.iter().any(|spec| spec.name == name))
    });
    if lock.sets.len() != count {
        lock.save(&request.site)?;
    }
    Ok(lock)
}
