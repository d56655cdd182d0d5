//! Chooses the clock of a stage's VMs.

use std::{env, fs, io, thread};

use anyhow::Context;
use hive_qemu::{Accelerator, ScaledClock};
use hive_site::Host;

use super::Qemu;
use crate::context_folder::ContextFolder;
use crate::error::{Result, Usage};
use crate::{machines, output};

/// Overrides the choice.
const VARIABLE: &str = "HIVE_CLOCK_SPEED";
/// With fewer CPUs per emulated node, Docker misses its Raft deadlines in real time.
const CPUS_PER_NODE: f64 = 2.0;
const SLOWEST: f64 = 0.1;

/// Seconds on the clocks of the stage's VMs per real second.
pub fn speed(context: &ContextFolder) -> f64 {
    let clock = ScaledClock::load(&context.vm_clock()).ok().flatten();
    clock.map_or(1.0, |clock| clock.speed())
}

impl Qemu<'_> {
    /// Chooses the clock before `hosts` start. While any VM runs, the previous choice stands.
    pub(super) fn choose_clock(&self, hosts: &[&Host]) -> Result<()> {
        if !machines::running(self.context).is_empty() {
            return Ok(());
        }
        let path = self.context.vm_clock();
        match fs::remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result.with_context(|| format!("removing {}", path.display()))?,
        }
        let speed = match env::var(VARIABLE) {
            Ok(text) => parse(&text)?,
            // Under faketime(1) the VMs inherit its clock.
            Err(_) if env::var_os("FAKETIME").is_some() => 1.0,
            Err(_) => {
                let nodes = self.stage.hosts().iter().filter(|host| {
                    let starts = hosts.iter().any(|other| other.name == host.name);
                    host.is_hive() && (starts || self.machine(host).made().is_some())
                });
                let cpus = thread::available_parallelism().map_or(1, usize::from);
                default_speed(
                    self.how
                        .accelerator
                        .for_guest(self.stage.image.architecture),
                    nodes.count(),
                    cpus,
                )
            }
        };
        if speed >= 1.0 {
            return Ok(());
        }
        match ScaledClock::start(speed) {
            Ok(clock) => {
                clock.save(&path)?;
                output::say(&format!(
                    "The hosts' clocks run at {:.0}% of real time, so that Swarm's timeouts fit \
                     emulation on few CPUs. {VARIABLE}=1 turns this off.",
                    speed * 100.0
                ));
            }
            Err(error) if env::var_os(VARIABLE).is_some() => return Err(error.into()),
            Err(error) => output::warn(&format!(
                "the hosts run in real time and may be slow to form a swarm: {:#}",
                anyhow::Error::from(error)
            )),
        }
        Ok(())
    }
}

fn parse(text: &str) -> Result<f64, Usage> {
    let speed = text.parse().ok();
    speed
        .filter(|speed| (SLOWEST..=1.0).contains(speed))
        .ok_or_else(|| {
            Usage(format!(
                "{VARIABLE} is `{text}`; expected a number from {SLOWEST} to 1"
            ))
        })
}

fn default_speed(accelerator: Accelerator, nodes: usize, cpus: usize) -> f64 {
    // Fewer than three nodes have one manager, which needs no other for quorum.
    if accelerator != Accelerator::Tcg || nodes < 3 {
        return 1.0;
    }
    (cpus as f64 / (CPUS_PER_NODE * nodes as f64)).clamp(SLOWEST, 1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_emulated_cluster_on_few_cpus_is_slowed() {
        assert_eq!(default_speed(Accelerator::Tcg, 3, 3), 0.5);
        assert_eq!(default_speed(Accelerator::Tcg, 3, 8), 1.0);
        assert_eq!(default_speed(Accelerator::Tcg, 1, 1), 1.0);
        assert_eq!(default_speed(Accelerator::Kvm, 3, 2), 1.0);
    }

    #[test]
    fn a_speed_outside_the_range_is_refused() {
        assert_eq!(parse("0.5").ok(), Some(0.5));
        for text in ["", "0", "2", "-1", "NaN", "0,5"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
