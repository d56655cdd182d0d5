//! The part of Docker's API that a viewer may use. It serves one request, and leaves out what may be secret.

use std::io::{self, BufRead, BufReader, Write};

use hive_inventory::jobs::RUNNER_LABEL;
use serde_json::{Value, json};

use crate::failed_releases;
use crate::history;
use crate::jobs::SETTINGS_PREFIX;
use crate::operators::is_name;
use hive_docker::{Engine, Error, Result};

const MAX_HEAD: u64 = 16 << 10;
/// The label of a mirrored volume's record. The config with DRBD's secret lacks it.
const VOLUME_RECORD: &str = "hive.volume.state";
const VOLUME_POLICY: &str = "hive.volume.policy";
const CONCEALED: &str = "(concealed)";
/// What is kept of `/info`, which also has proxy and registry settings.
const INFO: [&str; 5] = ["ID", "Name", "ServerVersion", "Swarm", "SystemTime"];
/// What is kept of a container's definition. Commands and arguments often hold passwords.
const CONTAINER: [&str; 10] = [
    "Image",
    "Env",
    "Labels",
    "Mounts",
    "Secrets",
    "Configs",
    "Healthcheck",
    "Hostname",
    "User",
    "StopGracePeriod",
];
/// Removed wherever they occur: driver options, plugin settings and the command of a health check.
const REMOVED: [&str; 4] = ["Options", "DriverOpts", "PluginSpec", "Test"];
/// Prefixes of the labels whose values are shown.
const LABELS: [&str; 5] = [
    "HIVE_",
    "com.docker.stack.",
    "hive.owner",
    SETTINGS_PREFIX,
    RUNNER_LABEL,
];

#[derive(Debug, PartialEq, Eq)]
enum Route {
    /// Passed on as it is.
    Verbatim,
    Info,
    Redacted,
    Events,
    /// The configs with this label, whatever the request asks for.
    Configs(&'static str),
}

/// Returns the route of a request line, and the request to send to Docker.
fn route(line: &str) -> Option<(Route, String)> {
    let target = line.strip_prefix("GET ")?.split(' ').next()?;
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut segments = Vec::from_iter(path.strip_prefix('/')?.split('/'));
    if !segments
        .iter()
        .all(|segment| is_name(segment) || *segment == "_ping")
        || !query.bytes().all(|byte| byte.is_ascii_graphic())
    {
        return None;
    }
    if segments[0].starts_with("v1.") {
        segments.remove(0);
    }
    let route = match segments[..] {
        ["_ping" | "version" | "nodes"] | ["nodes", _] | ["services", _, "logs"] => Route::Verbatim,
        ["info"] => Route::Info,
        ["services" | "tasks" | "networks"]
        | ["services" | "tasks" | "networks", _]
        | ["images", "json"] => Route::Redacted,
        ["events"] => Route::Events,
        ["configs"] if query.contains(history::LABEL) => Route::Configs(history::LABEL),
        ["configs"] if query.contains(failed_releases::LABEL) => {
            Route::Configs(failed_releases::LABEL)
        }
        ["configs"] if query.contains("hive.volume.") => Route::Configs(VOLUME_RECORD),
        ["configs"] if query.contains("hive.volume-policy") => Route::Configs(VOLUME_POLICY),
        _ => return None,
    };
    Some((route, format!("GET {path}?{query}")))
}

fn redact(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(redact),
        Value::Object(object) => {
            object.retain(|key, _| !REMOVED.contains(&key.as_str()));
            for (key, value) in object {
                match (key.as_str(), &mut *value) {
                    ("ContainerSpec", Value::Object(container)) => {
                        container.retain(|key, _| CONTAINER.contains(&key.as_str()));
                    }
                    ("Env", Value::Array(variables)) => {
                        for variable in variables {
                            let name = variable.as_str().and_then(|text| text.split('=').next());
                            *variable = format!("{}={CONCEALED}", name.unwrap_or_default()).into();
                        }
                    }
                    ("Labels", Value::Object(labels)) => {
                        for (name, value) in labels {
                            if !LABELS.iter().any(|prefix| name.starts_with(prefix)) {
                                *value = CONCEALED.into();
                            }
                        }
                    }
                    _ => {}
                }
                redact(value);
            }
        }
        _ => {}
    }
}

/// Reads a request's head and returns its first line.
pub(crate) fn read_request(input: impl BufRead) -> io::Result<String> {
    let lines = input.take(MAX_HEAD).lines();
    let head = lines.take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
    Ok(head
        .collect::<io::Result<Vec<_>>>()?
        .into_iter()
        .next()
        .unwrap_or_default())
}

