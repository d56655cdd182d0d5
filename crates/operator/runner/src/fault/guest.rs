//! Faults inside a VM, which `guest.sh` injects and undoes over ssh.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Output;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use hive_context::context_folder::{ContextFolder, write};
use hive_context::error::{CommandError, Result};
use hive_site::Host;
use hive_ssh::{remote, ssh_files};
use tokio::time::{sleep, timeout};

use super::{Kind, require_running};
use crate::files;

/// The exit status of the script and of `hive fault` if a host has nothing to which the fault applies.
pub const INAPPLICABLE: u8 = 77;
const CONNECT_SECONDS: u64 = 60;
/// It includes a reboot under emulation.
const TIMEOUT: Duration = Duration::from_secs(600);
const RETRY: Duration = Duration::from_secs(5);

/// What a fault needs besides its host.
#[derive(Debug, Clone, Copy)]
pub enum Parameter {
    /// Nothing.
    None,
    /// The other end of a link, and whether the host can still send to it.
    Peer(Ipv4Addr, bool),
    /// A percentage or a number of seconds.
    Amount(i64),
}

/// The result of [`inject`].
#[derive(Debug)]
pub enum Injection {
    /// The fault is in effect.
    Done,
    /// Nothing was changed, for this reason.
    Inapplicable(String),
}

/// Exists from before the fault is injected until it is undone.
fn marker(context: &ContextFolder, host: &str, kind: Kind) -> PathBuf {
    context.machine(host).join(format!("fault-{kind}"))
}

/// The faults of a host that have not been undone.
pub(crate) fn pending(context: &ContextFolder, host: &str) -> Vec<Kind> {
    Vec::from_iter(
        Kind::ALL
            .into_iter()
            .filter(|kind| marker(context, host, *kind).exists()),
    )
}

async fn run(
    context: &ContextFolder,
    host: &Host,
    action: &str,
    kind: Kind,
    arguments: &str,
) -> anyhow::Result<Output> {
    let script = shlex::try_quote(include_str!("guest.sh"))?;
    let line = format!(
        "sudo -n bash -c {script} fault {action} {kind} {} {arguments}",
        host.private_ip
    );
    let ssh = remote::on_host(
        &ssh_files::config_file(context),
        host.short_name(),
        CONNECT_SECONDS,
        &[&line],
    );
    let mut command = tokio::process::Command::from(remote::kept(&ssh));
    let output = timeout(TIMEOUT, command.kill_on_drop(true).output()).await;
    Ok(output.with_context(|| format!("no result within {} s", TIMEOUT.as_secs()))??)
}

fn cause(output: &Output) -> String {
    let errors = String::from_utf8_lossy(&output.stderr);
    errors
        .trim()
        .lines()
        .next_back()
        .map_or_else(|| output.status.to_string(), str::to_owned)
}

/// Injects a fault of any kind.
pub async fn inject(
    context: &ContextFolder,
    host: &Host,
    kind: Kind,
    parameter: Parameter,
) -> Result<Injection> {
    let name = host.short_name();
    match kind {
        Kind::PowerCut => super::power_cut(context, name)?,
        Kind::Partition => super::partition(context, name)?,
        Kind::Freeze => super::freeze(context, name)?,
        _ => {
            require_running(context, name)?;
            if super::is_frozen(context, name) {
                return Err(anyhow!(
                    "{name} is frozen; resume it with `hive fault restore {name}`"
                )
                .into());
            }
            write(&marker(context, name, kind), 0o600, b"")?;
            let arguments = match parameter {
                Parameter::None => String::new(),
                Parameter::Peer(peer, true) => format!("{peer} one-way"),
                Parameter::Peer(peer, false) => format!("{peer} both"),
                Parameter::Amount(amount) => amount.to_string(),
            };
            let error = match run(context, host, "inject", kind, &arguments).await {
                Ok(output) if output.status.success() => return Ok(Injection::Done),
                Ok(output) if output.status.code() == Some(INAPPLICABLE.into()) => {
                    return Ok(Injection::Inapplicable(cause(&output)));
                }
                Ok(output) => anyhow!(cause(&output)),
                Err(error) => error,
            };
            let error = CommandError::from(error.context(format!("injecting {kind} into {name}")));
            return Err(error.hint(format!(
                "it may be in effect in part; undo it with `hive fault restore {name}`"
            )));
        }
    }
    Ok(Injection::Done)
}

/// Undoes the faults inside a host that is running or booting.
pub async fn undo(context: &ContextFolder, host: &Host) -> Result<()> {
    let (name, start) = (host.short_name(), Instant::now());
    while let Some(&kind) = pending(context, name).first() {
        let error = match run(context, host, "undo", kind, "").await {
            Ok(output) if output.status.success() => {
                files::remove(&marker(context, name, kind))?;
                continue;
            }
            Ok(output) => anyhow!(cause(&output)),
            Err(error) => error,
        };
        if start.elapsed() > TIMEOUT {
            let error = CommandError::from(error.context(format!("undoing {kind} on {name}")));
            return Err(error.hint(format!(
                "run `hive fault power-cut {name}`, then `hive fault restore {name}`"
            )));
        }
        sleep(RETRY).await;
    }
    Ok(())
}
