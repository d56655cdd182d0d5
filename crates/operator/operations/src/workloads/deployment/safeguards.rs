//! What keeps a plan from losing data. `hive plan` and every deployment apply the same safeguards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use hive_access::local_data::{Mount, Service, Swarm, Undecided};
use hive_deploy::actual::Actual;
use hive_deploy::desired::{Desired, DesiredService};
use hive_deploy::plan::{Action, Images, Kind, Plan};
use hive_site::Stage;
use hive_site::service::model::Services;

use super::anonymous_volumes;
use super::connected::{Connected, told};
use super::data_hosts::{Choice, Facts, Member};
use super::local_data::LocalData;
use crate::error::Result;
use crate::output;
use crate::swarm::claim::locked;
use crate::swarm::cluster::Cluster;
use crate::workloads::jobs::follow::call;

/// The services that cannot be deployed, with the cause and the remedy.
#[derive(Default)]
pub(crate) struct Obstacles {
    found: BTreeMap<String, (String, String)>,
    /// Those that come from the images on the hosts.
    of_images: BTreeMap<String, (String, String)>,
}

impl Obstacles {
    /// Those that the definitions show. It also prints their warnings.
    pub fn of_definitions(data: &LocalData<'_>) -> Self {
        // `hive apply` both plans and deploys.
        static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
        let mut obstacles = Self::default();
        for service in &data.services {
            let undecided = data.undecided(service).into_iter().next();
            obstacles.found.extend(entry(service, undecided));
            for Undecided { cause, remedy, .. } in data.warnings(service) {
                let text = format!("service {}: {cause}; {remedy}", service.name);
                if locked(&PRINTED).insert(text.clone()) {
                    output::warn(&text);
                }
            }
        }
        obstacles
    }

    /// All of them. It pins the other services in `desired` to the hosts of their local volumes, and adds
    /// the health checks to `images`.
    pub async fn find(
        (cluster, connected): (&Cluster, &mut Connected<'_>),
        stage: &Stage,
        desired: &mut Desired,
        inventory: &Services,
        actual: &Actual,
        images: &mut Images,
    ) -> Result<Self> {
        let mut data = LocalData::new(stage, desired, inventory, []);
        let mut hosts = Actual::default();
        if (data.services.iter()).any(|it| it.local(&data.remote).next().is_some()) {
            hosts
                .read_volumes(&connected.service_engines())
                .await
                .map_err(told)?;
            let existing = hosts.volumes.values().flat_map(BTreeMap::values);
            data = LocalData::new(stage, desired, inventory, existing);
        }
        let mut obstacles = Self::of_definitions(&data);
        let image = |it: &DesiredService| match images.digests.get(it.image()) {
            Some(digest) if !digest.is_empty() && !it.image().contains('@') => {
                format!("{}@{digest}", it.image())
            }
            _ => it.image().to_owned(),
        };
        let configurations = anonymous_volumes::configurations(
            &connected.engines,
            desired.services.iter().map(image),
        )
        .await;
        for (service, wanted) in data.services.iter().zip(&desired.services) {
            let configuration = configurations.get(&image(wanted));
            let check =
                configuration.map(|it| (wanted.name.clone(), serde_json::json!(it.healthcheck)));
            images.health_checks.extend(check);
            let declared = configuration.and_then(|it| it.volumes.as_deref());
            let paths = service.anonymous(declared.unwrap_or_default());
            let mut undecided = service.undecided_anonymous(&paths);
            if let Some(it) = undecided
                .as_mut()
                .filter(|_| actual.services.contains_key(&service.name))
            {
                it.remedy +=
                    "; `hive status` prints the commands that copy the data of a running task";
            }
            obstacles.of_images.extend(entry(service, undecided));
        }
        let members = members(&data);
        if members.is_empty() || stage.service_nodes().count() < 2 {
            return Ok(obstacles);
        }
        let mut facts = facts(cluster, connected, stage).await?;
        let mut choices = facts.choose(&members);
        if choices.values().any(|choice| *choice == Choice::Unknown) {
            let volumes = members.iter().flat_map(|it| &it.volumes);
            facts.filled = Some(connected.filled(&volumes.copied().collect()).await?);
            choices = facts.choose(&members);
        }
        for service in &mut desired.services {
            let can_move = members
                .iter()
                .any(|it| it.service.name == service.name && it.can_move);
            match choices.remove(service.name.as_str()) {
                Some(Choice::Host(host)) if can_move => service.pin(&host),
                Some(Choice::Blocked(cause, remedy)) => {
                    obstacles
                        .found
                        .insert(service.name.clone(), (cause, remedy));
                }
                _ => {}
            }
        }
        Ok(obstacles)
    }

    /// Leaves the images of services that are about to be rebuilt to the deployment.
    pub fn postpone(&mut self, rebuilt: &BTreeSet<String>) {
        self.of_images.retain(|name, _| !rebuilt.contains(name));
    }

    /// Blocks the steps of these services, even those that change nothing: the next reboot would lose their data.
    pub fn block(&self, plan: &mut Plan) {
        for step in plan.steps.iter_mut().filter(|it| it.kind == Kind::Service) {
            if let Some((cause, remedy)) = self
                .of_images
                .get(&step.name)
                .or(self.found.get(&step.name))
                && !matches!(step.action, Action::Remove { .. })
            {
                step.block(cause.clone(), remedy.clone());
            }
        }
    }
}

fn entry(service: &Service, undecided: Option<Undecided>) -> Option<(String, (String, String))> {
    undecided.map(|it| (service.name.clone(), (it.cause, it.remedy)))
}

/// The services that run at most one task, and stay with their local volumes.
fn members<'d>(data: &'d LocalData<'_>) -> Vec<Member<'d>> {
    let member = |service: &'d Service| {
        let volumes = service.local(&data.remote).map(|it| it.source.as_str());
        let volumes = BTreeSet::from_iter(volumes);
        let stays =
            !volumes.is_empty() && service.replicas.is_some() && data.mobility(service).is_none();
        stays.then(|| Member {
            service,
            volumes,
            can_move: data.can_move(service),
        })
    };
    data.services.iter().filter_map(member).collect()
}

async fn facts(cluster: &Cluster, connected: &mut Connected<'_>, stage: &Stage) -> Result<Facts> {
    let hosts = BTreeSet::from_iter(stage.service_nodes().map(|it| it.short_name().to_owned()));
    let list = |docker: bollard::Docker| async move { docker.list_nodes(None).await };
    let nodes = connected
        .swarm
        .ask("listing nodes", list)
        .await
        .map_err(told)?;
    let nodes = nodes.iter().map(hive_records::placement::node);
    let nodes = Vec::from_iter(nodes.filter(|it| hosts.contains(&it.host)));
    let deployed = call(cluster, |engine| {
        let (swarm, mut deployed) = (Swarm::read(engine)?, Vec::new());
        for service in swarm.services() {
            if service.mounts.iter().any(Mount::is_on_node) {
                deployed.extend(
                    swarm
                        .data_host(service)?
                        .map(|host| (service.clone(), host)),
                );
            }
        }
        Ok(deployed)
    });
    // A host that has not joined yet has no volumes.
    let unreachable = nodes.iter().map(|it| it.host.clone());
    Ok(Facts {
        unreachable: (unreachable.filter(|host| !connected.engines.contains_key(host))).collect(),
        deployed: deployed.await?,
        filled: None,
        nodes,
        hosts,
    })
}
