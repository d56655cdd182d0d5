//! Reads the state of the proxy's task on this node from Docker.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use hive_system::docker_http;
use jiff::Timestamp;
use serde::Deserialize;

use super::{Certificate, assess};

/// The filter `{"label":["com.docker.swarm.service.name=hive-proxy"]}`.
const CONTAINERS: &str = "/containers/json?all=true&filters=%7B%22label%22%3A%5B%22com.docker.swarm.service.name%3Dhive-proxy%22%5D%7D";
/// The directory in which the container's program keeps its state.
const STATE: &str = "/run/hive-proxy";
const TIMEOUT: Duration = Duration::from_secs(8);
const MAX_RESPONSE: u64 = 16 << 20;
const TAR_BLOCK: usize = 512;
const MAX_NOTICES: usize = 5;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Container {
    id: String,
    state: String,
    /// Such as `Up 2 minutes (healthy)`.
    status: String,
    labels: BTreeMap<String, String>,
    ports: Option<Vec<Port>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Port {
    public_port: Option<u16>,
}

impl Container {
    /// The proxy of older releases has a single task, whose name has a slot instead of the node's ID.
    fn is_global(&self) -> bool {
        let label = |name: &str| self.labels.get(&format!("com.docker.swarm.{name}"));
        let names = label("task.name").zip(label("node.id"));
        names.is_some_and(|(task, node)| task.contains(node))
    }

    fn is_ready(&self) -> bool {
        self.state == "running"
            && !self.status.contains("starting)")
            && !self.status.contains("(unhealthy)")
    }

    /// A text file in [`STATE`], if it exists.
    fn read(&self, socket: &Path, name: &str) -> io::Result<Option<String>> {
        let archive = get(
            socket,
            &format!("/containers/{}/archive?path={STATE}/{name}", self.id),
        )?;
        // A tar archive of one file is a header and the content, padded with zeros.
        Ok(archive
            .and_then(|archive| Some(archive.get(TAR_BLOCK..)?.trim_end_matches('\0').into())))
    }
}

fn get(socket: &Path, path: &str) -> io::Result<Option<String>> {
    let response = docker_http::get(socket, path, TIMEOUT, MAX_RESPONSE)?;
    match docker_http::parse(&response) {
        Some((200, _, body)) => Ok(Some(body.into())),
        Some((404, ..)) => Ok(None),
        _ => Err(io::Error::other(format!("Docker refused GET {path}"))),
    }
}

/// The newest comes first.
fn containers(socket: &Path) -> io::Result<Vec<Container>> {
    Ok(serde_json::from_str(
        &get(socket, CONTAINERS)?.unwrap_or_default(),
    )?)
}

/// Whether the node has had a task of the proxy, and now has none that is healthy and staying.
pub fn is_unavailable(socket: &Path) -> io::Result<bool> {
    let mut all = containers(socket)?;
    all.retain(Container::is_global);
    for container in all.iter().filter(|container| container.is_ready()) {
        if container.read(socket, "stopping")?.is_none() {
            return Ok(false);
        }
    }
    Ok(!all.is_empty())
}

/// The ID of a process in the proxy's container, if that has the node's own port 443.
pub fn process_with_host_ports(socket: &Path) -> io::Result<Option<u32>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Details {
        state: State,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct State {
        pid: u32,
    }
    let has_port = |container: &Container| {
        container
            .ports
            .iter()
            .flatten()
            .any(|port| port.public_port == Some(443))
    };
    let Some(container) = containers(socket)?.into_iter().find(has_port) else {
        return Ok(None);
    };
    let details = get(socket, &format!("/containers/{}/json", container.id))?;
    let details = details
        .map(|json| serde_json::from_str::<Details>(&json))
        .transpose()?;
    Ok(details.map(|details| details.state.pid))
}

/// The certificates of the node's proxy; none if it does not run here.
pub fn certificates(socket: &Path, now: Timestamp) -> io::Result<Vec<Certificate>> {
    for container in containers(socket)?
        .iter()
        .filter(|container| container.state == "running")
    {
        if let Some(status) = container.read(socket, "status")? {
            return Ok(assess(&status, now));
        }
    }
    Ok(Vec::new())
}

/// A line for each of the first few certificates that have a problem.
pub fn notices(certificates: &[Certificate]) -> Vec<String> {
    let mut problems = certificates
        .iter()
        .filter(|certificate| certificate.problem.is_some());
    let mut lines = Vec::from_iter(
        problems
            .by_ref()
            .take(MAX_NOTICES)
            .map(Certificate::to_string),
    );
    match problems.count() {
        0 => {}
        more => lines.push(format!(
            "{more} more certificates have a problem; `hive plan` lists all"
        )),
    }
    lines
}
