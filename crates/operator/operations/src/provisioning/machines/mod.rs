//! Hosts that run in QEMU on this computer; [`readiness`] waits for them.

pub mod readiness;
mod waiting;

use std::process::ExitCode;

pub use hive_providers::qemu::machine;
use hive_qemu::{Accelerator, Vm};
pub use hive_seeds::machines::are_here;
use hive_site::{Host, Stage};

use crate::context_folder::ContextFolder;
use crate::error::{Result, Usage};
use crate::{output, site_status};
use machine::Machine;

/// Parses the name of an accelerator.
pub fn accelerator(word: &str) -> Result<Accelerator, String> {
    match word {
        "auto" => Ok(Accelerator::detect(|cause| {
            output::say(&format!(
                "note: local VMs are emulated, which is slow: {cause}"
            ));
        })),
        "tcg" => Ok(Accelerator::Tcg),
        "kvm" => Ok(Accelerator::Kvm),
        other => Err(format!(
            "there is no accelerator `{other}`; take auto, kvm or tcg"
        )),
    }
}

/// Waits for started machines and prints their status.
pub fn wait_until_ready(
    context: &ContextFolder,
    stage: &Stage,
    running: Vec<(Machine<'_>, Vm)>,
    json: bool,
) -> Result<ExitCode> {
    let outcome = waiting::wait(context, stage, running)?;
    if site_status::missing(stage, &outcome).is_empty() {
        site_status::remember_swarm(context, stage, &outcome)?;
    }
    waiting::report(&outcome, json)
}

/// The accelerator for commands that have no `--accel`.
pub fn default_accelerator() -> Result<Accelerator> {
    let name = std::env::var("HIVE_ACCEL").unwrap_or_else(|_| "auto".into());
    Ok(accelerator(&name).map_err(|error| Usage(format!("HIVE_ACCEL: {error}")))?)
}

/// The hosts that were named, or all.
pub fn chosen<'a>(stage: &'a Stage, names: &[String]) -> Result<Vec<&'a Host>> {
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
