//! Validates a site without using the network or writing a file.

mod files;
mod finding;
mod stage;

use anyhow::anyhow;
use hive_runner::copy::Settings;
use hive_site::{Diagnostics, Severity, StageName};

pub use finding::Finding;

use crate::Phase;
use crate::args::Global;
use crate::error::{CommandError, Result};
use crate::site_folder;

/// Checks the stage that `-s` selects, or else all stages, and the files that they share.
///
/// # Errors
/// There is no site, or its persisted variables cannot be read.
pub fn site(global: &Global) -> Result<Vec<Finding>> {
    let variables = site_folder::variables(global)?;
    let is_single = global.stage.is_some() || Settings::of(variables.root())?.is_some();
    let mut findings: Vec<Finding> = Vec::new();
    for name in StageName::ALL {
        let is_selected = name == variables.stage();
        if is_single && !is_selected {
            continue;
        }
        let global = Global {
            stage: Some(name),
            context_dir: global.context_dir.clone().filter(|_| is_selected),
            ..global.clone()
        };
        for mut finding in stage::check(&global, stage::Scope::Everything, is_single) {
            match findings
                .iter_mut()
                .find(|known| known.diagnostic == finding.diagnostic)
            {
                Some(known) if known.stages.contains(&name) => {}
                Some(known) => known.stages.push(name),
                None => {
                    finding.stages.push(name);
                    findings.push(finding);
                }
            }
        }
    }
    findings.extend(files::check(variables.root()));
    Ok(findings)
}

/// Fails if the selected stage has an error that would stop the phase `first` or a later one.
/// Returns whether all services could be read, which they cannot while a file that a phase generates is missing.
pub fn require(global: &Global, first: impl AsRef<str>) -> Result<bool> {
    let first = Phase::named(first)?;
    let findings = stage::check(global, stage::Scope::Phases, true);
    let is_complete = !findings.iter().any(|finding| finding.is_deferred);
    let mut errors = Vec::new();
    for mut finding in findings {
        finding.diagnostic.severity = Severity::Error;
        if finding.stops >= Some(first) && !errors.contains(&finding.diagnostic) {
            errors.push(finding.diagnostic);
        }
    }
    match errors.is_empty() {
        true => Ok(is_complete),
        false => Err(CommandError::from(anyhow!(Diagnostics(errors)))),
    }
}
