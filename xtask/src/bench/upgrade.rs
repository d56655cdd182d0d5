//! `cargo xtask bench upgrade`: bytes sent for one added package and for a changed setting, beside
//! the full image. `crates/host/upgrade/tests/images.rs` runs the slot writer and prints the figures.

use std::fs;

use super::site::Site;
use crate::step::{self, Result, cargo};
use crate::{build, debian};

const CHANGES: [(&str, &str, &str); 2] = [
    (
        "one added package (target: at most 15 %)",
        "hive.yml",
        "image:\n  packages: [tree]",
    ),
    (
        "one changed setting",
        "group_vars/all.yml",
        "hive_timezone: Asia/Tokyo",
    ),
];

/// Measures and prints.
pub fn run() -> Result {
    debian::install(&[debian::TO_RUN])?;
    let hive = build::named_or(build::hive)?;
    let site = Site::make("upgrade", hive)?;
    step::run(&mut site.hive(&["bake"]))?;
    let old = site.folder.join("old.raw");
    for (what, file, lines) in CHANGES {
        fs::copy(site.image("hive.raw"), &old)
            .map_err(|error| format!("writing {}: {error}", old.display()))?;
        site.append(file, lines)?;
        step::run(&mut site.hive(&["bake"]))?;
        println!("\n{what}");
        let mut test = cargo(&["test", "--locked", "-p", "hive-upgrade", "--test", "images"]);
        test.args(["--", "--ignored", "--nocapture"]);
        step::run(
            test.env("HIVE_OLD_IMAGE", &old)
                .env("HIVE_STAGE_DIR", site.folder.join(".hive/private")),
        )?;
    }
    Ok(())
}
