//! The conditions that raise alerts. Hosts evaluate them, and Prometheus gets the same ones as rules.

use std::collections::{BTreeMap, BTreeSet};

use crate::metrics::{self, Metric, Samples};

#[derive(Clone, Copy)]
enum Test {
    Is(f64),
    IsNot(f64),
    Above(f64),
    Below(f64),
}
use Test::{Above, Below, Is, IsNot};

struct Rule {
    name: &'static str,
    metric: Metric,
    test: Test,
    /// The label whose values are separate problems.
    by: Option<&'static str>,
    /// `{}` stands for the value of that label.
    summary: &'static str,
}

macro_rules! rules {
    ($($name:ident $metric:ident $test:expr, $by:expr, $summary:literal;)*) => {
        &[$(Rule { name: stringify!($name), metric: metrics::$metric, test: $test, by: $by, summary: $summary },)*]
    };
}

const HOUR: f64 = 3600.0;
const RULES: &[Rule] = rules! {
    HiveHostDown HOST_UP Is(0.0), Some("host"), "host {} is down";
    HiveHostNotReady HOST_READY Is(0.0), None, "a host is not ready";
    HiveQuorumLost QUORUM Is(0.0), None, "the swarm has no quorum";
    HiveQuorumAtRisk QUORUM_AT_RISK Is(1.0), None, "the swarm loses quorum if another manager fails";
    HiveServiceShort MISSING Above(0.0), Some("service"), "service {} is short of replicas";
    HiveServiceCannotFailOver USABLE_HOSTS Below(2.0), Some("service"), "service {} cannot fail over";
    HiveContainerKilled CONTAINER_KILLS Above(0.0), Some("service"), "a container of {} was killed for exhausting a resource in the last hour";
    HiveJobFailed JOB_FAILED Is(1.0), Some("name"), "job {} failed";
    HiveJobMissed JOB_MISSED Is(1.0), Some("name"), "job {} missed a run";
    HiveVirtualIpMisplaced VIP_HOLDERS IsNot(1.0), Some("address"), "virtual IP {} is not on exactly one host";
    HiveLogErrors LOG_ERRORS Above(0.0), Some("service"), "service {} logged errors in the last 8 hours";
    HiveVolumeDegraded DRBD_HEALTHY Is(0.0), Some("volume"), "volume {} is degraded";
    HiveReplicasDiffer REPLICAS_DIFFER Is(1.0), Some("volume"), "the replicas of volume {} differ";
    HiveVolumeDiverged DIVERGED Above(0.0), Some("volume"), "a former replica has writes that volume {} lacks";
    HiveVolumeRemounted REMOUNTS Above(0.0), Some("volume"), "the file system of volume {} failed in the last hour";
    HiveDiskKeepsFailing DISK_FAILURES Above(1.0), Some("host"), "a disk of {} failed repeatedly in the last day";
    HiveVolumeFilling VOLUME_USED Above(0.9), Some("volume"), "volume {} is more than 90% full";
    HiveDiskFilling DISK_USED Above(0.85), Some("host"), "/var on {} is more than 85% full";
    HivePoolFilling POOL_DATA Above(0.85), Some("host"), "the thin pool on {} is more than 85% full";
    HivePoolMetadataFilling POOL_METADATA Above(0.85), Some("host"), "the thin pool metadata on {} is more than 85% full";
    HiveSmartFailure SMART_HEALTHY Is(0.0), Some("host"), "a disk of {} fails its SMART check";
    HiveBackupFailed BACKUP_FAILED Is(1.0), Some("backup"), "backup {} failed";
    HiveBackupStale BACKUP_OVERDUE Is(1.0), Some("backup"), "backup {} is overdue";
    HiveBackupDoubtful BACKUP_WARNING Is(1.0), Some("backup"), "backup {} has a warning";
    HiveBackupRetentionCut BACKUP_CUT_SHORT Is(1.0), Some("backup"), "files of backup {} were removed early to make space";
    HiveRestoreUnfinished RESTORE_UNFINISHED Is(1.0), Some("target"), "the restore of {} is unfinished";
    HiveUpgradeRolledBack ROLLED_BACK Is(1.0), Some("host"), "the upgrade of {} was rolled back";
    HiveImageOutdated IMAGE_OUTDATED Is(1.0), None, "a host image is due for an update";
    HiveContainerImageOutdated SERVICE_IMAGE_OUTDATED Is(1.0), Some("service"), "the image of service {} is due for an update";
    HiveCertificateExpiring CERTIFICATE_EXPIRY Below(30.0 * 24.0 * HOUR), Some("certificate"), "a {} certificate expires within 30 days";
    HiveHttpsCertificateProblem HTTPS_PROBLEM Is(1.0), Some("domain"), "the certificate of {} is missing, overdue or about to expire";
};

