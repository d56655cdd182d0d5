//! Failures of local VMs.

use std::path::PathBuf;

use anyhow::anyhow;
use hive_context::context_folder::{ContextFolder, write};
use hive_context::error::Result;
use hive_qemu::{Switch, Vm};

use crate::files;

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
    Ok(files::remove(&marker(context, host))?)
}

/// Drops all frames between a host and the others. It keeps its carrier, and ssh still reaches it.
pub fn partition(context: &ContextFolder, host: &str) -> Result<()> {
    require_running(context, host)?;
    write(&marker(context, host), 0o600, b"")?;
    Ok(Switch::attach(&context.switch())?.set_port(host, false)?)
}

/// Ends a partition. Returns whether the host was partitioned or is off.
pub fn reconnect(context: &ContextFolder, host: &str) -> Result<bool> {
    let is_running = Vm::runs_in(&context.machine(host))?;
    let is_partitioned = marker(context, host).exists();
    if is_running && is_partitioned {
        Switch::attach(&context.switch())?.set_port(host, true)?;
    }
    files::remove(&marker(context, host))?;
    Ok(is_partitioned || !is_running)
}
