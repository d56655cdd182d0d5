//! The `build-volumes` phase: volumes of Docker's drivers on every host, and mirrored ones through the swarm's records.

pub(crate) mod nfs;
mod removal;
mod snapshot_records;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::anyhow;
use hive_deploy::apply::Inputs;
use hive_deploy::desired::VolumeSource;
use hive_deploy::plan::{self, Action, Images, Plan, Request};
use hive_storage::relocate::Convergence;
use hive_volumes::plan::Line;
use hive_volumes::sets::moves::Step;
use serde_json::Value;

use crate::error::{CommandError, Result, Usage};
use crate::output;
use crate::site::pending::Pending;
use crate::site::phase_context::Context;
use crate::storage::mirrored::sets::{self, Inventory, Sets, WhenBlocked};
use crate::storage::mirrored::waiting::Waiting;
use crate::storage::mirrored::{build as mirrored, plan_text as mirrored_text, wanted as files};
use crate::swarm::cluster::{Cluster, session};
use crate::swarm::confirmation;
use crate::workloads::deployment::account::{Account, State};
use crate::workloads::deployment::connected::Connected;
use crate::workloads::deployment::reveal::Reveal;
use crate::workloads::deployment::{carrying_out, missing, plan_text};
use crate::workloads::desired::{self, Purpose, Wanted};

/// Options of the phase, besides those in its context.
#[derive(Debug, Default)]
pub struct How {
    /// The hosts whose replicas are given up.
    pub lost: Vec<String>,
    /// Whether and how long to wait for the hosts.
    pub waiting: Waiting,
    /// Print the plan as JSON.
    pub json: bool,
    /// Do not ask for confirmation.
    pub yes: bool,
}

/// Runs the phase with the default options.
pub fn phase(context: &Context<'_>) -> Result<()> {
    build(context, &How::default())
}

/// Creates or removes the volumes.
///
/// # Errors
/// The inventory is invalid, the plan has conflicts, or a host has not applied its part.
pub fn build(context: &Context<'_>, how: &How) -> Result<()> {
    let options = &context.options;
    let purpose = match options.check || options.destroy {
        true => Purpose::WithoutContents,
        false => Purpose::Numbers,
    };
    let mut wanted = desired::of(context, purpose)?;
    let shares = nfs::resolve(context, &mut wanted)?;
    let account = Account::default();
    if options.destroy {
        let work = async {
            let cluster = Cluster::connect(&context.private, context.stage).await?;
            let connected = Connected::to_all(&cluster, "skipping its volumes").await;
            removal::remove(context, connected, &wanted, &shares, how, &account).await
        };
        for share in session::run_part(work, || account.words())? {
            share.delete(context)?;
            output::say(&format!("  data of volume {} deleted", share.volume));
        }
        return Ok(());
    }
    let inventory = Inventory::of(&wanted);
    if let Some(only) = desired::limited(context, "volume", wanted.services.volumes.keys())? {
        wanted.limit_volumes(|name| only.contains(name));
    }
    if wanted.services.volumes.is_empty() {
        output::say_detail("No volumes to create: nothing to do.");
        return match how.json {
            true => output::json("plan", &as_json(&Plan::default(), &[], &[])?),
            false => Ok(()),
        };
    }
    if !options.check {
        shares.iter().try_for_each(|share| share.create(context))?;
    }
    let work = async {
        if !how.lost.is_empty() {
            mirrored::accept_survivors(context, &wanted, &how.lost, how.yes).await?;
        }
        let cluster = Cluster::connect(&context.private, context.stage).await?;
        let connected = Connected::to_all(&cluster, "skipping its volumes").await;
        make(context, connected, &wanted, &inventory, how, &account).await
    };
    session::run_part(work, || account.words())
}

