//! The table of `hive job ls`.

use hive_access::jobs::Overview;
use jiff::Timestamp;

use crate::invocation::moment;
use crate::output;

/// One row per job, followed by the problems.
pub fn text(jobs: &[Overview]) -> String {
    let head = [
        "SERVICE", "JOB", "SCHEDULE", "NEXT", "STARTED", "DURATION", "RESULT",
    ];
    let mut text = output::table(&head, &Vec::from_iter(jobs.iter().map(row)));
    for overview @ Overview { service, job, .. } in jobs {
        let mut add =
            |problem: String| text += &format!("problem: job {job} of {service} {problem}\n");
        match (&overview.error, overview.runs.first()) {
            (Some(error), _) => add(format!("cannot run: {error}")),
            (None, Some(run)) if overview.has_failed() => add(format!(
                "{}; see `hive job logs {service} {job}`",
                run.outcome
            )),
            _ => {}
        }
        if let Some(missed) = &overview.missed {
            add(format!(
                "missed its run at {}: {}",
                time(missed.due),
                missed.cause
            ));
        }
    }
    text
}

fn row(job: &Overview) -> Vec<String> {
    let none = || "-".to_owned();
    let mut row = vec![
        job.service.clone(),
        job.job.clone(),
        job.schedule.as_ref().map_or_else(none, ToString::to_string),
        job.next.map_or_else(none, time),
    ];
    row.extend(match (job.running_since, job.runs.first()) {
        (Some(started), _) => [time(started), none(), "running".into()],
        (None, Some(run)) => {
            let seconds = run.finished.duration_since(run.started).as_secs();
            [
                time(run.started),
                moment::span(seconds.try_into().unwrap_or(0)),
                run.outcome.to_string(),
            ]
        }
        (None, None) => [none(), none(), "has not run".into()],
    });
    row
}

fn time(time: Timestamp) -> String {
    time.strftime("%FT%RZ").to_string()
}
