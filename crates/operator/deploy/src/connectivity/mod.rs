//! Tests the ports and the MTU between the hosts of a stage, with programs that every image has.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use futures_util::future::join_all;
use hive_site::{Host, Stage};
use serde::{Deserialize, Serialize};

const FUNCTIONS: &str = include_str!("probe.sh");
const GOSSIP: u16 = 7946;
const WIREGUARD: u16 = 2378;
/// Swarm management, hived, gossip, and a port in DRBD's range that no volume uses.
const SWARM_TCP: [u16; 4] = [2377, 2378, GOSSIP, 7999];
/// The registry and the log receiver.
const REPOSITORY_TCP: [u16; 2] = [5000, 10514];

/// The results for a stage.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// One entry for each ordered pair of hosts.
    pub paths: Vec<Path>,
    /// The error of each host that could not run the test.
    pub errors: BTreeMap<String, String>,
}

/// The results from one host to another.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Path {
    /// The sender's short name.
    pub from: String,
    /// The receiver's short name.
    pub to: String,
    /// The largest packet that passed; `None` if ping got no response.
    pub mtu: Option<u32>,
    /// Blocked ports, such as `4789/udp`.
    pub blocked: Vec<String>,
    /// Each problem with its next step.
    pub problems: Vec<String>,
}

/// A line printed by `probe.sh`.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Probe {
    Tcp {
        to: Ipv4Addr,
        port: u16,
        open: bool,
    },
    Udp {
        from: Ipv4Addr,
        port: u16,
        open: bool,
    },
    Mtu {
        to: Ipv4Addr,
        path: u32,
        kernel: u32,
        docker: u32,
        /// Whether the route goes through WireGuard.
        tunnel: bool,
    },
}

#[derive(Clone, Copy)]
enum Phase {
    Listen,
    Send,
    Collect,
}

impl Report {
    /// Whether every host ran the test and no path has a problem.
    pub fn is_healthy(&self) -> bool {
        self.errors.is_empty() && self.paths.iter().all(|path| path.problems.is_empty())
    }
}

/// Runs the test. `run` executes a bash script as root on a host and returns its standard output.
pub async fn examine(
    stage: &Stage,
    run: impl AsyncFn(&Host, String) -> Result<String, String>,
) -> Report {
    let mut report = Report::default();
    let mut hosts: Vec<&Host> = stage.hosts().iter().collect();
    let mut probes: BTreeMap<usize, Vec<Probe>> = BTreeMap::new();
    for phase in [Phase::Listen, Phase::Send, Phase::Collect] {
        let outputs = join_all(
            hosts
                .iter()
                .map(|host| run(host, script(phase, host, &hosts, stage))),
        )
        .await;
        for (host, output) in hosts.iter().zip(outputs) {
            let parse = |line: &str| {
                serde_json::from_str(line).map_err(|_| format!("unexpected output: {line}"))
            };
            match output.and_then(|text| text.lines().map(parse).collect::<Result<Vec<Probe>, _>>())
            {
                Ok(lines) => probes.entry(host.index).or_default().extend(lines),
                Err(error) => drop(report.errors.insert(host.short_name().to_owned(), error)),
            }
        }
        hosts.retain(|host| !report.errors.contains_key(host.short_name()));
    }
    for from in &hosts {
        for to in hosts.iter().filter(|to| to.index != from.index) {
            report
                .paths
                .push(path(from, to, &probes[&from.index], &probes[&to.index]));
        }
    }
    report
}

fn script(phase: Phase, host: &Host, hosts: &[&Host], stage: &Stage) -> String {
    let overlay = stage.data_path_port.unwrap_or(4789);
    let mut lines = vec![FUNCTIONS.to_owned()];
    for peer in hosts.iter().filter(|peer| peer.index != host.index) {
        let address = peer.private_ip;
        let in_swarm = host.is_hive() && peer.is_hive();
        let is_repository = stage
            .repository()
            .is_some_and(|repository| repository.index == peer.index);
        let udp = [overlay, GOSSIP].into_iter().filter(|_| in_swarm);
        let tcp = SWARM_TCP
            .iter()
            .filter(|_| in_swarm)
            .chain(REPOSITORY_TCP.iter().filter(|_| is_repository));
        match phase {
            Phase::Listen => {}
            Phase::Send => {
                lines.extend(udp.map(|port| format!("send {address} {port} &")));
                lines.extend(tcp.map(|port| format!("tcp {address} {port} &")));
                lines.push(format!("mtu {address} &"));
            }
            Phase::Collect => lines.extend(udp.map(|port| format!("received {address} {port}"))),
        }
    }
    lines.push(match phase {
        Phase::Listen => format!("listen {overlay},{GOSSIP}"),
        Phase::Send => "wait".into(),
        Phase::Collect => "nft delete table ip hive_probe".into(),
    });
    lines.join("\n")
}

fn path(sender: &Host, receiver: &Host, sent: &[Probe], received: &[Probe]) -> Path {
    let mut result = Path {
        from: sender.short_name().to_owned(),
        to: receiver.short_name().to_owned(),
        ..Path::default()
    };
    for probe in sent {
        match *probe {
            Probe::Tcp {
                to,
                port,
                open: false,
            } if to == receiver.private_ip => result.blocked.push(format!("{port}/tcp")),
            // The tunnel hides everything else from the firewalls between the hosts.
            Probe::Mtu {
                to,
                path: 0,
                tunnel: true,
                ..
            } if to == receiver.private_ip => {
                let port = format!("{WIREGUARD}/udp");
                result.problems = vec![format!(
                    "the WireGuard tunnel is down; allow {port} between the hosts, and run `hive setup-hosts`"
                )];
                result.blocked = vec![port];
                return result;
            }
            Probe::Mtu {
                to,
                path,
                kernel,
                docker,
                ..
            } if to == receiver.private_ip => {
                result.mtu = Some(path).filter(|mtu| *mtu > 0);
                result.problems.extend(mtu_problem(path, kernel, docker));
            }
            _ => {}
        }
    }
    for probe in received {
        if let Probe::Udp {
            from,
            port,
            open: false,
        } = *probe
            && from == sender.private_ip
        {
            result.blocked.push(format!("{port}/udp"));
        }
    }
    result.blocked.sort();
    if !result.blocked.is_empty() {
        result.problems.push(format!(
            "blocked: {}; allow this traffic in the firewalls between the hosts",
            result.blocked.join(", ")
        ));
    }
    result
}

fn mtu_problem(path: u32, kernel: u32, docker: u32) -> Option<String> {
    if path == 0 {
        Some("no response to ping; allow ICMP, which path MTU discovery needs".into())
    } else if path < kernel {
        Some(format!(
            "packets above {path} bytes are lost, but the interface's MTU is {kernel}; give the hosts and the switches the same MTU (`mtu` in the networks of `kickstart_config`)"
        ))
    } else if path < docker {
        Some(format!(
            "the path MTU is {path}, but Docker assumes {docker}; set `network_mtu: {path}` and update the hosts' image"
        ))
    } else {
        None
    }
}