/// The alerts that can stay open for weeks while everything works. If they stopped the heartbeat, its monitor could no
/// longer report the loss of the stage.
const ADVICE: [&str; 5] = [
    "HiveBackupRetentionCut",
    "HiveCertificateExpiring",
    "HiveContainerImageOutdated",
    "HiveImageOutdated",
    "HiveUpgradeRolledBack",
];
/// The alerts that [`metrics::STARTING`] suppresses.
const UNLESS_STARTING: [&str; 2] = ["HiveServiceShort", "HiveServiceCannotFailOver"];

/// A condition that holds now.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Problem {
    pub alert: String,
    /// The host, service or other object; empty if it concerns the stage.
    pub subject: String,
    pub summary: String,
    /// The samples that meet the condition.
    pub series: BTreeSet<String>,
}

impl Problem {
    pub fn is_advice(&self) -> bool {
        ADVICE.contains(&self.alert.as_str())
    }
}

/// The problems by a key that is the same on every host.
pub fn evaluate(samples: &Samples) -> BTreeMap<String, Problem> {
    let mut problems = BTreeMap::<String, Problem>::new();
    for rule in RULES {
        let position = rule.metric.labels.iter().position(|l| Some(*l) == rule.by);
        for (labels, value) in samples.of(&rule.metric) {
            let holds = match rule.test {
                Is(limit) => value == limit,
                IsNot(limit) => value != limit,
                Above(limit) => value > limit,
                Below(limit) => value < limit,
            };
            if holds {
                let subject = position.map_or("", |position| &labels[position]);
                let key = format!("{} {subject}", rule.name);
                let problem = problems.entry(key).or_insert_with(|| Problem {
                    alert: rule.name.into(),
                    subject: subject.into(),
                    summary: rule.summary.replace("{}", subject),
                    series: BTreeSet::new(),
                });
                problem.series.insert(rule.metric.series(labels));
            }
        }
    }
    for (labels, _) in samples.of(&metrics::STARTING) {
        for name in UNLESS_STARTING {
            problems.remove(&format!("{name} {}", labels[0]));
        }
    }
    for (labels, _) in samples.of(&metrics::FAILOVER_BLOCKED) {
        if let [service, host, cause] = &labels[..]
            && let Some(problem) = problems.get_mut(&format!("HiveServiceCannotFailOver {service}"))
        {
            problem.summary += &format!("; {host}: {}", cause.replace('_', " "));
        }
    }
    for (domain, description) in &samples.certificate_problems {
        if let Some(problem) = problems.get_mut(&format!("HiveHttpsCertificateProblem {domain}")) {
            problem.summary.clone_from(description);
        }
    }
    problems
}

/// A Prometheus rule file. Every host exports the whole stage, so each rule merges the instances of a job.
pub fn prometheus_rules() -> String {
    let mut text = String::from("groups:\n  - name: hive\n    rules:\n");
    let mut add = |name: &str, expression: String, summary: String| {
        text += &format!(
            "      - alert: {name}\n        expr: {expression}\n        for: 2m\n        annotations:\n          summary: \"{summary}\"\n"
        );
    };
    for rule in RULES {
        let (operator, limit) = match rule.test {
            Is(limit) => ("==", limit),
            IsNot(limit) => ("!=", limit),
            Above(limit) => (">", limit),
            Below(limit) => ("<", limit),
        };
        let labels = Vec::from_iter(["job"].into_iter().chain(rule.by)).join(", ");
        let subject = format!("{{{{ $labels.{} }}}}", rule.by.unwrap_or_default());
        let unless = match UNLESS_STARTING.contains(&rule.name) {
            true => format!(" unless on ({labels}) {}", metrics::STARTING.name),
            false => String::new(),
        };
        add(
            rule.name,
            format!(
                "count by ({labels}) ({} {operator} {limit}){unless}",
                rule.metric.name
            ),
            rule.summary.replace("{}", &subject),
        );
    }
    let absent = format!("absent({})", metrics::QUORUM.name);
    add("HiveMetricsAbsent", absent, "no host serves metrics".into());
    text
}
