//! The service that runs a job. It is not updated during a run, since Swarm might then replace a finished task.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use hive_inventory::jobs::{JOBS_LABEL, RUNNER_LABEL};
use serde::Serialize;
use serde_json::{Value, json};

use super::objects::{NodeState, Swarm, Task, labels};
use super::state::{Active, State, elapsed};
use super::{COMMAND_PREFIX, Job, Outcome, PRE_DEPLOY, Run, logs, mounts, template};
use hive_docker::Service;
use hive_docker::{Engine, Error, Result};

/// Starts the name of a runner for a single command.
pub(super) const ONE_OFF_PREFIX: &str = "hive-run-";
/// The digest of a service's registry login.
pub(super) const LOGIN_LABEL: &str = "hive.registry-login";
/// How many seconds a client has to read the rest of the output, which is removed with the task.
const READ_GRACE: u64 = 30;

/// The name of a job's runner. It is unambiguous because job names have no underscore.
pub fn name(service: &str, job: &str) -> String {
    format!("hive-job-{service}_{job}")
}

/// A registry login. Swarm stores it with a runner and does not reveal it.
#[derive(Clone)]
pub struct Login(String);

impl Login {
    /// Encodes Docker's `AuthConfig`.
    pub fn new(credentials: &impl Serialize) -> Result<Self> {
        Ok(Self(URL_SAFE.encode(serde_json::to_vec(credentials)?)))
    }
}

/// Creates the runners for a service specification, or updates their login. Returns the jobs that keep an outdated
/// login because they are running.
pub fn prepare(engine: &Engine, spec: &Value, login: Option<&Login>) -> Result<Vec<String>> {
    let (digest, mut outdated) = (&spec["Labels"][LOGIN_LABEL], Vec::new());
    for job in Job::names(&labels(spec)) {
        let name = name(spec["Name"].as_str().unwrap_or_default(), job);
        match Runner::find(engine, &name)? {
            None => Runner::create(engine, &name, spec, login)?,
            Some(runner)
                if login.is_none() || runner.service.spec["Labels"][LOGIN_LABEL] == *digest => {}
            Some(runner) if runner.state.active.is_some() => outdated.push(job.to_owned()),
            Some(mut runner) => {
                runner.service.spec["Labels"][LOGIN_LABEL] = digest.clone();
                runner.write(engine, template::idle(spec), login)?;
            }
        }
    }
    Ok(outdated)
}

/// Removes the runners of jobs that neither the swarm's services nor `kept` name, which stops their runs.
pub fn prune(engine: &Engine, kept: &BTreeSet<String>) -> Result<()> {
    let (services, mut kept) = (super::objects::with_jobs(engine)?, kept.clone());
    for service in &services {
        kept.extend(Job::names(&labels(&service.spec)).map(|job| name(service.name(), job)));
    }
    services
        .into_iter()
        .filter(|service| {
            !kept.contains(service.name()) && !service.name().starts_with(ONE_OFF_PREFIX)
        })
        .filter_map(|service| Runner::of(service).ok())
        .try_for_each(|runner| runner.remove(engine))
}

/// The service's task beside which a run with `spec` finds the service's data.
pub(super) fn neighbor(
    engine: &Engine,
    swarm: &Swarm,
    service: &Service,
    spec: &Value,
) -> Result<Option<Task>> {
    // New constraints may exclude the present host.
    if !template::has_storage(spec)
        || template::constraints(spec) != template::constraints(&service.spec)
    {
        return Ok(None);
    }
    let tasks = service.tasks::<Task>(engine)?.into_iter();
    let placed = tasks.filter(|task| task.is_wanted() && task.node.is_some());
    Ok(placed.max_by_key(|task| {
        (
            swarm.is_running(task),
            swarm.is_reachable(task),
            task.node.clone(),
        )
    }))
}

pub(super) struct Runner {
    pub service: Service,
    pub state: State,
}

impl Runner {
    pub fn of(service: Service) -> Result<Self> {
        let label = service.spec["Labels"][RUNNER_LABEL]
            .as_str()
            .unwrap_or_default();
        match serde_json::from_str(label) {
            Ok(state) => Ok(Self { service, state }),
            Err(_) => Err(Error::Refused(format!(
                "service {0} has no valid job state; remove it with `hive docker service rm {0}`",
                service.name()
            ))),
        }
    }

    pub fn find(engine: &Engine, name: &str) -> Result<Option<Self>> {
        Service::find(engine, name)?.map(Self::of).transpose()
    }

    /// Creates it without a task, unless it exists.
    pub fn create(
        engine: &Engine,
        name: &str,
        service: &Value,
        login: Option<&Login>,
    ) -> Result<()> {
        let digest = login
            .and(service["Labels"][LOGIN_LABEL].as_str())
            .unwrap_or_default();
        let spec = json!({
            "Name": name,
            "Labels": {JOBS_LABEL: "true", RUNNER_LABEL: "{}", LOGIN_LABEL: digest},
            "TaskTemplate": template::idle(service),
            "Mode": {"Replicated": {"Replicas": 0}},
            "EndpointSpec": {"Mode": "dnsrr"},
        });
        match post(engine, "create", &spec, login) {
            Err(Error::Docker(409, _)) => Ok(()),
            result => result,
        }
    }

    pub fn remove(&self, engine: &Engine) -> Result<()> {
        match engine.call::<Value>(&format!("DELETE /services/{}", self.service.id), "") {
            Err(Error::Docker(404, _)) => Ok(()),
            result => result.map(drop),
        }
    }

