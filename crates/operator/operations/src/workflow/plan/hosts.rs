//! Compares machines, the host image, seeds and host settings.

use hive_builder::bake::record::Record;
use hive_builder::cache::Cache;
use hive_builder::fetch;
use hive_inventory::node::SwarmRole;
use hive_inventory::seed::Member;
use hive_providers::qemu::Qemu;
use hive_providers::qemu::machine::How;
use hive_providers::{Goal, Provider as _, Selection};
use hive_qemu::Accelerator;
use hive_site::{Host, Provider, Stage};
use hive_upgrade::changes;
use hive_upgrade::client::in_parallel;

use super::{Action, Change, Kind, Plan};
use crate::Phase;
use crate::baking;
use crate::error::Result;
use crate::hosts::upgrade;
use crate::provisioning::{cloud, machines};
use crate::seeds::Seeder;
use crate::site::phase_context::Context;
use crate::site_status::verdict::wanted_managers;
use crate::site_status::{self, HostStatus};
use crate::workflow::phase_inputs::Inputs;

/// The builder's reason for a step whose inputs are unchanged.
const ONLY_EVICTED: &str = "its output is no longer there";
const MAX_REASONS: usize = 8;

/// Whether `setup-hosts` has not completed since the machines were last created or started.
pub fn is_new(context: &Context<'_>) -> bool {
    let start = context.variables.text("start_phase");
    start.is_none_or(|name| Phase::named(name).is_ok_and(|phase| phase <= Phase::SetupHosts))
}

/// The names of the hosts that are not among those `known` to ssh.
fn absent<'a>(context: &Context<'a>, known: &[String]) -> Vec<&'a str> {
    let hosts = context
        .stage
        .hosts()
        .iter()
        .filter(|host| !known.contains(&host.name));
    hosts.map(|host| host.short_name()).collect()
}

/// A cloud is queried only if a host is unreachable or the inputs changed, so that daily work needs no credentials.
pub fn machines(
    plan: &mut Plan,
    context: &Context<'_>,
    statuses: &[HostStatus],
    known: &[String],
) -> Result<()> {
    let stage = context.stage;
    if !stage.provider.is_local() && machines::are_here(&context.private, stage) {
        plan.notes.push(format!(
            "the stage runs in local VMs, so its machines at {} were not compared",
            stage.provider
        ));
        return Ok(());
    }
    let absent = absent(context, known);
    let all_respond = statuses.iter().all(|host| host.status.is_some());
    let recorded = Inputs::recorded(&context.private, Phase::BuildInfra);
    let current = Inputs::current(context.global, context.folder, Phase::BuildInfra)?;
    let is_unchanged = recorded.as_ref() == Some(&current);
    let was_interrupted = context.variables.text("start_phase") == Some(Phase::BuildInfra.name());
    let mut action = if absent.is_empty() {
        Action::Update
    } else {
        Action::Create
    };
    let details = match stage.provider {
        Provider::Prepared | Provider::Kickstart if absent.is_empty() => Vec::new(),
        Provider::Prepared => {
            action = Action::Blocked;
            vec![
                format!("hive does not create prepared hosts, and has no ssh configuration for {}", absent.join(", ")),
                format!("fix: {}", hive_seeds::first_keys::advice(stage.name)),
                "new hosts are installed with `hive bake` and `hive seed`, or with `hive build-infra --takeover`, which erases them".into(),
            ]
        }
        Provider::Kickstart => vec![format!(
            "write the installer to `iso_dest`, then wait until you have installed {}",
            absent.join(", ")
        )],
        Provider::Qemu | Provider::Vagrant => {
            let how = How {
                fresh: false,
                accelerator: Accelerator::Tcg,
            };
            let qemu = Qemu {
                context: &context.private,
                stage,
                how,
            };
            let mut details = match all_respond {
                true => Vec::new(),
                false => qemu.plan(Goal::Running, &Selection::default())?.changes,
            };
            if recorded.is_some_and(|old| {
                current
                    .changed_since(&old)
                    .iter()
                    .any(|part| part == "published ports")
            }) {
                details.push("forward the published ports".into());
            }
            details
        }
        _ if all_respond && is_unchanged && !was_interrupted => Vec::new(),
        _ => match cloud::for_infrastructure(context, true, |cloud| {
            cloud.plan(Goal::Running, &Selection::default())
        }) {
            Ok(mut found) => {
                plan.notes.extend(found.warnings);
                if found.changes.is_empty() && !absent.is_empty() {
                    found.changes.push("write the ssh configuration".into());
                }
                found.changes
            }
            Err(error) if !absent.is_empty() => return Err(error),
            Err(error) => {
                let text = format!(
                    "the resources at {} were not compared: {}",
                    stage.provider,
                    error.last_cause()
                );
                match recorded {
                    Some(_) => plan.problems.push(text),
                    None => plan.notes.push(text),
                }
                return Ok(());
            }
        },
    };
    plan.facts.machines_compared = true;
    if !details.is_empty() {
        plan.changes
            .push(Change::new(action, Kind::Machine, stage.name.name()).with(details));
    }
    Ok(())
}

