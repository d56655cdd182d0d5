//! Starts a run and follows it. Each step can be repeated, also through another manager.

use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};
use std::{fmt, io, mem};

use serde_json::Value;

use super::logs::Cursor;
use super::objects::{NodeState, Swarm, Task, TaskState, labels};
use super::runner::{self, Login, ONE_OFF_PREFIX, Runner};
use super::state::Active;
use super::{Job, Outcome, PRE_DEPLOY};
use hive_docker::Service;
use hive_docker::{Engine, Error, Result};

/// The pause between two calls of [`Execution::step`].
pub const POLL: Duration = Duration::from_millis(500);
/// Covers a reconnection and an election.
const MAX_OUTAGE: Duration = Duration::from_secs(120);
/// How often the end of the output is requested before it is given up.
const FINAL_READS: u8 = 5;

/// Something to print.
#[derive(Debug)]
pub enum Event {
    /// A line about the run.
    Status(String),
    /// The command's standard output.
    Stdout(Vec<u8>),
    /// Its standard error.
    Stderr(Vec<u8>),
}

impl Event {
    /// The text to print.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Status(line) => line.as_bytes(),
            Self::Stdout(bytes) | Self::Stderr(bytes) => bytes,
        }
    }
}

/// The result of a step.
#[derive(Debug)]
pub enum Progress {
    /// The run is not over.
    Pending,
    /// This manager cannot serve requests now; another one may.
    Unavailable,
    /// The run is over.
    Finished(Outcome),
}

/// One run that a client waits for.
pub struct Execution {
    spec: Value,
    /// `None` for a single command.
    name: Option<String>,
    job: Job,
    login: Option<Login>,
    id: String,
    is_submitted: bool,
    waiting_since: Option<Instant>,
    failing_since: Option<Instant>,
    cursors: [Cursor; 2],
    failed_reads: u8,
    has_all_output: bool,
    status: String,
    events: Vec<Event>,
}

impl fmt::Display for Execution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "job {name} of {}", self.service()),
            None => write!(f, "one-off job of {}", self.service()),
        }
    }
}

impl Execution {
    fn new(spec: Value, name: Option<&str>, job: Job) -> Self {
        Self {
            spec,
            name: name.map(str::to_owned),
            job,
            login: None,
            id: format!("{:016x}", RandomState::new().hash_one(())),
            is_submitted: false,
            waiting_since: None,
            failing_since: None,
            cursors: Default::default(),
            failed_reads: 0,
            has_all_output: false,
            status: String::new(),
            events: Vec::new(),
        }
    }

    /// The `pre_deploy` job of a service specification that is about to be written, if it has one.
    pub fn pre_deploy(spec: Value) -> Result<Option<Self>> {
        Ok(
            Job::read(&labels(&spec), PRE_DEPLOY)?
                .map(|job| Self::new(spec, Some(PRE_DEPLOY), job)),
        )
    }

    /// A job that a deployed service defines.
    pub fn defined(engine: &Engine, service: &str, name: &str) -> Result<Self> {
        let spec = Service::named(engine, service)?.spec;
        let job = Job::read(&labels(&spec), name)?.ok_or_else(|| {
            Error::Refused(format!("service {service} has no job `{name}`; see `hive job ls`, or put `--` before a command"))
        })?;
        Ok(Self::new(spec, Some(name), job))
    }

    /// A single command for a deployed service.
    pub fn one_off(engine: &Engine, service: &str, job: Job) -> Result<Self> {
        let service = Service::named(engine, service)?;
        hive_snapshots::services::require_not_stopped(&service)?;
        Ok(Self::new(service.spec, None, job))
    }

    /// The image that it runs.
    pub fn image(&self) -> &str {
        self.spec["TaskTemplate"]["ContainerSpec"]["Image"]
            .as_str()
            .unwrap_or_default()
    }

    /// The line for the history.
    pub fn note(&self) -> String {
        format!("{self} requested: image {}", self.image())
    }

    /// Sets the login for a runner that does not exist yet.
    pub fn set_login(&mut self, login: Option<Login>) {
        self.login = login;
    }

    /// Returns what has happened since the last call.
    pub fn take_events(&mut self) -> Vec<Event> {
        mem::take(&mut self.events)
    }

    /// Fails unless the outcome of this `pre_deploy` job permits the update.
    pub fn require_success(&self, outcome: &Outcome) -> Result<()> {
        match outcome {
            Outcome::Succeeded => Ok(()),
            _ => Err(Error::Refused(format!(
                "{self} {outcome}; {} was not changed",
                self.service()
            ))),
        }
    }

    /// Does what is possible without waiting.
    pub fn step(&mut self, engine: &Engine) -> Result<Progress> {
        match self.advance(engine) {
            Err(error) if error.is_transient() => {
                if self
                    .failing_since
                    .get_or_insert_with(Instant::now)
                    .elapsed()
                    > MAX_OUTAGE
                {
                    return Err(Error::Refused(format!(
                        "the result of the {self} is unknown: {error}"
                    )));
                }
                Ok(Progress::Unavailable)
            }
            result => {
                self.failing_since = None;
                Ok(result?.map_or(Progress::Pending, Progress::Finished))
            }
        }
    }

