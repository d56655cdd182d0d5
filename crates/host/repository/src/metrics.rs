//! The stage's metrics in the Prometheus text format. Zabbix discovers its items from the same text.

use std::collections::{BTreeMap, BTreeSet};

use hive_access::jobs::PRE_DEPLOY;
use hive_inventory::follow::AddressState;
use hive_inventory::usage::HostUsage;
use hive_inventory::volumes::{PoolReport, VolumesReport};
use hive_volumes::freshness::Replicas;

use crate::host::{Host, short_name};
use crate::https::{Certificate, Problem};
use crate::machine::{Machine, max_image_age};
use crate::report::Stage;

/// A rollback that takes longer counts as unfinished.
const ROLLBACK_SECONDS: i64 = 900;
/// How long a kill is counted, and so how long its alert lasts.
const KILL_WINDOW_SECONDS: u64 = 3600;

/// A gauge.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Metric {
    pub name: &'static str,
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

macro_rules! metrics {
    ($($constant:ident $name:literal $labels:tt $help:literal;)*) => {
        $(pub const $constant: Metric = Metric { name: $name, labels: &$labels, help: $help };)*
    };
}

metrics! {
    HOST_UP "hive_host_up" ["host"] "Whether the host responds";
    HOST_READY "hive_host_ready" ["host"] "Whether the host is ready";
    HOST_CPUS "hive_host_cpus" ["host"] "CPUs of the host";
    HOST_CPUS_USED "hive_host_cpus_used" ["host"] "Busy CPUs over five seconds";
    HOST_MEMORY "hive_host_memory_bytes" ["host"] "Memory of the host";
    HOST_MEMORY_USED "hive_host_memory_used_bytes" ["host"] "Memory that is not available";
    HOST_MEMORY_SPARE "hive_host_memory_spare_bytes" ["host"] "Memory that further containers could use";
    SERVICE_CPUS "hive_service_cpus_used" ["service", "host"] "CPUs that the tasks kept busy over five seconds";
    SERVICE_MEMORY "hive_service_memory_bytes" ["service", "host"] "Memory of the tasks that cannot be reclaimed";
    QUORUM "hive_swarm_quorum" [] "Whether the swarm has quorum";
    RUNNING "hive_service_running_replicas" ["service"] "Running tasks";
    DESIRED "hive_service_desired_replicas" ["service"] "Desired tasks";
    MISSING "hive_service_missing_replicas" ["service"] "Desired tasks that are not running";
    USABLE_HOSTS "hive_service_usable_hosts" ["service"] "Hosts that can run a service with mirrored volumes now";
    FAILOVER_BLOCKED "hive_service_failover_blocked" ["service", "host", "cause"] "Why a service with fewer than two usable hosts cannot run on this one";
    JOB_FAILED "hive_job_failed" ["name"] "Whether the last run of the scheduled job failed";
    JOB_MISSED "hive_job_missed" ["name"] "Whether the job missed a run in the last hour, or has not succeeded since it missed one";
    DRBD_HEALTHY "hive_drbd_healthy" ["volume", "host"] "Whether the DRBD resource is connected and up to date";
    OUT_OF_SYNC "hive_drbd_out_of_sync_bytes" ["volume", "host"] "Out-of-sync data";
    REPLICAS_DIFFER "hive_drbd_replicas_differ" ["volume", "host"] "Whether connected, up-to-date replicas have out-of-sync blocks";
    DISK_FAILURES "hive_drbd_disk_failures" ["volume", "host"] "Failures of the replica's disk in the last day";
    DIVERGED "hive_volume_diverged_replicas" ["volume", "host"] "Former replicas with writes that the volume lacks";
    REMOUNTS "hive_volume_remounts" ["volume", "host"] "Remounts of the failed file system in the last hour";
    VOLUME_USED "hive_volume_used_ratio" ["volume"] "File system usage";
    POOL_DATA "hive_pool_data_used_ratio" ["host"] "Data usage of the host's fullest thin pool";
    POOL_METADATA "hive_pool_metadata_used_ratio" ["host"] "Metadata usage of the host's fullest thin pool";
    EACH_POOL_DATA "hive_thin_pool_data_used_ratio" ["host", "pool"] "Thin pool data usage";
    EACH_POOL_METADATA "hive_thin_pool_metadata_used_ratio" ["host", "pool"] "Thin pool metadata usage";
    VIP_HOLDERS "hive_virtual_ip_holders" ["address"] "Hosts that hold the virtual IP";
    BACKUP_AGE "hive_backup_age_seconds" ["backup"] "Time since the last successful backup, or since it was configured";
    BACKUP_OVERDUE "hive_backup_overdue" ["backup"] "Whether the backup has missed its schedule";
    BACKUP_FAILED "hive_backup_failed" ["backup"] "Whether the last backup failed";
    BACKUP_WARNING "hive_backup_warning" ["backup"] "Whether the last backup has a warning";
    BACKUP_CUT_SHORT "hive_backup_retention_cut" ["backup"] "Whether files that the retention keeps were removed to make space";
    RESTORE_UNFINISHED "hive_restore_unfinished" ["target"] "Whether a restore failed or was interrupted";
    QUORUM_AT_RISK "hive_swarm_quorum_at_risk" [] "Whether a manager is unreachable and another failure would cost quorum";
    DISK_USED "hive_disk_used_ratio" ["host"] "Usage of /var";
    CONTAINER_KILLS "hive_container_kills" ["service", "host", "cause"] "Containers killed in the last hour for exhausting a resource";
    SMART_HEALTHY "hive_smart_healthy" ["host", "device"] "Whether the disk passes its SMART self-assessment";
    ROLLED_BACK "hive_upgrade_rolled_back" ["host"] "Whether the last upgrade failed and was rolled back";
    IMAGE_AGE "hive_image_age_seconds" ["host"] "Time since the last full update of the packages in the host image";
    IMAGE_OUTDATED "hive_image_outdated" ["host"] "Whether that age exceeds max_image_age_days";
    SERVICE_IMAGE_AGE "hive_service_image_age_seconds" ["service"] "Age of the oldest image that the service runs";
    SERVICE_IMAGE_OUTDATED "hive_service_image_outdated" ["service"] "Whether that age and the service's own exceed max_image_age_days";
    STARTING "hive_service_starting" ["service"] "Present while a service is less than 15 minutes old and none of its tasks has ended";
    CERTIFICATE_EXPIRY "hive_certificate_expiry_seconds" ["host", "certificate"] "Time until the certificate expires";
    HTTPS_EXPIRY "hive_https_certificate_expiry_seconds" ["domain", "host"] "Time until the certificate of the HTTPS proxy expires";
    HTTPS_PROBLEM "hive_https_certificate_problem" ["domain", "host"] "Whether that certificate is missing, overdue or about to expire";
    LOG_ERRORS "hive_log_errors" ["service"] "Log lines that matched monitor_error in the last 8 hours";
}