/// Why a bake would produce another image than the last one.
fn reasons_to_bake(context: &Context<'_>) -> Result<Vec<String>> {
    let cache = Cache::open(context.global.cache.as_deref())?;
    let reasons = |with_admin_key| -> Result<Vec<String>> {
        let mut request = baking::request(context.folder, context.stage, Vec::new())?;
        let steps = baking::plan(
            context.folder,
            context.stage,
            &mut request,
            with_admin_key,
            &cache,
        )?;
        let steps = steps.into_iter().filter(|step| step.step != fetch::STEP);
        Ok(steps
            .flat_map(|step| step.because)
            .filter(|reason| reason != ONLY_EVICTED)
            .collect())
    };
    let mut found = reasons(true)?;
    // The image may have been baked with --no-admin-key.
    if !found.is_empty() && reasons(false)?.is_empty() {
        found.clear();
    }
    if found.len() > MAX_REASONS {
        let more = found.len() - MAX_REASONS;
        found.truncate(MAX_REASONS);
        found.push(format!("and {more} more"));
    }
    Ok(found)
}

/// Compares the site with the baked image, and that with the image of each host.
pub fn image(
    plan: &mut Plan,
    context: &Context<'_>,
    statuses: &[HostStatus],
    known: &[String],
    upgrade: bool,
) -> Result<()> {
    let baked = Record::load(&context.private.images()).map(|record| record.image.image_version);
    let reasons = match baked {
        Some(_) => reasons_to_bake(context)?,
        None => vec!["it has not been baked on this machine".to_owned()],
    };
    let installs = plan.does(Action::Create, Kind::Machine) && !absent(context, known).is_empty();
    if baked.is_none() && !installs && !upgrade {
        plan.notes.push("the host image was not compared, because it has not been baked on this machine; run `hive bake`".into());
        return Ok(());
    }
    let target = baked.filter(|_| reasons.is_empty());
    if !reasons.is_empty() {
        plan.changes.push(
            Change::new(Action::Build, Kind::HostImage, context.stage.name.name()).with(reasons),
        );
    }
    for host in statuses {
        let running = host
            .status
            .as_ref()
            .and_then(|status| status.boot.as_ref())
            .map(|boot| &boot.image.image_version);
        if let Some(running) = running.filter(|running| Some(*running) != target.as_ref()) {
            let target = target.as_deref().unwrap_or("the new image");
            let detail = format!(
                "{running} → {target}; with --upgrade only. The host reboots, and its tasks stop or move"
            );
            plan.changes
                .push(Change::new(Action::Upgrade, Kind::HostImage, &host.host).with([detail]));
        }
    }
    Ok(())
}

/// Which hosts a running swarm promotes, if it gets more managers.
fn new_managers(stage: &Stage, statuses: &[HostStatus]) -> Option<String> {
    let swarms = statuses
        .iter()
        .filter_map(|host| Some((&host.host, host.status.as_ref()?.swarm.as_ref()?)));
    let count = swarms
        .clone()
        .filter_map(|(_, swarm)| swarm.managers)
        .max()?;
    let more = wanted_managers(stage)
        .checked_sub(count)
        .filter(|more| *more > 0)?;
    let is_manager = |host: &Host| {
        swarms
            .clone()
            .any(|(name, swarm)| *name == host.name && swarm.role == SwarmRole::Manager)
    };
    let candidates = stage
        .hosts()
        .iter()
        .filter(|host| host.member() == Some(Member::Manager) && !is_manager(host));
    let names = Vec::from_iter(candidates.map(Host::short_name));
    Some(match names.len() == more as usize {
        true => format!("{} become managers", names.join(", ")),
        false => format!("{more} of {} become managers", names.join(", ")),
    })
}

