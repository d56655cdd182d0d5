//! Tests of a stage's real machines. They use only programs that every image has.

pub mod failover;
pub mod hardware;

use std::time::Duration;

use anyhow::Context as _;
use hive_site::Host;
use hive_system::Program;

use crate::site::phase_context::Context;
use crate::{remote, ssh_files};

const CONNECT_SECONDS: u64 = 10;
/// A failing disk can block a command forever.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

fn as_root(context: &Context<'_>, host: &Host, arguments: &[&str]) -> Program {
    let quoted = arguments
        .iter()
        .map(|argument| format!("'{}'", argument.replace('\'', r"'\''")));
    remote::on_host(
        &ssh_files::config_file(&context.private),
        &host.name,
        CONNECT_SECONDS,
        &["sudo", "-n"],
    )
    .args(quoted)
}

/// Runs a command as root, and returns its output.
async fn run(context: &Context<'_>, host: &Host, arguments: &[&str]) -> anyhow::Result<String> {
    let output = tokio::time::timeout(
        COMMAND_TIMEOUT,
        remote::told(as_root(context, host, arguments)),
    )
    .await;
    output
        .context("the command did not finish")
        .flatten()
        // Without a message from ssh, the error quotes the whole script.
        .map_err(|error| match error.to_string().starts_with("`ssh") {
            true => anyhow::anyhow!("the command or its connection failed"),
            false => error,
        })
        .with_context(|| format!("on {}", host.short_name()))
}
