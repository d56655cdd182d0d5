//! Runs and stops DRBD's online verify.

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
pub use hive_storage::verify::{Comparison, who};
use hive_storage::verify::{outcome, seen};
use hive_volumes::seen::Resource;
use hive_volumes::verify::{STATE_DIRECTORY, State};
use hive_volumes::{Module, Record};

use super::reports::Asker;
use crate::remote;

/// Between two looks; longer where a look takes long, since each is a login that a small or busy host has to pay for.
const PAUSE: Duration = Duration::from_secs(2);
/// A pause is so many times as long as the look before it,
const SPARING: u32 = 5;
/// but no longer than this.
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// Seconds until a host that does not even take the connection counts as silent.
const CONNECT: u64 = 10;
/// A verify stops at the peer's next reply.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// The replica of a volume on one host.
struct Replica<'a> {
    asker: &'a Asker,
    record: &'a Record,
    host: &'a str,
}

impl Replica<'_> {
    async fn run(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let full = self.asker.full(self.host).unwrap_or(self.host);
        remote::told(remote::on_host(
            self.asker.config(),
            full,
            CONNECT,
            arguments,
        ))
        .await
    }

    async fn sudo(&self, arguments: &[&str]) -> anyhow::Result<String> {
        self.run(&[&["sudo", "-n"], arguments].concat()).await
    }

    async fn resource(&self) -> anyhow::Result<Resource> {
        let text = match self.record.identity.module {
            Module::Drbd84 => self.run(&["cat", "/proc/drbd"]).await,
            Module::Drbd9 => self.sudo(&["drbdsetup", "status", "--json"]).await,
        };
        let others = self.record.state.copies().filter(|host| *host != self.host);
        let others = Vec::from_iter(others.map(str::to_owned));
        let resource = text.and_then(|text| seen(self.record, &others, &text));
        let name = &self.record.identity.name;
        resource.with_context(|| format!("checking volume {name} on {}", self.host))
    }

    fn state_file(&self) -> String {
        format!("{STATE_DIRECTORY}/{}", self.record.identity.name)
    }

    /// `None` for a verify that the operator started, unless it was stopped.
    async fn state(&self) -> anyhow::Result<Option<State>> {
        let file = self.state_file();
        let script = format!("'if test -e {file}; then echo state; cat {file}; fi'");
        let text = self.sudo(&["sh", "-c", &script]).await?;
        Ok(text.strip_prefix("state").map(State::parse))
    }
}

/// Compares the whole volume, and waits until that is done.
///
/// # Errors
/// The host refuses, a connection was lost, or the verify was stopped.
pub async fn compare(
    asker: &Asker,
    record: &Record,
    host: &str,
    others: &[String],
) -> anyhow::Result<Comparison> {
    let name = record.identity.name.as_str();
    let replica = Replica {
        asker,
        record,
        host,
    };
    let start = async {
        for host in record.state.copies() {
            let each = Replica { host, ..replica };
            each.sudo(&["rm", "-f", &each.state_file()]).await?;
        }
        // DRBD would otherwise continue where the last verify was interrupted.
        (replica.sudo(&["drbdadm", "--", "--start=0", "verify", name])).await
    };
    (start.await).with_context(|| format!("starting the comparison of volume {name} on {host}"))?;
    let mut pause = PAUSE;
    loop {
        tokio::time::sleep(pause).await;
        let since = Instant::now();
        let doing = || format!("checking volume {name} on {host}");
        if let Some(outcome) = outcome(&replica.resource().await?, others).with_context(doing)? {
            if let Some(State::Stopped(stop)) = replica.state().await.with_context(doing)? {
                bail!("the verify of volume {name} did not finish, because {stop}; run it again");
            }
            return Ok(Comparison {
                volume: name.to_owned(),
                host: host.to_owned(),
                differing: outcome,
            });
        }
        pause = (SPARING * since.elapsed()).clamp(PAUSE, LONGEST_PAUSE);
    }
}

/// Stops the running verifies of a volume. Returns whether there was one.
///
/// # Errors
/// No host with a replica responds, or a verify continues.
pub async fn stop(asker: &Asker, record: &Record) -> anyhow::Result<bool> {
    let name = record.identity.name.as_str();
    let (mut verifying, mut errors) = (Vec::new(), Vec::new());
    for host in record.state.copies() {
        let replica = Replica {
            asker,
            record,
            host,
        };
        match replica.resource().await {
            Ok(resource) if resource.verifying_with().next().is_none() => {}
            Ok(_) => verifying.push(replica),
            Err(error) => errors.push(error),
        }
    }
    // A verify shows on both of its hosts, so one may be unreachable.
    if errors.len() > 1 || errors.len() == record.state.copies().count() {
        return Err(errors.pop().context("the volume has no replica")?);
    }
    // First on all hosts, so that none takes the verify for finished.
    for replica in &verifying {
        let create = [
            "install",
            "-D",
            "-m",
            "644",
            "/dev/null",
            &replica.state_file(),
        ];
        let created = replica.sudo(&create).await;
        created.with_context(|| format!("stopping the verify on {}", replica.host))?;
    }
    for replica in &verifying {
        for peer in replica.resource().await?.verifying_with() {
            let target = match record.identity.module {
                Module::Drbd84 => name.to_owned(),
                Module::Drbd9 => format!("{name}:{peer}"),
            };
            // This fails on the host that did not start the verify. The result is checked below.
            drop((replica.sudo(&["drbdadm", "--", "--stop=0", "verify", &target])).await);
        }
    }
    let start = Instant::now();
    for replica in &verifying {
        while replica.resource().await?.verifying_with().next().is_some() {
            ensure!(
                start.elapsed() < STOP_TIMEOUT,
                "the verify of volume {name} still runs on {}; check that `hive status` reaches all its hosts",
                replica.host
            );
            tokio::time::sleep(PAUSE).await;
        }
    }
    Ok(!verifying.is_empty())
}
