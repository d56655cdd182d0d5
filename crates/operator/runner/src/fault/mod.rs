//! Failures of local VMs.

mod guest;
mod kind;

use std::path::PathBuf;

use anyhow::anyhow;
use hive_context::context_folder::{ContextFolder, write};
use hive_context::error::Result;
use hive_qemu::{Switch, Vm};

use crate::files;
pub use guest::{INAPPLICABLE, Injection, Parameter, inject, undo};
pub use kind::Kind;

/// Exists in the directory of a VM that is paused.
const FROZEN: &str = "frozen";

/// Exists while the host is partitioned; the switch cannot be queried for that.
fn marker(context: &ContextFolder, host: &str) -> PathBuf {
    context.machine(host).join("partitioned")
}

fn require_running(context: &ContextFolder, host: &str) -> Result<()> {
    match Vm::runs_in(&context.machine(host))? {
        true => Ok(()),
        false => Err(anyhow!("{host} is off; start it with `hive fault restore {host}`").into()),
    }
}

/// Kills the VM of a host, given by its short name.
pub fn power_cut(context: &ContextFolder, host: &str) -> Result<()> {
    require_running(context, host)?;
    Vm::attach(&context.machine(host))?.power_cut()?;
    files::remove(&context.machine(host).join(FROZEN))?;
    Ok(files::remove(&marker(context, host))?)
}

/// Drops all frames between a host and the others. It keeps its carrier, and ssh still reaches it.
pub fn partition(context: &ContextFolder, host: &str) -> Result<()> {
    require_running(context, host)?;
    write(&marker(context, host), 0o600, b"")?;
    Ok(Switch::attach(&context.switch())?.set_port(host, false)?)
}

/// Pauses a VM. Its port goes down first, because the switch would block on a VM that reads no frames.
fn freeze(context: &ContextFolder, host: &str) -> Result<()> {
    partition(context, host)?;
    write(&context.machine(host).join(FROZEN), 0o600, b"")?;
    Ok(Vm::attach(&context.machine(host))?.pause()?)
}

fn is_frozen(context: &ContextFolder, host: &str) -> bool {
    context.machine(host).join(FROZEN).exists()
}

/// Ends a partition or a freeze. Returns whether the host had one, is off, or has faults for [`undo`].
pub fn reconnect(context: &ContextFolder, host: &str) -> Result<bool> {
    let is_running = Vm::runs_in(&context.machine(host))?;
    let is_partitioned = marker(context, host).exists();
    if is_running && is_frozen(context, host) {
        Vm::attach(&context.machine(host))?.resume()?;
    }
    files::remove(&context.machine(host).join(FROZEN))?;
    if is_running && is_partitioned {
        Switch::attach(&context.switch())?.set_port(host, true)?;
    }
    files::remove(&marker(context, host))?;
    Ok(is_partitioned || !is_running || !guest::pending(context, host).is_empty())
}