impl Metric {
    /// The name with these values of the labels.
    pub fn series(&self, values: &[String]) -> String {
        let escape = |value: &str| {
            value
                .replace('\\', r"\\")
                .replace('"', "\\\"")
                .replace('\n', r"\n")
        };
        let pairs = self.labels.iter().zip(values);
        let pairs: Vec<_> = pairs
            .map(|(label, value)| format!("{label}=\"{}\"", escape(value)))
            .collect();
        match pairs.is_empty() {
            true => self.name.to_owned(),
            false => format!("{}{{{}}}", self.name, pairs.join(",")),
        }
    }
}

#[derive(Default)]
pub struct Samples {
    /// By metric and the values of its labels.
    values: BTreeMap<Metric, BTreeMap<Vec<String>, f64>>,
    /// The problem of each domain's certificate. The CA's errors vary too much to be a label.
    pub certificate_problems: BTreeMap<String, String>,
}

impl Samples {
    fn at(&mut self, metric: Metric, values: &[&str]) -> &mut f64 {
        let labels = values.iter().map(|&value| value.to_owned()).collect();
        self.values
            .entry(metric)
            .or_default()
            .entry(labels)
            .or_default()
    }

    pub fn of(&self, metric: &Metric) -> impl Iterator<Item = (&Vec<String>, f64)> {
        let samples = self.values.get(metric).into_iter().flatten();
        samples.map(|(labels, value)| (labels, *value))
    }

