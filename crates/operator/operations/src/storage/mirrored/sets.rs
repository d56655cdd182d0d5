//! The placement sets that the inventory asks for, and the moves that bring each together.

use std::time::{Duration, Instant};

use anyhow::anyhow;
use bollard::Docker;
use hive_deploy::desired::Desired;
use hive_site::service::model::{Services, VolumeKind};
use hive_site::{Host, Stage};
use hive_storage::relocate::{self, Convergence};
use hive_volumes::plan::{Site, Wanted as Volume};
use hive_volumes::relocation::Policy;
use hive_volumes::sets::pair::Placement;
use hive_volumes::sets::{self, Cluster, Node, Service, Set, moves};

use super::admin::Admin;
use super::{there, waiting};
use crate::error::{CommandError, Result};
use crate::output;
use crate::site::phase_context::Context;
use crate::swarm::cluster::{self, session};
use crate::workloads::deployment::approval;
use crate::workloads::deployment::connected::{Connected, told};
use crate::workloads::desired::{self, Purpose, Wanted};

/// How long a move may be impossible before that is reported. A host releases a volume some seconds after its task.
const GRACE: Duration = Duration::from_secs(45);
const INTERVAL: Duration = Duration::from_secs(3);

/// The services of the inventory, with their mirrored volumes.
pub(crate) fn services(services: &Services, desired: &Desired) -> Vec<Service> {
    let is_mirrored = |name: &str| {
        let volume = services.volumes.get(name);
        volume.is_some_and(|volume| matches!(volume.kind, VolumeKind::Drbd { .. }))
    };
    let specs = desired.services.iter().map(|service| &service.spec);
    (specs.map(|spec| hive_records::placement::service(spec, is_mirrored))).collect()
}

/// All mirrored volumes and services of the inventory, whatever a command is limited to.
pub(crate) struct Inventory {
    pub volumes: Vec<Volume>,
    pub services: Vec<Service>,
}

impl Inventory {
    pub fn of(wanted: &Wanted) -> Self {
        Self {
            volumes: super::wanted::volumes(&wanted.services),
            services: services(&wanted.services, &wanted.desired),
        }
    }

    /// The placement policy to store.
    pub fn policy(&self, context: &Context<'_>, sets: &Sets) -> Policy {
        let mut policy = super::wanted::policy(context.stage, &self.volumes);
        let shared = sets.all.iter().filter(|set| set.is_shared());
        policy.shared = shared.map(|set| set.volumes.clone()).collect();
        policy
    }
}

/// The nodes as far as the inventory determines them. Their roles and other labels can change.
pub(crate) fn nodes(stage: &Stage) -> Vec<Node> {
    let node = |host: &Host| Node {
        host: host.short_name().to_owned(),
        labels: (host.groups(stage.name).into_iter())
            .map(|group| (group.to_owned(), "true".to_owned()))
            .collect(),
        attributes: [("node.ip", host.private_ip.to_string())].into(),
        ..Node::default()
    };
    let nodes = stage.hosts().iter().filter(|host| host.is_hive());
    nodes.map(node).collect()
}

/// Where `diskless`, the volume groups and the constraints allow a set to be.
pub(crate) fn placement(
    set: &Set,
    nodes: &[Node],
    stage: &Stage,
    site: &Site,
    volumes: &[Volume],
) -> Placement {
    let groups = &stage.options.volume_groups;
    let has_group = |host: &str, name: &str| {
        let mut own = groups.get(host).into_iter().flatten();
        // A group that the inventory does not create may exist on any host.
        own.any(|group| group.name == name) || groups.values().flatten().all(|g| g.name != name)
    };
    Placement::new(set, nodes, |name, host| {
        let allows = |volume: &Volume| {
            !volume.diskless.contains(host)
                && volume.group.iter().all(|group| has_group(host, group))
        };
        site.hosts.get(host).is_some_and(|host| host.disk.is_some())
            && volumes.iter().filter(|v| v.name == name).all(allows)
    })
}

/// The sets that a stage has once the inventory's services are deployed.
pub(crate) struct Sets {
    /// The swarm when they were computed.
    pub cluster: Cluster,
    pub all: Vec<Set>,
}

