//! `hive doctor hardware`: measures the disks, links and watchdogs of a stage.

mod facts;

use std::collections::BTreeMap;
use std::fmt;

use futures_util::future::join_all;
use hive_site::Host;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::output;
use crate::seeds::document;
use crate::site::phase_context::Context;
use facts::{Check, Facts, Path, Status};

/// The measurements and their assessment, by short host name.
#[derive(Default, Serialize)]
pub struct Report {
    checks: BTreeMap<String, Vec<Check>>,
    hosts: BTreeMap<String, Facts>,
    paths: Vec<Path>,
}

/// Measures all hosts at once, and then the path from each host to the next.
pub async fn examine(context: &Context<'_>) -> Report {
    let (mut report, hosts) = (Report::default(), context.stage.hosts());
    let results = join_all(
        hosts
            .iter()
            .map(|host| probe::<Facts>(context, host, "facts", pools(context, host))),
    )
    .await;
    let replicates = |host: &Host| !pools(context, host).is_empty();
    let sectors = hosts
        .iter()
        .zip(&results)
        .filter(|(host, _)| replicates(host))
        .flat_map(|(_, facts)| facts);
    let common_sector = sectors.map(Facts::largest_sector).min().unwrap_or(u32::MAX);
    let mut reachable = Vec::new();
    for (host, result) in hosts.iter().zip(results) {
        let checks = match result {
            Ok(facts) => {
                reachable.push(host);
                report
                    .hosts
                    .entry(host.short_name().into())
                    .or_insert(facts)
                    .assess(common_sector)
            }
            Err(error) => vec![
                Check::new("host", error.root_cause().to_string())
                    .fail_if(true, "not tested; see `hive status`"),
            ],
        };
        report.checks.insert(host.short_name().into(), checks);
    }
    // One at a time, since the paths share links.
    for (from, to) in reachable
        .iter()
        .zip(reachable.iter().cycle().skip(1))
        .filter(|(from, to)| from != to)
    {
        let checks = report.checks.entry(from.short_name().into()).or_default();
        match path(context, from, to).await {
            Ok(path) => {
                checks.push(path.assess(replicates(from) && replicates(to)));
                report.paths.push(path);
            }
            Err(error) => checks.push(
                Check::new(format!("path to {}", to.short_name()), format!("{error:#}"))
                    .fail_if(true, "not measured; see `hive doctor network`"),
            ),
        }
    }
    report
}

/// The host's thin pools as `GROUP/POOL`.
fn pools(context: &Context<'_>, host: &Host) -> Vec<String> {
    let is_local = hive_seeds::machines::are_here(&context.private, context.stage);
    match (
        document::mirrored(context.stage, host, is_local),
        context.stage.options.volume_groups.get(host.short_name()),
    ) {
        (None, _) => Vec::new(),
        (Some(disk), None) => vec![format!("{}/{}", disk.volume_group, disk.pool)],
        (_, Some(groups)) => groups
            .iter()
            .map(|group| format!("{}/{}", group.name, group.pool))
            .collect(),
    }
}

async fn path(context: &Context<'_>, from: &Host, to: &Host) -> anyhow::Result<Path> {
    let side = |host, function| probe(context, host, function, vec![to.private_ip.to_string()]);
    let (round_trip_ms, megabits) = tokio::try_join!(side(from, "send"), side(to, "receive"))?;
    Ok(Path {
        from: from.short_name().into(),
        to: to.short_name().into(),
        round_trip_ms,
        megabits,
    })
}

async fn probe<T: DeserializeOwned>(
    context: &Context<'_>,
    host: &Host,
    function: &str,
    arguments: Vec<String>,
) -> anyhow::Result<T> {
    let mut command = vec!["python3", "-Ic", include_str!("probe.py"), function];
    command.extend(arguments.iter().map(String::as_str));
    Ok(serde_json::from_str(
        &super::run(context, host, &command).await?,
    )?)
}

impl Report {
    /// Whether something is broken or could not be measured.
    pub fn has_errors(&self) -> bool {
        self.checks
            .values()
            .flatten()
            .any(|check| check.status == Status::Error)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut rows, mut advice) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (host, checks) in &self.checks {
            for check in checks {
                rows.push(vec![
                    host.clone(),
                    check.subject.clone(),
                    format!("{:?}", check.status).to_lowercase(),
                    check.value.clone(),
                ]);
                for text in &check.advice {
                    advice
                        .entry(text)
                        .or_default()
                        .push(format!("{host} {}", check.subject));
                }
            }
        }
        f.write_str(&output::table(
            &["HOST", "CHECK", "STATUS", "RESULT"],
            &rows,
        ))?;
        advice
            .iter()
            .try_for_each(|(text, subjects)| writeln!(f, "\n{}:\n  {text}", subjects.join(", ")))
    }
}
