//! Observes a stage's volumes, and carries out the plans of `hive_storage`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context as _, anyhow};
use bollard::Docker;
use bollard::query_parameters::ListServicesOptions;
use hive_inventory::image::DrbdModule;
use hive_inventory::node::SwarmRole;
use hive_inventory::resync::Resyncs;
use hive_records::Written;
use hive_site::Stage;
use hive_storage::{Goal, Observation, Operation, Plan};

use super::reports::{self, Asker};
use super::{there, writing};
use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::output;
use crate::swarm::cluster::Cluster;
use crate::swarm::confirmation;
use crate::workloads::deployment::connected::{Connected, told};
use crate::workloads::deployment::missing_images;

/// Between observations, each of which costs every host two logins.
const INTERVAL: Duration = Duration::from_secs(3);
/// A volume becomes usable within seconds, or not at all.
const USABLE_TIMEOUT: Duration = Duration::from_secs(180);

/// The hosts of a stage and, if it has quorum, its swarm.
pub struct Admin<'a> {
    /// Reaches the hosts.
    pub asker: Asker,
    stage: &'a Stage,
    cluster: Result<Cluster>,
}

/// Converts a refusal. An unknown name is a usage error.
pub fn refusal(error: hive_storage::Error) -> CommandError {
    match error {
        hive_storage::Error::NoVolume { .. } => Usage(error.to_string()).into(),
        _ => error.into(),
    }
}

impl<'a> Admin<'a> {
    /// Connects to a manager if there is one.
    pub async fn connect(context: &ContextFolder, stage: &'a Stage) -> Result<Self> {
        Ok(Self {
            asker: Asker::of(context, stage)?,
            cluster: Cluster::connect(context, stage).await,
            stage,
        })
    }

    /// The connection to the swarm.
    pub fn cluster(&self) -> Result<&Cluster> {
        self.cluster.as_ref().map_err(|error| {
            let error = anyhow!(error.last_cause()).context("no manager has quorum");
            CommandError::from(error).hint("`hive doctor volumes` shows the next step")
        })
    }

    /// Reads the swarm, then queries the hosts.
    pub async fn observe(&self) -> Result<Observation> {
        let mut observation = Observation::default();
        self.read_swarm(&mut observation).await?;
        self.query_hosts(&mut observation).await;
        Ok(observation)
    }

    /// The same with the hosts' images, and without requiring the swarm. Also returns why it could not be read.
    pub async fn observe_any(&self) -> (Observation, Option<CommandError>) {
        let mut observation = Observation::default();
        let error = self.read_swarm(&mut observation).await.err();
        let has_services = !observation.stateful.is_empty();
        let images = async {
            let everyone = self
                .cluster
                .as_ref()
                .ok()
                .filter(|_| has_services)?
                .everyone()
                .await;
            Some(missing_images::references(&everyone.engines()).await)
        };
        let (images, ()) = tokio::join!(images, self.query_hosts(&mut observation));
        observation.images = images.unwrap_or_default();
        (observation, error)
    }

    async fn read_swarm(&self, observation: &mut Observation) -> Result<()> {
        let swarm = &mut Connected::to_swarm(self.cluster()?).await.swarm;
        let records = &there::all_records(swarm).await?;
        let read = |docker: Docker| async move {
            let cluster = hive_records::placement::cluster(&docker, records, 0, |_| true);
            tokio::try_join!(docker.list_services(None::<ListServicesOptions>), cluster)
        };
        let (services, cluster) = swarm.ask("listing services", read).await.map_err(told)?;
        observation.single_host = hive_records::placement::single_host(&services);
        for spec in services.into_iter().filter_map(|service| service.spec) {
            let container = spec.task_template.and_then(|task| task.container_spec);
            let mounts = container.and_then(|container| container.mounts);
            for volume in mounts
                .into_iter()
                .flatten()
                .filter_map(|mount| mount.source)
            {
                let users = observation.services.entry(volume).or_default();
                users.extend(spec.name.clone());
            }
        }
        observation.policy = cluster.policy;
        observation.stateful = cluster.services;
        observation.nodes = cluster.nodes;
        observation.records = Some(records.clone());
        Ok(())
    }

