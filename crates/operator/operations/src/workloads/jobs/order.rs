//! The order in which a deployment starts services and runs `pre_deploy` jobs.

use std::collections::{BTreeMap, BTreeSet};

/// For each name, the services that come before it.
pub(super) type Graph = BTreeMap<String, Vec<String>>;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Deploys these services, and waits for them.
    Start(BTreeSet<String>),
    /// Runs this service's job.
    Job(String),
}

/// What precedes the rest of a plan that changes the services in `changed`. `jobs` has the `needs` of the jobs to run.
pub(super) fn stages(changed: &[String], depends_on: &Graph, jobs: &Graph) -> Vec<Stage> {
    let mut order = Order {
        depends_on,
        jobs,
        started: BTreeSet::new(),
        stages: Vec::new(),
    };
    for name in jobs.keys() {
        order.run(name);
    }
    order.start(changed.iter().flat_map(|name| order.before(name)).collect());
    order.stages
}

struct Order<'a> {
    depends_on: &'a Graph,
    jobs: &'a Graph,
    started: BTreeSet<String>,
    stages: Vec<Stage>,
}

impl Order<'_> {
    fn before(&self, name: &str) -> BTreeSet<String> {
        let lists = [self.depends_on, self.jobs]
            .into_iter()
            .filter_map(|graph| graph.get(name));
        lists
            .flatten()
            .filter(|other| !self.started.contains(*other))
            .cloned()
            .collect()
    }

    fn run(&mut self, name: &str) {
        let job = Stage::Job(name.to_owned());
        if self.jobs.contains_key(name) && !self.stages.contains(&job) {
            self.start(self.before(name));
            self.stages.push(job);
        }
    }

    /// The recursion ends, since the site has no cycles.
    fn start(&mut self, names: BTreeSet<String>) {
        if names.is_empty() {
            return;
        }
        names.iter().for_each(|name| self.run(name));
        self.start(names.iter().flat_map(|name| self.before(name)).collect());
        let names = &names - &self.started;
        self.started.extend(names.clone());
        self.stages.push(Stage::Start(names));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every acyclic graph of four services, with every choice of jobs.
    #[test]
    fn nothing_precedes_what_it_depends_on() {
        let names = ["b", "d", "a", "c"].map(String::from);
        for bits in 0..1 << 10 {
            let mut flags = (0..10).map(|bit| bits & (1 << bit) != 0);
            let (mut depends_on, mut jobs) = (Graph::new(), Graph::new());
            for (index, name) in names.iter().enumerate() {
                let earlier = names[..index].iter().filter(|_| flags.next().unwrap());
                depends_on.insert(name.clone(), earlier.cloned().collect());
                jobs.extend(flags.next().unwrap().then(|| (name.clone(), Vec::new())));
            }
            let stages = stages(&names, &depends_on, &jobs);
            let start = |name: &String| {
                let has =
                    |stage: &Stage| matches!(stage, Stage::Start(names) if names.contains(name));
                stages.iter().position(has).unwrap_or(stages.len())
            };
            for name in &names {
                let runs = Vec::from_iter(
                    (0..start(name)).filter(|at| stages[*at] == Stage::Job(name.clone())),
                );
                assert_eq!(
                    runs.len(),
                    usize::from(jobs.contains_key(name)),
                    "{stages:?}"
                );
                let first = runs.first().copied().unwrap_or(start(name));
                assert!(
                    depends_on[name].iter().all(|other| start(other) < first),
                    "{stages:?}"
                );
            }
        }
    }
}
