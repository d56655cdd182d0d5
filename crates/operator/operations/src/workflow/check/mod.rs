//! Validates a site without using the network or writing a file.

mod application;
mod checkout;
mod dumps;
mod files;
mod finding;
mod firewall;
mod host_loss;
mod mirrored;
mod networks;
mod services;
mod settings;
mod stage;

use anyhow::anyhow;
use hive_runner::copy::Settings;
use hive_site::yaml::report::MAX_FINDINGS;
use hive_site::{Diagnostic, Diagnostics, Severity, StageName};

pub use finding::Finding;

use crate::Phase;
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::site::site_folder;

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
        for mut finding in truncate(stage::check(&global, stage::Scope::Everything, is_single)) {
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
    findings.extend(checkout::site(&variables));
    Ok(truncate(findings))
}

/// Keeps the first errors and the first warnings.
fn truncate(mut findings: Vec<Finding>) -> Vec<Finding> {
    for severity in [Severity::Warning, Severity::Error] {
        let notice = Diagnostic::truncated(severity);
        let (before, mut count) = (findings.len(), 0);
        findings.retain(|finding| {
            let diagnostic = &finding.diagnostic;
            count += usize::from(diagnostic.severity == severity);
            diagnostic.severity != severity || (count <= MAX_FINDINGS && *diagnostic != notice)
        });
        if findings.len() < before {
            findings.push(notice.into());
        }
    }
    findings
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
