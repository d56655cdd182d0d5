//! Which services and volumes a stage has, by name. Read straight from the definitions, without a look at
//! templates: names have none, and listing must not do what templates can do (make a password, say).

use std::collections::BTreeMap;

use hive_site::yaml::tree::{self, Node};
use hive_site::{Site, SourceFile, StageName};
use serde::Serialize;
use serde_json::Value;

use crate::error::Result;

/// A service as far as its definition can be told without evaluating it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ServiceName {
    /// Its name.
    pub name: String,
    /// The file that defines it.
    pub file: String,
    /// The image, when it is named and not built; it may hold templates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Whether its image is built by roles.
    pub built: bool,
    /// Whether roles are to be applied inside it.
    pub initialize_roles: bool,
    /// Stages that take a finished image although it is built on others.
    #[serde(skip)]
    pulled_on: Vec<String>,
    /// The volumes that it mounts by name.
    pub volumes: Vec<VolumeName>,
}

/// A volume that a service mounts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct VolumeName {
    /// Its name.
    pub name: String,
    /// Who keeps it: drbd, nfs, driver, or docker itself.
    pub kind: &'static str,
    /// Where the container sees it.
    pub target: String,
}

impl ServiceName {
    /// Whether this stage builds its image.
    pub fn is_built_on(&self, stage: StageName) -> bool {
        self.built && !self.pulled_on.iter().any(|name| name == stage.name())
    }
}

/// The services of a stage, by name.
pub fn of_stage(site: &Site, stage: StageName) -> Result<Vec<ServiceName>> {
    let mut found = BTreeMap::new();
    let declared = declared(site, stage, "volumes");
    for (file, tree) in site.service_definitions() {
        for (mut service, on) in of_file(file, tree) {
            for volume in service
                .volumes
                .iter_mut()
                .filter(|volume| declared.contains(&volume.name))
            {
                volume.kind = "drbd";
            }
            if on.is_none_or(|stages| stages.iter().any(|name| name == stage.name())) {
                found.insert(service.name.clone(), service);
            }
        }
    }
    Ok(found.into_values().collect())
}

/// The names under the top-level key `stacks` or `volumes` that a stage has.
pub(crate) fn declared(site: &Site, stage: StageName, key: &str) -> Vec<String> {
    let stages = |node: &Node| words(Some(&json(&node.get("available_on")?.node)));
    let mut names = Vec::new();
    for (_, tree) in site.service_definitions() {
        for entry in tree.get(key).iter().flat_map(|all| all.node.entries()) {
            let on = stages(&entry.node).or_else(|| stages(tree));
            if on.is_none_or(|on| on.iter().any(|name| name == stage.name())) {
                names.push(entry.key.clone());
            }
        }
    }
    names
}

/// The services of a file, each with the stages that it is for; `None` for all.
fn of_file(file: &SourceFile, tree: &Node) -> Vec<(ServiceName, Option<Vec<String>>)> {
    let document = json(tree);
    let Some(Value::Object(services)) = document.get("services") else {
        return Vec::new();
    };
    let general = words(document.get("available_on"));
    let one = |(name, attributes): (&String, &Value)| {
        let image = attributes.get("image");
        let service = ServiceName {
            name: name.clone(),
            file: file.path.clone(),
            image: image.and_then(Value::as_str).map(str::to_owned),
            built: image.is_some_and(Value::is_object),
            initialize_roles: words(attributes.get("initialize_roles"))
                .is_some_and(|roles| !roles.is_empty()),
            pulled_on: image
                .and_then(|image| words(image.get("pull_on")))
                .unwrap_or_default(),
            volumes: volumes(attributes.get("volumes")),
        };
        (
            service,
            words(attributes.get("available_on")).or_else(|| general.clone()),
        )
    };
    services.iter().map(one).collect()
}

/// Converts a tree to JSON with every scalar as a string.
fn json(node: &Node) -> Value {
    match &node.value {
        tree::Value::List(items) => items.iter().map(json).collect(),
        tree::Value::Map(entries) => entries
            .iter()
            .map(|entry| (&entry.key, json(&entry.node)))
            .collect(),
        _ => node.as_text().into(),
    }
}

