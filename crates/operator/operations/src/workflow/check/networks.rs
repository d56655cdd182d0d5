//! Checks the networks that the hosts' seeds describe.

use hive_seeds::seeds::network_check::{self, Problem};
use hive_site::{SourceFile, Stage};

use super::Finding;
use crate::Phase;

/// The findings, at the stage's `kickstart_config` in `sources`.
pub fn check(stage: &Stage, sources: &[SourceFile]) -> Vec<Finding> {
    let section = format!("{}:", stage.name);
    let place = sources.iter().find_map(|file| {
        let lines = (1..).zip(file.text.lines());
        let mut rest = lines.skip_while(|(_, line)| !line.trim_start().starts_with(&section));
        Some((
            &file.path,
            rest.find(|(_, line)| line.contains("kickstart_config"))?.0,
        ))
    });
    let finding = |problem: Problem| {
        let finding = match problem.is_error {
            true => Finding::error(problem.message).stops(Phase::BuildInfra),
            false => Finding::warning(problem.message),
        };
        let finding = finding.help(problem.help);
        match place {
            Some((path, line)) => finding.at(path, line),
            None => finding,
        }
    };
    network_check::check(stage)
        .into_iter()
        .map(finding)
        .collect()
}
