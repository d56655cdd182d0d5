//! Waits until services run, with what they are at; one that does not come to run has its task's own
//! error.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::anyhow;
use bollard::models::ServiceUpdateStatusStateEnum as Update;
use hive_builder::progress::Progress;
use hive_deploy::actual::Actual;
use hive_deploy::convergence::{self, Goal, Patience, Phase, ServiceState, Watcher};
use hive_deploy::managers::{Managers, Swarm};
use hive_deploy::plan::{Action, Kind, Plan, Step};
use hive_upgrade::client::Reported;

use super::account::{Account, State};
use super::connected::told;
use crate::error::{CommandError, Result};
use crate::invocation::progress::Reporter;
use crate::output;

const STEP: &str = "services";
/// How long services may take, in seconds.
pub const PATIENCE: u64 = 600;

/// Options of commands that wait for services.
#[derive(Debug, Clone, clap::Args)]
pub struct Waiting {
    /// Do not wait for the tasks to run
    #[arg(long)]
    pub detach: bool,
    /// Stop waiting after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = PATIENCE)]
    pub timeout: u64,
}

impl Default for Waiting {
    fn default() -> Self {
        Self {
            detach: false,
            timeout: PATIENCE,
        }
    }
}

/// The services to wait for: those that change, and those that are as wanted but do not run, or of which docker is still
/// replacing tasks.
pub fn awaited(plan: &Plan, actual: &Actual) -> Vec<(String, Goal)> {
    let touched = plan.touched_services().into_iter();
    let mut names: Vec<(String, Goal)> = touched.map(|name| (name, Goal::Rollout)).collect();
    let steps = plan.steps.iter();
    let unchanged =
        steps.filter(|step| step.kind == Kind::Service && step.action == Action::Unchanged);
    let goal = |step: &Step| {
        let found = actual.services.get(&step.name)?;
        match found.update {
            Some(Update::UPDATING) => Some(Goal::Rollout),
            Some(Update::ROLLBACK_STARTED) => Some(Goal::Rollback),
            _ => {
                let (running, wanted) = found.tasks?;
                (running < wanted).then_some(Goal::Return)
            }
        }
    };
    names.extend(unchanged.filter_map(|step| Some((step.name.clone(), goal(step)?))));
    names
}

/// The services that the plan creates, and those that an earlier run created but that do not run yet.
pub fn new_services(plan: &Plan, actual: &Actual) -> BTreeSet<String> {
    let is_new = |step: &&Step| match actual.services.get(&step.name) {
        None => true,
        Some(_) if matches!(step.action, Action::Recreate { .. }) => true,
        Some(found) => {
            step.action == Action::Unchanged
                && found.update.is_none()
                && found.tasks.is_some_and(|(running, _)| running == 0)
        }
    };
    let steps = plan.steps.iter().filter(|step| step.kind == Kind::Service);
    steps.filter(is_new).map(|step| step.name.clone()).collect()
}

/// Waits for services, and gives how each ended.
pub async fn wait<M: Managers>(
    swarm: &mut Swarm<M>,
    services: &[(String, Goal)],
    new: &BTreeSet<String>,
    seconds: u64,
    account: &Account,
) -> Result<Vec<ServiceState>> {
    if services.is_empty() {
        return Ok(Vec::new());
    }
    let patience = Patience {
        deadline: Duration::from_secs(seconds),
        ..Patience::default()
    };
    account.is(State::Waiting(
        services.iter().map(|(name, _)| name.clone()).collect(),
    ));
    let reporter = Reporter::new();
    reporter.begin(STEP, &format!("waiting for {}", services.len()));
    let mut printed = Printed::default();
    let mut report = |states: &[ServiceState]| {
        let pending: Vec<&ServiceState> = states.iter().filter(|s| !s.phase.is_final()).collect();
        account.is(State::Waiting(
            pending.iter().map(|s| s.name.clone()).collect(),
        ));
        reporter.advance(
            STEP,
            (states.len() - pending.len()) as u64,
            states.len() as u64,
        );
        if output::is_watched() {
            let at: Vec<String> = pending.iter().take(3).map(|state| words(state)).collect();
            reporter.note(STEP, &at.join("; "));
        }
        for state in states {
            if (state.phase.is_final() || !output::is_watched())
                && let Some(line) = printed.next(state)
            {
                reporter.say(&format!("  {line}"));
            }
        }
    };
    let states = convergence::wait_with_new(swarm, services, new, &patience, &mut report);
    let states = states.await.map_err(told);
    reporter.finish(STEP, "");
    states
}

/// Waits for services that are added one by one, and prints what they are at.
pub(crate) struct Waiter {
    watcher: Watcher,
    printed: Printed,
}

impl Waiter {
    /// Between two polls.
    pub const INTERVAL: Duration = Duration::from_millis(500);

    /// Each service has `seconds` from when it is added.
    pub fn new(seconds: u64) -> Self {
        Self {
            watcher: Watcher::new(Patience {
                deadline: Duration::from_secs(seconds),
                ..Patience::default()
            }),
            printed: Printed::default(),
        }
    }

    pub fn add(&mut self, name: &str, goal: Goal, is_new: bool) {
        self.watcher.add(name, goal, is_new);
    }

