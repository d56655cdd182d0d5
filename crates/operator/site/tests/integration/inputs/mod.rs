//! Unusual but valid input is read correctly, and invalid input is rejected with its location.

#![allow(clippy::unwrap_used, reason = "test code")]

mod definitions;
mod pyyaml;
mod templates;

use std::sync::Arc;

use hive_site::{Diagnostics, Evaluation, InMemory, Injected, Parsed, Site, SourceFile, StageName};
use serde_json::Value;

/// Six lines; lines appended with four spaces of indentation belong to the stage.
const HIVE: &str = "plugin: hive_inventory\nname: test\nstages:\n  private:\n    provider: prepared\n    cidr: 192.0.2.0/24\n";

fn parse(files: &[(&str, &str)]) -> Result<Parsed, Diagnostics> {
    let files = files.iter().map(|(name, text)| SourceFile {
        path: format!("inventory/{name}.yml"),
        text: (*text).into(),
    });
    hive_site::parse(&files.collect::<Vec<_>>())
}

fn evaluate(site: &Site) -> Evaluation {
    site.evaluate(
        StageName::Private,
        Arc::new(InMemory::new()),
        Injected::new(),
    )
}

/// The value of `v` in a variable file.
fn variable(text: &str) -> Result<Value, Diagnostics> {
    let site = parse(&[("hive", HIVE), ("group_vars/all", text)])?.site;
    let value = evaluate(&site).variable("p-hive0.test", "v").unwrap()?;
    Ok(serde_json::to_value(value).unwrap())
}

#[track_caller]
fn assert_error<T>(result: Result<T, Diagnostics>, location: &str, message: &str) {
    let Err(error) = result else {
        panic!("accepted; expected {message}")
    };
    let text = error.to_string();
    assert!(
        text.contains(location) && text.contains(message),
        "expected {message} at {location}:\n{text:.600}"
    );
}
