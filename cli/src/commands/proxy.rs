//! `hive proxy`: keeps the operator's proxy reachable from the hosts.

use std::process::ExitCode;

use anyhow::anyhow;
use hive_operations::invocation::args::Global;
use hive_operations::site::proxy;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::phases::Context;

use crate::error::{CommandError, Result};
use crate::output;

/// Forwards until interrupted.
///
/// # Errors
/// `http_proxy` is not set, or every connection is lost.
pub fn run(global: &Global) -> Result<ExitCode> {
    let folder = SiteFolder::open(global)?;
    let Some(tunnels) = proxy::forward(&Context::outside_phase(global, &folder)?)? else {
        let error = CommandError::from(anyhow!("the variable http_proxy is not set"));
        return Err(error.hint("run `hive set http_proxy HOST:PORT`, then `hive apply`"));
    };
    output::say("Forwarding the proxy; press Ctrl-C to stop.");
    tunnels.wait()?;
    Err(anyhow!("no host is connected").into())
}
