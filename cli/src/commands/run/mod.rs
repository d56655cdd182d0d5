//! `hive run`: the hosts of a stage as virtual machines here.

mod waiting;

use std::process::ExitCode;

use hive_builder::bake::record::Record;
use hive_providers::qemu::stopping;
use hive_qemu::{Accelerator, Error as VmError, Lifetime, Switch, Vm};
use hive_site::{Host, Provider, Stage};

use crate::admin_key::AdminKey;
use crate::args::Global;
use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result, Usage};
use crate::machines::machine::{How, Machine};
use crate::seeds::{Machines, Seeder, logins};
use crate::site_folder::SiteFolder;
use crate::{known_swarm, output, site_status, ssh_files};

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
    /// What executes the machines: tcg (software, works everywhere) or kvm (fast, needs /dev/kvm)
    #[arg(long, env = "HIVE_ACCEL", value_name = "ACCEL", value_parser = accelerator, default_value = "tcg")]
    accel: Accelerator,
    /// Print the hosts' status as JSON
    #[arg(long)]
    json: bool,
}

fn accelerator(word: &str) -> Result<Accelerator, String> {
    match word {
        "tcg" => Ok(Accelerator::Tcg),
        "kvm" => Ok(Accelerator::Kvm),
        other => Err(format!(
            "there is no accelerator `{other}`; take tcg or kvm"
        )),
    }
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
        if stage.provider != Provider::Qemu && !self.stop {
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
        let machines: Vec<_> = hosts
            .iter()
            .map(|host| Machine {
                context: &context,
                stage,
                host,
            })
            .collect();
        self.start(&context, stage, &machines)
    }

    /// Starts a machine, unless it runs.
    fn start_one(
        &self,
        machine: &Machine<'_>,
        record: &Record,
        seeder: &Seeder<'_>,
        switch: &Switch,
    ) -> Result<Vm> {
        let name = machine.host.short_name();
        let vm = match machine.running()? {
            Some(vm) => {
                machine.started(&vm)?;
                // A switch that was started anew has none.
                switch.port(name)?;
                if vm.is_out_of_room()? {
                    vm.resume()?;
                    output::say(&format!(
                        "{name} was paused because the local disk was full; resuming"
                    ));
                } else {
                    output::say(&format!("{name} is already running"));
                }
                vm
            }
            None => {
                let how = How {
                    fresh: self.fresh,
                    accelerator: self.accel,
                };
                let vm = machine.start(record, seeder, switch, how)?;
                output::say(&format!("{name} started: {}", vm.accelerator()));
                vm
            }
        };
        let baked = &record.image.image_version;
        if let Some(made) = machine.made().filter(|m| m.image_version != *baked) {
            output::say(&format!(
                "{name} still uses image {}; the latest is {baked}. To erase its disks and boot \
                 the new image: `hive run --stop {name} && hive run --fresh {name}`",
                made.image_version
            ));
        }
        Ok(vm)
    }

    fn start(
        &self,
        context: &ContextFolder,
        stage: &Stage,
        machines: &[Machine<'_>],
    ) -> Result<ExitCode> {
        let Some(record) = Record::load(&context.images()) else {
            let none = anyhow::anyhow!("stage {} has no baked image", stage.name);
            return Err(CommandError::from(none)
                .hint(format!("build it with `hive -s {} bake`", stage.name)));
        };
        if !stage.settings.ssh_source_ips.is_empty() {
            output::warn(
                "`hive_ssh_source_ips` is set: it must include 10.0.2.2, the source address of \
                 ssh connections to local VMs",
            );
        }
        if self.fresh {
            refuse_fresh(machines, &record)?;
            begin_again(context, stage, machines.len())?;
        }
        let seeder = Seeder::open(context, stage, Machines::Here)?;
        let switch = switch(context)?;
        let mut running: Vec<(Machine<'_>, Vm)> = Vec::new();
        let mut failed = None;
        for machine in machines {
            match self.start_one(machine, &record, &seeder, &switch) {
                Ok(vm) => running.push((*machine, vm)),
                // The others start all the same, and are to be reached.
                Err(error) => {
                    let error = error.about(&format!("starting {}", machine.host.short_name()));
                    if let Some(before) = failed.replace(error) {
                        output::say(before.text().trim_end());
                    }
                }
            }
        }
        drop(switch);
        save_logins(context, stage, &seeder.admin)?;
        if let Some(failed) = failed {
            return Err(failed);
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
        let outcome = waiting::wait(context, stage, running)?;
        if site_status::missing(stage, &outcome).is_empty() {
            site_status::remember_swarm(context, stage, &outcome)?;
        }
        waiting::report(&outcome, self.json)
    }
}

/// Looks at all machines before anybody's disk is removed.
fn refuse_fresh(machines: &[Machine<'_>], record: &Record) -> Result<()> {
    for machine in machines {
        if machine.is_running() {
            let name = machine.host.short_name();
            let runs = anyhow::anyhow!("{name} is running, so --fresh cannot recreate its disks");
            return Err(
                CommandError::from(runs).hint(format!("stop it first: `hive run --stop {name}`"))
            );
        }
        machine.image(record)?;
    }
    Ok(())
}

/// With the disks of all hosts made anew, none is left that knows a swarm, and seeds that could only
/// join it would wait for ever.
fn begin_again(context: &ContextFolder, stage: &Stage, count: usize) -> Result<()> {
    match count == stage.hosts().len() && stage.provider == Provider::Qemu {
        true => known_swarm::forget(context),
        false => Ok(()),
    }
}

/// The hosts that were named, or all.
pub(super) fn chosen<'a>(stage: &'a Stage, names: &[String]) -> Result<Vec<&'a Host>> {
    if names.is_empty() {
        return Ok(stage.hosts().iter().collect());
    }
    let find = |name: &String| {
        stage.host(name).ok_or_else(|| {
            let have: Vec<_> = stage.hosts().iter().map(Host::short_name).collect();
            Usage(format!(
                "stage {} has no host `{name}`; it has {}",
                stage.name,
                have.join(", ")
            ))
            .into()
        })
    };
    names.iter().map(find).collect()
}

/// The private network, started if it does not run yet.
fn switch(context: &ContextFolder) -> Result<Switch> {
    let dir = context.switch();
    match Switch::attach(&dir) {
        Err(VmError::NotRunning { .. }) => Ok(Switch::start(&dir, Lifetime::Detached)?),
        other => Ok(other?),
    }
}

/// Writes how all machines that were ever started are reached.
fn save_logins(context: &ContextFolder, stage: &Stage, admin: &AdminKey) -> Result<()> {
    let mut logins = Vec::new();
    for host in stage.hosts() {
        logins.extend(
            Machine {
                context,
                stage,
                host,
            }
            .login()?,
        );
    }
    ssh_files::save(context, &stage.settings.admin, &admin.file, &logins)
}
