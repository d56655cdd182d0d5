//! Sends the steps of a plan and runs its jobs, each as soon as the [`Order`] allows.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use hive_access::jobs::{Execution, PRE_DEPLOY};
use hive_deploy::apply::{self, Ended};
use hive_deploy::convergence::{Phase, ServiceState};
use hive_deploy::managers::Swarm;
use hive_deploy::plan::{Action, Kind, Plan, Step};
use tokio::sync::mpsc;

use super::deployment::Deployment;
use super::follow;
use super::order::{Event, Order};
use crate::error::{CommandError, Result};
use crate::swarm::cluster::Cluster;
use crate::workloads::deployment::account::State;
use crate::workloads::deployment::failure::Failures;
use crate::workloads::deployment::{carrying_out, waiting};

/// Swarm resolves a name only once its service is healthy, so a dependency that has merely started is of little use. It
/// may be waiting for its dependent, though, which Docker Compose would have started.
const STARTED_AFTER: Duration = Duration::from_secs(30);

/// The outcomes of the jobs that have ended, by service.
type Outcomes<'a> = RefCell<BTreeMap<&'a str, Result<()>>>;

pub(super) struct Rollout<'a> {
    deployment: &'a Deployment<'a>,
    order: &'a Order<'a>,
    /// The steps that were not sent yet.
    rest: Vec<Step>,
    past: BTreeSet<Event<'a>>,
    jobs: BTreeSet<&'a str>,
    waiter: waiting::Waiter,
    /// The services that were given to `waiter`, and since when each has had a starting container.
    awaited: BTreeMap<&'a str, Option<Instant>>,
    states: Vec<ServiceState>,
    /// The number of steps that change something, including those of earlier parts.
    all: usize,
}

impl<'a> Rollout<'a> {
    /// Returns once all steps are sent. If some cannot be, it first waits for all the others.
    pub async fn run(
        deployment: &'a Deployment<'a>,
        order: &'a Order<'a>,
        swarm: &mut Swarm<&Cluster>,
        done: &mut Vec<Ended>,
    ) -> Result<()> {
        let mut rollout = Self {
            deployment,
            order,
            rest: deployment.plan.steps.clone(),
            past: BTreeSet::new(),
            jobs: BTreeSet::new(),
            waiter: waiting::Waiter::new(deployment.timeout),
            awaited: BTreeMap::new(),
            states: Vec::new(),
            all: done.len() + carrying_out::count(deployment.plan),
        };
        let (outcomes, (queue, mut queued)) = (Outcomes::default(), mpsc::unbounded_channel());
        // The jobs share the connections, so they must be polled while the steps are sent.
        let jobs = stream::poll_fn(|context| queued.poll_recv(context));
        let jobs = jobs.for_each_concurrent(None, async |(name, execution)| {
            let outcome =
                follow::pre_deploy(deployment.context.global, deployment.cluster, execution).await;
            outcomes.borrow_mut().insert(name, outcome);
        });
        let start = |name, execution| drop(queue.send((name, execution)));
        tokio::select! {
            result = rollout.advance(swarm, done, &start, &outcomes) => result?,
            () = jobs => {}
        }
        match rollout.held().next() {
            None => rollout.send(swarm, done, |_| true).await,
            Some(_) => Err(rollout.error(outcomes.take()).await),
        }
    }

