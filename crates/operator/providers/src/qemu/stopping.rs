//! Switching machines off.

use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use hive_qemu::{Error as VmError, Patience, Switch, Vm};
use hive_site::Host;

use crate::context_folder::ContextFolder;
use crate::error::Result;
use crate::machines::running;
use crate::output;

/// From the power button to off, on the computer that [`Patience`] compares with.
const SHUTDOWN: Duration = Duration::from_secs(60);
/// Between two presses of the power button.
const PRESS: Duration = Duration::from_secs(10);

/// Switches hosts off, and their network with the last one.
pub fn stop(context: &ContextFolder, hosts: &[&Host], everything: bool) -> Result<ExitCode> {
    let mut names: Vec<String> = hosts.iter().map(|h| h.short_name().to_owned()).collect();
    if everything {
        // The inventory may have lost some since they were started.
        let others = running(context);
        names.extend(
            others
                .into_iter()
                .filter(|name| host(hosts, name).is_none()),
        );
    }
    stop_named(context, &names)?;
    Ok(ExitCode::SUCCESS)
}

/// Stops the machines with these short names.
pub(super) fn stop_named(context: &ContextFolder, names: &[String]) -> Result<()> {
    let cpus = u32::try_from(names.len()).unwrap_or(u32::MAX);
    let timeout = SHUTDOWN.div_f64(super::clock::speed(context));
    let bound = Patience::measured()?.shared_by(cpus).scale(timeout);
    let outcomes: Vec<_> = std::thread::scope(|scope| {
        let stopping: Vec<_> = names
            .iter()
            .map(|name| scope.spawn(move || (name, switch_off(&context.machine(name), bound))))
            .collect();
        stopping.into_iter().filter_map(|s| s.join().ok()).collect()
    });
    let mut first_error = None;
    for (name, outcome) in outcomes {
        match outcome {
            Ok(None) => output::say(&format!("{name} was not running")),
            Ok(Some(false)) => output::say(&format!("{name} is off")),
            Ok(Some(true)) => output::say(&format!(
                "{name} did not shut down within {:.0} s and was forced off",
                bound.as_secs_f64()
            )),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    if let Some(error) = first_error {
        return Err(error);
    }
    if running(context).is_empty()
        && let Ok(switch) = Switch::attach(&context.switch())
    {
        switch.stop()?;
    }
    Ok(())
}

fn host<'h>(hosts: &[&'h Host], short_name: &str) -> Option<&'h Host> {
    let mut hosts = hosts.iter().copied();
    hosts.find(|host| host.short_name() == short_name)
}

/// Switches a machine off: by its power button, and by force after `patience`. Returns whether force was needed;
/// `None`: it did not run.
fn switch_off(folder: &Path, patience: Duration) -> Result<Option<bool>> {
    let vm = match Vm::attach(folder) {
        Err(VmError::NotRunning { .. }) => return Ok(None),
        other => other?,
    };
    let since = Instant::now();
    while since.elapsed() < patience {
        // Again and again: early in a boot nobody listens to the button.
        if let Err(error) = vm.powerdown() {
            if vm.is_alive() {
                return Err(error.into());
            }
            return Ok(Some(false));
        }
        if vm.wait_exit(PRESS.min(patience)).is_ok() {
            return Ok(Some(false));
        }
    }
    vm.power_cut()?;
    Ok(Some(true))
}
