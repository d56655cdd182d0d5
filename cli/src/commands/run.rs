//! `hive run`: the hosts of a stage as virtual machines here.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::provisioning::infrastructure::published_ports;
use hive_operations::provisioning::machines::machine::How;
use hive_operations::provisioning::machines::{accelerator, chosen, wait_until_ready};
use hive_operations::repository::endings;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::phases::Context;
use hive_providers::qemu::{Qemu, stopping};
use hive_site::Provider;

use crate::admin_key::AdminKey;
use crate::error::{Result, Usage};
use crate::output;
use crate::seeds::logins;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The VMs keep running until `hive run --stop`. Their disks, console log \
     (serial.log) and sockets are in .hive/STAGE/run/HOST. Running hosts are not restarted. A \
     host keeps its disks; use --fresh to boot a newer image."
)]
pub struct Run {
    /// Hosts by full or short name [default: all hosts of the stage]
    #[arg(value_name = "HOST")]
    hosts: Vec<String>,
    /// Shut down the hosts; force power-off after a timeout
    #[arg(long, conflicts_with_all = ["fresh", "wait", "no_wait"])]
    stop: bool,
    /// Recreate the hosts' disks from the latest image, erasing their data
    #[arg(long)]
    fresh: bool,
    /// Wait until the hosts are ready [default]
    #[arg(long, overrides_with = "no_wait")]
    wait: bool,
    /// Start the hosts without waiting
    #[arg(long, overrides_with = "wait")]
    no_wait: bool,
    /// Accelerator: kvm, tcg (software emulation), or auto, which uses KVM if a test guest boots with it
    #[arg(long, env = "HIVE_ACCEL", value_name = "ACCEL", default_value = "auto")]
    accel: String,
    /// Print the hosts' status as JSON
    #[arg(long)]
    json: bool,
}

impl Run {
    /// Starts or stops.
    ///
    /// # Errors
    /// Nothing is baked, QEMU is missing or refuses, or a host does not become ready.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let hosts = chosen(stage, &self.hosts)?;
        if !stage.provider.is_local() && !self.stop {
            output::say(&format!(
                "Stage {} uses provider {}. Its image runs locally in QEMU; nothing at {} is \
                 changed. Commands for this stage use the local VMs until `hive run --stop`.",
                stage.name, stage.provider, stage.provider
            ));
        }
        let context = folder.context().made()?;
        if self.stop {
            let stopped = stopping::stop(&context, &hosts, self.hosts.is_empty())?;
            if let Some(admin) = AdminKey::find(&context)? {
                logins::save(&context, stage, &admin)?;
            }
            return Ok(stopped);
        }
        if self.fresh && stage.provider.is_local() {
            let site = Context::outside_phase(global, &folder)?;
            if let Some(loss) = endings::of_erasing(&site, &self.hosts) {
                output::say(&loss);
            }
        }
        let how = How {
            fresh: self.fresh,
            accelerator: accelerator(&self.accel).map_err(Usage)?,
        };
        let context = &context;
        let published = (stage.provider == Provider::Vagrant)
            .then(|| published_ports(&Context::outside_phase(global, &folder)?));
        let qemu = Qemu {
            context,
            stage,
            how,
        };
        let running = qemu.start(&hosts)?;
        match published {
            Some(Ok(ports)) => running
                .iter()
                .try_for_each(|(machine, vm)| qemu.expose(machine.host, vm, &ports))?,
            Some(Err(error)) => output::warn(&format!(
                "published ports are not forwarded:\n{}",
                error.text().trim_end()
            )),
            None => {}
        }
        if self.no_wait {
            let names: String = running
                .iter()
                .map(|(m, _)| format!("{}\n", m.host.name))
                .collect();
            if self.json {
                output::json(
                    "started",
                    &running
                        .iter()
                        .map(|(m, _)| &m.host.name)
                        .collect::<Vec<_>>(),
                )?;
            } else {
                output::data(&names)?;
            }
            return Ok(ExitCode::SUCCESS);
        }
        wait_until_ready(context, stage, running, self.json)
    }
}
