//! The `build-images` phase.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, anyhow};
use hive_builder::oci;
use hive_roles::ansible::Ansible;
use hive_roles::image::{Builder, Engine, Job, Source};
use hive_site::Host;
use hive_site::service::model::{ImageBuild, Service, Services};
use hive_site::service::{HiveWide, ImageBase, built_name};
use hive_system::LockFile;

use crate::error::{Bug, CommandError, Result};
use crate::site::credentials;
use crate::site::pending::Pending;
use crate::site::phase_context::Context;
use crate::site::{outside, service_names};
use crate::swarm::cluster::{Link, session};
use crate::workloads::images;
use crate::workloads::pins::bases::Bases;
use crate::workloads::pins::record::Unrecorded;
use crate::{output, ssh_files};

/// The phase as `hive all` runs it.
pub fn phase(context: &Context<'_>) -> Result<()> {
    run(context, false)
}

/// Builds and pushes the selected images; with `force`, also those whose inputs are unchanged.
pub fn run(context: &Context<'_>, force: bool) -> Result<()> {
    let (services, hive) = super::selected(context)?;
    run_for(context, &services, &hive, force)
}

/// The phase as `hive apply` runs it. An image from packages is built only if it is `planned` or the registry lacks it,
/// because the same packages can give another image, which would restart its service.
pub(crate) fn planned(context: &Context<'_>, planned: &BTreeSet<String>) -> Result<()> {
    let (mut services, hive) = super::selected(context)?;
    let imported = images::imported(context)?;
    let is_unplanned = |service: &&Service| {
        let reference = format!("{}/{}:latest", hive.registry, built_name(&service.name));
        let base = service.build_on(context.stage.name).map(ImageBuild::base);
        matches!(base, Some(ImageBase::Packages(_)))
            && !planned.contains(&service.name)
            && imported.references().all(|other| *other != reference)
    };
    let unplanned = services.services.values().filter(is_unplanned);
    let unplanned = Vec::from_iter(unplanned.map(|service| service.name.clone()));
    if !unplanned.is_empty() {
        let registry = images::registry::connect(context)?;
        for name in unplanned {
            let image = format!("{}:latest", built_name(&name));
            if registry.digest(&image)?.is_some() {
                services.services.retain(|other, _| *other != name);
            }
        }
    }
    run_for(context, &services, &hive, false)
}

fn run_for(context: &Context<'_>, services: &Services, hive: &HiveWide, force: bool) -> Result<()> {
    let stage = context.stage.name;
    for service in service_names::of_stage(&context.folder.site, stage)? {
        if service.built && !service.is_built_on(stage) {
            output::say(&format!(
                "{}: not built, because pull_on lists {stage}",
                service.name
            ));
        }
    }
    let published = images::publish(context, services)?;
    let remaining = services
        .services
        .values()
        .filter(|service| !published.contains(&service.name));
    let builds: Vec<_> = remaining
        .filter_map(|service| Some((service, service.build_on(stage)?)))
        .collect();
    if builds.is_empty() {
        if published.is_empty() {
            output::say_detail("No image is built by roles: nothing to do.");
        }
        return Ok(());
    }
    let names =
        Vec::from_iter(builds.iter().map(|(Service { name, .. }, _)| name.as_str())).join(", ");
    build(context, &builds, hive, force)
        .map_err(|error| error.about(&format!("building images for {names}")))
}

/// For each service whose image is built from a reference or a Dockerfile, whether the build would run. Changes nothing.
pub fn outdated(context: &Context<'_>) -> Result<BTreeMap<String, bool>> {
    Ok(compare(context)?.0)
}

/// Like [`outdated`], and also returns the base images that `hive.lock` lacks.
pub(crate) fn compare(context: &Context<'_>) -> Result<(BTreeMap<String, bool>, Unrecorded)> {
    let (services, hive) = super::selected(context)?;
    let imported = images::imported(context)?;
    let builds = services
        .services
        .values()
        .filter_map(|service| Some((service, service.build_on(context.stage.name)?)));
    let builds: Vec<_> = builds
        .filter(|(Service { name, .. }, build)| {
            let reference = format!("{}/{}:latest", hive.registry, built_name(name));
            !matches!(build.base(), ImageBase::Packages(_))
                && imported.references().all(|other| *other != reference)
        })
        .collect();
    if builds.is_empty() {
        return Ok(Default::default());
    }
    let ansible = super::ansible(context.folder, &context.variables);
    let host = repository(context)?;
    with_builder(
        context,
        host,
        &ansible,
        &builds,
        &hive,
        false,
        async |builder, jobs| {
            let names = builds.iter().map(|(service, _)| service.name.as_str());
            let (pins, unrecorded) = Bases::new(context, builder, names, jobs).pins().await?;
            let outdated = builder.outdated(jobs, &pins).await?;
            let state = |(Service { name, .. }, _): &(&Service, _)| {
                (
                    name.clone(),
                    outdated.iter().any(|job| job.name == built_name(name)),
                )
            };
            Ok((builds.iter().map(state).collect(), unrecorded))
        },
    )
}

