//! The steps of [`hive_access::sequence`] for definitions.
//!
//! A [`Source`], the inventory or a stack's files, supplies only what differs between them.

use std::collections::BTreeSet;

use hive_access::sequence::{self, Decision, Safeguard, Steps};
use hive_deploy::actual::Actual;
use hive_deploy::apply::{Ended, Inputs};
use hive_deploy::convergence::ServiceState;
use hive_deploy::plan::{self, Action, Images, Kind, Plan, Request};
use hive_site::service::https::SERVICE;
use hive_snapshots::checkpoints::Update;
use serde::Serialize;

use super::account::Account;
use super::connected::Connected;
use super::first_mount::{self, Owners};
use super::reveal::Reveal;
use super::safeguards::Obstacles;
use super::waiting::{self, Waiting};
use super::{approval, carrying_out, closed_ports, failure, plan_text, proxy_first};
use crate::error::{CommandError, Result, Usage};
use crate::output;
use crate::site::phase_context::Context;
use crate::swarm::cluster::Cluster;
use crate::swarm::confirmation;
use crate::workloads::checkpoints::{self, Waiver};
use crate::workloads::desired::Wanted;
use crate::workloads::https;
use crate::workloads::jobs::{self, deployment::Deployment};
use crate::workloads::stack::{conflicts, declared};

/// The options of every command that deploys definitions.
#[derive(Debug, Default)]
pub struct Options {
    /// Whether and how long to wait for tasks.
    pub waiting: Waiting,
    /// Whether the plan shows values that may be secret.
    pub reveal: Reveal,
    /// Whether updates get a snapshot.
    pub snapshot: Waiver,
    /// Print the plan and the result as JSON.
    pub json: bool,
    /// Remove services without confirmation.
    pub yes: bool,
}

/// How far a deployment came.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Outcome {
    pub plan: Option<Plan>,
    /// What was done.
    pub steps: Vec<Ended>,
    /// What was waited for.
    pub services: Vec<ServiceState>,
}

/// What the steps of a deployment share. The context's `check` and `destroy` select a preview and a removal.
pub(crate) struct Run<'a> {
    pub context: &'a Context<'a>,
    pub options: &'a Options,
    pub account: &'a Account,
    pub cluster: &'a Cluster,
    pub connected: Connected<'a>,
    pub wanted: Wanted,
    pub outcome: &'a mut Outcome,
}

/// A plan, and what it was made from.
pub(crate) struct Planned {
    pub plan: Plan,
    pub actual: Actual,
    /// The plan as the operator has read it.
    shown: Plan,
    images: Images,
    request: Request,
}

