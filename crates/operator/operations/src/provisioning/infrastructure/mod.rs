//! build-infra: selects the stage's provider, and prints or executes its plan.

mod kickstart;
pub mod takeover;

use hive_builder::bake::record::Record;
use hive_providers::qemu::Qemu;
use hive_providers::qemu::machine::How;
use hive_providers::{Goal, Selection};
use hive_site::service::model::Port;
use hive_site::{Host, Provider};

use crate::error::Result;
use crate::provisioning::{cloud, machines};
use crate::repository::endings;
use crate::site::phase_context::{Context, not_here};
use crate::swarm::confirmation;
use crate::workloads::desired;
use crate::{baking, known_swarm, output, ssh_files};

/// Runs the phase for `hive all`.
pub fn build(context: &Context<'_>) -> Result<()> {
    build_confirmed(context, false)
}

/// Creates, stops or deletes the machines. `yes` skips the confirmation before deleting.
pub fn build_confirmed(context: &Context<'_>, yes: bool) -> Result<()> {
    if goal(context) == Goal::Running {
        crate::workloads::roles::preflight::warn(context)?;
    }
    match context.stage.provider {
        Provider::Qemu | Provider::Vagrant => qemu(context, yes),
        Provider::Aws | Provider::Gcp | Provider::Azure | Provider::Openstack => {
            cloud::for_infrastructure(context, goal(context) == Goal::Running, |cloud| {
                drive(context, cloud, yes)
            })
        }
        Provider::Prepared => prepared(context),
        Provider::Kickstart => kickstart::build(context, yes),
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
    let backups = match goal(context) {
        Goal::Destroyed => endings::of_erasing(context, &context.options.limit),
        _ => None,
    };
    let backups = backups.map(|line| line + "\n").unwrap_or_default();
    if check {
        return output::data(&format!("{plan}{backups}"));
    }
    let consequence = format!(
        "{plan}{backups}All data on the deleted hosts of {} will be lost.",
        stage.site
    );
    confirmation::ask(context.global, &consequence, stage.name.name(), yes)?;
    provider.destroy(&hosts)
}

/// The ports that services publish.
pub fn published_ports(context: &Context<'_>) -> Result<Vec<Port>> {
    let services = desired::for_infrastructure(context)?.services;
    Ok(services
        .into_values()
        .flat_map(|service| service.ports)
        .collect())
}

fn qemu(context: &Context<'_>, yes: bool) -> Result<()> {
    let is_vagrant = context.stage.provider == Provider::Vagrant;
    if is_vagrant {
        output::say(
            "This vagrant stage runs on the built-in QEMU provider. Vagrant and its machines are not used.",
        );
    }
    let how = How {
        fresh: false,
        accelerator: machines::default_accelerator()?,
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
    let published = is_vagrant.then(|| published_ports(context)).transpose()?;
    let were_running = machines.iter().all(|machine| machine.is_running());
    // A new host cannot join until `setup-hosts` has given the running ones its keys.
    let adds_hosts = machines.iter().any(|machine| machine.made().is_none())
        && machines.iter().any(|machine| machine.made().is_some())
        && known_swarm::load(&context.private)?.is_some();
    if !were_running {
        if is_vagrant && Record::load(&context.private.images()).is_none() {
            baking::implied(context.global)?;
        }
        context.private.clone().made()?;
        drive(context, &qemu, yes)?;
    }
    for machine in &machines {
        if let Some(published) = &published
            && let Some(vm) = machine.running()?
        {
            qemu.expose(machine.host, &vm, published)?;
        }
    }
    if were_running {
        output::say("All hosts are running.");
        return Ok(());
    }
    if adds_hosts {
        output::say("The new hosts join the swarm in `hive setup-hosts`.");
        return Ok(());
    }
    let mut running = Vec::new();
    for machine in machines {
        let directory = context.private.machine(machine.host.short_name());
        running.push((machine, hive_qemu::Vm::attach(&directory)?));
    }
    machines::wait_until_ready(&context.private, context.stage, running, false).map(drop)
}

/// The hosts that `-l` names, or all.
fn limited<'a>(context: &Context<'a>) -> Result<Vec<&'a Host>> {
    machines::chosen(context.stage, &context.options.limit)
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
            "{1}. If the hosts are new, install them with `hive -s {0} bake` and `hive -s {0} seed`; `hive seed` also \
             writes their ssh configuration. To replace a running Linux system over ssh, use \
             `hive -s {0} build-infra --takeover`, which erases it",
            stage.name,
            hive_seeds::first_keys::advice(stage.name)
        ),
    ))
}
