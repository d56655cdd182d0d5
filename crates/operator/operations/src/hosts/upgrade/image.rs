//! Installs the baked image on running hosts, or returns to their previous one.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, anyhow, ensure};
use bollard::query_parameters::ListServicesOptions;
use hive_builder::bake::Format;
use hive_builder::bake::record::Record;
use hive_builder::cache::sha256_file;
use hive_inventory::architecture::Architecture;
use hive_upgrade::agent::check_signer;
use hive_upgrade::changes::{self, Contents};
use hive_upgrade::client::in_parallel;
use hive_upgrade::image::Image;
use hive_upgrade::protocol::{NextImage, Request};
use hive_upgrade::rollout::rollback_images;

use super::rollout::{Options, Rollout};
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::output;
use crate::site::phase_context::Context;
use crate::site::site_folder::SiteFolder;
use crate::site_keys::SiteKeys;
use crate::swarm::manager::Manager;
use crate::workloads::deployment::closed_ports;

/// Seconds that a new image gets to rejoin the swarm.
pub const BOOT_TIMEOUT: u64 = 600;

/// Upgrades all hosts with the default timeouts, without asking.
pub fn install_everywhere(global: &Global) -> Result<()> {
    run(global, &Options::confirmed(), false, BOOT_TIMEOUT)
}

/// Upgrades or rolls back the selected hosts.
pub fn run(global: &Global, options: &Options, is_rollback: bool, boot_timeout: u64) -> Result<()> {
    run_with(global, options, is_rollback, boot_timeout, false)
}

/// Like [`run`]. Only with `allow_docker_upgrade` may the baked image change Docker's major version.
pub fn run_with(
    global: &Global,
    options: &Options,
    is_rollback: bool,
    boot_timeout: u64,
    allow_docker_upgrade: bool,
) -> Result<()> {
    let folder = SiteFolder::open(global)?;
    let architecture = folder.stage(global)?.image.architecture;
    let baked = (!is_rollback)
        .then(|| baked(&folder.context().images(), architecture))
        .transpose()?;
    let mut rollout = Rollout::open(global, &folder, options)?;
    let previous = rollback_images(&rollout.seen, &rollout.selected, rollout.is_limited());
    for name in rollout.selected.clone() {
        let version = match &baked {
            Some((image, _)) => Some(image.manifest.image.image_version.clone()),
            None => previous.get(&name).cloned(),
        };
        let Some(version) = version else {
            let Some(state) = rollout.seen.host(&name) else {
                let error = anyhow!("{name} is restarting or unreachable, so its image is unknown");
                return Err(CommandError::from(error).hint(
                        "run the command again when it is back; a host whose new image fails returns by itself",
                    ));
            };
            output::say(&match state.selection.previous {
                Some(_) => format!("{name} does not run the newest image and is left as it is"),
                None => format!("{name} has no previous image"),
            });
            continue;
        };
        let image = NextImage {
            version,
            timeout: boot_timeout,
            is_rollback,
        };
        rollout.add(&name, rollout.boot_id(&name), Some(image));
    }
    if rollout.is_empty() {
        let (image, _) = baked.context(
            "there is nothing to roll back; bake the image you want and run `hive upgrade`",
        )?;
        let version = &image.manifest.image.image_version;
        output::say(&format!(
            "The hosts already run image {version}; `hive bake` builds a new one from the inventory."
        ));
        return Ok(());
    }
    if let Some((image, contents)) = &baked {
        require_port_decisions(&rollout.context)?;
        let docker = review(&mut rollout, image, contents)?;
        if let Some(change) = docker.filter(|_| !allow_docker_upgrade) {
            let stage = rollout.context.stage.name;
            let advice = format!(
                "back up the stage, then run `hive -s {stage} upgrade --allow-docker-upgrade`, with -l for one host first"
            );
            if !options.is_plan() {
                let error = anyhow!("{change}, which --yes does not confirm; no host was upgraded");
                return Err(CommandError::from(error).hint(advice));
            }
            output::say(&format!("This upgrade needs a flag: {advice}."));
        }
    }
    if rollout.confirm(if is_rollback { "rollback" } else { "upgrade" })? {
        if let Some((image, _)) = &baked {
            stage(&mut rollout, image)?;
        }
        rollout.run(boot_timeout)?;
    }
    Ok(())
}

/// The new image must not close a port of a running service by default. That may be one of a stack that was deployed by hand.
fn require_port_decisions(context: &Context<'_>) -> Result<()> {
    if !context.stage.has_default_ports() {
        return Ok(());
    }
    let services = Manager::new(&context.private, context.stage)?.block_on(async |link| {
        let services = link
            .docker()
            .list_services(None::<ListServicesOptions>)
            .await;
        Ok(services.context("listing the services")?)
    })?;
    let specs = services.iter().flat_map(|service| &service.spec);
    closed_ports::require_decision(specs, context.stage)
}

