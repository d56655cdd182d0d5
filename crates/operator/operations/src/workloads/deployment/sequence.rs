//! The sequence by which definitions reach the swarm: pull, check, plan, confirm, snapshot, write, wait, record.
//!
//! A [`Source`], the inventory or a stack's files, supplies only what differs between them. Every safeguard is here.

use std::collections::BTreeSet;

use hive_deploy::actual::Actual;
use hive_deploy::apply::{Ended, Inputs};
use hive_deploy::convergence::ServiceState;
use hive_deploy::plan::{self, Action, Images, Kind, Plan, Request};
use hive_site::service::https::SERVICE;
use serde::Serialize;

use super::account::Account;
use super::connected::Connected;
use super::first_mount::{self, Owners};
use super::reveal::Reveal;
use super::safeguards::Obstacles;
use super::waiting::{self, Waiting};
use super::{approval, carrying_out, closed_ports, failure, plan_text, proxy_first};
use crate::error::{Result, Usage};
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

impl Run<'_> {
    /// Runs the sequence.
    pub async fn deploy(&mut self, source: &mut impl Source) -> Result<()> {
        let (context, cluster, waiver) = (self.context, self.cluster, self.options.snapshot);
        let mut planned = self.plan(source).await?;
        (self.wanted.unstored).refuse_replacement(context, &planned.actual)?;
        let shown = source.show(self, &mut planned.plan)?;
        self.outcome.plan = Some(self.options.reveal.plan(&planned.plan));
        let Planned { plan, actual, .. } = &planned;
        if !context.options.destroy {
            source.check(self, &planned)?;
        }
        self.check(&planned).await?;

        let updates = checkpoints::updates(context, plan, actual, &BTreeSet::new())?;
        let first_mounts =
            first_mount::of(plan, actual, &self.wanted.desired, &source.owners(self)?);
        if context.options.check {
            let mut notes = checkpoints::preview(context, cluster, updates, waiver).await?;
            notes.extend(jobs::deployment::notes(plan, &self.wanted.services)?);
            notes.extend(first_mounts.iter().filter_map(|first| first.note()));
            notes.iter().for_each(|note| output::say(note));
            return Ok(());
        }
        if context.options.destroy && !plan.is_empty() {
            self.confirm_removal(plan).await?;
        }
        approval::require(self.context.global, plan, &shown).await?;
        first_mount::refuse_lost_anonymous(cluster, &mut self.connected, plan, actual).await?;
        for first in first_mounts {
            first.prepare(context, cluster, &mut self.connected).await?;
        }

        checkpoints::before(context, cluster, updates, waiver).await?;
        self.wanted.unstored.store(context)?;
        source.prepare(self, &planned)?;
        checkpoints::note_mounted(context, plan, actual)?;
        let result = self.write_and_wait(source, &planned).await;
        let steps = plan.steps.iter().filter(|step| step.kind == Kind::Service);
        let updated = steps
            .clone()
            .filter(|it| matches!(it.action, Action::Update { .. }));
        let [deployed, updated] = [Vec::from_iter(steps), Vec::from_iter(updated)]
            .map(|steps| Vec::from_iter(steps.into_iter().map(|step| step.name.clone())));
        checkpoints::settle(cluster, deployed, updated, result).await
    }

    async fn plan(&mut self, source: &mut impl Source) -> Result<Planned> {
        let removes = self.context.options.destroy;
        let images = match removes {
            true => Images::default(),
            false => source.pull(self).await?,
        };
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
                    &images,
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
            images,
            request,
        })
    }

    async fn check(&self, Planned { plan, actual, .. }: &Planned) -> Result<()> {
        carrying_out::refuse_blocked(plan)?;
        if self.context.options.destroy {
            return Ok(());
        }
        let Wanted {
            services, desired, ..
        } = &self.wanted;
        https::checks::refuse_shared_names(plan, actual)?;
        declared::refuse_unsupported(plan)?;
        super::passwords::refuse_unapplied(plan, actual)?;
        closed_ports::check(plan, actual, self.context.stage)?;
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

    async fn write_and_wait(&mut self, source: &mut impl Source, planned: &Planned) -> Result<()> {
        let written = self.write(planned).await;
        let recorded = source.record(self, planned, written.is_ok()).await;
        if let Err(error) = written.and(recorded) {
            return Err(https::load_despite(&mut self.connected, &planned.plan, error).await);
        }
        let waited = self.wait(source, planned).await;
        if waited.is_err() {
            // Swarm may have rolled an update back.
            source.record(self, planned, false).await?;
        }
        waited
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
            global: self.context.global,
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
