//! build-infra: selects the stage's provider, and prints or executes its plan.

use hive_providers::qemu::Qemu;
use hive_providers::qemu::machine::How;
use hive_providers::{Goal, Selection};
use hive_site::service::model::Port;
use hive_site::{Host, Provider};

use super::{Context, not_here};
use crate::commands::bake::Bake;
use crate::commands::run;
use crate::desired::{self, Purpose};
use crate::error::{CommandError, Result, Usage};
use crate::{cloud, confirmation, output, ssh_files};

/// Runs the phase for `hive all`.
///
/// # Errors
/// The provider is not supported, or it fails.
pub fn build(context: &Context<'_>) -> Result<()> {
    build_confirmed(context, false)
}

/// Creates, stops or deletes the machines. `yes` skips the confirmation before deleting.
///
/// # Errors
/// As [`build`], or deleting was not confirmed.
pub fn build_confirmed(context: &Context<'_>, yes: bool) -> Result<()> {
    match context.stage.provider {
        Provider::Qemu => qemu(context, yes),
        Provider::Aws | Provider::Gcp => in_cloud(context, yes),
        Provider::Prepared => prepared(context),
        Provider::Kickstart => super::kickstart::build(context),
        other => Err(elsewhere(context, other)),
    }
}

fn goal(context: &Context<'_>) -> Goal {
    match (context.options.destroy, context.options.halt) {
        (true, _) => Goal::Destroyed,
        (_, true) => Goal::Halted,
        _ => Goal::Running,
    }
}

fn drive(context: &Context<'_>, provider: &dyn hive_providers::Provider, yes: bool) -> Result<()> {
    let (stage, check) = (context.stage, context.options.check);
    let hosts = Selection::new(stage, &context.options.limit);
    let plan = match goal(context) {
        Goal::Running if !check => return provider.apply(&hosts),
        Goal::Halted if !check => return provider.halt(&hosts),
        goal => provider.plan(goal, &hosts)?,
    };
    plan.warnings
        .iter()
        .for_each(|warning| output::warn(warning));
    if plan.changes.is_empty() {
        output::say("No changes.");
        return Ok(());
    }
    if check {
        return output::data(&plan.to_string());
    }
    let consequence = format!(
        "{plan}All data on the deleted hosts of {} will be lost.",
        stage.site
    );
    confirmation::ask(&consequence, stage.name.name(), yes)?;
    provider.destroy(&hosts)
}

/// The ports that services publish. Stopping and deleting work even if the services have errors.
fn published_ports(context: &Context<'_>) -> Result<Vec<Port>> {
    if goal(context) != Goal::Running {
        return Ok(Vec::new());
    }
    let services = desired::of(context, Purpose::WithoutContents)?
        .services
        .services;
    Ok(services
        .into_values()
        .flat_map(|service| service.ports)
        .collect())
}

fn in_cloud(context: &Context<'_>, yes: bool) -> Result<()> {
    let bake = || Bake::implied(context.global);
    cloud::with(
        context.folder,
        context.stage,
        &published_ports(context)?,
        &bake,
        |cloud| drive(context, cloud, yes),
    )
}

fn qemu(context: &Context<'_>, yes: bool) -> Result<()> {
    let how = How {
        fresh: false,
        accelerator: run::default_accelerator()?,
    };
    let qemu = Qemu {
        context: &context.private,
        stage: context.stage,
        how,
    };
    if goal(context) != Goal::Running || context.options.check {
        return drive(context, &qemu, yes);
    }
    let machines: Vec<_> = limited(context)?
        .into_iter()
        .map(|host| qemu.machine(host))
        .collect();
    if machines.iter().all(|machine| machine.is_running()) {
        output::say("All hosts are running.");
        return Ok(());
    }
    context.private.clone().made()?;
    drive(context, &qemu, yes)?;
    let mut running = Vec::new();
    for machine in machines {
        let directory = context.private.machine(machine.host.short_name());
        running.push((machine, hive_qemu::Vm::attach(&directory)?));
    }
    run::wait_until_ready(&context.private, context.stage, running, false).map(drop)
}

/// The hosts that `-l` names, or all.
pub(super) fn limited<'a>(context: &Context<'a>) -> Result<Vec<&'a Host>> {
    let stage = context.stage;
    if context.options.limit.is_empty() {
        return Ok(stage.hosts().iter().collect());
    }
    let names = context.options.limit.iter();
    names
        .map(|name| {
            stage.host(name).ok_or_else(|| {
                let have: Vec<_> = stage.hosts().iter().map(Host::short_name).collect();
                let text = format!(
                    "stage {} has no host `{name}`; it has {}",
                    stage.name,
                    have.join(", ")
                );
                CommandError::from(Usage(text))
            })
        })
        .collect()
}

fn prepared(context: &Context<'_>) -> Result<()> {
    let stage = context.stage;
    if context.options.destroy || context.options.halt {
        let what = format!(
            "hive does not manage the machines of stage {}: build-infra cannot stop or delete them",
            stage.name
        );
        return Err(not_here(what, "power them off manually"));
    }
    let known = ssh_files::hosts(&context.private)?;
    let missing = limited(context)?
        .into_iter()
        .filter(|host| !known.contains(&host.name));
    let missing: Vec<_> = missing.map(|host| host.name.as_str()).collect();
    if missing.is_empty() {
        output::say(&format!(
            "The machines of stage {} already exist: nothing to create.",
            stage.name
        ));
        return Ok(());
    }
    let what = format!("no ssh configuration for {}", missing.join(", "));
    Err(not_here(
        what,
        format!(
            "install them with `hive -s {0} bake` and `hive -s {0} seed`; `hive seed` also \
             writes their ssh configuration",
            stage.name
        ),
    ))
}

fn elsewhere(context: &Context<'_>, provider: Provider) -> CommandError {
    let name = context.stage.name;
    let what =
        format!("hive cannot create machines with provider {provider}, which stage {name} uses");
    let instead = format!(
        "create them from the image of `hive -s {name} bake` and the seeds of `hive -s {name} \
         seed`, then continue with `hive -s {name} all -S setup-hosts`. \
         `.hive/{name}/ssh_config` uses their private addresses; to use others, edit it and \
         remove its first line so that hive keeps your changes. `hive -s {name} run` boots the \
         same image locally"
    );
    not_here(what, instead)
}
