//! Expands the placeholders in a run's mounts. Swarm would use the runner's name and slot, and create empty volumes.

use serde_json::Value;

use hive_docker::{Error, Result};

/// Makes the mounts of `task` those of the service's task in `slot`, by default the first.
pub(super) fn expand(task: &mut Value, service: &Value, slot: Option<u64>) -> Result<()> {
    let name = service["Name"].as_str().unwrap_or_default();
    let slot = match service["Mode"]["Global"].is_object() {
        true => "{{.Node.ID}}".to_owned(),
        false => slot.unwrap_or(1).to_string(),
    };
    let mounts = task.pointer_mut("/ContainerSpec/Mounts");
    for mount in mounts.and_then(Value::as_array_mut).into_iter().flatten() {
        for field in ["/Source", "/Target", "/VolumeOptions/DriverConfig/Options"] {
            if let Some(value) = mount.pointer_mut(field) {
                replace(value, name, &slot)?;
            }
        }
    }
    Ok(())
}

fn replace(value: &mut Value, name: &str, slot: &str) -> Result<()> {
    if let Value::Object(options) = value {
        return options
            .values_mut()
            .try_for_each(|option| replace(option, name, slot));
    }
    let Value::String(text) = value else {
        return Ok(());
    };
    let original = text.clone();
    for (action, _) in original
        .split("{{")
        .skip(1)
        .filter_map(|part| part.split_once("}}"))
    {
        let expanded = match action.trim_matches([' ', '-']) {
            ".Service.Name" => name,
            ".Task.Slot" => slot,
            other if other.contains(".Service") || other.contains(".Task.Slot") => {
                return Err(Error::Refused(format!(
                    "a mount of service {name} has a template that a job cannot expand; \
                     write its value instead, or use `hive exec`"
                )));
            }
            _ => continue,
        };
        *text = text.replace(&["{{", action, "}}"].concat(), expanded);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_run_mounts_the_volume_of_its_neighbor_or_is_refused() {
        let task = |text: &str| {
            let options = json!({"DriverConfig": {"Options": {"device": text}}});
            json!({"ContainerSpec": {"Mounts": [{"Source": text, "VolumeOptions": options}]}})
        };
        for (mode, source, expected) in [
            (
                "Replicated",
                "{{.Service.Name}}-{{ .Task.Slot }}",
                Some("db-3"),
            ),
            (
                "Replicated",
                "a.Service{{.Node.ID}}",
                Some("a.Service{{.Node.ID}}"),
            ),
            ("Replicated", "{{.Service.Labels.a}}", None),
            ("Global", "{{.Task.Slot}}", Some("{{.Node.ID}}")),
        ] {
            let mut run = task(source);
            let result = expand(
                &mut run,
                &json!({"Name": "db", "Mode": {mode: {}}}),
                Some(3),
            );
            assert_eq!(result.ok().map(|()| run), expected.map(task));
        }
    }
}