async fn make(
    context: &Context<'_>,
    mut connected: Connected<'_>,
    wanted: &Wanted,
    inventory: &Inventory,
    how: &How,
    account: &Account,
) -> Result<()> {
    let actual = connected.actual(true).await?;
    let (images, request) = (Images::default(), Request::volumes());
    let mut plan = plan::plan(&wanted.desired, &actual, &images, &request)
        .map_err(|error| Usage(error.to_string()))?;
    // Whoever made them: what is there needs nobody to make it.
    for step in &mut plan.steps {
        let mut hosts = actual.volumes.values();
        if step.action == Action::Elsewhere && hosts.all(|has| has.contains_key(&step.name)) {
            step.action = Action::Unchanged;
        }
    }
    let sets = Sets::read(&mut connected, &inventory.services).await?;
    let known = (&sets, &inventory.volumes[..]);
    let mut mirrored =
        mirrored::Mirrored::plan_sets(context, &mut connected, &actual, wanted, &how.lost, known)
            .await?;
    let is_selected = |name: &String| wanted.services.volumes.contains_key(name);
    // The replicas of lost hosts move with the records.
    let misplaced = sets.misplaced(|name| is_selected(name) && how.lost.is_empty());
    show(
        &plan,
        &mirrored,
        &sets::preview(context, &misplaced).await?,
        how,
    )?;
    carrying_out::refuse_blocked(&plan)?;
    if context.options.check {
        return missing_shares(wanted, &actual);
    }
    if !how.lost.is_empty() && !mirrored.plan.to_string().is_empty() {
        let stage = context.stage.name.to_string();
        let what = format!(
            "Data stored only on {} will be lost.",
            how.lost.join(" and ")
        );
        let yes = how.yes;
        confirmation::ask_async(context.global, &what, &stage, yes).await?;
    }
    let inputs = Inputs {
        desired: &wanted.desired,
        images: &images,
        request: &request,
        credentials: &BTreeMap::new(),
        hosts: &connected.engines,
    };
    let done = &mut Vec::new();
    carrying_out::carry_out(
        context.global,
        &mut connected.swarm,
        &plan,
        &inputs,
        account,
        done,
    )
    .await?;
    let has_mirrored = !files::volumes(&wanted.services).is_empty();
    if has_mirrored {
        // Sets that an edit joins get one primary only once they have a common host.
        let mut policy = inventory.policy(context, &sets);
        if !misplaced.is_empty() {
            policy.shared.clone_from(&sets.cluster.policy.shared);
        }
        mirrored::store_policy(&mut connected, &policy).await?;
    }
    let lines = mirrored.plan.lines.iter();
    let created = lines.filter(|it| matches!(it.action, hive_volumes::plan::Action::Create(_)));
    Pending::update(&context.private, |pending| {
        (pending.unused_volumes).extend(created.map(|it| it.name.as_str().to_owned()));
    })?;
    mirrored
        .write(context.global, &mut connected, account)
        .await?;
    missing_shares(wanted, &actual)?;
    if how.waiting.detach {
        if mirrored.is_awaited() {
            output::say("not waiting; `hive volumes` shows progress");
        }
    } else {
        account.is(State::Settling(Vec::new()));
        mirrored
            .wait(&mut connected, how.waiting.timeout, account)
            .await?;
    }
    if has_mirrored {
        let timeout = (!how.waiting.detach).then(|| Duration::from_secs(how.waiting.timeout));
        let sets = Sets::read(&mut connected, &inventory.services).await?;
        let left = sets::converge(
            context,
            &sets.misplaced(is_selected),
            timeout,
            WhenBlocked::Return,
        )
        .await?;
        if timeout.is_some() || left.is_empty() {
            mirrored::store_policy(&mut connected, &inventory.policy(context, &sets)).await?;
        }
        for line in left {
            output::warn(&format!(
                "{line}; `hive apply` makes the remaining moves after deploying the services"
            ));
        }
    }
    let is_excused = |host: &hive_site::Host| {
        let is_lost = |name: &String| context.stage.host(name) == Some(host);
        connected.engines.contains_key(host.short_name()) || how.lost.iter().any(is_lost)
    };
    let mut nodes = context.stage.hosts().iter().filter(|host| host.is_hive());
    if !connected.is_whole() && (how.lost.is_empty() || !nodes.all(is_excused)) {
        let error = anyhow!("volumes were not created on the unreachable hosts listed above");
        return Err(CommandError::from(error).hint("run this again when they are back"));
    }
    Ok(())
}

fn show(plan: &Plan, mirrored: &mirrored::Mirrored, moves: &Convergence, how: &How) -> Result<()> {
    if how.json {
        return output::json("plan", &as_json(plan, &mirrored.plan.lines, &moves.steps)?);
    }
    let mut text = plan_text::text(plan);
    text.push_str(&mirrored_text::text(&mirrored.plan, plan.is_empty()));
    text.push_str(&mirrored_text::moves_text(moves));
    text.push_str(&mirrored_text::leftovers_text(&mirrored.leftovers));
    output::data_detail(&text)
}

fn as_json(plan: &Plan, mirrored: &[Line], moves: &[Step]) -> Result<Value> {
    let mut value = serde_json::to_value(Reveal::default().plan(plan))?;
    value["mirrored"] = mirrored_text::value(mirrored);
    value["moves"] = serde_json::to_value(moves)?;
    Ok(value)
}

/// Fails if an `nfs` volume is missing and the stage has no server for it.
fn missing_shares(wanted: &Wanted, actual: &hive_deploy::actual::Actual) -> Result<()> {
    let names = wanted
        .desired
        .volumes
        .iter()
        .filter(|volume| volume.source == VolumeSource::Elsewhere);
    let absent = names.filter_map(|volume| missing::absent(&volume.name, &wanted.services, actual));
    let absent: Vec<String> = absent.collect();
    if absent.is_empty() {
        return Ok(());
    }
    let error =
        anyhow!(absent.join("\n")).context("this command cannot create some of the volumes");
    Err(CommandError::from(error).hint(
        "on aws, azure and gcp, `hive build-infra` creates the file server; elsewhere set `hive_nfs_server` to SERVER:/EXPORT, or use mirrored volumes (`drbd`) instead",
    ))
}
