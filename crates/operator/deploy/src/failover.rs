//! Defaults that shorten the failover of services with a mirrored volume or a virtual IP.

use bollard::models::{HealthConfig, ServiceSpec};
use hive_inventory::follow::{EVICTED, EVICTION_LABEL};

use crate::desired::DesiredService;
use crate::from_site::mirrored::DRIVER;

/// In nanoseconds. Swarm has no backoff, so a restart delay of zero would let a crashing task spin.
const SECOND: i64 = 1_000_000_000;
/// Docker's interval between health checks.
const DEFAULT_INTERVAL: i64 = 30 * SECOND;

/// The start period that ends when Docker would otherwise run the first check, so that failures count as before.
pub(crate) fn start_period(interval: Option<i64>) -> i64 {
    interval.filter(|n| *n > 0).unwrap_or(DEFAULT_INTERVAL)
}

/// The defaults of a health check, in nanoseconds.
#[derive(Debug, Clone, Copy)]
struct Timing {
    start_interval: i64,
    /// The start period is at least this, and at least the check's interval.
    start_period: i64,
}

impl Timing {
    /// A database that replays its log for minutes is neither stopped nor noticed late.
    const CURRENT: Self = Self {
        start_interval: SECOND / 2,
        start_period: 180 * SECOND,
    };
    /// Of the releases up to 0.4.0.
    const RELEASED: Self = Self {
        start_interval: SECOND,
        start_period: 0,
    };

    /// Returns the plan's paths of the settings that it has filled in.
    fn fill(self, check: &mut HealthConfig) -> Vec<&'static str> {
        let mut applied = Vec::new();
        let test = check.test.iter().flatten().next();
        let interval = start_period(check.interval);
        if interval <= SECOND || test.is_some_and(|test| test == "NONE") {
            return applied;
        }
        // The image's check may come with a longer start period, which must stay.
        if test.is_some() && check.start_period.is_none() {
            check.start_period = Some(interval.max(self.start_period));
            applied.push("healthcheck.start_period");
        }
        if check.start_interval.is_none() {
            check.start_interval = Some(self.start_interval);
            applied.push("healthcheck.start_interval");
        }
        applied
    }
}

fn has_address(spec: &ServiceSpec) -> bool {
    let labels = spec.labels.clone().into_iter().flatten().collect();
    !hive_links::wish::wishes(&labels).addresses.is_empty()
}

fn gets_defaults(spec: &ServiceSpec) -> bool {
    let mode = spec.mode.clone().unwrap_or_default();
    let is_job = mode.replicated_job.is_some() || mode.global_job.is_some();
    let task = spec.task_template.as_ref();
    let mounts = task.and_then(|task| task.container_spec.as_ref()?.mounts.as_ref());
    let mut mounts = mounts.into_iter().flatten();
    let has_volume = mounts.any(|mount| {
        let options = mount.volume_options.as_ref();
        options.and_then(|options| options.driver_config.as_ref()?.name.as_deref()) == Some(DRIVER)
    });
    !is_job && (has_volume || has_address(spec))
}

fn health_check(spec: &mut ServiceSpec) -> Option<&mut HealthConfig> {
    let container = spec.task_template.as_mut()?.container_spec.as_mut()?;
    container.health_check.as_mut()
}

/// Fills in what the service leaves unset. Returns the plan's paths of the settings whose change restarts tasks.
pub fn apply_defaults(spec: &mut ServiceSpec) -> Vec<&'static str> {
    if !gets_defaults(spec) {
        return Vec::new();
    }
    let is_global = spec.mode.as_ref().is_some_and(|mode| mode.global.is_some());
    let is_evictable = has_address(spec) && !is_global;
    let check = health_check(spec);
    let mut applied = check.map_or_else(Vec::new, |check| Timing::CURRENT.fill(check));
    let Some(task) = &mut spec.task_template else {
        return applied;
    };
    if is_evictable {
        let placement = task.placement.get_or_insert_default();
        let constraints = placement.constraints.get_or_insert_default();
        let own = format!("node.labels.{EVICTION_LABEL} != {EVICTED}");
        if !constraints.contains(&own) {
            constraints.push(own);
        }
    }
    let restart = task.restart_policy.get_or_insert_default();
    // A shorter delay would use up a limited number of attempts sooner.
    if restart.max_attempts.unwrap_or_default() == 0 && restart.delay.is_none() {
        restart.delay = Some(SECOND);
        applied.push("restart.delay");
    }
    applied
}

/// The service with the health check defaults of earlier releases. Newer ones are not worth a restart.
pub(crate) fn with_released_defaults(service: &DesiredService) -> Option<DesiredService> {
    let mut kept = gets_defaults(&service.spec).then(|| service.clone())?;
    Timing::RELEASED.fill(health_check(&mut kept.spec)?);
    Some(kept)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn completed(spec: Value) -> Value {
        let mut spec = serde_json::from_value(spec).unwrap();
        apply_defaults(&mut spec);
        json!(spec.task_template)
    }

    fn with_volume(driver: &str, check: Value) -> Value {
        let mounts = json!([{"VolumeOptions": {"DriverConfig": {"Name": driver}}}]);
        json!({"TaskTemplate": {"ContainerSpec": {"Mounts": mounts, "HealthCheck": check}}})
    }

    #[test]
    fn health_checks_start_early_unless_they_say_otherwise() {
        let test = json!(["CMD", "true"]);
        for (check, period, interval) in [
            (json!({"Test": test}), Some(180_000), Some(500)),
            (
                json!({"Test": test, "Interval": 200 * SECOND}),
                Some(200_000),
                Some(500),
            ),
            (json!({"Test": test, "Interval": SECOND}), None, None),
            (
                json!({"StartPeriod": 60 * SECOND, "StartInterval": 3 * SECOND}),
                Some(60_000),
                Some(3_000),
            ),
            (json!({"Retries": 9}), None, Some(500)),
            (json!({"Test": ["NONE"]}), None, None),
        ] {
            let task = completed(with_volume(DRIVER, check));
            let check = &task["ContainerSpec"]["HealthCheck"];
            let millis = |key: &str| check[key].as_i64().map(|n| n / 1_000_000);
            assert_eq!(
                (millis("StartPeriod"), millis("StartInterval")),
                (period, interval)
            );
            assert_eq!(task["RestartPolicy"]["Delay"], SECOND);
        }
    }

    #[test]
    fn other_services_and_explicit_delays_stay_as_they_are() {
        let plain = with_volume("local", json!({"Test": ["CMD", "true"]}));
        assert_eq!(completed(plain.clone()), plain["TaskTemplate"]);
        for restart in [json!({"Delay": 0}), json!({"MaxAttempts": 3})] {
            let task = json!({"ContainerSpec": {}, "RestartPolicy": restart});
            let labels = json!({"HIVE_VIP": "192.0.2.9"});
            let global = json!({"Labels": labels, "Mode": {"Global": {}}, "TaskTemplate": task});
            assert_eq!(completed(global), task);
        }
    }
}
