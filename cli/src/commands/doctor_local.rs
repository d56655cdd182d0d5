//! `hive doctor` without a subcommand: checks the operator's machine.

use std::path::Path;
use std::process::ExitCode;

use clap::ValueEnum;
use hive_builder::{namespace, node_programs, prerequisites};
use hive_inventory::architecture::Architecture;
use hive_qemu::{Accelerator, FirmwareSearch, ScaledClock, Version};
use hive_system::Program;
use serde::Serialize;

use crate::error::Result;
use crate::output;
use Status::{Error, Warning};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Ok,
    /// Only some uses of hive need it.
    Warning,
    Error,
}

#[derive(Debug, Serialize)]
struct Check {
    name: &'static str,
    needed_for: &'static str,
    status: Status,
    /// What was found, or the cause and the fix.
    detail: String,
}

fn check(
    name: &'static str,
    needed_for: &'static str,
    on_failure: Status,
    probe: impl FnOnce() -> anyhow::Result<String>,
) -> Check {
    let (status, detail) = match probe() {
        Ok(found) => (Status::Ok, found),
        Err(error) => (on_failure, format!("{error:#}")),
    };
    Check {
        name,
        needed_for,
        status,
        detail,
    }
}

fn installed(program: &str, package: &'static str, flag: &str) -> anyhow::Result<String> {
    Program::new(program).package(package).arg(flag).output()?;
    Ok("installed".into())
}

/// What the machine is used for.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Task {
    /// Deploy to running hosts
    Deploy,
    /// Build host images, and service images from packages
    Bake,
    /// Both, and run local VMs
    Run,
}

fn to_bake(cache: Option<&Path>) -> Vec<Check> {
    vec![
        check("node binaries", "bake", Error, || {
            node_programs::check().map(|()| "embedded".into())
        }),
        check("namespaces", "bake", Error, || {
            namespace::probe(&namespace::this_program()?).map(|()| "available".into())
        }),
        check("cache", "bake", Error, || prerequisites::cache(cache)),
        check("Debian mirror", "lock", Warning, prerequisites::mirror),
    ]
}

fn to_run(essential: Status) -> Vec<Check> {
    vec![
        check("QEMU", "local VMs", essential, || {
            Ok(Version::query(Architecture::NATIVE.qemu())?.to_string())
        }),
        check("qemu-img", "local VMs", essential, || {
            installed("qemu-img", "qemu-utils", "--version")
        }),
        check("UEFI firmware", "local VMs", essential, || {
            Ok(FirmwareSearch::default()
                .find(Architecture::NATIVE)?
                .code
                .display()
                .to_string())
        }),
        check("KVM", "fast local VMs", Warning, || {
            Ok(Accelerator::Kvm.probe().map(|()| {
                Architecture::NATIVE
                    .select("boots a guest", "/dev/kvm opens")
                    .into()
            })?)
        }),
        check("libfaketime", "local VMs without KVM", Warning, || {
            Ok(ScaledClock::library()?.into())
        }),
    ]
}

fn to_deploy() -> Vec<Check> {
    vec![
        check("ssh", "managing hosts", Error, || {
            installed("ssh", "openssh-client", "-V")
        }),
        check("Git", "teams", Warning, || {
            installed("git", "git", "--version")
        }),
        check("Ansible", "sites with roles", Warning, || {
            installed("ansible-playbook", "ansible", "--version")
        }),
        check("Docker CLI", "sites with roles", Warning, || {
            installed("docker", "docker.io", "--version")
        }),
    ]
}

/// Runs the checks for a task, or all. The exit code is 1 if something essential is missing.
pub fn run(cache: Option<&Path>, task: Option<Task>, json: bool) -> Result<ExitCode> {
    let (bake, deploy) = (|| ("Baking", to_bake(cache)), || ("Deploying", to_deploy()));
    let groups = match task {
        Some(Task::Deploy) => vec![deploy()],
        Some(Task::Bake) => vec![bake()],
        Some(Task::Run) => vec![bake(), deploy(), ("Local VMs", to_run(Error))],
        None => vec![bake(), deploy(), ("Local VMs", to_run(Warning))],
    };
    let checks = Vec::from_iter(groups.iter().flat_map(|(_, checks)| checks));
    let sections = groups
        .iter()
        .map(|(title, checks)| format!("{title}\n{}", String::from_iter(checks.iter().map(line))));
    match json {
        true => output::json("checks", &checks)?,
        false => output::data(&Vec::from_iter(sections).join("\n"))?,
    }
    let failed = checks.iter().any(|check| check.status == Error);
    Ok(ExitCode::from(u8::from(failed)))
}

fn line(check: &Check) -> String {
    let Check {
        name, needed_for, ..
    } = check;
    let detail = check.detail.replace('\n', "\n         ");
    match check.status {
        Status::Ok => format!("ok       {name}: {detail}\n"),
        Warning => format!("warning  {name} (needed for {needed_for}): {detail}\n"),
        Error => format!("error    {name} (needed for {needed_for}): {detail}\n"),
    }
}
