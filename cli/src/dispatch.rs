//! Calls the command that the command line names.

use std::process::ExitCode;

use hive_operations::access::guard::Guard;
use hive_operations::invocation::args::Global;
use hive_ssh::sharing::SharedConnections;

use crate::command_line::{Args, Command};
use crate::commands::proxy;
use crate::error::Result;
use crate::policy::Subcommand;
use crate::{output, reference};

/// Runs the command.
pub fn run(args: Args, subcommand: &Subcommand) -> Result<ExitCode> {
    let Args {
        global,
        guard,
        command,
    } = args;
    if global.playbooks_dir.is_some() {
        output::warn("-P has no effect: hive has no playbooks");
    }
    let (need, effect) = subcommand.policy(&command);
    // If this fails, each session logs in by itself.
    let _connections = subcommand
        .shares_connections(&command)
        .then(SharedConnections::start);
    let guard = Guard {
        global: &global,
        options: &guard,
        command: &subcommand.name,
        effect,
        need,
        phase_options: subcommand.phase_options(),
    };
    guard.run(|global| call(command, global.clone(), guard.options.lock_timeout))
}

fn call(command: Command, global: Global, lock_timeout: u64) -> Result<ExitCode> {
    match command {
        Command::Init(init) => init.run(&global),
        Command::Check(check) => check.run(&global),
        Command::Plan(plan) => plan.run(&global),
        Command::Apply(apply) => apply.run(&global),
        Command::History(history) => history.run(&global),
        Command::Secret(secret) => secret.run(&global),
        Command::Audit(audit) => audit.run(&global),
        Command::Lock(lock) => lock.run(&global),
        Command::Bake(bake) => bake.run(&global),
        Command::Seed(seed) => seed.run(&global),
        Command::Flash(flash) => flash.run(&global),
        Command::Run(run) => run.run(&global),
        Command::Publish(publish) => publish.run(&global),
        Command::Ssh(ssh) => ssh.run(&global),
        Command::Status(status) => status.run(&global),
        Command::Upgrade(upgrade) => upgrade.run(&global),
        Command::Keys(keys) => keys.run(&global),
        Command::Support(support) => support.run(&global),
        Command::Reboot(reboot) => reboot.run(&global),
        Command::Retire(retire) => retire.run(&global),
        Command::Caddyfile(caddyfile) => caddyfile.run(&global),
        Command::Vips(vips) => vips.run(&global),
        Command::Addons(addons) => addons.run(&global),
        Command::Proxy => proxy::run(&global),
        Command::Volumes(volumes) => volumes.run(&global),
        Command::Doctor(doctor) => doctor.run(&global),
        Command::All(all) => all.run(&global),
        Command::BuildInfra(infra) => infra.run(&global),
        Command::SetupHosts(setup) => setup.run(&global),
        Command::BuildImages(images) => images.run(&global),
        Command::BuildVolumes(volumes) => volumes.run(&global),
        Command::BuildNetworks(networks) => networks.run(&global),
        Command::DeployServices(services) => services.run(&global),
        Command::Deploy(deploy) => deploy.run(&global, lock_timeout),
        Command::Operators(operators) => operators.run(&global),
        Command::Rollback(rollback) => rollback.run(&global),
        Command::InitializeServices(services) => services.run(&global),
        Command::InstallCollection(install) => install.run(&global),
        Command::Found(found) => found.run(&global),
        Command::Recover(recover) => recover.run(&global),
        Command::Rejoin(rejoin) => rejoin.run(&global),
        Command::Images(images) => images.run(&global),
        Command::Bundle(bundle) => bundle.run(&global),
        Command::Ps(ps) => ps.run(&global),
        Command::Top(top) => top.run(&global),
        Command::Logs(logs) => logs.run(&global),
        Command::Alerts(alerts) => alerts.run(&global),
        Command::Backup(backup) => backup.run(&global),
        Command::Exec(exec) => exec.run(&global),
        Command::Job(job) => job.run(&global),
        Command::Forward(forward) => forward.run(&global),
        Command::Cp(cp) => cp.run(&global),
        Command::Rebalance(rebalance) => rebalance.run(&global),
        Command::Stack(stack) => stack.run(&global),
        Command::Docker(docker) => docker.run(&global),
        Command::Ui(ui) => ui.run(&global),
        Command::Test(test) => test.run(&global),
        Command::Fault(fault) => fault.run(&global),
        Command::Set(set) => set.run(&global),
        Command::Get(get) => get.run(&global),
        Command::Unset(unset) => unset.run(&global),
        Command::List(list) => list.run(&global),
        Command::Inventory(inventory) => inventory.run(&global),
        Command::Schema(schema) => schema.run(),
        Command::ListHosts(listing) => listing.hosts(&global),
        Command::ListServices(listing) => listing.services(&global),
        Command::ListVolumes(listing) => listing.volumes(&global),
        Command::Cache(cache) => cache.run(&global),
        Command::Completion(completion) => completion.run(),
        Command::Manual(manual) => manual.run(<Args as clap::CommandFactory>::command()),
        Command::Reference => output::data(&reference::markdown()).map(|()| ExitCode::SUCCESS),
    }
}
