//! Reads `pre_deploy` and `jobs` into the labels that define them in the swarm.

use std::collections::{BTreeMap, BTreeSet};

use hive_access::jobs::{Job, PRE_DEPLOY, Schedule, ScheduleError, runner};

use super::attributes::Draft;
use super::model::Service;
use super::values;
use crate::stacks::ONE_SHOT_LABEL;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::{Place, Report};
use crate::yaml::spelling;
use crate::yaml::tree::{Entry, Value};

/// Docker's limit for the name of a service.
const MAX_NAME: usize = 63;
/// In seconds. The default covers a reboot, and the minimum covers an election.
const DEFAULT_CATCH_UP: u64 = 600;
const MIN_CATCH_UP: u64 = 60;

/// The services in `needs`, and where each is written.
pub(crate) type Needs = Vec<(String, Place)>;

/// Adds the service's jobs to its labels.
pub(super) fn read(
    fields: &Fields<'_>,
    Service {
        name: service,
        labels,
        entrypoint,
        ..
    }: &mut Service,
    report: &mut Report<'_>,
) -> Needs {
    let (mut jobs, mut needs) = (Vec::new(), Needs::new());
    if let Some(entry) = fields.entry("pre_deploy") {
        jobs.push((
            PRE_DEPLOY,
            entry,
            pre_deploy(fields, entry, &mut needs, report),
        ));
    }
    if let Some(entry) = fields.entry("jobs")
        && let Some(given) = Fields::open_any(&entry.node, entry.place, "`jobs`", report)
    {
        for entry in given.entries() {
            jobs.push((entry.key.as_str(), entry, scheduled(entry, report)));
        }
    }
    for (name, entry, job) in jobs {
        if entrypoint.is_none() {
            warn_of_command_list(entry.node.get("command").unwrap_or(entry), report);
        }
        let excess = runner::name(service, name).len().saturating_sub(MAX_NAME);
        if excess > 0 {
            report.error(
                entry.place,
                format!("the names of service `{service}` and job `{name}` are too long together"),
                format!("shorten them by {excess} characters"),
            );
        }
        labels.extend(job.iter().flat_map(|job| job.labels(name)));
    }
    needs
}

/// Makes the command of a one-shot service its `pre_deploy` job, and returns the service's `depends_on`.
pub(super) fn of_stack(service: &mut Service, place: Place) -> Needs {
    if service.labels.contains_key(ONE_SHOT_LABEL) {
        let job = Job::new(
            service.command.clone().unwrap_or_default(),
            Job::DEFAULT_TIMEOUT,
        );
        service.labels.extend(job.labels(PRE_DEPLOY));
    }
    service
        .depends_on()
        .map(|name| (name.to_owned(), place))
        .collect()
}

fn warn_of_command_list(command: &Entry, report: &mut Report<'_>) {
    if let Value::List(items) = &command.node.value
        && let Some(first) = items.first()
        && first.as_text().is_some_and(|program| program.contains(' '))
    {
        report.warn(
            first.place,
            format!(
                "the first item of `{}` has a space, but a list is one program and its arguments",
                command.key
            ),
            "write each argument as an item, or `[sh, -ec, 'FIRST; SECOND']` for several commands",
        );
    }
}

fn pre_deploy(
    service: &Fields<'_>,
    entry: &Entry,
    needs: &mut Needs,
    report: &mut Report<'_>,
) -> Option<Job> {
    if !matches!(entry.node.value, Value::Map(_)) {
        return Some(Job::new(
            command(service, "pre_deploy", report)?,
            Job::DEFAULT_TIMEOUT,
        ));
    }
    let fields = Fields::open(
        &entry.node,
        entry.place,
        "`pre_deploy`",
        &["command", "needs", "timeout"],
        report,
    )?;
    if let Some(entry) = fields.entry("needs") {
        for item in values::items(&entry.node, "needs", report) {
            needs.extend(fields::text(item, "needs", report).map(|name| (name, item.place)));
        }
    }
    let mut job = job(&fields, report)?;
    job.needs = needs.iter().map(|(name, _)| name.clone()).collect();
    Some(job)
}

