//! The reference in `docs/reference` is what the command says of itself.

#![allow(clippy::unwrap_used, reason = "a test stops at what it did not expect")]

use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn the_reference_is_fresh() {
    let output = Command::new(env!("CARGO_BIN_EXE_hive"))
        .arg("reference")
        .output()
        .unwrap();
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/hive.md");
    let written = fs::read_to_string(file).unwrap();
    assert!(
        String::from_utf8(output.stdout).unwrap() == written,
        "docs/reference/hive.md is stale; run `cargo xtask docs` and commit it"
    );
}
