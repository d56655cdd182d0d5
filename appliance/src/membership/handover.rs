//! Drains this node before an ordinary reboot and reactivates it afterwards (hive-handover.service).

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bollard::query_parameters::UpdateNodeOptions;
use hive_inventory::seed::{Member, Peer};
use hive_upgrade::protocol::HANDOVER;
use hive_upgrade::swarm::{self, Availability, Change, Swarm};
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use crate::docker::{self, Client};
use crate::durable;
use crate::error::{Error, Result};
use crate::membership::site::{Place, place};
use crate::paths::Paths;
use crate::peers::{Answers, Questioner};
use crate::status::observe;

/// Where a worker asks a manager to set its availability.
pub(crate) const PATH: &str = "/v1/availability";
/// The node label of a drain for a reboot. Unlike the operator's, it does not delay replacement once the node is down.
pub(crate) const LABEL: &str = "hive.handover";
const POLL: Duration = Duration::from_secs(1);
/// The longest delay of a reboot.
const LIMIT: Duration = Duration::from_secs(120);
/// The delay if no manager responds.
const NO_MANAGER: Duration = Duration::from_secs(20);

fn short(name: &str) -> &str {
    name.split('.').next().unwrap_or(name)
}

/// Sets a node's availability if one is given, and returns the swarm as it was before.
async fn execute(socket: &Path, host: &str, availability: Option<Availability>) -> Option<Swarm> {
    let seen = swarm::observe(socket).await.ok()?;
    if let Some(availability) = availability {
        swarm::apply(
            socket,
            &Change::Availability(seen.node(host)?.clone(), availability),
        )
        .await
        .ok()?;
    }
    if let Some(node) = seen.node(host)
        && (availability.is_some() || node.availability != Availability::DRAIN)
        && let Err(error) = label(socket, &node.id, availability == Some(Availability::DRAIN)).await
    {
        warn!("updating the label {LABEL} of {host}: {error}");
    }
    Some(seen)
}

/// Sets or removes [`LABEL`].
async fn label(socket: &Path, id: &str, is_set: bool) -> Result<(), docker::Error> {
    let client = Client::new(socket);
    let update = |docker| update_label(docker, id, is_set);
    client.request("updating a node", NO_MANAGER, update).await
}

async fn update_label(
    docker: bollard::Docker,
    id: &str,
    is_set: bool,
) -> Result<(), bollard::errors::Error> {
    let node = docker.inspect_node(id).await?;
    let mut spec = node.spec.unwrap_or_default();
    let labels = spec.labels.get_or_insert_default();
    let was_set = match is_set {
        true => labels.insert(LABEL.into(), "true".into()),
        false => labels.remove(LABEL),
    };
    if was_set.is_some() == is_set {
        return Ok(());
    }
    let version = node
        .version
        .and_then(|version| version.index?.try_into().ok());
    let version = version.unwrap_or_default();
    docker
        .update_node(id, spec, UpdateNodeOptions { version })
        .await
}

/// Serves [`PATH`]. A peer can change only the node that its certificate names.
pub(crate) fn answers(socket: PathBuf) -> Answers {
    Arc::new(move |peer, request| {
        let socket = socket.clone();
        Box::pin(async move {
            let availability = serde_json::from_slice(&request).ok()?;
            serde_json::to_vec(&execute(&socket, short(&peer), availability).await).ok()
        })
    })
}

struct Handover<'a> {
    socket: &'a Path,
    marker: PathBuf,
    host: &'a str,
    managers: Vec<&'a Peer>,
    peers: Questioner,
}

impl Handover<'_> {
    async fn request(&self, availability: Option<Availability>) -> Option<Swarm> {
        if let Some(swarm) = execute(self.socket, self.host, availability).await {
            return Some(swarm);
        }
        let request = serde_json::to_vec(&availability).ok()?;
        for manager in &self.managers {
            if let Ok(response) = self
                .peers
                .ask(&manager.host, PATH, request.clone().into())
                .await
                && let Ok(Some(swarm)) = serde_json::from_slice(&response)
            {
                return Some(swarm);
            }
        }
        None
    }

    async fn drain(&self) -> Result<()> {
        let may_manage = |host: &str| self.managers.iter().any(|peer| short(&peer.host) == host);
        let mut last_response = Instant::now();
        while last_response.elapsed() < NO_MANAGER {
            if let Some(swarm) = self.request(None).await {
                last_response = Instant::now();
                let Some(node) = swarm
                    .node(self.host)
                    .filter(|_| swarm.alternatives(self.host).next().is_some())
                else {
                    return Ok(());
                };
                let is_moving = node.running_tasks > 0
                    || swarm.tasks_are_starting()
                    || swarm.roles_are_changing()
                    || swarm.has_successor(self.host, may_manage);
                if node.availability == Availability::ACTIVE {
                    durable::store(&self.marker, b"")?;
                    self.request(Some(Availability::DRAIN)).await;
                } else if !is_moving || !self.marker.exists() {
                    return Ok(());
                }
            }
            sleep(POLL).await;
        }
        Err(Error::NoManager)
    }

    async fn reactivate(&self) -> Result<()> {
        while self.marker.exists() {
            let swarm = self.request(None).await.unwrap_or_default();
            if let Some(node) = swarm.node(self.host).filter(|node| node.is_up)
                && (node.availability != Availability::DRAIN
                    || self.request(Some(Availability::ACTIVE)).await.is_some())
            {
                return fs::remove_file(&self.marker)
                    .map_err(Error::file("removing", &self.marker));
            }
            sleep(3 * POLL).await;
        }
        Ok(())
    }
}

fn run(paths: &Paths, work: impl AsyncFnOnce(&Handover<'_>) -> Result<()>) -> Result<()> {
    let hive = match place(observe::read_seed(&paths.seed)?.as_ref()) {
        Place::Hive(hive) => hive,
        _ => return Ok(()),
    };
    let handover = Handover {
        socket: &paths.docker,
        marker: paths.root().join(HANDOVER.trim_start_matches('/')),
        host: short(&hive.config.me),
        managers: hive
            .hives
            .iter()
            .filter(|peer| peer.member == Some(Member::Manager))
            .collect(),
        peers: Questioner::of(&hive)?,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime?.block_on(work(&handover))
}

/// Drains this node if it is active and not the last one, and waits for its tasks to move.
///
/// # Errors
/// No manager responds, or the tasks do not move in time.
pub fn begin(paths: &Paths) -> Result<(), String> {
    Ok(run(paths, async |handover| {
        let drained = timeout(LIMIT, handover.drain()).await;
        drained.map_err(|_| Error::StillDraining(LIMIT))?
    })?)
}

/// Reactivates this node if [`begin`] drained it. Waits for a manager indefinitely.
pub fn end(paths: &Paths) -> Result<(), String> {
    Ok(run(paths, async |handover| handover.reactivate().await)?)
}
