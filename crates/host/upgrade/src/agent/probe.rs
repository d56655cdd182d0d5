//! Checks that a host does its work: before a trial to learn what works, and in the trial to require it again.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirEntry, File};
use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream, UdpSocket};
use std::os::fd::AsFd;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use hive_inventory::disk::{HIVED_PORT, RUN_SEED};
use hive_inventory::node::NodeStatus;
use hive_inventory::seed::Seed;
use hive_system::Program;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde::{Deserialize, Serialize};

use super::Agent;
use crate::client::in_parallel;

/// The name of the probe's image and container.
const NAME: &str = "hive-probe";
const DOCKER_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const PARALLEL_PROBES: usize = 128;
const NAMESPACES: &str = "/run/docker/netns";
/// Every swarm node has this namespace on the ingress overlay network, even while it is drained.
const INGRESS_NAMESPACE: &str = "/run/docker/netns/ingress_sbox";

/// What worked before a trial. A newer or older release reads it, so fields may only be added.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Baseline {
    /// The boot in which it was recorded.
    pub boot_id: String,
    starts_containers: bool,
    passes_overlay_traffic: bool,
    reachable_hosts: BTreeSet<String>,
    attached_volumes: BTreeSet<String>,
}

/// An entry of `ip -json neighbor`.
#[derive(Deserialize)]
struct Neighbor {
    dst: IpAddr,
}

/// A refusal proves the round trip too.
fn responds(address: IpAddr) -> bool {
    match TcpStream::connect_timeout(&(address, HIVED_PORT).into(), CONNECT_TIMEOUT) {
        Ok(_) => true,
        Err(error) => error.kind() == ErrorKind::ConnectionRefused,
    }
}

fn attached_volumes(status: &NodeStatus) -> BTreeSet<String> {
    let volumes = status.volumes.iter().flat_map(|report| &report.volumes);
    volumes
        .filter(|(_, volume)| {
            let resource = volume.resource.as_ref().filter(|_| !volume.removing);
            resource.is_some_and(|resource| {
                volume.part != "copy" || !matches!(&*resource.disk, "Diskless" | "Failed")
            })
        })
        .map(|(name, _)| name.clone())
        .collect()
}

fn list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(names.into_iter().map(String::as_str)).join(", ")
}

impl Agent {
    fn docker(&self, arguments: &[&str]) -> Program {
        let socket = self.path("/run/docker.sock");
        Program::new("docker")
            .arg(format!("--host=unix://{}", socket.display()))
            .args(arguments)
            .within(DOCKER_TIMEOUT)
    }

    /// Runs the host's `true` in a container. Its image is empty, so no registry is needed.
    pub(super) fn probe_container(&self) -> Result<()> {
        // An interrupted probe may have left it.
        drop(self.docker(&["rm", "--force", NAME]).output());
        let empty_archive = [0; 1024];
        let import = self.docker(&["import", "-", NAME]).stdin(empty_archive);
        let result = import.output().and_then(|_| {
            let mounts =
                ["/usr", "/lib", "/lib64"].map(|path| format!("--volume={path}:{path}:ro"));
            self.docker(&["run", "--rm", "--name", NAME])
                .args(mounts)
                .args([NAME, "/usr/bin/true"])
                .output()
        });
        drop(self.docker(&["rmi", "--force", NAME]).output());
        result.map(drop).context("Docker cannot start a container")
    }

    /// The addresses of the other nodes and their tasks on the ingress network. Docker 26 lists them nowhere in its
    /// API, but enters them in the neighbor table of the network's own namespace.
    fn ingress_peers(&self) -> Result<Vec<IpAddr>> {
        let overlays = self.docker(&["network", "ls", "--quiet", "--filter=driver=overlay"]);
        let inspect = self.docker(&[
            "network",
            "inspect",
            "--format={{if .Ingress}}{{.Id}}{{end}}",
        ]);
        let id = inspect.args(overlays.text()?.split_whitespace()).text()?;
        // The name is a counter, a dash and the start of the network's ID.
        let is_ingress = |entry: &DirEntry| {
            let name = entry.file_name();
            let parts = name.to_str().and_then(|name| name.split_once('-'));
            parts.is_some_and(|(_, start)| id.trim().starts_with(start))
        };
        let namespace = fs::read_dir(self.path(NAMESPACES))?
            .flatten()
            .find(is_ingress)
            .context("there is no ingress network")?;
        let table = Program::new("nsenter")
            .arg(format!("--net={}", namespace.path().display()))
            .args(["ip", "-json", "-4", "neighbor", "show", "nud", "permanent"])
            .text()?;
        let neighbors: Vec<Neighbor> = serde_json::from_str(&table)?;
        Ok(neighbors.into_iter().map(|entry| entry.dst).collect())
    }