    /// The names and labels of all samples.
    pub fn series(&self) -> BTreeSet<String> {
        let all = self.values.iter();
        all.flat_map(|(metric, samples)| samples.keys().map(|labels| metric.series(labels)))
            .collect()
    }

    fn add_machine(&mut self, host: &str, machine: &Machine, now: jiff::Timestamp) {
        if let Some(used) = machine.disk_used {
            *self.at(DISK_USED, &[host]) = used;
        }
        *self.at(ROLLED_BACK, &[host]) = machine.rolled_back.into();
        for kill in &machine.kills {
            if kill.time.abs_diff(now.as_second().unsigned_abs()) < KILL_WINDOW_SECONDS {
                *self.at(CONTAINER_KILLS, &[kill.owner(), host, kill.cause.name()]) += 1.0;
            }
        }
        for (device, passed) in &machine.smart {
            *self.at(SMART_HEALTHY, &[host, device]) = (*passed).into();
        }
        for (name, expiry) in &machine.certificates {
            *self.at(CERTIFICATE_EXPIRY, &[host, name]) = (expiry - now.as_second()) as f64;
        }
    }

    fn add_ages(&mut self, stage: &Stage, service: &str, now: jiff::Timestamp) {
        let Some(own) = stage.service_age(service) else {
            return;
        };
        if own.is_starting {
            *self.at(STARTING, &[service]) = 1.0;
        }
        let dates = stage
            .reports()
            .filter_map(|(_, report)| report.image_dates.get(service));
        if let Some(&date) = dates.min() {
            let since = |time: i64| now.as_second().saturating_sub(time).max(0);
            *self.at(SERVICE_IMAGE_AGE, &[service]) = since(date) as f64;
            // A service that was just created has the newest image that its publisher offers.
            let is_outdated = since(date.max(own.created)) > max_image_age(stage);
            *self.at(SERVICE_IMAGE_OUTDATED, &[service]) =
                (is_outdated && !own.ignores_image_age).into();
        }
    }

    fn add_certificate(&mut self, host: &str, certificate: &Certificate, now: jiff::Timestamp) {
        let name = &certificate.name;
        if let Some(expires) = certificate.expires {
            *self.at(HTTPS_EXPIRY, &[name, host]) = (expires.as_second() - now.as_second()) as f64;
        }
        *self.at(HTTPS_PROBLEM, &[name, host]) = certificate.problem.is_some().into();
        if certificate.problem.is_some() {
            self.certificate_problems
                .insert(name.clone(), certificate.to_string());
        }
    }

    fn add_usage(&mut self, host: &str, usage: &HostUsage) {
        *self.at(HOST_CPUS, &[host]) = usage.cpu_total as f64;
        *self.at(HOST_CPUS_USED, &[host]) = usage.cpu;
        *self.at(HOST_MEMORY, &[host]) = usage.memory_total as f64;
        *self.at(HOST_MEMORY_USED, &[host]) = usage.memory as f64;
        *self.at(HOST_MEMORY_SPARE, &[host]) = usage.memory_spare as f64;
        for (name, service) in &usage.services {
            *self.at(SERVICE_CPUS, &[name, host]) = service.cpu;
            *self.at(SERVICE_MEMORY, &[name, host]) = service.memory as f64;
        }
    }

