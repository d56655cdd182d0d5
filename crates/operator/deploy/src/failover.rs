//! Defaults that shorten the failover of services with a mirrored volume or a virtual IP.

use bollard::models::ServiceSpec;
use hive_inventory::follow::{EVICTED, EVICTION_LABEL};

use crate::from_site::mirrored::DRIVER;

/// In nanoseconds. Swarm has no backoff, so a restart delay of zero would let a crashing task spin.
const SECOND: i64 = 1_000_000_000;
/// Docker's interval between health checks.
const DEFAULT_INTERVAL: i64 = 30 * SECOND;

/// The start period that ends when Docker would otherwise run the first check, so that failures count as before.
pub(crate) fn start_period(interval: Option<i64>) -> i64 {
    interval.filter(|n| *n > 0).unwrap_or(DEFAULT_INTERVAL)
}

/// Fills in what the service leaves unset. Returns the plan's paths of the settings whose change restarts tasks.
pub(crate) fn apply_defaults(spec: &mut ServiceSpec) -> Vec<&'static str> {
    let mut applied = Vec::new();
    let mode = spec.mode.clone().unwrap_or_default();
    let is_job = mode.replicated_job.is_some() || mode.global_job.is_some();
    let labels = spec.labels.clone().into_iter().flatten().collect();
    let has_address = !hive_links::wish::wishes(&labels).addresses.is_empty();
    let Some(task) = &mut spec.task_template else {
        return applied;
    };
    let Some(container) = &mut task.container_spec else {
        return applied;
    };
    let has_volume = container.mounts.iter().flatten().any(|mount| {
        let options = mount.volume_options.as_ref();
        options.and_then(|options| options.driver_config.as_ref()?.name.as_deref()) == Some(DRIVER)
    });
    if is_job || !(has_address || has_volume) {
        return applied;
    }
    if has_address && mode.global.is_none() {
        let placement = task.placement.get_or_insert_default();
        let constraints = placement.constraints.get_or_insert_default();
        constraints.push(format!("node.labels.{EVICTION_LABEL} != {EVICTED}"));
    }
    let mut fill = |path, setting: &mut Option<i64>, value| {
        if setting.is_none() {
            *setting = Some(value);
            applied.push(path);
        }
    };
    let restart = task.restart_policy.get_or_insert_default();
    // A shorter delay would use up a limited number of attempts sooner.
    if restart.max_attempts.unwrap_or_default() == 0 {
        fill("restart.delay", &mut restart.delay, SECOND);
    }
    if let Some(check) = &mut container.health_check {
        let test = check.test.iter().flatten().next();
        let period = start_period(check.interval);
        if period > SECOND && test.is_none_or(|test| test != "NONE") {
            // The image's check may come with a longer start period, which must stay.
            if test.is_some() {
                fill("healthcheck.start_period", &mut check.start_period, period);
            }
            fill(
                "healthcheck.start_interval",
                &mut check.start_interval,
                SECOND,
            );
        }
    }
    applied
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
            (json!({"Test": test}), Some(30), Some(1)),
            (
                json!({"Test": test, "Interval": 9 * SECOND}),
                Some(9),
                Some(1),
            ),
            (json!({"Test": test, "Interval": SECOND}), None, None),
            (
                json!({"StartPeriod": 60 * SECOND, "StartInterval": 3 * SECOND}),
                Some(60),
                Some(3),
            ),
            (json!({"Retries": 9}), None, Some(1)),
            (json!({"Test": ["NONE"]}), None, None),
        ] {
            let task = completed(with_volume(DRIVER, check));
            let check = &task["ContainerSpec"]["HealthCheck"];
            let seconds = |key: &str| check[key].as_i64().map(|n| n / SECOND);
            assert_eq!(
                (seconds("StartPeriod"), seconds("StartInterval")),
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
