//! The containers that hosts killed in the last day for exhausting a resource.

use std::time::Duration;

use bollard::models::{Node, NodeState};
use futures_util::future::join_all;
use hive_inventory::kills::Kill;
use serde::Serialize;

use super::Cluster;
use super::tasks::{Running, node_name};
use crate::invocation::moment;

const TIMEOUT: Duration = Duration::from_secs(15);

/// A kill and its host.
#[derive(Debug, Serialize)]
pub struct Row {
    host: String,
    #[serde(flatten)]
    kill: Kill,
}

/// The kills of a swarm.
#[derive(Debug, Default)]
pub struct Kills {
    /// Newest first.
    pub rows: Vec<Row>,
    /// One message for each host that had a task killed and did not report its kills.
    pub errors: Vec<String>,
}

impl Kills {
    /// Queries the hosts that are up. Containers outside the services of `running` are left out unless `is_all`.
    pub async fn read(cluster: &Cluster, running: &Running, is_all: bool) -> Self {
        let is_up =
            |node: &&Node| node.status.as_ref().and_then(|s| s.state) == Some(NodeState::READY);
        let hosts = running.nodes.iter().filter(is_up).map(node_name);
        let reports = join_all(hosts.map(|host| async move {
            let text = cluster
                .output(host, &["hived", "guard", "kills"], TIMEOUT)
                .await;
            let kills = text.and_then(|text| Ok(serde_json::from_str(&text)?));
            (host, kills)
        }));
        Self::of(reports.await, running, is_all)
    }

    fn of(
        reports: Vec<(&str, anyhow::Result<Vec<Kill>>)>,
        running: &Running,
        is_all: bool,
    ) -> Self {
        let services = running.names();
        let is_wanted = |kill: &Kill| {
            is_all
                || kill
                    .service
                    .as_deref()
                    .is_some_and(|name| services.contains(name))
        };
        // Hosts of older releases have no record, which matters only where it would explain something.
        let had_kill = |host: &str| {
            running.tasks.iter().any(|task| {
                let status = task.status.as_ref();
                let error = status.and_then(|status| status.err.as_deref());
                running.host(task) == Some(host)
                    && running.service_of(task).is_some()
                    && error.is_some_and(|error| error.contains("non-zero exit (137)"))
            })
        };
        let mut all = Self::default();
        for (host, report) in reports {
            match report {
                Ok(kills) => all.rows.extend(kills.into_iter().filter(is_wanted).map(|kill| Row {
                    host: host.to_owned(),
                    kill,
                })),
                Err(_) if had_kill(host) => all.errors.push(format!(
                    "{host} did not report which containers it killed: it is unreachable or needs `hive upgrade`"
                )),
                Err(_) => {}
            }
        }
        all.rows.sort_by_key(|row| std::cmp::Reverse(row.kill.time));
        all
    }

    /// A line for each service, host and cause, after an empty line; nothing without kills.
    pub fn text(&self, now: u64) -> String {
        let mut text = String::new();
        for (index, Row { host, kill }) in self.rows.iter().enumerate() {
            let is_same = |other: &&Row| {
                (&other.host, other.kill.owner(), other.kill.cause)
                    == (host, kill.owner(), kill.cause)
            };
            if self.rows[..index].iter().any(|other| is_same(&other)) {
                continue;
            }
            let times = match self.rows.iter().filter(is_same).count() {
                1 => String::new(),
                count => format!(" {count} times, last"),
            };
            text += &format!(
                "\n{}: killed on {host}{times} {} ago: {}",
                kill.owner(),
                moment::span(now.saturating_sub(kill.time)),
                kill.cause.explanation()
            );
        }
        if text.is_empty() { text } else { text + "\n" }
    }
}

#[cfg(test)]
mod tests {
    use hive_inventory::kills::Cause;

    use super::*;
    use crate::swarm::cluster::tasks::tests::running;

    #[test]
    fn kills_are_grouped_and_filtered_by_service() {
        let kill = |time, service: Option<&str>| Kill {
            time,
            container: "c".into(),
            name: "manual".into(),
            service: service.map(Into::into),
            cause: Cause::Memory,
        };
        let text = |is_all| {
            let kills = vec![kill(10, Some("web")), kill(20, None), kill(30, Some("web"))];
            Kills::of(vec![("p-hive0", Ok(kills))], &running(), is_all).text(35)
        };
        let why = Cause::Memory.explanation();
        let web = format!("\nweb: killed on p-hive0 2 times, last 5 s ago: {why}\n");
        assert_eq!(text(false), web);
        assert_eq!(
            text(true),
            format!("{web}manual: killed on p-hive0 15 s ago: {why}\n")
        );
        assert_eq!(Kills::default().text(0), "");
    }

    #[test]
    fn a_host_without_a_record_is_named_only_if_a_task_was_killed_there() {
        let errors = |running: &Running| {
            let reports = ["p-hive0", "p-hive1"].map(|host| (host, Err(anyhow::anyhow!("usage"))));
            Kills::of(reports.into(), running, true).errors
        };
        let mut running = running();
        assert!(errors(&running).is_empty());
        let failed = (running.tasks.iter_mut()).find(|task| task.id.as_deref() == Some("t2"));
        failed.unwrap().status.as_mut().unwrap().err = Some("task: non-zero exit (137)".into());
        assert_eq!(errors(&running).len(), 1);
    }
}
