//! `cargo xtask bench cross`: an arm64 bake on an amd64 machine, beside a native one.

use super::row;
use super::site::Site;
use crate::architecture::Architecture;
use crate::step::{self, Result};
use crate::{build, debian};

/// Measures a full build of the sample site for each architecture, with all packages cached.
pub fn run() -> Result {
    debian::install(&[debian::TO_RUN, debian::FOR_ARM64])?;
    debian::subordinate_ids()?;
    let hive = build::named_or(|| build::hive_for(&Architecture::ALL))?;
    let mut sites = Vec::new();
    for architecture in Architecture::ALL {
        let site = Site::make(&format!("cross-{architecture}"), hive.clone())?;
        site.append(
            "hive.yml",
            &format!("image:\n  architecture: {architecture}"),
        )?;
        step::run(&mut site.hive(&["bake"]))?;
        sites.push((architecture, site));
    }
    for (architecture, site) in sites {
        site.forget_steps()?;
        let time = site.timed(&["bake", "--offline"])?;
        row(&format!("{architecture} on {}", Architecture::NATIVE), time);
    }
    Ok(())
}