fn baked(directory: &Path, architecture: Architecture) -> anyhow::Result<(Image, Contents)> {
    const MISSING: &str = "the stage has no image; run `hive bake`";
    let record = Record::load(directory).context(MISSING)?;
    record.check_architecture(architecture)?;
    let raw = record
        .files
        .into_iter()
        .find(|file| file.format == Format::Raw)
        .context(MISSING)?;
    let image = Image::open(&raw.path)?;
    ensure!(
        sha256_file(&raw.path)? == (raw.sha256, raw.size),
        "{} was truncated or modified after it was baked; delete it and run `hive bake`",
        raw.path.display()
    );
    let list = directory.join("packages.txt");
    let list = fs::read_to_string(&list).with_context(|| format!("reading {}", list.display()))?;
    let packages = list.lines().filter_map(|line| line.split_once(' '));
    let contents = Contents {
        packages: packages
            .map(|(name, version)| (name.into(), version.into()))
            .collect(),
        settings: image.description.settings.clone(),
    };
    Ok((image, contents))
}

/// The hosts that need the image. One that an earlier run has restarted is past that.
fn receivers(rollout: &Rollout<'_>) -> Vec<String> {
    let targets = rollout.goal.targets.iter().filter(|(name, target)| {
        rollout
            .seen
            .host(name)
            .zip(target.image.as_ref())
            .is_some_and(|(state, image)| {
                state.image != image.version
                    && !state.is_restarting
                    && (state.is_accepted() || state.boot_id == target.boot_id)
            })
    });
    targets.map(|(name, _)| name.clone()).collect()
}

/// Shows the changes, and refuses those that a host cannot take. Returns any change of Docker's major version.
fn review(rollout: &mut Rollout<'_>, image: &Image, new: &Contents) -> Result<Option<String>> {
    let (mut shown, mut docker) = (BTreeSet::new(), None);
    for name in receivers(rollout) {
        let Some(state) = rollout.seen.host(&name) else {
            continue;
        };
        let old: Contents = rollout.fleet.call(&name, &Request::Contents)?;
        changes::check_architecture(old.architecture(), image.manifest.image.architecture())
            .context(name.clone())?;
        check_signer(state, &old.settings, &new.settings).context(name)?;
        let drbd = state
            .status
            .as_ref()
            .and_then(|status| status.drbd.as_deref())
            .unwrap_or_default();
        let has_volumes = state
            .status
            .iter()
            .flat_map(|status| &status.volumes)
            .any(|report| !report.volumes.is_empty());
        let next = &image.manifest.image.drbd;
        if has_volumes && !drbd.is_empty() && drbd.split('.').next() != next.split('.').next() {
            return Err(anyhow!("the stage's volumes use DRBD {drbd} and cannot move to {next} in place; restore `drbd.module` and bake again").into());
        }
        if shown.insert(&state.image) {
            if let Some((from, to)) = changes::docker_major(&old, new) {
                let change = docker.insert(format!("Docker changes from version {from} to {to}"));
                output::warn(&format!(
                    "{change}. It does not support downgrading its data, so a rollback may fail"
                ));
            }
            if let Some(warning) = changes::secure_boot_warning(&old, new) {
                output::warn(&warning);
            }
            let mut lines = changes::of_image(&old, new);
            if lines.is_empty() {
                lines.push(
                    "no packages or settings; only hive's own files or the image addon".into(),
                );
            }
            output::data(&format!(
                "Changes from image {}:\n  {}\n",
                state.image,
                lines.join("\n  ")
            ))?;
        }
    }
    Ok(docker)
}

fn stage(rollout: &mut Rollout<'_>, image: &Image) -> Result<()> {
    let context = &rollout.context;
    let manifest = image
        .manifest
        .sign(&SiteKeys::find_or_make(&context.private, &context.stage.site)?.seed)?;
    let names = receivers(rollout);
    let hosts = rollout
        .fleet
        .hosts
        .iter_mut()
        .filter(|(name, _)| names.contains(name));
    let results = in_parallel(hosts, |(name, host)| {
        output::say(&format!("{name}: staging the image"));
        let sent = host
            .stage(image, &manifest)
            .with_context(|| format!("staging the image on {name}"))?;
        output::say(&format!(
            "{name}: staged; sent {} of {}",
            output::size(sent),
            output::size(image.bytes())
        ));
        anyhow::Ok(())
    });
    Ok(results.into_iter().collect::<anyhow::Result<()>>()?)
}
