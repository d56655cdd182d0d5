//! Holds a command to the plan that the operator confirmed.
//!
//! `hive apply` runs phases that plan again, after hosts were set up and images were built or pulled. Whatever sends
//! their changes to the swarm first calls [`require`] or [`require_volumes`]. Other commands send the plan that they showed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use anyhow::anyhow;
use hive_deploy::plan::{Action, Change, Kind, Plan, Step};
use hive_deploy::{DATA_HOST, logins, split_image};
use hive_volumes::plan::{self as volumes, Line};

use super::plan_text;
use super::reveal::Reveal;
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::output;
use crate::swarm::claim::locked;
use crate::swarm::confirmation;

/// A command's approval, as [`Global::grants`] has it.
type Grant = (Arc<Mutex<Approval>>, Unexpected);

/// What happens when a change is needed that the plan did not show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unexpected {
    Ask,
    Stop,
}

/// How exactly a plan knows what it creates.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Creations {
    /// With all attributes.
    #[default]
    Exact,
    /// By name, since the swarm does not exist yet.
    Named,
    /// Not at all, since the swarm could not be read.
    Any,
}

/// The changes that a plan showed, including those that it named as conditional.
#[derive(Debug, Clone, Default)]
pub(crate) struct Approval {
    /// By kind and name without hash, as they were shown.
    steps: BTreeMap<(Kind, String), Vec<Step>>,
    /// The lines of mirrored volumes.
    lines: BTreeSet<String>,
    /// The mirrored volumes that are created.
    pub new_volumes: BTreeSet<String>,
    /// The mirrored volumes of which a replica moves.
    pub moved_volumes: BTreeSet<String>,
    /// Whether moves were announced that cannot be planned yet.
    pub has_blocked_moves: bool,
    /// The services that get whichever image their tag has after a build or a pull.
    pub unresolved: BTreeSet<String>,
    pub creations: Creations,
    /// Whether hosts are set up first, which generates the registry login and prepares their disks.
    pub sets_up_hosts: bool,
    /// Whether hosts are added or started first. The volumes then extend to them.
    pub adds_hosts: bool,
    /// Whether services run the site registry's copies of their pinned images, as in `hive test --restore`.
    pub uses_copies: bool,
}

/// The name of a secret or config without the hash of its content. A plan hides the content, and one that is generated
/// exists only once the plan is applied.
fn without_hash(name: &str) -> &str {
    let is_hash = |text: &str| text.len() == 8 && text.bytes().all(|it| it.is_ascii_hexdigit());
    let parts = name.rsplit_once('-').filter(|(_, hash)| is_hash(hash));
    parts.map_or(name, |(source, _)| source)
}

fn index(step: &Step) -> (Kind, String) {
    let is_hashed = matches!(step.kind, Kind::Secret | Kind::Config);
    let name = match step.action {
        Action::Create { .. } if is_hashed => without_hash(&step.name),
        _ => &step.name,
    };
    (step.kind, name.to_owned())
}

/// A change in the form in which two plans can be compared.
fn comparable(change: &Change) -> Change {
    let is_grant = change.path.starts_with("secrets.") || change.path.starts_with("configs.");
    let new = change.new.as_deref().map(|new| match new.split_once(' ') {
        Some((name, rest)) if is_grant => format!("{} {rest}", without_hash(name)),
        _ => new.to_owned(),
    });
    Change {
        new,
        ..change.clone()
    }
}

fn changes(action: &Action) -> &[Change] {
    match action {
        Action::Create { changes }
        | Action::Update { changes, .. }
        | Action::Recreate { changes } => changes,
        _ => &[],
    }
}

/// A mirrored volume's line, as a plan shows it.
fn line_text(line: &Line) -> String {
    let lines = vec![line.clone()];
    volumes::Plan { lines }.to_string()
}

impl Approval {
    pub fn add(&mut self, plan: &Plan) {
        for step in Reveal::default().plan(plan).steps {
            if !matches!(step.action, Action::Unchanged | Action::Elsewhere) {
                self.steps.entry(index(&step)).or_default().push(step);
            }
        }
    }

    pub fn add_volumes(&mut self, plan: &volumes::Plan) {
        for line in &plan.lines {
            self.lines.insert(line_text(line));
            if let volumes::Action::Create(_) = line.action {
                self.new_volumes.insert(line.name.as_str().to_owned());
            }
        }
    }

    /// The indexes of the steps that were not shown.
    pub fn uncovered(&self, plan: &Plan) -> Vec<usize> {
        let steps = Reveal::default().plan(plan).steps.into_iter().enumerate();
        let uncovered = steps.filter(|(_, step)| !self.covers(step));
        uncovered.map(|(index, _)| index).collect()
    }

