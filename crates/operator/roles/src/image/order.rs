//! Orders images that are built from each other.

use anyhow::{Result, ensure};

use super::Job;

/// Whether `job` is built from the image of `other`.
pub(super) fn needs(job: &Job, other: &Job) -> bool {
    let mut bases = job.source.references().iter();
    bases.any(|base| *base == other.repository || *base == other.reference())
}

/// Groups jobs so that each depends only on earlier groups.
pub(super) fn levels(jobs: &[Job]) -> Result<Vec<Vec<&Job>>> {
    let mut levels = Vec::new();
    let mut pending: Vec<&Job> = jobs.iter().collect();
    while !pending.is_empty() {
        let (blocked, ready): (Vec<&Job>, Vec<&Job>) = pending
            .iter()
            .partition(|job| pending.iter().any(|other| needs(job, other)));
        let names: Vec<&str> = blocked.iter().map(|job| job.name.as_str()).collect();
        ensure!(
            !ready.is_empty(),
            "the base images of {} form a cycle",
            names.join(", ")
        );
        levels.push(ready);
        pending = blocked;
    }
    Ok(levels)
}

/// Splits a group, so that jobs with the same image wait for the first of them.
pub(super) fn twins_last(level: Vec<&Job>) -> [Vec<&Job>; 2] {
    let (mut first, mut twins) = (Vec::<&Job>::new(), Vec::new());
    for job in level {
        match first.iter().any(|other| job.is_twin_of(other)) {
            true => twins.push(job),
            false => first.push(job),
        }
    }
    [first, twins]
}

#[cfg(test)]
mod tests {
    use super::super::Source;
    use super::*;

    fn job(name: &str, from: &str) -> Job {
        Job {
            name: name.into(),
            repository: format!("r:5000/{name}"),
            source: Source::Reference(from.into()),
            build: Default::default(),
        }
    }

    #[test]
    fn bases_come_first_and_cycles_are_refused() {
        let jobs = [
            job("a", "r:5000/b:latest"),
            job("b", "debian"),
            job("c", "r:5000/b"),
        ];
        let names = |level: &Vec<&Job>| {
            level
                .iter()
                .map(|job| job.name.as_str())
                .collect::<String>()
        };
        assert_eq!(
            Vec::from_iter(levels(&jobs).unwrap().iter().map(names)),
            ["b", "ac"]
        );
        assert!(levels(&[job("a", "r:5000/b"), job("b", "r:5000/a")]).is_err());
    }
}
