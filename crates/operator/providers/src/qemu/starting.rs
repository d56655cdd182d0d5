//! Starting machines.

use anyhow::anyhow;
use hive_builder::bake::record::Record;
use hive_qemu::{Error as VmError, Lifetime, Switch, Vm};
use hive_seeds::known_swarm;
use hive_site::{Host, Provider};

use super::Qemu;
use super::machine::Machine;
use crate::error::{CommandError, Result};
use crate::output;
use crate::seeds::{Machines, Seeder};

impl<'a> Qemu<'a> {
    /// Starts the hosts that are not running and writes `ssh_config`. Returns the machines of all `hosts`.
    ///
    /// # Errors
    /// Nothing is baked, or a machine does not start. The others are started regardless.
    pub fn start(&self, hosts: &[&'a Host]) -> Result<Vec<(Machine<'a>, Vm)>> {
        let (context, stage) = (self.context, self.stage);
        let machines: Vec<_> = hosts.iter().map(|host| self.machine(host)).collect();
        let Some(record) = Record::load(&context.images()) else {
            let none = anyhow!("stage {} has no baked image", stage.name);
            return Err(CommandError::from(none)
                .hint(format!("build it with `hive -s {} bake`", stage.name)));
        };
        if !stage.settings.ssh_source_ips.is_empty() {
            output::warn(
                "`hive_ssh_source_ips` must include 10.0.2.2, the address of this computer as the VMs see it",
            );
        }
        let architecture = stage.image.architecture;
        if self.how.accelerator.for_guest(architecture) != self.how.accelerator {
            output::say(&format!(
                "KVM cannot run {architecture} hosts on this machine, so they are emulated."
            ));
        }
        if self.how.fresh {
            check_fresh(&machines, &record)?;
            // No host that knows the swarm remains, and seeds that name it could only wait for it.
            if machines.len() == stage.hosts().len() && stage.provider == Provider::Qemu {
                known_swarm::forget(context)?;
            }
        }
        self.choose_clock(hosts)?;
        let seeder = Seeder::open(context, stage, Machines::Here)?;
        let switch = match Switch::attach(&context.switch()) {
            Err(VmError::NotRunning { .. }) => {
                Switch::start(&context.switch(), Lifetime::Detached)?
            }
            other => other?,
        };
        if let Err(error) = self.connect_bridge(&switch) {
            if crate::machines::running(context).is_empty() {
                switch.stop()?;
            }
            return Err(error);
        }
        let (mut running, mut failed) = (Vec::new(), None);
        for machine in machines {
            match self.start_one(&machine, &record, &seeder, &switch) {
                Ok(vm) => running.push((machine, vm)),
                Err(error) => {
                    let error = error.about(&format!("starting {}", machine.host.short_name()));
                    if let Some(before) = failed.replace(error) {
                        output::say(before.text().trim_end());
                    }
                }
            }
        }
        drop(switch);
        self.save_logins()?;
        failed.map_or(Ok(running), Err)
    }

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
                // A restarted switch has no ports.
                switch.port(name)?;
                if vm.is_out_of_room()? {
                    vm.resume()?;
                    output::say(&format!(
                        "{name} resumed; it was paused because this computer's disk was full"
                    ));
                } else {
                    output::say(&format!("{name} is already running"));
                }
                vm
            }
            None => {
                let vm = machine.start(record, seeder, switch, self.how)?;
                output::say(&format!("{name} started: {}", vm.accelerator()));
                vm
            }
        };
        let baked = &record.image.image_version;
        if let Some(made) = machine.made().filter(|m| m.image_version != *baked) {
            output::say(&format!(
                "{name} was installed from image {}; the latest is {baked}. Run `hive upgrade` if you have not, or erase its disks: `hive run --stop {name} && hive run --fresh {name}`",
                made.image_version
            ));
        }
        Ok(vm)
    }
}

/// Checks all machines before any disk is removed.
fn check_fresh(machines: &[Machine<'_>], record: &Record) -> Result<()> {
    for machine in machines {
        if machine.is_running() {
            let name = machine.host.short_name();
            let error = anyhow!("{name} is running, so --fresh cannot recreate its disks");
            return Err(
                CommandError::from(error).hint(format!("stop it first: `hive run --stop {name}`"))
            );
        }
        machine.image(record)?;
    }
    Ok(())
}