    /// Fails if the runner has changed since it was read. Without a login, Swarm keeps the stored one.
    fn write(&self, engine: &Engine, task: Value, login: Option<&Login>) -> Result<()> {
        let mut spec = self.service.spec.clone();
        spec["Labels"][RUNNER_LABEL] = serde_json::to_string(&self.state)?.into();
        spec["Mode"]["Replicated"]["Replicas"] = u8::from(self.state.active.is_some()).into();
        spec["TaskTemplate"] = task;
        let path = format!(
            "{}/update?version={}",
            self.service.id, self.service.version.index
        );
        post(engine, &path, &spec, login)
    }

    /// Stores the state of a runner without an active run.
    pub fn save(&self, engine: &Engine) -> Result<()> {
        self.write(engine, template::idle(&self.service.spec), None)
    }

    /// Whether the container of an earlier run is still stopping.
    pub fn is_stopping(&self, engine: &Engine, swarm: &Swarm) -> Result<bool> {
        let is_alive = |task: &Task| {
            task.outcome().is_none()
                && swarm
                    .node_state(task)
                    .is_some_and(|node| node != NodeState::Down)
        };
        Ok(self.service.tasks::<Task>(engine)?.iter().any(is_alive))
    }

    pub fn start(
        &mut self,
        engine: &Engine,
        spec: &Value,
        job: &Job,
        run: Active,
        neighbor: Option<Task>,
    ) -> Result<()> {
        // Docker runs the image's default command, which is meant only for a stack's one-shot service.
        let is_one_shot = spec["Labels"][format!("{COMMAND_PREFIX}{PRE_DEPLOY}")] == "[]";
        if job.command.is_empty() && (!is_one_shot || job.schedule.is_some()) {
            return Err(Error::Refused("the job has no command".into()));
        }
        let (node, slot) = neighbor.map_or((None, None), |task| (task.node, task.slot));
        let mut task = template::of_run(spec, &job.command, &run.id, node.as_deref());
        mounts::expand(&mut task, spec, slot)?;
        self.state.active = Some(run);
        self.write(engine, task, None)
    }

    /// The task of a run, once Swarm has created it.
    pub fn task(&self, engine: &Engine, run: &Active) -> Result<Option<Task>> {
        let mut tasks = self.service.tasks::<Task>(engine)?.into_iter();
        Ok(tasks.find(|task| template::is_of_run(&task.spec, &run.id)))
    }

    /// Records the result, and stops and removes the task.
    pub fn finish(
        &mut self,
        engine: &Engine,
        swarm: &Swarm,
        task: Option<&Task>,
        run: Run,
    ) -> Result<()> {
        let readable = task.filter(|task| task.has_output() && swarm.is_reachable(task));
        let output = readable.map(|task| {
            logs::tail(engine, task)
                .unwrap_or_else(|error| format!("hive: the output is unavailable: {error}\n"))
        });
        self.state.record(run, output.unwrap_or_default());
        self.save(engine)
    }

    /// Finishes a run that the caller does not follow, if it is over.
    pub fn settle(&mut self, engine: &Engine, swarm: &Swarm) -> Result<()> {
        let Some(active) = &self.state.active else {
            return Ok(());
        };
        let task = self.task(engine, active)?;
        let Some(outcome) = active.outcome(swarm, task.as_ref()) else {
            return Ok(());
        };
        let run = active.ended(swarm, task.as_ref(), outcome);
        let seconds_over = match run.outcome {
            Outcome::Succeeded | Outcome::Exited { .. } => elapsed(run.finished, swarm.now),
            Outcome::TimedOut => elapsed(run.started, swarm.now).saturating_sub(active.timeout),
            _ => READ_GRACE,
        };
        match active.is_attached && seconds_over < READ_GRACE {
            true => Ok(()),
            false => self.finish(engine, swarm, task.as_ref(), run),
        }
    }
}

impl Active {
    /// `None` while the run may continue.
    pub fn outcome(&self, swarm: &Swarm, task: Option<&Task>) -> Option<Outcome> {
        task.and_then(Task::outcome).or_else(|| {
            match task.and_then(|task| swarm.node_state(task)) {
                Some(NodeState::Down) => Some(Outcome::Lost),
                // The host may have a result that it could not report yet.
                Some(NodeState::Unknown) => None,
                _ if elapsed(self.started, swarm.now) < self.timeout => None,
                _ => Some(match task.and_then(|task| task.status.err.clone()) {
                    Some(error) => Outcome::Failed { error },
                    None => Outcome::TimedOut,
                }),
            }
        })
    }

    pub fn ended(&self, swarm: &Swarm, task: Option<&Task>, outcome: Outcome) -> Run {
        let reported = task.filter(|task| task.outcome().is_some());
        Run {
            id: self.id.clone(),
            started: self.started,
            finished: reported.map_or(swarm.now, |task| task.status.timestamp.min(swarm.now)),
            host: task.and_then(|task| swarm.host(task)),
            outcome,
        }
    }
}

pub(super) fn post(engine: &Engine, path: &str, spec: &Value, login: Option<&Login>) -> Result<()> {
    let header = login.map(|login| format!("X-Registry-Auth: {}\r\n", login.0));
    let target = format!("POST /services/{path}");
    engine
        .call_with::<Value>(&target, &header.unwrap_or_default(), &spec.to_string())
        .map(drop)
}