    pub async fn poll<M: Managers>(&mut self, swarm: &mut Swarm<M>) -> Result<Vec<ServiceState>> {
        let states = self.watcher.poll(swarm).await.map_err(told)?;
        for line in states.iter().filter_map(|state| self.printed.next(state)) {
            output::say(&format!("  {line}"));
        }
        Ok(states)
    }
}

/// Whether a container of the service has started, but is not healthy yet.
pub(crate) fn awaits_health_check(state: &ServiceState) -> bool {
    state.waiting.iter().any(|task| task.state == "starting")
}

/// What a wait has printed. A crash loop repeats both its states and its error.
#[derive(Default)]
struct Printed {
    lines: BTreeSet<String>,
    errors: Reported,
}

impl Printed {
    /// The line to print for this state, if it is new. Only a final state repeats an error.
    fn next(&mut self, state: &ServiceState) -> Option<String> {
        let (full, mut state) = (words(state), state.clone());
        if !self.lines.insert(full.clone()) {
            return None;
        }
        if state.phase.is_final() {
            return Some(full);
        }
        for task in state.waiting.iter_mut().take(1).chain(&mut state.error) {
            task.error.take_if(|error| {
                let message = format!("{}: {error}", state.name);
                !full.contains(error.as_str()) || self.errors.filter(&message).is_none()
            });
        }
        let line = words(&state);
        (line == full || self.lines.insert(line.clone())).then_some(line)
    }
}

/// A service and what it is at, in one line.
pub(super) fn words(state: &ServiceState) -> String {
    let count = format!("{} {}/{}", state.name, state.running, state.wanted);
    let waiting = || match state.waiting.first() {
        Some(task) => {
            let host = task.host.as_ref().map(|host| format!(" on {host}"));
            let error = task.error.as_ref().map(|error| format!(": {error}"));
            format!(
                " ({} {}{}{})",
                task.task,
                task.state,
                host.unwrap_or_default(),
                error.unwrap_or_default()
            )
        }
        None => String::new(),
    };
    // The task that is being started does not show why its predecessor ended.
    let earlier = state
        .error
        .as_ref()
        .filter(|task| !state.waiting.contains(task));
    let earlier = earlier.and_then(|task| task.error.as_ref());
    let earlier = earlier.map_or_else(String::new, |error| format!("; last error: {error}"));
    match &state.phase {
        Phase::Starting => format!("{count} starting{}{earlier}", waiting()),
        Phase::Watching => format!("{count} running, monitoring"),
        Phase::Updating => format!("{count} updating{}", waiting()),
        Phase::RollingBack => format!("{count} rolling back{}", waiting()),
        Phase::Converged => format!("{count} running"),
        Phase::RolledBack(why) => format!("{count} rolled back: {why}"),
        Phase::Paused(why) => format!("{count} paused: {why}"),
        Phase::Failed(why) => format!("{count} failed: {why}"),
        Phase::Late => format!("{count} timed out{}{earlier}", waiting()),
    }
}

/// The deployment was applied, but some services do not run as defined.
#[derive(Debug, thiserror::Error)]
#[error("{} of {awaited} services failed to start", failed.len())]
pub struct NotStarted {
    /// Their names.
    pub failed: Vec<String>,
    awaited: usize,
}

impl NotStarted {
    pub(super) fn new(failed: Vec<String>, awaited: usize) -> Self {
        Self { failed, awaited }
    }
}

/// What did not come to run is the error of the command.
///
/// # Errors
/// A service that is not as it was told to be.
pub fn judge(states: &[ServiceState]) -> Result<()> {
    let failed = states
        .iter()
        .filter(|state| state.phase != Phase::Converged);
    let failed: Vec<&ServiceState> = failed.collect();
    let Some(first) = failed.first() else {
        return Ok(());
    };
    let lines: Vec<String> = failed.iter().map(|state| words(state)).collect();
    let what = NotStarted {
        failed: failed.iter().map(|state| state.name.clone()).collect(),
        awaited: states.len(),
    };
    let name = &first.name;
    let error = CommandError::from(anyhow!(lines.join("\n")).context(what));
    Err(error.hint(format!(
        "see `hive ps {name}` and `hive logs {name}`; `hive rollback {name}` restores the previous definition"
    )))
}

#[cfg(test)]
mod tests {
    use hive_deploy::convergence::TaskState;

    use super::*;

    #[test]
    fn a_crash_loop_prints_its_error_once_and_again_in_the_result() {
        let task = |state: &str, error: Option<&str>| TaskState {
            task: "web.1".into(),
            host: None,
            state: state.into(),
            error: error.map(Into::into),
        };
        let service = |phase, state| ServiceState {
            name: "web".into(),
            running: 0,
            wanted: 1,
            phase,
            waiting: vec![task(state, None)],
            error: Some(task("failed", Some("exit (3)"))),
        };
        let mut printed = Printed::default();
        let states = ["ready", "starting"].repeat(7).into_iter();
        let states = states.map(|state| service(Phase::Starting, state));
        let states = states.chain([service(Phase::Late, "ready")]);
        assert_eq!(
            Vec::from_iter(states.filter_map(|state| printed.next(&state))),
            [
                "web 0/1 starting (web.1 ready); last error: exit (3)",
                "web 0/1 starting (web.1 starting)",
                "web 0/1 timed out (web.1 ready); last error: exit (3)"
            ]
        );
    }
}
