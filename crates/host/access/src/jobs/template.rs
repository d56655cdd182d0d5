//! Derives the task of a run from the specification of its service. No I/O.

use serde_json::{Value, json};

/// The container label that identifies the task of a run.
const RUN_LABEL: &str = "hive.job-run";

/// Keeps everything but what would make the task receive requests or start again.
pub(super) fn of_run(service: &Value, command: &[String], id: &str, node: Option<&str>) -> Value {
    let mut task = service["TaskTemplate"].clone();
    task["RestartPolicy"] = json!({"Condition": "none"});
    // The host may not fit the service's reservations twice. Generic resources stay, since they assign devices.
    if let Some(Value::Object(reserved)) = task.pointer_mut("/Resources/Reservations") {
        reserved.retain(|key, _| key == "GenericResources");
    }
    if task["LogDriver"]["Name"] == "none" {
        task["LogDriver"] = Value::Null;
    }
    for network in task["Networks"].as_array_mut().into_iter().flatten() {
        network["Aliases"] = Value::Null;
    }
    if let Some(node) = node {
        push(
            &mut task["Placement"]["Constraints"],
            format!("node.id == {node}"),
        );
    }
    let container = &mut task["ContainerSpec"];
    if let Some(fields) = container.as_object_mut() {
        // Docker's DNS also resolves host names. `HealthCheck` is bollard's spelling.
        fields.retain(|key, _| {
            !["Hostname", "HealthCheck", "TTY", "OpenStdin"].contains(&key.as_str())
        });
    }
    container["Healthcheck"] = json!({"Test": ["NONE"]});
    container["Args"] = json!(command);
    container["Labels"] = json!({RUN_LABEL: id});
    push(&mut container["Env"], format!("HIVE_JOB_RUN={id}"));
    task
}

/// Refers to no network, secret or volume, so that those can be removed.
pub(super) fn idle(service: &Value) -> Value {
    json!({
        "ContainerSpec": {"Image": service["TaskTemplate"]["ContainerSpec"]["Image"]},
        "RestartPolicy": {"Condition": "none"},
    })
}

pub(super) fn is_of_run(task: &Value, id: &str) -> bool {
    task["ContainerSpec"]["Labels"][RUN_LABEL] == id
}

/// Whether the service's data may be on one host only.
pub(super) fn has_storage(service: &Value) -> bool {
    let mounts = service["TaskTemplate"]["ContainerSpec"]["Mounts"].as_array();
    mounts
        .into_iter()
        .flatten()
        .any(|mount| mount["Type"] != "tmpfs")
}

pub(super) fn constraints(service: &Value) -> &Value {
    &service["TaskTemplate"]["Placement"]["Constraints"]
}

fn push(list: &mut Value, item: String) {
    match list {
        Value::Array(items) => items.push(item.into()),
        _ => *list = json!([item]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_keeps_the_resources_of_its_service_but_not_its_names() {
        let service = json!({"TaskTemplate": {
            "Networks": [{"Target": "kept1", "Aliases": ["dropped"]}],
            "Placement": {"Constraints": ["kept2"]},
            "Resources": {"Limits": "kept6", "Reservations": {"MemoryBytes": "dropped", "GenericResources": "kept7"}},
            "ContainerSpec": {
                "Hostname": "dropped", "HealthCheck": {"Test": ["dropped"]}, "Args": ["dropped"], "Labels": {"a": "dropped"},
                "Command": ["kept3"], "Env": ["kept4"], "AddedByALaterDocker": "kept5",
            },
        }});
        let task = of_run(&service, &["a b".into()], "7", Some("n"));
        let text = task.to_string();
        assert_eq!(
            (text.matches("kept").count(), text.contains("dropped")),
            (7, false),
            "{text}"
        );
        assert_eq!(task["Placement"]["Constraints"][1], "node.id == n");
        assert!(is_of_run(&task, "7") && !idle(&service).to_string().contains("kept"));
    }
}
