//! Collects what the running command changes, and reads the stage's history.

use hive_access::history::{self, Entry};
use hive_deploy::apply::{Ended, Outcome};
use hive_deploy::plan::Action;
use hive_docker::Engine;

use super::manager::Manager;
use crate::error::Result;
use crate::invocation::args::Global;
use crate::site::phase_context::Context;

/// Adds a line to the command's entry. Viewers read it, so it must hold no value that may be secret.
pub(crate) fn note(global: &Global, change: String) {
    super::claim::note(global, change);
}

/// Notes the `changes` that a recovery is about to make. It has no lock, so nothing else would show that it was killed.
pub fn announce(global: &Global, changes: impl IntoIterator<Item = String>) {
    changes.into_iter().for_each(|change| note(global, change));
    super::claim::announce(global);
}

/// Notes a step of a deployment, with the names of the attributes that it changed.
pub(crate) fn note_step(global: &Global, ended: &Ended) {
    let step = &ended.step;
    let action = match &step.action {
        _ if !matches!(ended.outcome, Outcome::Done { .. }) => return,
        Action::Create { .. } => "created".to_owned(),
        Action::Remove { .. } => "removed".to_owned(),
        Action::Recreate { .. } => "recreated".to_owned(),
        Action::Update { changes, .. } if !changes.is_empty() => {
            let attributes = changes.iter().map(|change| match &change.new {
                Some(image) if change.path == "image" => format!("image {image}"),
                _ => change.path.clone(),
            });
            format!("updated: {}", Vec::from_iter(attributes).join(", "))
        }
        _ => "restarted".to_owned(),
    };
    let host = step.host.as_ref().map(|host| format!(" on {host}"));
    note(
        global,
        format!(
            "{} {}{} {action}",
            step.kind,
            step.name,
            host.unwrap_or_default()
        ),
    );
}

/// The stage's entries, newest first.
pub fn list(context: &Context<'_>) -> Result<Vec<Entry>> {
    // A viewer's socket is served by the runtime, which must not block.
    let history = Manager::new(&context.private, context.stage)?.block_on(async |link| {
        let engine = Engine::at(link.socket().to_owned());
        Ok(tokio::task::spawn_blocking(move || history::read(&engine)).await??)
    })?;
    Ok(history.entries.into_iter().rev().collect())
}