fn repository<'a>(context: &Context<'a>) -> Result<&'a Host> {
    let stage = context.stage;
    let known = ssh_files::hosts(&context.private)?;
    let Some(repository) = stage
        .hosts()
        .iter()
        .find(|host| host.is_repository() && known.contains(&host.name))
    else {
        let error = anyhow!(
            "the ssh_config of stage {} has no repository host",
            stage.name
        );
        return Err(CommandError::from(error).hint("run `hive apply`"));
    };
    Ok(repository)
}

fn build(
    context: &Context<'_>,
    builds: &[(&Service, &ImageBuild)],
    hive: &HiveWide,
    force: bool,
) -> Result<()> {
    let host = repository(context)?;
    let lock = LockFile::create(context.private.path("build-images.lock"))?;
    lock.try_lock()
        .context("another `hive build-images` is running for this stage")?;
    let ansible = super::prepare(context)?;
    images::garbage::collect_if_due(context);
    let _tunnels = crate::site::proxy::forward(context)?;
    let forced = RefCell::new(Vec::new());
    let before_push = |job: &Job| {
        forced.borrow_mut().extend(force.then(|| job.name.clone()));
        let services = builds
            .iter()
            .filter(|(Service { name, .. }, _)| built_name(name) == job.name);
        let services = services.map(|(Service { name, .. }, _)| name.clone());
        Pending::update(&context.private, |pending| pending.deploy.extend(services))
            .map_err(|error| anyhow!(error.last_cause()))
    };
    with_builder(
        context,
        host,
        &ansible,
        builds,
        hive,
        force,
        async |builder, jobs| {
            let names = builds.iter().map(|(service, _)| service.name.as_str());
            let bases = Bases::new(context, builder, names, jobs);
            let (pins, _) = bases.pins().await?;
            let built = builder.run(jobs, &pins, &before_push).await;
            if context.options.check {
                return Ok(built?);
            }
            let recorded = bases.record(&forced.take()).await;
            built?;
            recorded
        },
    )
}

/// Connects to the engine of the repository host and runs `work` on the jobs for `builds`.
fn with_builder<T>(
    context: &Context<'_>,
    repository: &Host,
    ansible: &Ansible,
    builds: &[(&Service, &ImageBuild)],
    hive: &HiveWide,
    force: bool,
    work: impl AsyncFnOnce(&Builder<'_>, &[Job]) -> Result<T>,
) -> Result<T> {
    let stage = context.stage;
    let mut jobs = Vec::new();
    for &(service, build) in builds {
        let name = built_name(&service.name);
        jobs.push(Job {
            repository: format!("{}/{name}", hive.registry),
            name,
            source: source(context, service, build)?,
            build: build.clone(),
        });
    }
    let outside = outside::of(&context.variables)?;
    let evaluate = || {
        context.folder.site.evaluate(
            stage.name,
            outside.surroundings.clone(),
            outside.injected.clone(),
        )
    };
    let logins = credentials::of(context, &evaluate(), &hive.registry)?;
    let mut environment = hive.proxies.clone();
    if let Some(proxy) = crate::site::proxy::of(context, &evaluate())? {
        environment.extend(proxy.environment(repository.private_ip, &[]));
    }
    let sockets = tempfile::tempdir()?;
    let work = async {
        let config = ssh_files::config_file(&context.private);
        let link = Link::open(&config, &repository.name, sockets.path().join("docker")).await;
        let link = link.with_context(|| format!("connecting to {}", repository.name))?;
        let builder = Builder {
            engine: Engine::new(link.docker(), logins),
            socket: link.socket(),
            ansible,
            evaluate: &evaluate,
            environment,
            hosts: stage
                .hosts()
                .iter()
                .map(|host| format!("{}:{}", host.name, host.private_ip))
                .collect(),
            force,
            check: context.options.check,
        };
        work(&builder, &jobs).await
    };
    session::run_part(work, || {
        "interrupted; unfinished images were not pushed".into()
    })
}

fn source(context: &Context<'_>, defined: &Service, build: &ImageBuild) -> Result<Source> {
    let service = &defined.name;
    let scratch = context.private.path("");
    Ok(match build.base() {
        ImageBase::Reference(reference) => Source::Reference(reference),
        ImageBase::Dockerfile(directory) => Source::Dockerfile(Box::new(super::dockerfile::pack(
            context,
            defined,
            &directory,
            &build.dockerfile,
        )?)),
        ImageBase::Packages(_) => {
            let mut spec = images::spec(service, build)
                .ok_or_else(|| Bug(format!("{service} has no package list")))?;
            // Roles run as root; the commit sets the user.
            spec.config.user = None;
            let image = images::accounts::build(context, &spec)?;
            let name = format!("hive-base/{}:latest", built_name(service));
            let id = image.id().to_string();
            let content = [(name.clone(), image)];
            let open = move || {
                let file = tempfile::tempfile_in(&scratch)?;
                oci::archive::write(&content, &file)?;
                Ok(file)
            };
            Source::Archive {
                id,
                name,
                open: Box::new(open),
            }
        }
    })
}