    /// Exchanges packets with another node over the ingress overlay network.
    pub(super) fn probe_overlay(&self) -> Result<()> {
        let peers = self.ingress_peers()?;
        let namespace = File::open(self.path(INGRESS_NAMESPACE))
            .with_context(|| format!("opening {INGRESS_NAMESPACE}"))?;
        // Each thread ends with its check, so none stays in the namespace.
        let check = |peer: &IpAddr| {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).is_ok()
                && responds(*peer)
        };
        // Tasks drop the probe, so there may be many that do not respond.
        let mut batches = peers.chunks(PARALLEL_PROBES);
        let passes = batches.any(|batch| in_parallel(batch, check).contains(&true));
        ensure!(passes, "no other node responds");
        Ok(())
    }

    /// The other hosts by short name: whether each responds, and whether it is a swarm node.
    fn probe_hosts(&self) -> BTreeMap<String, (bool, bool)> {
        let Ok(seed) = self.load::<Seed>(RUN_SEED) else {
            return BTreeMap::new();
        };
        // Without its own address, the host might reach something else by its default route.
        let has_address = seed
            .me()
            .is_some_and(|me| UdpSocket::bind((me.address, 0)).is_ok());
        let peers = seed.peers.iter().filter(|peer| peer.host != seed.host);
        let results = in_parallel(peers, |peer| {
            let name = peer.host.split('.').next().unwrap_or_default().to_owned();
            let is_reachable = has_address && responds(peer.address);
            (name, (is_reachable, peer.member.is_some()))
        });
        results.into_iter().collect()
    }

    pub(super) fn baseline(&self, boot_id: &str, status: Option<&NodeStatus>) -> Baseline {
        let hosts = self.probe_hosts().into_iter();
        Baseline {
            boot_id: boot_id.to_owned(),
            starts_containers: self.probe_container().is_ok(),
            passes_overlay_traffic: self.probe_overlay().is_ok(),
            reachable_hosts: hosts
                .filter(|(_, (is_up, _))| *is_up)
                .map(|(name, _)| name)
                .collect(),
            attached_volumes: status.map(attached_volumes).unwrap_or_default(),
        }
    }

    /// Fails unless everything in `before` works. Returns what could not be checked.
    pub(super) fn verify(&self, before: &Baseline, status: &NodeStatus) -> Result<Vec<String>> {
        let attached = attached_volumes(status);
        let detached = list(before.attached_volumes.difference(&attached));
        ensure!(detached.is_empty(), "volumes are not attached: {detached}");

        let mut unchecked = Vec::new();
        let hosts = self.probe_hosts();
        let unreachable = hosts.iter().filter(|(_, (is_up, _))| !is_up);
        let unreachable = Vec::from_iter(unreachable.map(|(name, _)| name));
        // One host is enough, since the others may have been turned off meanwhile.
        if !before.reachable_hosts.is_empty() && unreachable.len() == hosts.len() {
            let before = list(&before.reachable_hosts);
            bail!("the host reaches none of the hosts that it reached before: {before}");
        }
        if !unreachable.is_empty() {
            unchecked.push(format!("the connection to {}", list(unreachable)));
        }

        let nodes = || hosts.values().filter(|(_, is_node)| *is_node);
        if before.passes_overlay_traffic && nodes().any(|(is_up, _)| *is_up) {
            self.probe_overlay()
                .context("overlay traffic does not pass")?;
        } else if status.swarm.is_some() && nodes().next().is_some() {
            unchecked
                .push("overlay traffic: no node responds, or the probe failed before too".into());
        }

        match before.starts_containers {
            true => self.probe_container()?,
            false => {
                unchecked.push("starting a container, which was not shown to work before".into())
            }
        }
        Ok(unchecked)
    }
}
