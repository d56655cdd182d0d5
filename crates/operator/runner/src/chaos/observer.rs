//! Feeds a round's timeline from the hosts, the probes and the swarm.

use std::cell::{RefCell, RefMut};
use std::convert::Infallible;
use std::fs::File;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use bollard::models::{NodeState, TaskState};
use hive_ssh::cluster::Cluster;
use hive_ssh::remote;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::time::{sleep, timeout};

use super::timeline::Timeline;
use crate::failover::Snapshot;
use crate::failover::probe::{self, Attempts, Probe};

const CONNECT_SECONDS: u64 = 30;
/// In seconds on the hosts' clock.
const POLL: f64 = 2.0;
const REQUEST_TIMEOUT: f64 = 5.0;

/// Its methods run until they are dropped.
pub struct Observer<'a> {
    pub timeline: &'a RefCell<Timeline>,
    pub start: Instant,
    /// Of the hosts' clock.
    pub speed: f64,
    pub ssh_config: PathBuf,
    /// For the messages of ssh and the probes.
    pub log: File,
    pub probes: Vec<Probe>,
    pub attempts: Attempts,
}

impl Observer<'_> {
    /// The timeline, advanced to the present.
    pub fn now(&self) -> RefMut<'_, Timeline> {
        let mut timeline = self.timeline.borrow_mut();
        timeline.seconds = self.start.elapsed().as_secs_f64() * self.speed;
        timeline
    }

    pub fn duration(&self, seconds: f64) -> Duration {
        Duration::from_secs_f64(seconds / self.speed)
    }

    /// Runs a command as root, and again whenever its connection ends.
    async fn follow(
        &self,
        host: &str,
        words: &[&str],
        receive: impl Fn(&str),
    ) -> Result<Infallible> {
        let line = shlex::try_join(words.iter().copied())?;
        let ssh = remote::on_host(&self.ssh_config, host, CONNECT_SECONDS, &["sudo -n", &line]);
        loop {
            let mut command = tokio::process::Command::from(remote::kept(&ssh));
            let mut child = command
                .stderr(self.log.try_clone()?)
                .kill_on_drop(true)
                .spawn()
                .context("starting ssh")?;
            let mut lines =
                BufReader::new(child.stdout.take().context("ssh has no output")?).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                receive(&line);
            }
            sleep(self.duration(POLL)).await;
        }
    }

    /// Runs `agent.py` on a host.
    pub async fn host(&self, host: &str) -> Result<Infallible> {
        let arguments = Vec::from_iter(self.probes.iter().filter_map(|probe| match probe {
            Probe::Address { name } => Some(name.to_string()),
            Probe::Volume { name, minor } => Some(format!("{name}={minor}")),
            Probe::Script { .. } => None,
        }));
        let mut words = vec!["python3", "-Sc", include_str!("agent.py")];
        words.extend(arguments.iter().map(String::as_str));
        // The last line of a broken connection may be incomplete.
        let receive = |line: &str| {
            drop(serde_json::from_str(line).map(|message| self.now().receive(host, message)))
        };
        self.follow(host, &words, receive).await
    }

    /// Pings the addresses and runs the site's scripts from a host.
    pub async fn client(&self, host: &str) -> Result<Infallible> {
        let mut probes = self.probes.clone();
        probes.retain(|probe| !matches!(probe, Probe::Volume { .. }));
        let receive = |line: &str| {
            let probe = |number: &str| Some(probes.get(number.parse::<usize>().ok()?)?.to_string());
            if let Some(probe) = line.strip_prefix("failed ").and_then(probe) {
                self.now().fail(&probe);
            } else if let Some(probe) = probe(line) {
                self.now().succeed(&probe);
            }
        };
        self.follow(
            host,
            &["bash", "-c", &probe::program(&probes, true, self.attempts)?],
            receive,
        )
        .await
    }

    /// A service is up while `manager` sees one of its tasks running on a ready node.
    pub async fn services(&self, cluster: &Cluster, manager: &str) -> Result<Infallible> {
        loop {
            if let Ok(link) = cluster.host(manager).await
                && let Ok(Ok(snapshot)) = timeout(
                    self.duration(REQUEST_TIMEOUT),
                    Snapshot::read(&link.docker()),
                )
                .await
            {
                for (name, service) in &snapshot.services {
                    let running = (service.tasks.iter()).filter(|t| t.state == TaskState::RUNNING);
                    let nodes = running.filter_map(|task| snapshot.nodes.get(task.host.as_ref()?));
                    let nodes = Vec::from_iter(nodes.copied());
                    // A new leader does not know the state of a node until it has registered.
                    let is_running = match nodes.contains(&NodeState::READY) {
                        false if nodes.contains(&NodeState::UNKNOWN) => None,
                        is_ready => Some(is_ready),
                    };
                    self.now().observe_service(name, is_running);
                }
            }
            sleep(self.duration(POLL)).await;
        }
    }
}