    fn covers(&self, step: &Step) -> bool {
        let shown = self.steps.get(&index(step)).map_or(&[][..], Vec::as_slice);
        let is_creation = |step: &Step| matches!(step.action, Action::Create { .. });
        let is_named = || match step.kind {
            Kind::Volume if self.new_volumes.contains(&step.name) => true,
            _ => shown.iter().any(is_creation),
        };
        match &step.action {
            // A conflict stops the command by itself.
            Action::Unchanged | Action::Elsewhere | Action::Blocked { .. } => return true,
            Action::Create { .. } => match self.creations {
                Creations::Any => return true,
                Creations::Named => return is_named(),
                Creations::Exact if step.kind == Kind::Volume && self.adds_hosts => return true,
                Creations::Exact => {}
            },
            _ => {}
        }
        let shown = shown.iter().find(|shown| shown.host == step.host);
        let shown = shown.map_or(&Action::Unchanged, |shown| &shown.action);
        let is_unresolved = step.kind == Kind::Service && self.unresolved.contains(&step.name);
        let is_expected = match (&step.action, shown) {
            (Action::Update { .. }, Action::Unchanged | Action::Update { .. }) if is_unresolved => {
                true
            }
            (Action::Update { force, .. }, Action::Update { force: shown, .. }) => {
                force.is_none() || shown.is_some()
            }
            (action, shown) => action.word() == shown.word(),
        };
        let expected = Vec::from_iter(changes(shown).iter().map(comparable));
        let tag = |image: &Option<String>| Some(split_image(image.as_ref()?).0);
        let covers = |change: &Change| match change.path.strip_prefix("labels.") {
            _ if expected.contains(&comparable(change)) => true,
            Some(logins::LABEL) => is_creation(step) && self.sets_up_hosts,
            // The new hosts are candidates too.
            None if change.path == DATA_HOST => is_creation(step) && self.adds_hosts,
            None if change.path == "image" && self.uses_copies => {
                is_unresolved || expected.iter().any(|shown| shown.path == "image")
            }
            None if change.path == "image" && is_unresolved => {
                let image = expected.iter().find(|shown| shown.path == "image");
                let (old, new) = image.map_or((&change.old, &change.old), |it| (&it.old, &it.new));
                change.old == *old && tag(&change.new) == tag(new)
            }
            _ => false,
        };
        // Something that is created without an attribute differs from what was shown, too.
        let is_whole = !is_creation(step) || {
            let has = |path: &str| changes(&step.action).iter().any(|it| it.path == path);
            expected.iter().all(|change| has(&change.path))
        };
        is_expected && is_whole && changes(&step.action).iter().all(covers)
    }

    fn covers_line(&self, line: &Line) -> bool {
        self.lines.contains(&line_text(line))
            || match &line.action {
                volumes::Action::Create(_) => {
                    let is_open = self.sets_up_hosts || self.creations == Creations::Named;
                    self.creations == Creations::Any
                        || is_open && self.new_volumes.contains(line.name.as_str())
                }
                volumes::Action::Change { record, state, .. } => {
                    self.adds_hosts && record.state.size == state.size
                }
                volumes::Action::Unchanged | volumes::Action::BeingRemoved => true,
            }
    }
}

/// Returns the options for work that is limited to the changes in `approval`.
pub(crate) fn enforce(global: &Global, approval: Approval, unexpected: Unexpected) -> Global {
    global.with::<Grant>((Arc::new(Mutex::new(approval)), unexpected))
}

/// Has the operator confirm the changes that `uncovered` describes, if any, and then adds them with `extend`.
async fn confirm(
    global: &Global,
    uncovered: impl FnOnce(&Approval) -> String,
    extend: impl FnOnce(&mut Approval),
) -> Result<()> {
    let Some((approval, unexpected)) = global.grants.get::<Grant>() else {
        return Ok(());
    };
    let text = uncovered(&locked(approval));
    if text.is_empty() {
        return Ok(());
    }
    output::say("These changes are needed too, and the plan did not show them:");
    output::data(&text)?;
    let stopped = || {
        let error = anyhow!("stopped before changes that the confirmed plan did not show");
        CommandError::from(error).hint("what was done until then stays; `hive plan` shows the rest")
    };
    if *unexpected == Unexpected::Stop {
        return Err(stopped());
    }
    match confirmation::ask_async(global, "They will be applied too.", "apply", false).await {
        Err(error) if error.downcast_ref::<crate::error::Usage>().is_some() => {
            return Err(stopped());
        }
        asked => asked?,
    }
    extend(&mut locked(approval));
    Ok(())
}

/// Succeeds if all steps of `plan` are confirmed. `shown` is the same plan, as the operator may see it.
pub(crate) async fn require(global: &Global, plan: &Plan, shown: &Plan) -> Result<()> {
    let uncovered = |approval: &Approval| {
        let steps = approval.uncovered(plan).into_iter();
        plan_text::text_as_is(&Plan {
            steps: steps.map(|index| shown.steps[index].clone()).collect(),
            ..Plan::default()
        })
    };
    confirm(global, uncovered, |approval| {
        for step in plan.steps.iter().filter(|it| it.host.is_none()) {
            approval.steps.remove(&index(step));
        }
        approval.add(plan);
    })
    .await
}

/// The same for the records of mirrored volumes.
pub(crate) async fn require_volumes(global: &Global, plan: &volumes::Plan) -> Result<()> {
    let uncovered = |approval: &Approval| {
        let lines = plan.lines.iter().filter(|it| !approval.covers_line(it));
        lines.map(line_text).collect()
    };
    confirm(global, uncovered, |approval| approval.add_volumes(plan)).await
}

/// The same for moves of replicas.
pub(crate) async fn require_moves(
    global: &Global,
    steps: &[hive_volumes::sets::moves::Step],
) -> Result<()> {
    let uncovered = |approval: &Approval| {
        let is_open = approval.has_blocked_moves || approval.adds_hosts;
        let steps = steps.iter().filter(|step| {
            let mut listed = approval.moved_volumes.iter().chain(&approval.new_volumes);
            !is_open && !listed.any(|name| *name == step.volume)
        });
        let lines = steps.map(|it| {
            format!(
                "~ volume {}: the replica on {} moves to {}\n",
                it.volume, it.from, it.to
            )
        });
        lines.collect()
    };
    let volumes = steps.iter().map(|step| step.volume.clone());
    confirm(global, uncovered, |approval| {
        approval.moved_volumes.extend(volumes)
    })
    .await
}

#[cfg(test)]
mod tests;
