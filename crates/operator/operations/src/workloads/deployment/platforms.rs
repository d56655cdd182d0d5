//! Finds images for another CPU architecture. Docker pulls one without an error if it has only that platform.

use std::collections::BTreeMap;

use anyhow::anyhow;
use bollard::Docker;
use futures_util::future::join_all;
use hive_deploy::images::{Pull, PullState};
use hive_inventory::architecture::Architecture;

use crate::error::{CommandError, Result};
use crate::output;

/// Inspects each image on one host that has it.
pub async fn check(
    engines: &BTreeMap<String, Docker>,
    pulls: &[Pull],
    expected: Architecture,
) -> Result<()> {
    let mut present = Vec::from_iter(
        pulls
            .iter()
            .filter(|pull| !matches!(pull.state, PullState::Failed { .. })),
    );
    present.sort_by_key(|pull| (&pull.image, pull.state != PullState::Pulled));
    present.dedup_by_key(|pull| &pull.image);
    let mismatches = present
        .into_iter()
        .map(|Pull { host, image, .. }| async move {
            // The survey that follows reports a host that does not respond.
            let found = engines
                .get(host)?
                .inspect_image(image)
                .await
                .ok()?
                .architecture?;
            let runs = Architecture::parse(&found) == Some(expected)
                || ["", expected.select("386", "arm")].contains(&found.as_str());
            (!runs).then(|| {
                format!("image {image} is for linux/{found}, but the hosts are {expected}")
            })
        });
    let mismatches = Vec::from_iter(join_all(mismatches).await.into_iter().flatten());
    let advice = format!("use an image for linux/{expected}");
    // Earlier releases deploy such an image, and it works if only its metadata is wrong.
    if mismatches.is_empty() || expected == Architecture::Amd64 {
        for mismatch in mismatches {
            output::warn(&format!("{mismatch}; {advice}"));
        }
        return Ok(());
    }
    Err(CommandError::from(anyhow!("{}; nothing was deployed", mismatches.join("\n"))).hint(advice))
}
