//! Starts scheduled runs, enforces timeouts and records results. Only the leader acts, and it keeps no state.

use std::thread::sleep;
use std::time::Duration;

use hive_inventory::jobs::RUNNER_LABEL;

use super::objects::{Swarm, labels};
use super::runner::{self, ONE_OFF_PREFIX, Runner};
use super::state::{Active, elapsed};
use super::{Job, Outcome};
use hive_docker::Service;
use hive_docker::{Engine, Error, Result};

pub use hive_inventory::jobs::PAUSED_LABEL;

const INTERVAL: Duration = Duration::from_secs(5);
/// After this many seconds, the client of an idle one-off runner is gone.
const ABANDONED: u64 = 600;

/// Runs until the process exits. An error that persists is logged once.
pub fn run(engine: &Engine, log: impl Fn(&str)) -> ! {
    let mut logged = Vec::new();
    loop {
        sleep(INTERVAL);
        // This fails on workers and without quorum, which the host's status reports.
        let errors = pass(engine).unwrap_or_default();
        errors
            .iter()
            .filter(|error| !logged.contains(*error))
            .for_each(|error| log(error));
        logged = errors;
    }
}

/// Returns the errors of single jobs, which do not delay the others.
fn pass(engine: &Engine) -> Result<Vec<String>> {
    let (services, mut errors) = (super::objects::with_jobs(engine)?, Vec::new());
    if services.is_empty() {
        return Ok(errors);
    }
    let swarm = Swarm::read(engine)?;
    if !swarm.is_leader() {
        return Ok(errors);
    }
    let (runners, services): (Vec<_>, Vec<_>) = services
        .into_iter()
        .partition(|service| service.spec["Labels"][RUNNER_LABEL].is_string());
    for runner in runners {
        let name = runner.name().to_owned();
        errors.extend(
            supervise(engine, &swarm, runner)
                .err()
                .map(|error| format!("{name}: {error}")),
        );
    }
    for service in &services {
        for job in Job::names(&labels(&service.spec)) {
            let error = start_if_due(engine, &swarm, service, job).err();
            errors.extend(error.map(|error| format!("job {job} of {}: {error}", service.name())));
        }
    }
    Ok(errors)
}

fn supervise(engine: &Engine, swarm: &Swarm, service: Service) -> Result<()> {
    let is_abandoned = service.name().starts_with(ONE_OFF_PREFIX)
        && elapsed(service.updated_at, swarm.now) > ABANDONED;
    let mut runner = Runner::of(service)?;
    match is_abandoned && runner.state.active.is_none() {
        true => runner.remove(engine),
        false => runner.settle(engine, swarm),
    }
}

fn start_if_due(engine: &Engine, swarm: &Swarm, service: &Service, name: &str) -> Result<()> {
    let job = Job::read(&labels(&service.spec), name)?;
    let Some(
        job @ Job {
            schedule: Some(schedule),
            ..
        },
    ) = &job
    else {
        return Ok(());
    };
    let name = runner::name(service.name(), name);
    let Some(mut runner) = Runner::find(engine, &name)? else {
        // A rollback can restore a job whose runner was pruned.
        return Runner::create(engine, &name, &service.spec, None);
    };
    if runner.state.active.is_some() {
        return Ok(());
    }
    let before = runner.state.clone();
    let due = runner
        .state
        .advance(schedule, swarm.now)
        .map_err(|error| Error::Refused(error.to_string()))?;
    let Some(due) = due else {
        return if runner.state == before {
            Ok(())
        } else {
            runner.save(engine)
        };
    };
    let neighbor = runner::neighbor(engine, swarm, service, &service.spec)?;
    if hive_snapshots::services::is_stopped(&service.spec)
        || runner.is_stopping(engine, swarm)?
        || neighbor
            .as_ref()
            .is_some_and(|task| !swarm.is_reachable(task))
    {
        return Ok(());
    }
    let run = Active {
        id: due.to_string(),
        started: swarm.now,
        timeout: job.timeout,
        is_attached: false,
    };
    match runner.start(engine, &service.spec, job, run.clone(), neighbor) {
        Err(error) if !error.is_transient() => {
            let outcome = Outcome::Failed {
                error: error.to_string(),
            };
            runner.finish(engine, swarm, None, run.ended(swarm, None, outcome))
        }
        result => result,
    }
}