    fn add_pool(&mut self, host: &str, pool: &PoolReport) {
        let name = format!("{}/{}", pool.group, pool.pool);
        for (each, fullest, used) in [
            (EACH_POOL_DATA, POOL_DATA, pool.used),
            (EACH_POOL_METADATA, POOL_METADATA, pool.notes_used),
        ] {
            let ratio = f64::from(used) / 10_000.0;
            *self.at(each, &[host, &name]) = ratio;
            let fullest = self.at(fullest, &[host]);
            *fullest = fullest.max(ratio);
        }
    }

    fn add_volumes(&mut self, stage: &Stage, host: &str, report: &VolumesReport) {
        if let Some(pool) = &report.pool {
            self.add_pool(host, pool);
        }
        for (name, volume) in &report.volumes {
            let is_new = volume.trouble.is_none() && stage.is_initializing(name);
            if volume.part == "none" || volume.removing || is_new {
                continue;
            }
            let peers = || {
                volume
                    .resource
                    .iter()
                    .flat_map(|resource| resource.peers.values())
            };
            let replicas = Replicas::from_iter([(host, volume)]);
            let usable = replicas.is_current(host) || volume.part == "diskless";
            let (connected, differ) = (replicas.is_fully_connected(host), replicas.differs(host));
            *self.at(REPLICAS_DIFFER, &[name, host]) = (usable && differ).into();
            *self.at(DRBD_HEALTHY, &[name, host]) =
                (usable && connected && !differ && volume.trouble.is_none()).into();
            *self.at(OUT_OF_SYNC, &[name, host]) =
                peers().map(|peer| peer.out_of_sync).max().unwrap_or(0) as f64;
            if let Some(mounted) = &volume.mounted {
                *self.at(VOLUME_USED, &[name]) = mounted.used as f64 / mounted.bytes.max(1) as f64;
            }
        }
    }

    fn render(&self) -> String {
        let mut text = String::new();
        for (metric @ Metric { name, help, .. }, samples) in &self.values {
            text += &format!("# HELP {name} {help}.\n# TYPE {name} gauge\n");
            for (labels, value) in samples {
                text += &format!("{} {value}\n", metric.series(labels));
            }
        }
        text
    }
}

pub fn collect(host: &Host) -> String {
    samples(&Stage::gather(host), jiff::Timestamp::now()).render()
}