impl Sets {
    /// Combines the inventory's services with the others in the swarm, such as those of stacks.
    pub async fn read(connected: &mut Connected<'_>, declared: &[Service]) -> Result<Self> {
        let records = &there::all_records(&mut connected.swarm).await?;
        let read = |docker: Docker| async move {
            hive_records::placement::cluster(&docker, records, 0, |_| false).await
        };
        let cluster = connected.swarm.ask("listing services and nodes", read);
        let cluster = cluster.await.map_err(told)?;
        let mut services = cluster.services.clone();
        services.retain(|running| declared.iter().all(|own| own.name != running.name));
        services.extend_from_slice(declared);
        let all = sets::sets(cluster.records.keys(), &services);
        Ok(Self { cluster, all })
    }

    /// The sets with a selected volume that may need moves.
    pub fn misplaced(&self, is_selected: impl Fn(&String) -> bool) -> Vec<Set> {
        let sets = (self.all.iter()).filter(|set| set.volumes.iter().any(&is_selected));
        let sets = sets.filter(|set| moves::is_misplaced(&self.cluster, set));
        sets.cloned().collect()
    }
}

/// The moves that `sets` need now.
pub(crate) async fn preview(context: &Context<'_>, sets: &[Set]) -> Result<Convergence> {
    if sets.is_empty() {
        return Ok(Convergence::default());
    }
    let admin = Admin::connect(&context.private, context.stage).await?;
    Ok(relocate::converge(&admin.observe().await?, sets))
}

/// What [`converge`] does when no move is possible.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WhenBlocked {
    Return,
    /// The services are about to restart elsewhere.
    Wait,
}

/// Makes moves until none is possible, and returns why others are left. Without a `timeout` for each resync, it only
/// starts the first ones.
pub(crate) async fn converge(
    context: &Context<'_>,
    sets: &[Set],
    timeout: Option<Duration>,
    when_blocked: WhenBlocked,
) -> Result<Vec<String>> {
    if sets.is_empty() {
        return Ok(Vec::new());
    }
    let admin = Admin::connect(&context.private, context.stage).await?;
    let mut progressed = Instant::now();
    loop {
        let Convergence {
            plan,
            blocked,
            steps,
            ..
        } = relocate::converge(&admin.observe().await?, sets);
        if plan.goals.is_empty() {
            if blocked.is_empty()
                || when_blocked == WhenBlocked::Return
                || progressed.elapsed() > GRACE
            {
                return Ok(blocked);
            }
            tokio::time::sleep(INTERVAL).await;
            continue;
        }
        approval::require_moves(context.global, &steps).await?;
        (plan.summary.iter()).for_each(|line| output::say(&format!("  {line}")));
        admin.apply(&plan.operations).await?;
        let Some(timeout) = timeout else {
            return Ok(vec!["replicas are still resyncing".to_owned()]);
        };
        admin.wait(&plan.goals, timeout).await?;
        progressed = Instant::now();
    }
}

/// Waits for the resyncs of new replicas, and makes the moves that had to wait until the services were deployed.
pub(crate) fn finish(context: &Context<'_>) -> Result<()> {
    let (reading, evaluation, registry) = desired::reading(context, Purpose::WithoutContents)?;
    let wanted = desired::convert(
        context,
        reading,
        &evaluation,
        &registry,
        Purpose::WithoutContents,
    )?;
    let inventory = Inventory::of(&wanted);
    if inventory.volumes.is_empty() {
        return Ok(());
    }
    let work = async {
        let cluster = cluster::Cluster::connect(&context.private, context.stage).await?;
        let sets = Sets::read(
            &mut Connected::to_swarm(&cluster).await,
            &inventory.services,
        )
        .await?;
        let misplaced = sets.misplaced(|name| wanted.services.volumes.contains_key(name));
        let timeout = Duration::from_secs(waiting::PATIENCE);
        if (sets.cluster.records.values()).any(|record| relocate::new_replica(record).is_some()) {
            let admin = Admin::connect(&context.private, context.stage).await?;
            admin
                .wait(&relocate::resyncs(&admin.observe().await?), timeout)
                .await?;
        }
        converge(context, &misplaced, Some(timeout), WhenBlocked::Wait).await
    };
    let blocked = session::run_part(work, || {
        "interrupted; new replicas continue to resync".into()
    })?;
    if blocked.is_empty() {
        return Ok(());
    }
    let error = anyhow!(blocked.join("\n")).context("the services were deployed, but volumes that are used together are not on one pair of hosts");
    Err(CommandError::from(error)
        .hint("`hive doctor volumes` shows which services cannot fail over"))
}
