//! One file per command; [`run`] leads to it.

pub mod addons;
pub mod alerts;
pub mod all;
pub mod apply;
pub mod backup;
pub mod bake;
pub mod build_images;
pub mod build_infra;
pub mod build_networks;
pub mod build_volumes;
pub mod bundle;
pub mod cache;
pub mod check;
pub mod completion;
pub mod cp;
pub mod decisions;
pub mod deploy_services;
pub mod doctor;
pub mod doctor_cloud;
mod doctor_local;
pub mod doctor_network;
pub mod exec;
pub mod fault;
pub mod flash;
pub mod images;
pub mod init;
pub mod initialize_services;
pub mod install_collection;
pub mod inventory;
pub mod keys;
pub mod listing;
pub mod lock;
pub mod logs;
pub mod manual;
pub mod plan;
pub mod proxy;
pub mod ps;
pub mod publish;
pub mod rebalance;
pub mod reboot;
pub mod retire;
pub mod rollback;
pub mod run;
pub mod schema;
pub mod secret;
pub mod seed;
pub mod setup_hosts;
pub mod ssh;
pub mod stack;
pub mod status;
pub mod support;
pub mod test;
pub mod ui;
pub mod upgrade;
pub mod variables;
pub mod verify;
pub mod vips;
mod volume_changes;
pub mod volumes;

use std::process::ExitCode;

use hive_operations::phase_options;

use crate::command_line::{Args, Command};
use crate::error::Result;
use crate::{output, reference};

/// Does what the command line says.
///
/// # Errors
/// Whatever goes wrong, for [`crate::error`] to tell.
pub fn run(args: Args) -> Result<ExitCode> {
    let Args { global, command } = args;
    if global.playbooks_dir.is_some() {
        output::warn("-P has no effect: hive has no playbooks");
    }
    match command {
        Command::Init(init) => init.run(&global),
        Command::Check(check) => check.run(&global),
        Command::Plan(plan) => plan.run(&global),
        Command::Apply(apply) => apply.run(&global),
        Command::Secret(secret) => secret.run(&global),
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
        Command::Rollback(rollback) => rollback.run(&global),
        Command::InitializeServices(services) => services.run(&global),
        Command::InstallCollection(install) => install.run(&global),
        Command::Found(found) => found.run(&global),
        Command::Recover(recover) => recover.run(&global),
        Command::Rejoin(rejoin) => rejoin.run(&global),
        Command::Images(images) => images.run(&global),
        Command::Bundle(bundle) => bundle.run(&global),
        Command::Ps(ps) => ps.run(&global),
        Command::Logs(logs) => logs.run(&global),
        Command::Alerts(alerts) => alerts.run(&global),
        Command::Backup(backup) => backup.run(&global),
        Command::Exec(exec) => exec.run(&global),
        Command::Cp(cp) => cp.run(&global),
        Command::Rebalance(rebalance) => rebalance.run(&global),
        Command::Stack(stack) => stack.run(&global),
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