    /// The services whose changes were not sent. A removal is last, unless another step waits for it.
    fn held(&self) -> std::vec::IntoIter<&'a str> {
        let steps = self
            .deployment
            .plan
            .steps
            .iter()
            .filter(|step| step.kind == Kind::Service);
        let changes =
            steps.filter(|step| !matches!(step.action, Action::Unchanged | Action::Remove { .. }));
        let names = changes.map(|step| step.name.as_str());
        Vec::from_iter(names.filter(|name| !self.past.contains(&Event::Change(name)))).into_iter()
    }

    async fn advance(
        &mut self,
        swarm: &mut Swarm<&Cluster>,
        done: &mut Vec<Ended>,
        start: &impl Fn(&'a str, Execution),
        outcomes: &Outcomes<'a>,
    ) -> Result<()> {
        let is_prerequisite = |step: &Step| {
            step.kind != Kind::Service && !matches!(step.action, Action::Remove { .. })
        };
        self.send(swarm, done, is_prerequisite).await?;
        while self.held().next().is_some() {
            let (before, mut changes) = (self.past.len(), BTreeSet::new());
            let needed = self
                .order
                .with_prerequisites(self.held().map(Event::Change));
            for event in self
                .order
                .due(&self.past)
                .into_iter()
                .filter(|event| needed.contains(event))
            {
                let has_happened = match event {
                    Event::Change(name) => changes.insert(name),
                    Event::Job(name) if self.jobs.insert(name) => {
                        match self.execution(swarm, name).await? {
                            Some(execution) => {
                                start(name, execution);
                                false
                            }
                            None => outcomes.borrow_mut().insert(name, Ok(())).is_none(),
                        }
                    }
                    Event::Job(name) => outcomes.borrow().get(name).is_some_and(Result::is_ok),
                    Event::Started(name) => self.is_ready(name) || self.has_started(name),
                    Event::Ready(name) => self.is_ready(name),
                };
                self.past.extend(has_happened.then_some(event));
            }
            self.send(swarm, done, |step| {
                step.kind == Kind::Service && changes.contains(step.name.as_str())
            })
            .await?;
            if self.past.len() > before {
                continue;
            }
            let running = self
                .jobs
                .iter()
                .find(|name| !outcomes.borrow().contains_key(*name));
            let is_settled = self.states.len() == self.awaited.len()
                && self.states.iter().all(|state| state.phase.is_final());
            if running.is_none() && is_settled && !self.has_new_outcome(outcomes) {
                break;
            }
            self.deployment.account.is(State::CarryingOut {
                done: done.len(),
                all: self.all,
                now: running.map(|name| format!("job {PRE_DEPLOY} of {name}")),
            });
            tokio::time::sleep(waiting::Waiter::INTERVAL).await;
            if !is_settled {
                self.states = self.waiter.poll(swarm).await?;
            }
        }
        Ok(())
    }

    /// Whether a job has succeeded since the events were last examined.
    fn has_new_outcome(&self, outcomes: &Outcomes<'a>) -> bool {
        let outcomes = outcomes.borrow();
        outcomes
            .iter()
            .any(|(name, outcome)| outcome.is_ok() && !self.past.contains(&Event::Job(name)))
    }

    async fn execution(
        &self,
        swarm: &mut Swarm<&Cluster>,
        name: &str,
    ) -> Result<Option<Execution>> {
        let mut steps = self.rest.iter();
        let Some(step) = steps.find(|step| step.kind == Kind::Service && step.name == name) else {
            return Ok(None);
        };
        Ok(Execution::pre_deploy(serde_json::to_value(
            apply::service_spec(swarm, step).await?,
        )?)?)
    }

    /// Sends the selected steps, and starts to watch their services.
    async fn send(
        &mut self,
        swarm: &mut Swarm<&Cluster>,
        done: &mut Vec<Ended>,
        select: impl Fn(&Step) -> bool,
    ) -> Result<()> {
        let Deployment {
            plan,
            actual,
            inputs,
            account,
            ..
        } = self.deployment;
        let part = Plan {
            steps: self.rest.extract_if(.., |step| select(step)).collect(),
            ..Plan::default()
        };
        if part.steps.is_empty() {
            return Ok(());
        }
        carrying_out::carry_out_part(
            self.deployment.context.global,
            swarm,
            &part,
            (done.len(), self.all),
            inputs,
            account,
            done,
        )
        .await?;
        let new = waiting::new_services(&part, actual);
        for (name, goal) in waiting::awaited(&part, actual) {
            self.waiter.add(&name, goal, new.contains(&name));
            let step = plan.steps.iter().find(|step| step.name == name);
            self.awaited
                .extend(step.map(|step| (step.name.as_str(), None)));
        }
        Ok(())
    }

    fn state(&self, name: &str) -> Option<&ServiceState> {
        self.states.iter().find(|state| state.name == name)
    }

    fn is_ready(&self, name: &str) -> bool {
        // A service without tasks, such as a one-shot service, has nothing to monitor.
        let is_up = |state: &ServiceState| {
            state.phase == Phase::Converged || (state.phase == Phase::Watching && state.wanted == 0)
        };
        !self.awaited.contains_key(name) || self.state(name).is_some_and(is_up)
    }

    fn has_started(&mut self, name: &'a str) -> bool {
        let is_starting = self.state(name).is_some_and(waiting::awaits_health_check);
        let since = self.awaited.entry(name).or_default();
        *since = is_starting.then(|| since.unwrap_or_else(Instant::now));
        since.is_some_and(|since| since.elapsed() >= STARTED_AFTER)
    }

    async fn error(&self, outcomes: BTreeMap<&'a str, Result<()>>) -> CommandError {
        let mut failures = Failures::of(self.deployment.cluster, &self.states).await;
        let mut causes = BTreeSet::new();
        for state in self
            .states
            .iter()
            .filter(|state| state.phase != Phase::Converged)
        {
            causes.extend([Event::Started(&state.name), Event::Ready(&state.name)]);
        }
        for (name, outcome) in outcomes {
            if let Err(error) = outcome {
                causes.insert(Event::Job(name));
                failures.add(name, error.last_cause());
                if self
                    .order
                    .with_prerequisites([Event::Job(name)])
                    .iter()
                    .all(|event| matches!(event, Event::Job(_)))
                {
                    failures.hint(
                        "if the job uses other services, list them in `needs` of `pre_deploy`"
                            .into(),
                    );
                }
            }
        }
        for name in self
            .held()
            .filter(|name| !causes.contains(&Event::Job(name)))
        {
            let before = self.order.with_prerequisites([Event::Change(name)]);
            let cause = before
                .into_iter()
                .find(|event| causes.contains(event) && !self.past.contains(event));
            let cause = match cause {
                Some(Event::Job(other)) => format!("the job of {other}"),
                other => other.map_or("another service", Event::service).to_owned(),
            };
            failures.add(
                name,
                format!("{name} was not changed, because it waits for {cause}"),
            );
        }
        let unchanged = self.held().filter(|name| !self.awaited.contains_key(name));
        failures.into_error(self.awaited.len() + unchanged.count())
    }
}
