//! Carries a plan out, and says how far it came when it stops.

use anyhow::anyhow;
use hive_deploy::apply::{self, Cause, Ended, Inputs, Outcome, Progress, Stopped};
use hive_deploy::managers::{Managers, Swarm};
use hive_deploy::plan::{Action, Plan, Step};

use super::account::{Account, State};
use super::approval;
use super::connected::told;
use super::plan_text::step_words;
use super::reveal::Reveal;
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::output;
use crate::swarm::claim;

/// Carries it out; each step is in `ended` as soon as it is done, whatever comes after.
///
/// # Errors
/// Something is in the way (nothing was done then), or it stopped in the middle; the error says where.
pub async fn carry_out<M: Managers>(
    global: &Global,
    swarm: &mut Swarm<M>,
    plan: &Plan,
    inputs: &Inputs<'_>,
    account: &Account,
    ended: &mut Vec<Ended>,
) -> Result<()> {
    carry_out_part(
        global,
        swarm,
        plan,
        (0, count(plan)),
        inputs,
        account,
        ended,
    )
    .await
}

/// The number of steps that change something.
pub(crate) fn count(plan: &Plan) -> usize {
    let quiet = |step: &&Step| !matches!(step.action, Action::Unchanged | Action::Elsewhere);
    plan.steps.iter().filter(quiet).count()
}

/// Like [`carry_out`], for the part of a plan with `all` steps that follows `earlier` of them.
pub(crate) async fn carry_out_part<M: Managers>(
    global: &Global,
    swarm: &mut Swarm<M>,
    plan: &Plan,
    (earlier, all): (usize, usize),
    inputs: &Inputs<'_>,
    account: &Account,
    ended: &mut Vec<Ended>,
) -> Result<()> {
    refuse_blocked(plan)?;
    if count(plan) > 0 {
        approval::require(global, plan, &Reveal::default().plan(plan)).await?;
        claim::before_change(global)?;
    }
    account.is(State::CarryingOut {
        done: earlier,
        all,
        now: None,
    });
    let mut report = |progress: Progress<'_>| match progress {
        Progress::Begins(step) => {
            claim::before_step(global);
            account.begins(step_words(step));
        }
        Progress::Ended(step) => {
            account.ended();
            tell(step);
            crate::swarm::history::note_step(global, step);
            ended.push(step.clone());
        }
    };
    let done = apply::apply(swarm, plan, inputs, &mut report);
    match done.await {
        Ok(_) => Ok(()),
        Err(stopped) => Err(explain(stopped, earlier, all)),
    }
}

/// What is in the way stops all of it.
///
/// # Errors
/// What is in the way, and the way out.
pub fn refuse_blocked(plan: &Plan) -> Result<()> {
    let blocked = plan.blocked().map(|step| match &step.action {
        Action::Blocked { why, way_out, .. } => {
            format!("{} {}: {why}; {way_out}", step.kind, step.name)
        }
        _ => step.name.clone(),
    });
    let blocked: Vec<String> = blocked.collect();
    match blocked.is_empty() {
        true => Ok(()),
        false => Err(anyhow!(blocked.join("\n"))
            .context("the plan has conflicts; nothing was changed")
            .into()),
    }
}

fn tell(ended: &Ended) {
    let step = &ended.step;
    let place = match &step.host {
        Some(host) => format!(" on {host}"),
        None => String::new(),
    };
    let outcome = match (&ended.outcome, &step.action) {
        (Outcome::FoundDone, _) => "already applied by another client".to_owned(),
        (Outcome::Kept { why }, _) => format!("stays: {why}"),
        (Outcome::Done { .. }, Action::Create { .. }) => "created".to_owned(),
        (Outcome::Done { .. }, Action::Remove { .. }) => "removed".to_owned(),
        (Outcome::Done { .. }, Action::Recreate { .. }) => "recreated".to_owned(),
        (Outcome::Done { .. }, _) => "updated".to_owned(),
    };
    output::say(&format!("  {} {}{place} {outcome}", step.kind, step.name));
    if let Outcome::Done { warnings } = &ended.outcome {
        for warning in warnings {
            output::warn(&format!("{} {}: {warning}", step.kind, step.name));
        }
    }
}

fn explain(stopped: Stopped, earlier: usize, all: usize) -> CommandError {
    let done = earlier + stopped.done.len();
    let far = match done {
        0 => "nothing was changed before it".to_owned(),
        done => format!("{done} of {all} steps were done before it"),
    };
    let error = match stopped.cause {
        Cause::Docker(error) => told(error),
        cause => CommandError::from(anyhow!(cause.to_string())),
    };
    error.hint(format!("{far}; run the command again to finish"))
}
