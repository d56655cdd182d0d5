//! The secrets that the swarm stores: its join tokens and DRBD's shared secret.

use std::fs;

use anyhow::Context as _;
use hive_records::{SECRET, SECRET_LENGTH};

use super::fleet::Fleet;
use crate::context_folder::{ContextFolder, write};
use crate::error::Result;
use crate::output;
use crate::site::random;

/// Exists until the tokens have been replaced.
pub const JOIN_TOKENS: &str = "rotation/join-tokens";
/// The new secret, until all hosts use it.
pub const DRBD_SECRET: &str = "rotation/drbd-secret";

/// Succeeds once DRBD has the secret from standard input for every volume.
const USES_SECRET: &str = "read -r secret; for file in /etc/drbd.d/*.res; do \
    case $(cat $file 2>/dev/null) in *\"not taken this over\"*) ;; *\"$secret\"*) continue ;; *shared-secret*) ;; *) continue ;; esac; \
    echo \"$file has the old secret\" >&2; exit 1; done";

pub fn schedule_join_tokens(private: &ContextFolder) -> Result<()> {
    write(&private.path(JOIN_TOKENS), 0o600, b"")
}

/// Replaces the tokens if that is scheduled.
pub fn rotate_join_tokens(fleet: &Fleet<'_>) -> Result<()> {
    let path = fleet.context.private.path(JOIN_TOKENS);
    if path.exists() {
        let script = "set -e; for role in worker manager; do docker swarm join-token --rotate -q $role >/dev/null; done";
        fleet.on_manager("replacing the join tokens", script, "")?;
        fs::remove_file(path)?;
        output::say("join-tokens: replaced");
    }
    Ok(())
}

/// DRBD checks the secret only when it connects, so established connections stay up.
pub fn rotate_drbd_secret(fleet: &Fleet<'_>) -> Result<()> {
    let path = fleet.context.private.path(DRBD_SECRET);
    if !path.exists() {
        write(&path, 0o600, &random::letters(SECRET_LENGTH)?)?;
    }
    let secret = fs::read_to_string(&path)? + "\n";
    // Volume records name the config, and its data cannot be changed.
    let replace = format!(
        "read -r secret; docker config rm {SECRET} >/dev/null 2>&1; printf %s \"$secret\" | docker config create {SECRET} - >/dev/null"
    );
    output::say("drbd: using the new secret");
    fleet.on_manager(
        "replacing the secret of mirrored volumes",
        &replace,
        &secret,
    )?;
    // hived caches the secret, in older images without a time limit.
    for (host, agent) in &fleet.hosts {
        let restart = agent.script("systemctl restart hived.service").output();
        restart
            .with_context(|| format!("restarting hived on {}; run the command again", host.name))?;
    }
    fleet.wait_for("applying the new secret", USES_SECRET, &secret)?;
    fs::remove_file(path)?;
    output::say("drbd: replaced");
    Ok(())
}
