//! Keeps a copy of `operators/STAGE.json` on the hosts while keys are replaced.
//!
//! No host gets a new key before it has a copy with that key. If the administrator's machine is lost before the file is
//! pushed, any other administrator continues from there. The copy is signed and encrypted like the committed file.

use std::collections::BTreeSet;
use std::fs;

use anyhow::Context as _;
use hive_seeds::personal_key::PersonalKey;
use hive_seeds::rotation;
use hive_seeds::shared_state::{self, SharedState};
use hive_site::Host;
use hive_upgrade::client::in_parallel;

use super::team;
use crate::error::Result;
use crate::hosts::upgrade;
use crate::site::phase_context::Context;
use crate::{output, ssh_files};

const FILE: &str = "/var/lib/hive/shared-state.json";

/// Writes the committed file, and stores it on these hosts.
pub(super) fn store(context: &Context<'_>, hosts: &[&Host]) -> Result<()> {
    if !team::is_shared(context)? {
        return Ok(());
    }
    let (folder, stage) = (context.folder, context.stage);
    let key = PersonalKey::find(&stage.operators)?;
    team::sync(folder, stage, key.as_ref(), true)?;
    let content = fs::read(shared_state::path(&folder.root, stage.name))?;
    // A broken connection looks like the end of the input.
    let script = format!(
        "set -e; umask 077; cat >{FILE}.new; test $(wc -c <{FILE}.new) = {}; sync {FILE}.new; mv {FILE}.new {FILE}",
        content.len()
    );
    let results = in_parallel(hosts, |host| {
        let program = upgrade::agent(context, host).script(&script);
        let stored = program.stdin(content.clone()).output().map(drop);
        stored.with_context(|| format!("storing the encrypted keys on {}", host.name))
    });
    Ok(results.into_iter().collect::<anyhow::Result<()>>()?)
}

/// [`store`] for commands that deliver the seeds of a rotation which was interrupted.
pub(crate) fn store_if_rotating(context: &Context<'_>, hosts: &[&Host]) -> Result<()> {
    let files = fs::read_dir(context.private.path(rotation::DIRECTORY));
    match files.is_ok_and(|mut files| files.next().is_some()) {
        true => store(context, hosts),
        false => Ok(()),
    }
}

/// Imports what the copies of the reachable hosts have and the stage directory lacks.
pub(super) fn fetch(context: &Context<'_>) -> Result<()> {
    let (folder, stage) = (context.folder, context.stage);
    let committed = shared_state::path(&folder.root, stage.name);
    if !team::is_shared(context)?
        || !committed.exists()
        || ssh_files::hosts(&context.private)?.is_empty()
    {
        return Ok(());
    }
    let copies = in_parallel(stage.hosts(), |host| {
        let program = upgrade::agent(context, host).script(&format!("cat {FILE}"));
        program.output().ok().map(|output| output.stdout)
    });
    let mut copies = BTreeSet::from_iter(copies.into_iter().flatten());
    copies.remove(&fs::read(&committed)?);
    let (key, directory) = (PersonalKey::find(&stage.operators)?, tempfile::tempdir()?);
    let (file, mut has_imported) = (directory.path().join("copy.json"), false);
    for copy in copies {
        fs::write(&file, copy)?;
        let state = SharedState {
            context: &context.private,
            stage,
            file: file.clone(),
        };
        let imported = state
            .may_be_newer()
            .and_then(|may_be_newer| match may_be_newer {
                true => {
                    Ok(team::sync_with(folder, stage, key.as_ref(), file.clone(), false)?.imported)
                }
                false => Ok(Vec::new()),
            });
        match imported {
            Ok(names) => has_imported |= !names.is_empty(),
            Err(error) => output::warn(&format!(
                "ignoring a host's copy of the keys: {}",
                error.last_cause()
            )),
        }
    }
    if has_imported {
        output::say("took keys from the hosts that this checkout did not have yet");
    }
    team::sync(folder, stage, key.as_ref(), true).map(drop)
}
