//! arm64 stages, built and emulated on an amd64 machine.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bake;
mod cluster;
mod install;
#[path = "../runner/site.rs"]
mod site;

#[track_caller]
fn contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "no {expected:?} in:\n{text}");
}