/// Writes the response to a request line.
pub(crate) fn respond(engine: &Engine, line: &str, output: &mut impl Write) -> Result<()> {
    let response = match route(line) {
        None => Err(Error::Docker(
            403,
            "only an administrator may make this Docker request".into(),
        )),
        Some((Route::Verbatim, request)) => {
            return Ok(io::copy(&mut engine.send(&request, "")?, output).map(drop)?);
        }
        Some((Route::Events, request)) => return events(engine, &request, output),
        Some((Route::Info, request)) => {
            engine
                .call(&request, "")
                .map(|mut info: serde_json::Map<_, _>| {
                    info.retain(|key, _| INFO.contains(&key.as_str()));
                    info.into()
                })
        }
        Some((Route::Redacted, request)) => engine.call(&request, "").map(|mut value| {
            redact(&mut value);
            value
        }),
        Some((Route::Configs(label), _)) => engine.configs(label).map(|configs| json!(configs)),
    };
    let (status, body) = match response {
        Ok(body) => (200, body),
        Err(Error::Docker(status, message)) => (status, json!({"message": message})),
        Err(error) => (502, json!({"message": format!("querying Docker: {error}")})),
    };
    let body = body.to_string();
    let head = format!(
        "Content-Type: application/json\r\nContent-Length: {}",
        body.len()
    );
    Ok(write!(
        output,
        "HTTP/1.0 {status} Filtered\r\n{head}\r\n\r\n{body}"
    )?)
}

/// Reports that something happened. An event's action and attributes can quote commands and labels.
fn events(engine: &Engine, request: &str, output: &mut impl Write) -> Result<()> {
    let lines = BufReader::new(engine.send(request, "")?).lines();
    output.write_all(b"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n")?;
    for line in lines {
        if let Ok(event) = serde_json::from_str::<Value>(&line?) {
            writeln!(
                output,
                "{}",
                json!({"Type": event["Type"], "time": event["time"]})
            )?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_reads_are_routed() {
        let routed = |target: &str| route(&format!("{target} HTTP/1.1")).map(|(route, _)| route);
        assert_eq!(
            routed("GET /v1.47/services?status=true"),
            Some(Route::Redacted)
        );
        assert_eq!(
            routed("GET /services/web/logs?follow=true"),
            Some(Route::Verbatim)
        );
        assert_eq!(routed("GET /images/json"), Some(Route::Redacted));
        for label in [history::LABEL, failed_releases::LABEL] {
            let request = format!("GET /configs?{}", hive_docker::filter("label", label));
            assert_eq!(routed(&request), Some(Route::Configs(label)));
        }
        assert_eq!(
            routed("GET /configs?filters=hive.volume-policy"),
            Some(Route::Configs(VOLUME_POLICY))
        );
        for target in [
            "GET /images/web/json",
            "POST /services/web/update",
            "DELETE /services/web",
            "GET /swarm",
            "GET /secrets",
            "GET /configs",
            "GET /configs/hive.history",
            "GET /containers/json",
            "GET /nodes/../swarm",
            "GET /nodes/..%2Fswarm",
            "GET //nodes",
            "GET /v1.47",
            "GET http://docker/nodes",
            "GET /nodes?a\rb",
            "",
        ] {
            assert_eq!(routed(target), None, "{target}");
        }
    }

    #[test]
    fn no_value_that_may_be_secret_remains() {
        let spec = json!({
            "Labels": {"HIVE_VIP": "192.0.2.9", "auth": "s3cret"},
            "TaskTemplate": {
                "LogDriver": {"Name": "splunk", "Options": {"token": "s3cret"}},
                "ContainerSpec": {
                    "Image": "web:1", "Env": ["PASSWORD=s3cret=s3cret"], "Command": ["s3cret"], "Args": ["s3cret"],
                    "Healthcheck": {"Test": ["s3cret"]}, "AddedByALaterDocker": "s3cret",
                    "Mounts": [{"VolumeOptions": {"DriverConfig": {"Options": {"o": "s3cret"}}}}],
                },
            },
        });
        let mut services = json!([{"Spec": spec, "PreviousSpec": spec}]);
        redact(&mut services);
        let text = services.to_string();
        assert!(!text.contains("s3cret"), "{text}");
        assert!(
            ["web:1", "PASSWORD=", "192.0.2.9"]
                .iter()
                .all(|part| text.contains(part)),
            "{text}"
        );
    }
}