fn volumes(list: Option<&Value>) -> Vec<VolumeName> {
    let entries = list.and_then(Value::as_array).into_iter().flatten();
    entries
        .filter_map(|volume| {
            let name = volume
                .get("source")?
                .as_str()
                .filter(|name| !name.is_empty())?;
            let by_type = volume
                .get("type")
                .and_then(Value::as_str)
                .unwrap_or("volume");
            let kind = ["drbd", "nfs", "driver"]
                .into_iter()
                .find(|key| volume.get(*key).is_some());
            if kind.is_none() && (by_type != "volume" || name.starts_with('/')) {
                return None;
            }
            let target = volume
                .get("target")
                .and_then(Value::as_str)
                .unwrap_or_default();
            Some(VolumeName {
                name: name.to_owned(),
                kind: kind.unwrap_or("docker"),
                target: target.to_owned(),
            })
        })
        .collect()
}

/// A list, or one word in place of it, as in all definitions.
fn words(list: Option<&Value>) -> Option<Vec<String>> {
    let entries = match list? {
        Value::Array(entries) => entries.as_slice(),
        word @ Value::String(text) if !text.is_empty() => std::slice::from_ref(word),
        Value::String(_) => &[],
        _ => return None,
    };
    let words = entries.iter().filter_map(Value::as_str);
    Some(words.map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(file: &SourceFile) -> Result<Vec<(ServiceName, Option<Vec<String>>)>> {
        let sources = std::slice::from_ref(file);
        let mut report = hive_site::yaml::report::Report::new(sources);
        let tree = hive_site::read_definition(sources, 0, &mut report);
        report.finish()?;
        Ok(of_file(file, &tree.unwrap()))
    }

    const TEXT: &str = "\
plugin: hive_services
available_on: [staging, private]
services:
  web:
    image: '{{ hive_registry }}/web'
    volumes:
    - {source: data, target: /data, drbd: {size: 1G}}
    - {source: scratch, target: /s}
    - {source: /etc/x, target: /x, type: bind}
    - {source: '', target: /t, type: tmpfs}
  built:
    available_on: [production, private]
    image: {from: debian, roles: [a], pull_on: [production]}
    initialize_roles: [b]
";

    fn services() -> Vec<(ServiceName, Option<Vec<String>>)> {
        let file = SourceFile {
            path: "inventory/s.yml".into(),
            text: TEXT.into(),
        };
        read(&file).unwrap()
    }

    #[test]
    fn services_have_their_stages_and_volumes() {
        let found = services();
        let (built, on) = &found[0];
        assert_eq!(
            on.as_deref(),
            Some(["production".to_owned(), "private".to_owned()].as_slice())
        );
        assert!(built.is_built_on(StageName::Private) && !built.is_built_on(StageName::Production));
        assert!(built.initialize_roles);
        let (web, on) = &found[1];
        assert_eq!(
            on.as_deref(),
            Some(["staging".to_owned(), "private".to_owned()].as_slice())
        );
        assert!(!web.built && !web.initialize_roles);
        let volumes: Vec<_> = web
            .volumes
            .iter()
            .map(|v| (v.name.as_str(), v.kind))
            .collect();
        assert_eq!(volumes, [("data", "drbd"), ("scratch", "docker")]);
    }

    #[test]
    fn one_word_is_a_list_of_one() {
        let file = SourceFile {
            path: "inventory/s.yml".into(),
            text: "services: {web: {available_on: production, initialize_roles: a, \
                   image: {pull_on: production}}}"
                .into(),
        };
        let (web, on) = read(&file).unwrap().remove(0);
        assert_eq!(on.as_deref(), Some(["production".to_owned()].as_slice()));
        assert!(web.initialize_roles);
        assert!(web.is_built_on(StageName::Private) && !web.is_built_on(StageName::Production));
    }

    #[test]
    fn a_file_that_does_not_read_is_named() {
        let file = SourceFile {
            path: "inventory/s.yml".into(),
            text: "a: [".into(),
        };
        assert!(read(&file).unwrap_err().text().contains("inventory/s.yml"));
    }
}
