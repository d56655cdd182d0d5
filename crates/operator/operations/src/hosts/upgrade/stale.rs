//! Keeps an outdated checkout from undoing the seed changes of another one.
//!
//! The stage directory records the digest of the seed that it last delivered to each host, or found current there.

use std::fs;
use std::path::PathBuf;

use anyhow::anyhow;
use hive_access::key_list::List;
use hive_builder::cache::sha256_hex;
use hive_inventory::node::NodeStatus;
use hive_inventory::seed::Seed;
use hive_site::Host;
use hive_upgrade::changes;
use hive_upgrade::client::Remote;

use crate::context_folder::write;
use crate::error::{CommandError, Result};
use crate::output;
use crate::site::phase_context::Context;

const OVERWRITE: &str = "if you intend this change, run `hive setup-hosts --overwrite-seeds`";

fn record_file(context: &Context<'_>, host: &Host) -> PathBuf {
    context.private.host(host.short_name()).join("seed.sha256")
}

fn digest(seed: &Seed) -> Result<String> {
    Ok(sha256_hex(&serde_json::to_vec(seed)?))
}

/// Records that the host runs `seed`.
pub fn record(context: &Context<'_>, host: &Host, seed: &Seed) -> Result<()> {
    let (path, digest) = (record_file(context, host), digest(seed)?);
    if fs::read_to_string(&path).ok().as_ref() != Some(&digest) {
        write(&path, 0o600, digest.as_bytes())?;
    }
    Ok(())
}

/// Refuses to replace a seed from another checkout with earlier values.
pub fn check_revert(
    context: &Context<'_>,
    host: &Host,
    agent: &Remote,
    running: &Seed,
    new: &Seed,
) -> Result<()> {
    let operators = |seed: &Seed| Some(List::of_seed(seed)?.operators());
    if running.key_policy().revision == new.key_policy().revision
        && operators(running).is_some_and(|running| Some(running) != operators(new))
    {
        let error = anyhow!(
            "{} has a list of operators from another checkout, and this one would replace it",
            host.name
        );
        return Err(CommandError::from(error).hint(format!("run `git pull`; {OVERWRITE}")));
    }
    let known = fs::read_to_string(record_file(context, host)).ok();
    if known == Some(digest(running)?) {
        return Ok(());
    }
    let earlier = agent.earlier_seeds()?;
    let foreign = format!(
        "the seed of {} was delivered from another checkout",
        host.name
    );
    let parts = changes::reverted_parts(&earlier, running, new).join(", ");
    if !parts.is_empty() {
        let error = anyhow!("{foreign}, and this one would revert it ({parts})");
        return Err(CommandError::from(error).hint(format!("update the site; {OVERWRITE}")));
    }
    if known.is_some() && !earlier.is_empty() {
        output::warn(&format!("{foreign}, and is being replaced"));
    }
    Ok(())
}

/// Refuses to cut off a running swarm node.
pub fn check_nodes(context: &Context<'_>, status: &NodeStatus, new: &Seed) -> Result<()> {
    let mut nodes = changes::dropped_nodes(status, new);
    if !nodes.is_empty() {
        // A host's status lags behind `docker node rm`, so a manager has the last word.
        let list = |host| {
            super::agent(context, host)
                .script("docker node ls --format {{.Hostname}}")
                .text()
                .ok()
        };
        if let Some(members) = context.stage.hosts().iter().find_map(list) {
            let short = |name: &str| name.split('.').next().map(str::to_owned);
            nodes.retain(|node| members.lines().any(|member| short(member) == short(node)));
        }
    }
    if nodes.is_empty() {
        return Ok(());
    }
    let nodes = nodes.join(", ");
    let error = anyhow!("the inventory lacks {nodes}, which is still running as a swarm node");
    let hint = format!("update the site, or remove the node from the swarm first; {OVERWRITE}");
    Err(CommandError::from(error).hint(hint))
}
