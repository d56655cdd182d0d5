//! Makes Docker probe a new task early, so that an update does not wait a whole `interval` for each replica.
//!
//! The settings depend on the image's health check, which is known only after the pull. They are therefore added when a
//! task template is written, and removed before templates are compared. No plan shows them, and they restart nothing.

use serde_json::{Value, json};

/// A container label that lists the added settings.
const LABEL: &str = "hive.early-probes";
const PERIOD: &str = "StartPeriod";
const INTERVAL: &str = "StartInterval";
/// In nanoseconds.
const SECOND: u64 = 1_000_000_000;
/// Docker's interval between health checks.
const DEFAULT_INTERVAL: u64 = 30 * SECOND;

/// Docker writes the first spelling, bollard the second, and Docker reads both.
fn key(container: &Value) -> &'static str {
    match container.get("Healthcheck") {
        Some(_) => "Healthcheck",
        None => "HealthCheck",
    }
}

/// Adds the settings that neither a `ContainerSpec` nor the health check of its image has. A start period of one
/// interval ends when Docker would otherwise run the first check, so failures count as before.
pub fn add(container: &mut Value, of_image: &Value) {
    let key = key(container);
    let checks = [&container[key], of_image];
    let test = checks.iter().find_map(|check| check["Test"][0].as_str());
    let setting = |name: &str| {
        let mut values = checks.iter().filter_map(|check| check[name].as_u64());
        values.find(|nanoseconds| *nanoseconds > 0)
    };
    let interval = setting("Interval").unwrap_or(DEFAULT_INTERVAL);
    let mut added = vec![(PERIOD, interval), (INTERVAL, SECOND / 2)];
    added.retain(|(name, _)| setting(name).is_none());
    if test.is_none_or(|test| test == "NONE") || interval <= SECOND || added.is_empty() {
        return;
    }
    for (name, value) in &added {
        container[key][name] = json!(value);
    }
    container["Labels"][LABEL] = json!(Vec::from_iter(added.iter().map(|it| it.0)).join(","));
}

/// Removes what [`add`] has added.
pub fn remove(container: &mut Value) {
    let key = key(container);
    let labels = container.get_mut("Labels").and_then(Value::as_object_mut);
    let Some(Value::String(added)) = labels.and_then(|labels| labels.remove(LABEL)) else {
        return;
    };
    if let Some(check) = container[key].as_object_mut() {
        check.retain(|name, _| !added.split(',').any(|it| it == name));
        if check.is_empty() {
            container[key] = Value::Null;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_settings_that_both_the_service_and_its_image_lack_are_added() {
        let (test, none) = (json!(["CMD", "true"]), Value::Null);
        let plain = json!({"Test": test});
        for (own, image, period, interval) in [
            (&none, &plain, Some(30_000), Some(500)),
            (&plain, &none, Some(30_000), Some(500)),
            (
                &json!({"Interval": 7 * SECOND}),
                &plain,
                Some(7_000),
                Some(500),
            ),
            (&plain, &json!({PERIOD: 600 * SECOND}), None, Some(500)),
            (
                &json!({INTERVAL: 3 * SECOND}),
                &plain,
                Some(30_000),
                Some(3_000),
            ),
            (&json!({"Interval": SECOND}), &plain, None, None),
            (&json!({"Test": ["NONE"]}), &plain, None, None),
            (&json!({"Retries": 9}), &none, None, None),
            (&none, &none, None, None),
        ] {
            for key in ["Healthcheck", "HealthCheck"] {
                let before = json!({key: own, "Labels": {}});
                let mut container = before.clone();
                add(&mut container, image);
                let millis = |name| container[key][name].as_u64().map(|n| n / 1_000_000);
                assert_eq!(
                    (millis(PERIOD), millis(INTERVAL)),
                    (period, interval),
                    "{own} {image}"
                );
                remove(&mut container);
                assert_eq!(container, before);
            }
        }
    }
}
