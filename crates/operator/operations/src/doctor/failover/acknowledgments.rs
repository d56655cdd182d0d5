//! Collects the writer's acknowledgments on this computer, where no failure of a host can lose them.

use std::collections::HashSet;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use hive_site::Host;
use hive_system::Program;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::task::JoinSet;

use super::scratch::WRITER;
use crate::doctor::as_root;
use crate::remote;
use crate::site::phase_context::Context;
use crate::swarm::claim::locked;

const RECONNECT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub struct Acknowledgment {
    pub time: Instant,
    /// The index of the writer's host.
    pub host: usize,
    record: String,
}

/// Listens on all hosts until it is dropped.
#[derive(Default)]
pub struct Listeners {
    received: Arc<Mutex<Vec<Acknowledgment>>>,
    tasks: JoinSet<()>,
}

impl Listeners {
    pub fn start<'a>(context: &Context<'_>, hosts: impl Iterator<Item = &'a Host>) -> Self {
        let mut listeners = Self::default();
        for host in hosts {
            let program = as_root(context, host, &["python3", "-Ic", WRITER, "listen"]);
            let (index, received) = (host.index, listeners.received.clone());
            listeners.tasks.spawn(async move {
                loop {
                    // A lasting error ends the rehearsal, because no acknowledgment arrives.
                    drop(listen(&program, index, &received).await);
                    tokio::time::sleep(RECONNECT).await;
                }
            });
        }
        listeners
    }

    pub fn last(&self) -> Option<Acknowledgment> {
        locked(&self.received).last().cloned()
    }

    pub fn all(&self) -> Vec<Acknowledgment> {
        locked(&self.received).clone()
    }
}

async fn listen(
    program: &Program,
    host: usize,
    received: &Mutex<Vec<Acknowledgment>>,
) -> io::Result<()> {
    let mut child = tokio::process::Command::from(remote::kept(program))
        .kill_on_drop(true)
        .spawn()?;
    let mut lines = BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?).lines();
    while let Some(record) = lines.next_line().await? {
        locked(received).push(Acknowledgment {
            time: Instant::now(),
            host,
            record,
        });
    }
    Ok(())
}

/// The number of acknowledged records that the writer's file lacks.
pub fn count_lost(all: &[Acknowledgment], file: &str) -> usize {
    let stored: HashSet<&str> = file.lines().collect();
    all.iter()
        .filter(|one| !stored.contains(one.record.as_str()))
        .count()
}

/// The longest pause between two writes that ended after `start`.
pub fn longest_pause(all: &[Acknowledgment], start: Instant) -> Duration {
    let pairs = all.windows(2).filter(|pair| pair[1].time >= start);
    pairs
        .map(|pair| pair[1].time - pair[0].time)
        .max()
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_run_hides_neither_a_lost_write_nor_the_pause() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let all = [(0, "a 1"), (90, "a 2"), (120, "b 1"), (121, "b 2")].map(|(seconds, record)| {
            Acknowledgment {
                time: at(seconds),
                host: 0,
                record: record.into(),
            }
        });
        assert_eq!(count_lost(&all, "a 1\na 2\na\0\0\nb 1\nb 2\n"), 0);
        assert_eq!(count_lost(&all, "a 1\nb 1\nb 2\nb 3\n"), 1);
        assert_eq!(longest_pause(&all, at(100)).as_secs(), 30);
    }
}
