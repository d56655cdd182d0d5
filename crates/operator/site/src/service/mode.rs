//! How many tasks a service has.

use super::model::Mode;
use super::values;
use crate::yaml::fields::Fields;
use crate::yaml::report::Report;

/// Reads `mode` and `replicas`, which change `default`.
pub(crate) fn read(fields: &Fields<'_>, default: Mode, report: &mut Report<'_>) -> Mode {
    let modes = [("replicated", false), ("global", true)];
    let is_global = matches!(default, Mode::Global | Mode::GlobalJob);
    let global = values::choice(fields, "mode", &modes, report).unwrap_or(is_global);
    if let Mode::ReplicatedJob(_) | Mode::GlobalJob = default {
        for entry in ["mode", "replicas"]
            .iter()
            .filter_map(|key| fields.entry(key))
        {
            let message = format!("`{}` has no effect on a service that is a job", entry.key);
            report.warn(entry.place, message, "change `deploy` in the Compose file");
        }
        return default;
    }
    let Some(entry) = fields.entry("replicas") else {
        return match global {
            _ if global == is_global => default,
            true => Mode::Global,
            false => Mode::Replicated(None),
        };
    };
    let number = values::integer(&entry.node).filter(|number| *number >= -1);
    if number.is_none() {
        report.error(
            entry.node.place,
            format!(
                "`replicas` must be a whole number, found {}",
                entry.node.kind()
            ),
            "write the number of tasks, or -1 to keep the current number",
        );
    }
    if global {
        if number.is_some_and(|number| number >= 0) {
            report.warn(
                entry.place,
                "`replicas` has no effect on a global service: it has one task on every host",
                "remove it, or write `mode: replicated`",
            );
        }
        return Mode::Global;
    }
    Mode::Replicated(number.and_then(|number| u64::try_from(number).ok()))
}