fn scheduled(entry: &Entry, report: &mut Report<'_>) -> Option<Job> {
    let name = &entry.key;
    let is_word = |word: &str| {
        !word.is_empty()
            && word
                .bytes()
                .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit())
    };
    if name == PRE_DEPLOY || !name.split('-').all(is_word) {
        report.error(
            entry.place,
            format!("`{name}` is not a valid job name"),
            format!("use lowercase letters, digits and inner hyphens; `{PRE_DEPLOY}` is reserved"),
        );
    }
    let keys = ["command", "schedule", "timezone", "timeout", "catch_up"];
    let fields = Fields::open(
        &entry.node,
        entry.place,
        format!("job `{name}`"),
        &keys,
        report,
    )?;
    let (job, schedule) = (job(&fields, report), schedule(&fields, report));
    let mut job = job?;
    job.schedule = Some(schedule?);
    Some(job)
}

fn job(fields: &Fields<'_>, report: &mut Report<'_>) -> Option<Job> {
    let timeout = seconds(fields, "timeout", 1, report).unwrap_or(Job::DEFAULT_TIMEOUT);
    Some(Job::new(command(fields, "command", report)?, timeout))
}

fn command(fields: &Fields<'_>, key: &str, report: &mut Report<'_>) -> Option<Vec<String>> {
    let node = &fields.required(key, "bin/task", report)?.node;
    let command = values::command(fields, key, report);
    if command.is_none() {
        report.error(
            node.place,
            format!("`{key}` names no program"),
            "write a command, or remove the job",
        );
    }
    command
}

fn schedule(fields: &Fields<'_>, report: &mut Report<'_>) -> Option<Schedule> {
    let catch_up = seconds(fields, "catch_up", MIN_CATCH_UP, report).unwrap_or(DEFAULT_CATCH_UP);
    let timezone = fields.text("timezone", report);
    fields.required("schedule", "\"30 2 * * *\"", report)?;
    let error = match Schedule::new(
        &fields.text("schedule", report)?,
        timezone.as_deref().unwrap_or("UTC"),
        catch_up,
    ) {
        Ok(schedule) => return Some(schedule),
        Err(error) => error,
    };
    let (key, help) = match error {
        ScheduleError::TimeZone(_) => (
            "timezone",
            "write a name such as `Asia/Tokyo`; this machine needs the package tzdata, and tzdata-legacy for old names",
        ),
        _ => (
            "schedule",
            "write minute, hour, day, month and weekday, such as \"30 2 * * *\"",
        ),
    };
    report.error(
        fields.entry(key).or(fields.entry("schedule"))?.node.place,
        error.to_string(),
        help,
    );
    None
}

fn seconds(fields: &Fields<'_>, key: &str, minimum: u64, report: &mut Report<'_>) -> Option<u64> {
    let seconds = values::duration(fields, key, report)?.as_secs();
    if seconds < minimum {
        report.error(
            fields.entry(key)?.node.place,
            format!("`{key}` must be at least {minimum}s"),
            "write a duration with a unit, such as `10m`; a bare number is nanoseconds",
        );
    }
    Some(seconds)
}

/// Reports the names in `needs` that are not among the stage's services, or that form a cycle.
pub(super) fn check_needs(drafts: &BTreeMap<&str, Draft>, known: &[&str], report: &mut Report<'_>) {
    for (service, draft) in drafts {
        for (name, place) in &draft.needs {
            let (mut pending, mut reached) = (vec![name.as_str()], BTreeSet::new());
            while let Some(next) = pending.pop() {
                if reached.insert(next)
                    && let Some(draft) = drafts.get(next)
                {
                    pending.extend(draft.needs.iter().map(|(name, _)| name.as_str()));
                }
            }
            let is_dependency = draft.service.depends_on().any(|other| other == name);
            let key = if is_dependency { "depends_on" } else { "needs" };
            if !known.contains(&name.as_str()) {
                report.error(
                    *place,
                    format!("`{key}` lists `{name}`, which is not a service of this stage"),
                    spelling::advice(name, known),
                );
            } else if reached.contains(service) {
                report.error(
                    *place,
                    match is_dependency {
                        true => format!("`{service}` and `{name}` depend on each other"),
                        false => format!("`needs` lists `{name}`, which cannot start before this job of `{service}` has run"),
                    },
                    "remove a name to break the cycle",
                );
            }
        }
    }
}
