//! Checks the schemas against the parser, the sample files and the reference pages.

#![allow(clippy::unwrap_used, reason = "test helpers panic on failure")]

mod variables;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use hive_site::schema::{Definition, Schema};
use hive_site::service::{HiveWide, Kept};
use hive_site::{SourceFile, StageName};
use serde_json::{Value, json};

/// Resembles no key, so the parser responds with every key it accepts at that position.
const PROBE: &str = "qqqqqqqq";

fn workspace() -> PathBuf {
    let package = std::env::var("CARGO_MANIFEST_DIR");
    Path::new(package.as_deref().unwrap_or(env!("CARGO_MANIFEST_DIR"))).join("../../..")
}

/// For each object below `node`: a document with [`PROBE`] in that object, and the object's keys.
fn probes(root: &Value, node: &Value) -> Vec<(Value, BTreeSet<String>)> {
    let nested = |child, wrap: &dyn Fn(Value) -> Value| -> Vec<_> {
        let found = probes(root, child).into_iter();
        found.map(|(value, keys)| (wrap(value), keys)).collect()
    };
    if let Some(reference) = node["$ref"].as_str() {
        probes(root, root.pointer(&reference[1..]).expect(reference))
    } else if let Some(alternatives) = node["anyOf"].as_array() {
        alternatives.iter().flat_map(|a| probes(root, a)).collect()
    } else if let Some(properties) = node["properties"].as_object() {
        let mut all = vec![(json!({PROBE: 1}), properties.keys().cloned().collect())];
        for (key, child) in properties {
            all.extend(nested(child, &|value| match key.as_str() {
                "machines" => json!({key: {"hive0": value["entry"], "p-hive0": value["entry"], "s-hive0": value["entry"]}}),
                "ulimits" => json!({key: {"nofile": value["entry"]}}),
                _ => json!({key: value}),
            }));
        }
        all
    } else if let Some(items) = node.get("items") {
        nested(items, &|value| json!([value]))
    } else if let Some(values) = node.get("additionalProperties") {
        nested(values, &|value| json!({"entry": value}))
    } else {
        Vec::new()
    }
}

fn merge(base: &mut Value, patch: &Value) {
    match (base, patch) {
        (Value::Object(base), Value::Object(patch)) => {
            for (key, value) in patch {
                merge(base.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(base), Value::Array(patch)) => merge(&mut base[0], &patch[0]),
        (base, patch) => *base = patch.clone(),
    }
}

/// The errors and warnings for a minimal site with `patch` applied to one of its files.
fn diagnostics(definition: Definition, provider: &str, patch: &Value) -> String {
    let stage = json!({"provider": provider, "cidr": "192.168.0.0/24"});
    let mut hive = json!({
        "plugin": "hive_inventory",
        "name": "test",
        "stages": {"private": stage, "staging": stage, "production": stage},
    });
    let mount = json!({"source": "data", "target": "/data", "type": "volume"});
    let backup = json!({"name": "data", "directory": "/data"});
    let mut services = json!({
        "plugin": "hive_services",
        "services": {"entry": {"image": "nginx", "volumes": [mount], "backup_scripts": [backup]}},
    });
    match definition {
        Definition::Hive => merge(&mut hive, patch),
        Definition::Services => merge(&mut services, patch),
    }
    let files = [("hive", hive), ("services", services)].map(|(name, value)| SourceFile {
        path: format!("inventory/{name}.yml"),
        text: format!("{value:#}"),
    });
    let result = hive_site::parse(&files).and_then(|parsed| {
        let (site, stage) = (parsed.site, StageName::Private);
        let wide = HiveWide::of_stage(site.stage(&stage).unwrap());
        site.services_as_written(stage, &wide, &Kept::default())
            .unwrap()
    });
    match result {
        Ok(reading) => reading
            .warnings
            .iter()
            .map(|w| w.to_string() + "\n")
            .collect(),
        Err(errors) => errors.to_string(),
    }
}

#[test]
fn every_object_has_exactly_the_keys_of_the_parser() {
    let mut mismatches = Vec::new();
    for definition in [Definition::Hive, Definition::Services] {
        let schema = Schema::of(definition).unwrap().json();
        let probes = probes(&schema, &schema);
        assert!(probes.len() > schema["definitions"].as_object().unwrap().len());
        for (patch, keys) in probes {
            // These become ordinary services, which are probed.
            if patch["stacks"]["entry"]["services"].is_object() {
                continue;
            }
            let mut accepted = BTreeSet::new();
            // With an unknown provider, the parser lists the stage keys of all providers.
            for provider in ["qemu", "kickstart", "unknown"] {
                let text = diagnostics(definition, provider, &patch);
                let list = text
                    .split_once(&format!("`{PROBE}`"))
                    .and_then(|(_, rest)| rest.split_once("known here: "))
                    .and_then(|(_, rest)| rest.lines().next());
                accepted.extend(list.iter().flat_map(|l| l.split(", ")).map(str::to_owned));
            }
            if accepted != keys {
                let (missing, extra) = (&accepted - &keys, &keys - &accepted);
                mismatches.push(format!(
                    "{patch}: schema lacks {missing:?}, parser lacks {extra:?}"
                ));
            }
        }
    }
    assert!(
        mismatches.is_empty(),
        "update crates/operator/site/src/schema:\n{}",
        mismatches.join("\n")
    );
}

#[test]
fn a_validator_accepts_the_examples_and_rejects_mistakes() {
    let venv = match hive_testkit::venv(&["jsonschema==4.23.0", "PyYAML==6.0.2"]) {
        Ok(venv) => venv,
        Err(reason) => return hive_testkit::skip(reason),
    };
    let schemas = [Definition::Hive, Definition::Services];
    let status = Command::new(venv.join("bin/python"))
        .arg("crates/operator/site/tests/schema/validate.py")
        .args(schemas.map(|kind| Schema::of(kind).unwrap().json().to_string()))
        .current_dir(workspace())
        .status()
        .unwrap();
    assert!(status.success());
}

#[test]
fn the_reference_pages_are_current() {
    for (definition, name) in [
        (Definition::Hive, "inventory"),
        (Definition::Services, "services"),
    ] {
        let path = workspace().join(format!("docs/reference/{name}.md"));
        let page = Schema::of(definition).unwrap().markdown();
        if std::env::var_os("UPDATE_FIXTURES").is_some() {
            fs::write(&path, &page).unwrap();
        }
        assert!(
            fs::read_to_string(path).unwrap() == page,
            "docs/reference/{name}.md is stale; run this test with UPDATE_FIXTURES=1"
        );
    }
}
