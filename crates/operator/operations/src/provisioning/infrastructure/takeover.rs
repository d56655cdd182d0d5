//! `build-infra --takeover`.

use std::io;

use hive_providers::prepared::Prepared;
use hive_site::{Host, Provider};

use crate::error::{Result, Usage};
use crate::output;
use crate::provisioning::install_media;
use crate::site::phase_context::Context;

/// Checks the hosts, asks for their names, and installs hive over their systems.
pub fn run(context: &Context<'_>) -> Result<()> {
    let stage = context.stage;
    if stage.provider != Provider::Prepared {
        return Err(Usage(format!(
            "--takeover needs `provider: prepared`, but stage {} uses {}",
            stage.name, stage.provider
        ))
        .into());
    }
    crate::workloads::roles::preflight::warn(context)?;
    let private = context.private.clone().made()?;
    let prepared = Prepared::new(&private, stage);
    let candidates = prepared.inspect(&super::limited(context)?)?;
    if context.options.check || candidates.is_empty() {
        return output::data(
            &candidates
                .iter()
                .map(ToString::to_string)
                .collect::<String>(),
        );
    }
    for candidate in &candidates {
        output::say(candidate.to_string().trim_end());
        confirm(candidate.host)?;
    }
    prepared.take_over(
        &candidates,
        &install_media::boot_file(context.global, context.folder, stage)?,
    )
}

/// There is no `--yes`: a script must also name each host, on standard input.
fn confirm(host: &Host) -> Result<()> {
    output::say(&format!(
        "Type `{}` to erase this disk and all its data:",
        host.short_name()
    ));
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    match [host.short_name(), &host.name].contains(&line.trim()) {
        true => Ok(()),
        false => Err(Usage("not confirmed; no host was changed".into()).into()),
    }
}
