//! Warnings about roles and services that expect hive-builder's hosts.

use std::path::Path;
use std::sync::Once;

use hive_roles::ansible::RPM_GUARD;
use hive_roles::hosts::docker_api;
use hive_roles::hosts::unsupported;

use crate::error::Result;
use crate::output;
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::Context;

/// Prints all warnings, before machines are created.
pub fn warn(context: &Context<'_>) -> Result<()> {
    let findings = unsupported::find(&super::ansible(context.folder, &context.variables));
    if !findings.is_empty() {
        let mut text = "these addon tasks cannot work on hive's hosts:\n".to_owned();
        for finding in findings {
            let place = place(context, &finding.file, finding.line);
            text += &format!(
                "  {place} `{}`: {}\n",
                finding.task,
                finding.obstacle.advice()
            );
        }
        output::warn(&format!("{text}  {RPM_GUARD}"));
    }
    warn_of_docker_api(context)
}

/// Warns if the site names port 2376 but no host serves it; once, although several phases check.
pub fn warn_of_docker_api(context: &Context<'_>) -> Result<()> {
    static WARNING: Once = Once::new();
    let mentions = docker_api::mentions(&super::ansible(context.folder, &context.variables));
    if mentions.is_empty() {
        return Ok(());
    }
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    for host in context.stage.hosts() {
        if Variables::of_host(&evaluation, &host.name).truth("hive_docker_api")? == Some(true) {
            return Ok(());
        }
    }
    let places = Vec::from_iter(
        mentions
            .iter()
            .map(|(file, line)| place(context, file, *line)),
    );
    WARNING.call_once(|| {
        output::warn(&format!(
            "port 2376 is named in {}, but no host serves the Docker API on it; if it is needed, set \
             `hive_docker_api: true` in inventory/group_vars/hives.yml and run `hive apply`",
            places.join(", ")
        ));
    });
    Ok(())
}

fn place(context: &Context<'_>, file: &Path, line: usize) -> String {
    let file = file.strip_prefix(&context.folder.root).unwrap_or(file);
    format!("{}:{line}", file.display())
}
