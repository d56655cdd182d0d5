//! Keeps the inputs of the last `build-images` on the repository host, beside its images.
//!
//! The same packages can give another image, which restarts its service. With this record, a checkout that has never built
//! an image from packages knows that the registry has it. A label would change the image.

use hive_site::Host;
use hive_site::service::ImageBase;

use super::phase_inputs::Inputs;
use crate::error::Result;
use crate::hosts::upgrade;
use crate::site::phase_context::Context;
use crate::workloads::images;
use crate::{Phase, output, repository, ssh_files};

const DIRECTORY: &str = "/var/lib/hive";
const FILE: &str = "image-inputs.json";

/// The repository host, if it exists and the stage has an image from packages.
fn host<'a>(context: &Context<'a>) -> Result<Option<&'a Host>> {
    let (stage, known) = (context.stage, ssh_files::hosts(&context.private)?);
    let Some(host) = repository::own_repository(stage).filter(|it| known.contains(&it.name)) else {
        return Ok(None);
    };
    let services = images::services(context)?.services;
    let mut builds = services.values().filter_map(|it| it.build_on(stage.name));
    let has_packages = builds.any(|build| matches!(build.base(), ImageBase::Packages(_)));
    Ok(has_packages.then_some(host))
}

/// The inputs of the images in the registry. If the host has no record or is unreachable, those of this checkout's last
/// build.
pub(super) fn last(context: &Context<'_>) -> Result<Inputs> {
    let stored = host(context)?.and_then(|host| {
        let read = upgrade::observer(context, host).script(&format!("cat {DIRECTORY}/{FILE}"));
        serde_json::from_slice(&read.output().ok()?.stdout).ok()
    });
    let local = || Inputs::recorded(&context.private, Phase::BuildImages);
    Ok(stored.or_else(local).unwrap_or_default())
}

/// Copies this checkout's record to the host. Call it when the registry is known to match that record.
pub(super) fn store(context: &Context<'_>) -> Result<()> {
    let recorded = Inputs::recorded(&context.private, Phase::BuildImages);
    let Some((host, inputs)) = host(context)?.zip(recorded) else {
        return Ok(());
    };
    let script = format!(
        "set -e; read -r new; mkdir -p {DIRECTORY}; cd {DIRECTORY}; test \"$new\" != \"$(cat {FILE} 2>/dev/null)\" || exit 0; \
         printf %s \"$new\" >{FILE}.new; mv {FILE}.new {FILE}"
    );
    let write = upgrade::observer(context, host).script(&script);
    if let Err(error) = write.stdin(serde_json::to_string(&inputs)? + "\n").output() {
        output::warn(&format!(
            "{} has no record of the last build, so the next `hive apply` may repeat it: {error}",
            host.name
        ));
    }
    Ok(())
}