pub fn samples(stage: &Stage, now: jiff::Timestamp) -> Samples {
    let mut samples = Samples::default();
    for (peer, report) in &stage.0 {
        *samples.at(HOST_UP, &[short_name(peer)]) = report.is_ok().into();
    }
    *samples.at(QUORUM, &[]) = stage.services().is_some().into();
    let swarms = stage
        .reports()
        .filter(|(_, report)| report.services.is_some());
    let counts = swarms.filter_map(|(_, report)| {
        let swarm = report.status.as_ref()?.swarm.as_ref()?;
        swarm.managers.zip(swarm.managers_reachable)
    });
    if let Some((all, reachable)) = counts.min_by_key(|(_, reachable)| *reachable) {
        *samples.at(QUORUM_AT_RISK, &[]) = (reachable < all && reachable <= all / 2 + 1).into();
    }
    for (name, replicas) in stage.services().into_iter().flatten() {
        // The swarm keeps counting the tasks of a failed node as running, so count containers.
        let tasks = stage.reports().flat_map(|(_, report)| &report.tasks);
        let containers = tasks.filter(|task| task.service == *name).count() as u64;
        let running = replicas.running_tasks.min(containers);
        *samples.at(RUNNING, &[name]) = running as f64;
        *samples.at(DESIRED, &[name]) = replicas.desired_tasks as f64;
        *samples.at(MISSING, &[name]) = replicas.desired_tasks.saturating_sub(running) as f64;
        samples.add_ages(stage, name, now);
    }
    let is_deploying = samples.of(&STARTING).next().is_some();
    let jobs = stage.reports().find_map(|(_, report)| report.jobs.as_ref());
    for job in jobs
        .into_iter()
        .flatten()
        .filter(|job| job.job != PRE_DEPLOY)
    {
        // Prometheus reserves the label `job`.
        let name = format!("{}/{}", job.service, job.job);
        *samples.at(JOB_FAILED, &[&name]) = job.has_failed().into();
        *samples.at(JOB_MISSED, &[&name]) = job.missed.is_some().into();
    }
    for service in stage.failover() {
        *samples.at(USABLE_HOSTS, &[&service.service]) = service.usable.len() as f64;
        for (host, obstacle) in service
            .obstacles
            .iter()
            .filter(|_| !service.can_fail_over())
        {
            *samples.at(FAILOVER_BLOCKED, &[&service.service, host, obstacle.name()]) = 1.0;
        }
    }
    for (peer, report) in stage.reports() {
        let (host, status) = (short_name(peer), report.status.as_ref());
        *samples.at(HOST_READY, &[host]) = status.is_some_and(|status| status.ready).into();
        if let Some(volumes) = status.and_then(|status| status.volumes.as_ref()) {
            samples.add_volumes(stage, host, volumes);
        }
        for pool in &report.other_pools {
            samples.add_pool(host, pool);
        }
        if let Some(usage) = &report.usage {
            samples.add_usage(host, usage);
        }
        for certificate in &report.certificates {
            // A new domain's first certificate takes a while, but an error of the CA counts at once.
            let is_awaited =
                certificate.problem == Some(Problem::Missing) && certificate.error.is_none();
            if !(is_deploying && is_awaited) {
                samples.add_certificate(host, certificate, now);
            }
        }
        for (name, found) in &report.volume_findings {
            *samples.at(DISK_FAILURES, &[name, host]) = found.disk_failures as f64;
            *samples.at(DIVERGED, &[name, host]) = found.diverged.len() as f64;
            *samples.at(REMOUNTS, &[name, host]) = found.remounts as f64;
        }
        if let Some(machine) = &report.machine {
            samples.add_machine(host, machine, now);
            if let Some(age) = machine.image_age(now) {
                *samples.at(IMAGE_AGE, &[host]) = age as f64;
                *samples.at(IMAGE_OUTDATED, &[host]) = (age > max_image_age(stage)).into();
            }
        }
        let rollback = report
            .rollback
            .iter()
            .filter(|it| now.as_second() - it.time > ROLLBACK_SECONDS);
        let volumes = rollback
            .flat_map(|it| &it.volumes)
            .map(|it| format!("volume:{it}"));
        for target in &Vec::from_iter(report.restores.iter().cloned().chain(volumes)) {
            *samples.at(RESTORE_UNFINISHED, &[target]) = 1.0;
        }
        let addresses = status
            .iter()
            .flat_map(|status| &status.follow)
            .flat_map(|follow| &follow.addresses);
        for vip in addresses.filter(|vip| !vip.service.is_empty()) {
            // A starting service may have no holder yet, but never two.
            let is_held = vip.state == AddressState::Held;
            if is_held || !stage.is_starting(&vip.service) {
                *samples.at(VIP_HOLDERS, &[&vip.address.to_string()]) += f64::from(is_held);
            }
        }
        for backup in &report.backups {
            *samples.at(BACKUP_FAILED, &[&backup.name]) = backup.error.is_some().into();
            *samples.at(BACKUP_WARNING, &[&backup.name]) = backup.warning.is_some().into();
            *samples.at(BACKUP_CUT_SHORT, &[&backup.name]) = backup.cut_short.is_some().into();
            *samples.at(BACKUP_OVERDUE, &[&backup.name]) = backup.is_overdue(now).into();
            if let Some(time) = backup.last_success.or(backup.since) {
                *samples.at(BACKUP_AGE, &[&backup.name]) =
                    now.duration_since(time).as_secs().max(0) as f64;
            }
        }
        for (service, count) in &report.log_errors {
            *samples.at(LOG_ERRORS, &[service]) = *count as f64;
        }
    }
    samples
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::rules::evaluate;

    #[test]
    fn every_pool_has_a_series_and_the_fullest_raises_the_alert() {
        let mut samples = Samples::default();
        for (group, used) in [("second", 9000), ("first", 1000)] {
            let pool = PoolReport {
                group: group.into(),
                pool: "pool".into(),
                bytes: 1,
                used,
                notes_used: 0,
            };
            samples.add_pool("h0", &pool);
        }
        let series = r#"hive_thin_pool_data_used_ratio{host="h0",pool="first/pool"} 0.1"#;
        assert!(samples.render().contains(series));
        let alerts = Vec::from_iter(evaluate(&samples).into_keys());
        assert_eq!(alerts, ["HivePoolFilling h0"]);
    }

    #[test]
    fn a_missing_certificate_raises_one_alert_with_the_error_of_the_ca() {
        let status = "domain a.example.com\nerror {\"identifier\":\"a.example.com\",\"error\":\"HTTP 429\"}\n";
        let now = jiff::Timestamp::UNIX_EPOCH;
        let mut samples = Samples::default();
        for host in ["h0", "h1"] {
            samples.add_certificate(host, &crate::https::assess(status, now)[0], now);
        }
        let problems = evaluate(&samples);
        assert_eq!(
            Vec::from_iter(problems.keys()),
            ["HiveHttpsCertificateProblem a.example.com"]
        );
        let summary = &problems["HiveHttpsCertificateProblem a.example.com"].summary;
        assert!(
            summary.starts_with("a.example.com has no certificate")
                && summary.ends_with("HTTP 429")
        );
        assert!(!samples.render().contains("429"));
    }

    #[test]
    fn a_volume_is_initializing_until_it_is_formatted() {
        let is_initializing = |birth: &str, volume| {
            let labels =
                serde_json::json!({"hive.volume.state": format!(r#"{{"birth":{birth}}}"#)});
            let spec = serde_json::json!({"Name": "hive.volume.data", "Labels": labels});
            let spec: crate::backup::declared::Spec = serde_json::from_value(spec).unwrap();
            spec.is_initializing(volume)
        };
        assert!(
            is_initializing(r#""unborn""#, "data")
                && is_initializing(r#"{"formatting":"h0"}"#, "data")
        );
        assert!(
            !is_initializing(r#""formatted""#, "data") && !is_initializing(r#""unborn""#, "other")
        );
    }

    #[test]
    fn kills_are_counted_and_raise_an_alert_for_an_hour() {
        let kills = r#"{"kills": [
            {"time": 1000, "container": "a", "name": "web.1.x", "service": "web", "cause": "memory"},
            {"time": 2000, "container": "b", "name": "web.1.y", "service": "web", "cause": "memory"},
            {"time": 1000, "container": "c", "name": "manual", "cause": "disk"}]}"#;
        let machine: Machine = serde_json::from_str(kills).unwrap();
        let at = |second| {
            let mut samples = Samples::default();
            samples.add_machine(
                "h0",
                &machine,
                jiff::Timestamp::from_second(second).unwrap(),
            );
            (
                samples.render(),
                Vec::from_iter(evaluate(&samples).into_keys()),
            )
        };
        let series = r#"hive_container_kills{service="web",host="h0",cause="memory"}"#;
        let (text, alerts) = at(2000);
        assert!(text.contains(&format!("{series} 2\n")), "{text}");
        assert_eq!(
            alerts,
            ["HiveContainerKilled manual", "HiveContainerKilled web"]
        );
        let (text, alerts) = at(4600);
        assert!(text.contains(&format!("{series} 1\n")), "{text}");
        assert_eq!(alerts, ["HiveContainerKilled web"]);
        assert!(at(5600).1.is_empty());
    }
}