/// Where the definitions come from.
pub(crate) trait Source {
    /// Pulls the images unless it is a preview, and returns what their tags stand for.
    async fn pull(&mut self, run: &mut Run<'_>) -> Result<Images>;

    /// Reads the swarm, completes the definitions with it, and selects what to plan.
    async fn request(&mut self, run: &mut Run<'_>) -> Result<(Actual, Request)>;

    /// Prints the plan, and returns it as the operator reads it.
    fn show(&mut self, run: &Run<'_>, plan: &mut Plan) -> Result<Plan>;

    /// Refuses what only this source can get wrong.
    fn check(&self, _run: &Run<'_>, _planned: &Planned) -> Result<()> {
        Ok(())
    }

    /// The owners of the volumes that the services may mount.
    fn owners(&self, run: &Run<'_>) -> Result<Owners>;

    /// Runs after the snapshot, before the first service changes.
    fn prepare(&self, _run: &Run<'_>, _planned: &Planned) -> Result<()> {
        Ok(())
    }

    /// Runs after the plan was written, wholly or in part, and again if a service did not start.
    async fn record(
        &mut self,
        _run: &mut Run<'_>,
        _planned: &Planned,
        _is_written: bool,
    ) -> Result<()> {
        Ok(())
    }

    /// The command that lists the tasks.
    fn task_list(&self) -> String;
}

/// A run with its source.
struct Definitions<'r, 'a, S> {
    run: &'r mut Run<'a>,
    source: &'r mut S,
    images: Images,
}

impl<S: Source> Steps for Definitions<'_, '_, S> {
    type Plan = Planned;
    type Error = CommandError;

    async fn pull(&mut self) -> Result<()> {
        if !self.run.context.options.destroy {
            self.images = self.source.pull(self.run).await?;
        }
        Ok(())
    }

    async fn plan(&mut self) -> Result<Planned> {
        let Self {
            run,
            source,
            images,
        } = self;
        let mut planned = run.plan(*source, std::mem::take(images)).await?;
        (run.wanted.unstored).refuse_replacement(run.context, &planned.actual)?;
        planned.shown = source.show(run, &mut planned.plan)?;
        run.outcome.plan = Some(run.options.reveal.plan(&planned.plan));
        if !run.context.options.destroy {
            source.check(run, &planned)?;
        }
        Ok(planned)
    }

    async fn guard(
        &mut self,
        Planned { plan, actual, .. }: &mut Planned,
        safeguard: Safeguard,
    ) -> Result<()> {
        match safeguard {
            // The plan shows these among its conflicts.
            Safeguard::LocalData => carrying_out::refuse_blocked(plan),
            Safeguard::Passwords | Safeguard::Ports if self.run.context.options.destroy => Ok(()),
            Safeguard::Passwords => super::passwords::refuse_unapplied(plan, actual),
            Safeguard::Ports => closed_ports::check(plan, actual, self.run.context.stage),
        }
    }

    async fn confirm(&mut self, planned: &Planned) -> Result<Decision> {
        let (Planned { plan, actual, .. }, run) = (planned, &mut *self.run);
        let (context, cluster) = (run.context, run.cluster);
        if !context.options.destroy {
            run.validate(planned).await?;
        }
        let first_mounts =
            first_mount::of(plan, actual, &run.wanted.desired, &self.source.owners(run)?);
        if context.options.check {
            let updates = planned.updates(context)?;
            let mut notes =
                checkpoints::preview(context, cluster, updates, run.options.snapshot).await?;
            notes.extend(jobs::deployment::notes(plan, &run.wanted.services)?);
            notes.extend(first_mounts.iter().filter_map(|first| first.note()));
            notes.iter().for_each(|note| output::say(note));
            return Ok(Decision::Preview);
        }
        if context.options.destroy && !plan.is_empty() {
            run.confirm_removal(plan).await?;
        }
        approval::require(context.global, plan, &planned.shown).await?;
        // Finding out whether a volume is empty may mount it, which needs the confirmation.
        first_mount::refuse_lost_anonymous(cluster, &mut run.connected, plan, actual).await?;
        for first in first_mounts {
            first.prepare(context, cluster, &mut run.connected).await?;
        }
        Ok(Decision::Apply)
    }

    async fn snapshot(&mut self, planned: &Planned) -> Result<()> {
        let (context, run) = (self.run.context, &mut *self.run);
        checkpoints::before(
            context,
            run.cluster,
            planned.updates(context)?,
            run.options.snapshot,
        )
        .await?;
        run.wanted.unstored.store(context)?;
        self.source.prepare(run, planned)?;
        checkpoints::note_mounted(context, &planned.plan, &planned.actual)
    }

    async fn write(&mut self, planned: &Planned) -> Result<()> {
        let written = self.run.write(planned).await;
        let recorded = self.source.record(self.run, planned, written.is_ok()).await;
        match written.and(recorded) {
            Err(error) => {
                Err(https::load_despite(&mut self.run.connected, &planned.plan, error).await)
            }
            Ok(()) => Ok(()),
        }
    }

    async fn wait(&mut self, planned: &Planned) -> Result<()> {
        let waited = self.run.wait(self.source, planned).await;
        if waited.is_err() {
            // Swarm may have rolled an update back.
            self.source.record(self.run, planned, false).await?;
        }
        waited
    }

    async fn record(&mut self, planned: &Planned, result: Result<()>) -> Result<()> {
        let steps = planned
            .plan
            .steps
            .iter()
            .filter(|step| step.kind == Kind::Service);
        let updated = steps
            .clone()
            .filter(|it| matches!(it.action, Action::Update { .. }));
        let [deployed, updated] = [Vec::from_iter(steps), Vec::from_iter(updated)]
            .map(|steps| Vec::from_iter(steps.into_iter().map(|step| step.name.clone())));
        checkpoints::settle(self.run.cluster, deployed, updated, result).await
    }
}

impl Planned {
    fn updates(&self, context: &Context<'_>) -> Result<Vec<Update>> {
        checkpoints::updates(context, &self.plan, &self.actual, &BTreeSet::new())
    }
}

impl Run<'_> {
    /// Runs the sequence.
    pub async fn deploy(&mut self, source: &mut impl Source) -> Result<()> {
        let images = Images::default();
        sequence::run(&mut Definitions {
            run: self,
            source,
            images,
        })
        .await
    }

    async fn plan(&mut self, source: &mut impl Source, mut images: Images) -> Result<Planned> {
        let removes = self.context.options.destroy;
        let (actual, request) = source.request(self).await?;
        let Wanted {
            desired, services, ..
        } = &mut self.wanted;
        let swarm = (self.cluster, &mut self.connected);
        let obstacles = match removes {
            true => Obstacles::default(),
            false => {
                Obstacles::find(
                    swarm,
                    self.context.stage,
                    desired,
                    services,
                    &actual,
                    &mut images,
                )
                .await?
            }
        };
        let mut plan = plan::plan(desired, &actual, &images, &request)
            .map_err(|error| Usage(error.to_string()))?;
        conflicts::mark_fixed_names(&mut plan, desired, &actual);
        obstacles.block(&mut plan);
        Ok(Planned {
            plan,
            actual,
            shown: Plan::default(),
            images,
            request,
        })
    }

    async fn validate(&self, Planned { plan, actual, .. }: &Planned) -> Result<()> {
        let Wanted {
            services, desired, ..
        } = &self.wanted;
        https::checks::refuse_shared_names(plan, actual)?;
        declared::refuse_unsupported(plan)?;
        if plan.touched_services().iter().any(|name| name == SERVICE) {
            // The running proxy reports the warnings afterwards.
            https::checks::own_certificate(desired)?;
        }
        https::validate(&self.connected, plan, desired, self.context.options.check).await?;
        let (cluster, stage) = (self.cluster, self.context.stage);
        jobs::deployment::check_hosts(cluster, &self.connected, stage, plan, services).await
    }

    async fn confirm_removal(&self, plan: &Plan) -> Result<()> {
        if self.options.json {
            // The plan has not been printed.
            output::say(plan_text::text_as_is(&self.options.reveal.plan(plan)).trim_end());
        }
        let count = plan.counts().get("remove").copied().unwrap_or_default();
        let (stage, yes) = (self.context.stage.name.to_string(), self.options.yes);
        let what = format!(
            "{count} objects of stage {stage} will be removed, as listed above; volumes and networks are kept."
        );
        confirmation::ask_async(self.context.global, &what, &stage, yes).await
    }

    async fn write(&mut self, planned: &Planned) -> Result<()> {
        let Waiting { detach, timeout } = self.options.waiting;
        let inputs = Inputs {
            desired: &self.wanted.desired,
            images: &planned.images,
            request: &planned.request,
            credentials: &self.wanted.credentials,
            hosts: &self.connected.engines,
        };
        let (swarm, done) = (&mut self.connected.swarm, &mut self.outcome.steps);
        let parts = proxy_first::split(&planned.plan, &planned.actual).filter(|_| !detach);
        if let Some((first, _)) = &parts {
            let progress = (0, carrying_out::count(&planned.plan));
            carrying_out::carry_out_part(
                self.context.global,
                swarm,
                first,
                progress,
                &inputs,
                self.account,
                done,
            )
            .await?;
            let awaited = waiting::awaited(first, &planned.actual);
            let new = waiting::new_services(first, &planned.actual);
            // The shared account would claim that the whole plan was applied.
            let states = waiting::wait(swarm, &awaited, &new, timeout, &Account::default()).await?;
            waiting::judge(&states).map_err(|error| {
                let cause = anyhow::anyhow!(error.last_cause());
                cause.context(format!(
                    "the update of {SERVICE} failed, so no other service was changed"
                ))
            })?;
        }
        let deployment = Deployment {
            context: self.context,
            cluster: self.cluster,
            plan: parts.as_ref().map_or(&planned.plan, |(_, rest)| rest),
            services: &self.wanted.services,
            actual: &planned.actual,
            inputs: &inputs,
            account: self.account,
            timeout,
        };
        deployment.apply(swarm, done).await
    }

    /// Waits for the tasks, and then loads their routes.
    async fn wait(
        &mut self,
        source: &impl Source,
        Planned { plan, actual, .. }: &Planned,
    ) -> Result<()> {
        let Waiting { detach, timeout } = self.options.waiting;
        let awaited = waiting::awaited(plan, actual);
        if detach {
            if !awaited.is_empty() {
                output::say(&format!(
                    "not waiting; `{}` shows progress",
                    source.task_list()
                ));
            }
            return https::Proxy::load(&mut self.connected, plan, false).await;
        }
        let (swarm, new) = (
            &mut self.connected.swarm,
            waiting::new_services(plan, actual),
        );
        self.outcome.services = waiting::wait(swarm, &awaited, &new, timeout, self.account).await?;
        let loaded = https::Proxy::load(&mut self.connected, plan, true).await;
        (failure::judge(self.cluster, &self.outcome.services).await).and(loaded)
    }
}