    /// Stops the run if it is active.
    pub fn cancel(&self, engine: &Engine) -> Result<()> {
        let Some(mut runner) = Runner::find(engine, &self.runner())? else {
            return Ok(());
        };
        if self.name.is_none() {
            return runner.remove(engine);
        }
        let Some(active) = runner
            .state
            .active
            .take()
            .filter(|active| active.id == self.id)
        else {
            return Ok(());
        };
        let (swarm, task) = (Swarm::read(engine)?, runner.task(engine, &active)?);
        let outcome = active
            .outcome(&swarm, task.as_ref())
            .unwrap_or(Outcome::Cancelled);
        runner.finish(
            engine,
            &swarm,
            task.as_ref(),
            active.ended(&swarm, task.as_ref(), outcome),
        )
    }

    fn service(&self) -> &str {
        self.spec["Name"].as_str().unwrap_or_default()
    }

    fn runner(&self) -> String {
        match &self.name {
            Some(name) => runner::name(self.service(), name),
            None => format!("{ONE_OFF_PREFIX}{}", self.id),
        }
    }

    fn report(&mut self, status: &str) {
        if self.status != status {
            self.status = status.to_owned();
            self.events
                .push(Event::Status(format!("{self}: {status}\n")));
        }
    }

    fn advance(&mut self, engine: &Engine) -> Result<Option<Outcome>> {
        let swarm = Swarm::read(engine)?;
        let runner = Runner::find(engine, &self.runner())?;
        let state = runner
            .as_ref()
            .map(|runner| runner.state.clone())
            .unwrap_or_default();
        if let Some(run) = state.runs.into_iter().find(|run| run.id == self.id) {
            if !self.has_all_output && !matches!(run.outcome, Outcome::Failed { .. }) {
                self.report("the output may be incomplete");
            }
            if let Some(runner) = runner.filter(|_| self.name.is_none()) {
                // The result matters more, and the leader removes what is left.
                drop(runner.remove(engine));
            }
            return Ok(Some(run.outcome));
        }
        match (runner, state.active) {
            (Some(runner), Some(active)) if active.id == self.id => {
                self.follow(engine, &swarm, runner, &active)?
            }
            _ if self.is_submitted => {
                return Err(Error::Refused(format!(
                    "the result of the {self} is unknown: service {} was removed",
                    self.runner()
                )));
            }
            (None, _) => Runner::create(engine, &self.runner(), &self.spec, self.login.as_ref())?,
            (Some(mut runner), Some(_)) => {
                self.report("waiting for an earlier run");
                runner.settle(engine, &swarm)?;
            }
            (Some(runner), None) => self.start(engine, &swarm, runner)?,
        }
        Ok(None)
    }

    /// What the run has to wait for.
    fn obstacle(&self, engine: &Engine, swarm: &Swarm, runner: &Runner) -> Result<Option<String>> {
        for name in &self.job.needs {
            if !Service::named(engine, name)?
                .tasks::<Task>(engine)?
                .iter()
                .any(|task| swarm.is_running(task))
            {
                return Ok(Some(format!("service {name}")));
            }
        }
        Ok(runner
            .is_stopping(engine, swarm)?
            .then(|| "an earlier run".to_owned()))
    }

    fn start(&mut self, engine: &Engine, swarm: &Swarm, mut runner: Runner) -> Result<()> {
        let service = Service::find(engine, self.service())?;
        if let Some(service) = &service {
            hive_snapshots::services::require_not_stopped(service)?;
        }
        if let Some(obstacle) = self.obstacle(engine, swarm, &runner)? {
            if self
                .waiting_since
                .get_or_insert_with(Instant::now)
                .elapsed()
                .as_secs()
                > self.job.timeout
            {
                return Err(Error::Refused(format!(
                    "{self} timed out waiting for {obstacle}"
                )));
            }
            self.report(&format!("waiting for {obstacle}"));
            return Ok(());
        }
        let neighbor = match service {
            Some(service) => runner::neighbor(engine, swarm, &service, &self.spec)?,
            None => None,
        };
        let run = Active {
            id: self.id.clone(),
            started: swarm.now,
            timeout: self.job.timeout,
            is_attached: true,
        };
        runner.start(engine, &self.spec, &self.job, run, neighbor)?;
        self.is_submitted = true;
        Ok(())
    }

    fn follow(
        &mut self,
        engine: &Engine,
        swarm: &Swarm,
        mut runner: Runner,
        active: &Active,
    ) -> Result<()> {
        self.is_submitted = true;
        let task = runner.task(engine, active)?;
        let mut is_read = true;
        if let Some(task) = &task {
            match (swarm.host(task), &task.status.err) {
                (Some(host), _) => self.report(&format!("starting on {host}")),
                (None, Some(error)) if task.status.state == TaskState::Starting => {
                    self.report(error)
                }
                _ => {}
            }
            if swarm.node_state(task) == Some(NodeState::Unknown) {
                return Ok(());
            }
            is_read =
                !task.has_output() || (swarm.is_reachable(task) && self.read(engine, task).is_ok());
        }
        let Some(outcome) = active.outcome(swarm, task.as_ref()) else {
            return Ok(());
        };
        if !is_read && self.failed_reads < FINAL_READS {
            self.failed_reads += 1;
            return Ok(());
        }
        self.has_all_output = is_read;
        runner.finish(
            engine,
            swarm,
            task.as_ref(),
            active.ended(swarm, task.as_ref(), outcome),
        )
    }

    fn read(&mut self, engine: &Engine, task: &Task) -> io::Result<()> {
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        let result = (self.cursors[0].read(engine, task, "stdout", &mut stdout))
            .and_then(|()| self.cursors[1].read(engine, task, "stderr", &mut stderr));
        self.events
            .extend([Event::Stdout(stdout), Event::Stderr(stderr)]);
        result
    }
}
