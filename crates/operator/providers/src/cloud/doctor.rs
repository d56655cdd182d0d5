//! `hive doctor cloud`: the checks that precede `build-infra`, with read-only and dry-run requests.

use serde::Serialize;

use super::Cloud;
use super::execute::explain;
use super::plan::Action;
use super::spec::Spec;
use crate::error::CommandError;
use crate::{Goal, Selection};

/// The outcome of a [`Check`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Status {
    /// Nothing is wrong.
    Ok,
    /// `build-infra` can run, or the check could not.
    Warning,
    /// `build-infra` would fail, or a host does not respond.
    Error,
}

/// One finding.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Check {
    /// What was checked.
    pub name: &'static str,
    /// The outcome.
    pub status: Status,
    /// What was found, or the cause and the next step.
    pub detail: String,
}

pub struct Permissions {
    /// What was tested, and how.
    pub tested: String,
    pub missing: Vec<String>,
}

pub struct Quota {
    pub name: String,
    pub used: u64,
    pub limit: u64,
    pub needed: u64,
}

/// The permissions that a stage needs, from the `text` block of its cloud's guide. A comment starts each group.
pub fn listed_permissions(guide: &str, spec: &Spec<'_>) -> Vec<String> {
    let block = guide
        .split("```text")
        .nth(1)
        .and_then(|rest| rest.split("```").next());
    let (cloud, mut permissions) = (&spec.stage.cloud, Vec::new());
    for (title, list) in
        (block.unwrap_or_default().split("\n# ")).filter_map(|group| group.split_once('\n'))
    {
        let applies = match title {
            "For nfs volumes" => spec.needs_nfs,
            "For tags" => !cloud.tags.is_empty(),
            "For tags with nfs volumes" => !cloud.tags.is_empty() && spec.needs_nfs,
            "For load_balancer" => cloud.load_balancer,
            "For not_support_az" => spec.stage.not_support_az,
            "Without existing_network" => cloud.existing_network.is_none(),
            "Without prepared_resource_group" => !spec.stage.prepared_resource_group,
            "For hive doctor cloud" => false,
            _ => true,
        };
        for entry in list.split_whitespace().filter(|_| applies) {
            let (prefix, verbs) = entry.split_once('{').unwrap_or(("", entry));
            let verbs = verbs.trim_end_matches('}').split(',');
            permissions.extend(verbs.map(|verb| format!("{prefix}{verb}")));
        }
    }
    permissions
}

fn describe(error: &CommandError) -> String {
    error
        .text()
        .trim_start_matches("error: ")
        .trim_end()
        .to_owned()
}

impl Cloud<'_> {
    /// Checks the credentials, permissions, zones, instance types, quotas and existing hosts. Changes nothing.
    pub fn diagnose(&self) -> Vec<Check> {
        let mut checks = Vec::new();
        let mut report = |name, status, detail| {
            checks.push(Check {
                name,
                status,
                detail,
            })
        };
        let unchecked = |error| format!("not checked: {}", describe(&explain(error)));
        match self.check_account().and_then(|_| self.location()) {
            Ok(location) => report("account", Status::Ok, location.to_string()),
            Err(error) => {
                report("account", Status::Error, describe(&error));
                return checks;
            }
        }
        match self.api.permissions() {
            Ok(found) if found.missing.is_empty() => {
                report("permissions", Status::Ok, found.tested)
            }
            Ok(found) => {
                let detail = format!("missing: {}", found.missing.join(", "));
                report("permissions", Status::Error, detail);
            }
            Err(error) => report("permissions", Status::Warning, unchecked(error)),
        }
        let all = Selection::default();
        let (observed, changes) = match self.prepare(Goal::Running, &all) {
            Ok(prepared) => prepared,
            Err(error) => {
                report("plan", Status::Error, describe(&error));
                return checks;
            }
        };
        let detail = format!("zones and instance types fit; changes: {}", changes.len());
        report("plan", Status::Ok, detail);
        for warning in observed.warnings.iter().cloned() {
            report("plan", Status::Warning, warning);
        }
        let new: Vec<_> = (changes.into_iter())
            .filter(|change| change.action == Action::Create)
            .map(|change| change.resource)
            .collect();
        match self.api.quotas(&new) {
            Ok(quotas) => {
                for Quota {
                    name,
                    used,
                    limit,
                    needed,
                } in quotas.into_iter().filter(|q| q.needed > 0)
                {
                    let detail = format!("{name}: {needed} needed, {used} of {limit} in use");
                    match used + needed <= limit {
                        true => report("quota", Status::Ok, detail),
                        false => {
                            report("quota", Status::Error, detail + "; request a higher quota")
                        }
                    }
                }
            }
            Err(error) => report("quota", Status::Warning, unchecked(error)),
        }
        if !self.running(&observed, &all).is_empty() {
            match self.silent_hosts(&all) {
                Ok(silent) if silent.is_empty() => {
                    report("hosts", Status::Ok, "all respond".into())
                }
                Ok(silent) => {
                    (silent.into_iter()).for_each(|host| report("hosts", Status::Error, host))
                }
                Err(error) => report("hosts", Status::Warning, describe(&error)),
            }
        }
        checks
    }
}