/// Compares seeds and settings. Returns whether hosts that are not ready are expected to become so.
pub fn setup(plan: &mut Plan, context: &Context<'_>, statuses: &[HostStatus]) -> Result<bool> {
    let stage = context.stage;
    let missing = site_status::missing(stage, statuses);
    let is_forming = plan.has(&[Kind::Machine]) || is_new(context);
    let mut details = Vec::new();
    if is_forming {
        details.push(
            "wait until all hosts are ready and form one swarm, then apply their settings"
                .to_owned(),
        );
        details.extend(new_managers(stage, statuses));
    } else if let Some(old) = Inputs::recorded(&context.private, Phase::SetupHosts) {
        let changed =
            Inputs::current(context.global, context.folder, Phase::SetupHosts)?.changed_since(&old);
        details.extend(
            changed
                .into_iter()
                .map(|part| match part.starts_with("proxy") {
                    true => format!("changed: {part}; Docker restarts on one host at a time"),
                    false => format!("changed: {part}"),
                }),
        );
    } else {
        details.push("there is no record of the settings that were last applied".into());
    }
    let has_keys = |host| Seeder::has_keys(&context.private, host);
    if is_forming || missing.is_empty() && stage.hosts().iter().all(has_keys) {
        let exposed = crate::access::keys::replaced::exposed(context)?;
        let names = Vec::from_iter(exposed.into_iter().map(Host::short_name)).join(", ");
        details.extend((!names.is_empty()).then(|| {
            format!("replace the keys of {names}, so that those on install media and in user data stop working")
        }));
    }
    if let Some((new, old)) = hive_seeds::growth::repository_move(&context.private, stage)? {
        details.push(format!(
            "! {} becomes the repository host, WITHOUT the backups, images and logs on {old}",
            new.short_name()
        ));
    }
    let mut seeded = Vec::new();
    let mut keyless = Vec::from_iter(stage.hosts());
    keyless.retain(|host| !Seeder::has_keys(&context.private, host));
    for (host, status) in statuses
        .iter()
        .filter_map(|host| stage.host(&host.host).zip(host.status.as_ref()))
    {
        if status.ready && !is_forming && !missing.is_empty() {
            plan.facts.usable_hosts.push(host.name.clone());
        }
        let layers = crate::hosts::roles::missing_layers(context, host, status);
        details.extend(
            layers
                .iter()
                .map(|layer| format!("{} lacks the {layer}", host.short_name())),
        );
        if !keyless.is_empty() {
            // Every seed lists all keys, so it cannot be computed. A new host changes it in any case.
            let is_new = |other: &&Host| {
                statuses
                    .iter()
                    .all(|s| s.host != other.name || s.status.is_none())
            };
            if keyless.iter().all(is_new) && Seeder::has_keys(&context.private, host) {
                plan.changes
                    .push(Change::new(Action::Update, Kind::Seed, &host.name).with(["peers"]));
            }
        } else if let Some((seed, _)) = upgrade::seeds::wanted(context, host)? {
            seeded.push((&host.name, seed, upgrade::observer(context, host)));
        }
    }
    upgrade::supported::require(
        context,
        seeded.iter().filter_map(|(name, ..)| stage.host(name)),
    )?;
    let mut running = Vec::new();
    for (name, new, probe) in in_parallel(seeded, |(name, new, agent)| (name, new, agent.probe())) {
        match probe.map(|probe| probe.seed) {
            Ok(old) => {
                let parts = old.as_ref().map(|old| changes::of_seed(old, &new));
                let parts = parts.unwrap_or_default();
                running.extend(old);
                if !parts.is_empty() {
                    plan.changes
                        .push(Change::new(Action::Update, Kind::Seed, name).with(parts));
                }
            }
            Err(error) => plan
                .problems
                .push(format!("the seed of {name} was not compared: {error:#}")),
        }
    }
    super::operators::compare(plan, context, &running)?;
    if !details.is_empty() {
        plan.changes
            .push(Change::new(Action::Update, Kind::HostSettings, stage.name.name()).with(details));
    }
    if !is_forming {
        plan.problems.extend(missing);
    }
    Ok(is_forming)
}