    async fn query_hosts(&self, observation: &mut Observation) {
        let (statuses, inspections) = tokio::join!(self.asker.statuses(), self.asker.inspect());
        let swarms = || {
            let statuses = statuses.iter();
            statuses
                .filter_map(|(host, status)| Some((host, status.as_ref().ok()?.swarm.as_ref()?)))
        };
        let epochs = swarms().filter_map(|(_, swarm)| Some(swarm.known.as_ref()?.epoch));
        let epochs = epochs.chain(inspections.values().map(|inspection| inspection.epoch));
        observation.epoch = epochs.max().unwrap_or(0);
        for (host, swarm) in swarms() {
            let epoch = swarm.known.as_ref().map(|known| known.epoch);
            match (swarm.role, swarm.quorum) {
                _ if epoch != Some(observation.epoch) => {}
                (SwarmRole::Manager, Some(true)) => observation.managers.push(host.clone()),
                (SwarmRole::Manager | SwarmRole::Lost, _) => {
                    observation.stranded_managers.push(host.clone());
                }
                _ => {}
            }
        }
        observation.reports = reports::of_answers(statuses);
        observation.inspections = inspections;
        observation.time = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        observation.is_drbd9 = self.stage.drbd.module != DrbdModule::Kernel;
    }

    /// Prints the plan and, unless it changes nothing, asks the operator to type `word`.
    pub async fn confirm(global: &Global, plan: &Plan, word: &str, yes: bool) -> Result<()> {
        let (summary, word) = (plan.summary.join("\n"), word.to_owned());
        let yes = yes || plan.operations.is_empty();
        if summary.is_empty() {
            return Ok(());
        }
        confirmation::ask_async(global, &summary, &word, yes).await
    }

    /// Carries out operations in order.
    ///
    /// # Errors
    /// A host refuses, or a record has changed since it was observed.
    pub async fn apply(&self, operations: &[Operation]) -> Result<()> {
        for operation in operations {
            let written = match operation {
                Operation::Request(host, request) => {
                    let response = self.asker.request(host, request).await;
                    response.with_context(|| format!("on {host}"))?;
                    Written::Done
                }
                Operation::Change(change) => {
                    let (record, state) = &**change;
                    let swarm = &mut Connected::to_swarm(self.cluster()?).await.swarm;
                    let write = |docker: Docker| async move {
                        hive_records::change(&docker, record, state).await
                    };
                    swarm.ask("writing a record", write).await.map_err(told)?
                }
                Operation::Create(new) => {
                    let (identity, state) = &**new;
                    let swarm = &mut Connected::to_swarm(self.cluster()?).await.swarm;
                    writing::secret(swarm).await?;
                    let create = |docker: Docker| async move {
                        hive_records::create(&docker, identity, state).await
                    };
                    swarm.ask("creating a record", create).await.map_err(told)?
                }
            };
            if written == Written::Overtaken {
                let error = CommandError::from(anyhow!("the volume's record changed meanwhile"));
                return Err(error.hint("run this again"));
            }
        }
        Ok(())
    }

    /// Waits for each goal in turn.
    ///
    /// # Errors
    /// They are not all reached, and no resync has advanced, within `timeout`.
    pub async fn wait(&self, goals: &[Goal], timeout: Duration) -> Result<()> {
        let (start, mut resyncs) = (Instant::now(), Resyncs::default());
        for goal in goals {
            let (goal_start, mut shown) = (Instant::now(), BTreeSet::new());
            let completion = loop {
                let observation = self.observe().await?;
                for line in resyncs.observe(Instant::now(), reports::received(&observation.reports))
                {
                    output::say(&format!("  {line}"));
                }
                let is_overdue = resyncs.timeout_start(start).elapsed() >= timeout
                    || (matches!(goal, Goal::Usable(_)) && goal_start.elapsed() >= USABLE_TIMEOUT);
                match goal.check(&observation) {
                    Ok(operations) => break operations,
                    Err(awaited) if is_overdue => {
                        let error = CommandError::from(anyhow!(awaited).context("timed out"));
                        return Err(error.hint(
                            "the hosts continue; `hive volumes` shows progress, and `hive doctor volumes` any next step",
                        ));
                    }
                    Err(awaited) if shown.insert(awaited.clone()) => {
                        output::say(&format!("  {awaited}"));
                    }
                    Err(_) => {}
                }
                tokio::time::sleep(INTERVAL).await;
            };
            self.apply(&completion).await?;
        }
        Ok(())
    }
}
