//! Which checkpoints are kept, and which one a rollback restores.
//!
//! A failed update may have changed the data and left the definitions as they were. The checkpoint before its next
//! attempt then has damaged data, so the first one is kept, and hive does not choose between them.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Cause, Checkpoint, Snapshots};
use hive_docker::{Error, Result};

/// How many earlier checkpoints of the same services stay beside a new one.
const KEPT: usize = 2;

/// The checkpoints of a stage, oldest first.
#[derive(Debug, Default)]
pub struct History(pub(super) Vec<Checkpoint>);

/// What the operator asks for.
#[derive(Debug, Clone, Copy)]
pub enum Wanted<'a> {
    /// The state before the last update.
    LastUpdate,
    /// The state before the last rollback.
    Undo,
    /// The checkpoint with this ID.
    Id(&'a str),
}

/// The unfinished updates at the end of a list, oldest first.
fn failed_attempts<'a>(all: &[&'a Checkpoint], now: i64) -> Vec<&'a Checkpoint> {
    let has_failed =
        |it: &&&Checkpoint| it.cause == Cause::Update && !it.is_finished && !it.is_expired(now);
    let count = all.iter().rev().take_while(has_failed).count();
    all[all.len() - count..].to_vec()
}

impl Checkpoint {
    /// The command that restores it.
    pub fn command(&self) -> String {
        format!(
            "hive rollback --data {} --snapshot {}",
            self.name,
            self.id()
        )
    }

    /// How long ago it was taken.
    pub fn age(&self, now: i64) -> String {
        match (now - self.time).max(0) / 60 {
            minutes @ ..120 => format!("{minutes} min"),
            minutes @ ..2880 => format!("{} hours", minutes / 60),
            minutes => format!("{} days", minutes / 1440),
        }
    }
}

impl History {
    pub(super) fn next_number(&self) -> u64 {
        self.0.last().map_or(0, |last| last.number) + 1
    }

    fn of(&self, name: &str) -> Vec<&Checkpoint> {
        Vec::from_iter(self.0.iter().filter(|it| it.covers(name)))
    }

    /// Whether it has the checkpoint with this ID.
    pub(crate) fn has(&self, id: &str) -> bool {
        self.0.iter().any(|it| it.id() == id)
    }

    /// The image of a service's update, if the last event of the service was the rollback of that update.
    pub fn rolled_back(&self, service: &str) -> Option<&str> {
        let last = (self.0.iter()).rfind(|it| it.services.contains_key(service))?;
        let image = last.updates.get(service).map(String::as_str);
        image.filter(|_| last.cause != Cause::Update)
    }

    /// The IDs of the checkpoints that are removed when `new` is taken.
    pub(super) fn superseded_by(&self, new: &Checkpoint) -> Vec<String> {
        let related = Vec::from_iter(self.0.iter().filter(|it| it.overlaps(new)));
        let first_attempt = failed_attempts(&related, new.time).first().copied();
        let surplus = &related[..related.len().saturating_sub(KEPT)];
        let is_superseded = |it: &&Checkpoint| {
            // A rollback is remembered until the next update of its services.
            let is_remembered = it.updates.keys().any(|name| {
                let last = (self.0.iter()).rfind(|other| other.services.contains_key(name));
                it.cause != Cause::Update
                    && !new.services.contains_key(name)
                    && last.is_some_and(|last| last.number == it.number)
            });
            let is_surplus = surplus.iter().any(|other| other.number == it.number)
                && first_attempt.is_none_or(|first| first.number != it.number);
            (is_surplus || it.is_expired(new.time)) && !is_remembered
        };
        Vec::from_iter(self.0.iter().filter(is_superseded).map(Checkpoint::id))
    }

    /// What to offer after the update of these services has failed.
    pub fn offers(&self, failed: &[String], now: i64) -> Vec<String> {
        let mut lines = Vec::new();
        for name in failed {
            let attempts = failed_attempts(&self.of(name), now);
            let mut attempts = attempts.iter();
            let (first, last) = (attempts.next(), attempts.next_back());
            for (it, which) in [(first, "the update"), (last, "this attempt")] {
                let line = it.map(|it| {
                    format!(
                        "`{}` returns definitions and data to their state before {which}, {} ago, and DISCARDS all writes since then",
                        it.command(),
                        it.age(now)
                    )
                });
                lines.extend(line.filter(|line| !lines.contains(line)));
            }
        }
        lines
    }

    /// Whether the containers of `running` are still defined as the finished rollback `last` has left them.
    fn is_unchanged(&self, last: &Checkpoint, running: &BTreeMap<String, Value>) -> bool {
        let container = |spec: &Value| spec["TaskTemplate"]["ContainerSpec"].clone();
        let is_target = |it: &&Checkpoint| last.cause == Cause::Rollback(it.id());
        self.0.iter().find(is_target).is_some_and(|target| {
            let mut services = target.services.iter();
            services.all(|(name, spec)| {
                spec.as_ref().map(container) == running.get(name).map(container)
            })
        })
    }

    /// The checkpoint that a rollback of the stack or service restores; `None` if the last rollback has done that, and
    /// the services are still `running` as it left them.
    pub fn choose(
        &self,
        name: &str,
        wanted: Wanted<'_>,
        running: &BTreeMap<String, Value>,
        now: i64,
    ) -> Result<Option<&Checkpoint>> {
        let own = self.of(name);
        let refused = |cause: String, choices: &[&Checkpoint]| {
            let choices = choices.iter().rev();
            let choices = choices.filter(|it| !it.is_expired(now) && !it.volumes.is_empty());
            let lines = choices.map(|it| format!("\n  {}   # {} old", it.command(), it.age(now)));
            Err(Error::Refused(match String::from_iter(lines) {
                none if none.is_empty() => format!(
                    "{cause}; use `hive rollback SERVICE` for a definition, and `hive backup restore` for data"
                ),
                lines => format!("{cause}; choose a snapshot:{lines}"),
            }))
        };
        let Some(&last) = own.last() else {
            return refused(format!("{name} has no snapshot from before an update"), &[]);
        };
        let restored = match &last.cause {
            Cause::Rollback(id) if last.is_finished => Some(id.as_str()),
            _ => None,
        };
        // An update without a snapshot leaves no record.
        let has_changed = restored.is_some() && !self.is_unchanged(last, running);
        if has_changed && !matches!(wanted, Wanted::Id(_)) {
            let cause = match last.is_expired(now) {
                true => format!("snapshot {} has expired", last.id()),
                false => format!("{name} was changed after its last rollback, without a snapshot"),
            };
            return refused(cause, &own);
        }
        let undoes = |it: &Checkpoint| matches!(&it.cause, Cause::Rollback(id) if id.starts_with("hive-rollback"));
        let found = match wanted {
            Wanted::Id(id) => own.iter().copied().find(|it| it.id() == id),
            Wanted::Undo if last.cause == Cause::Update => {
                let cause = format!("{name} was not rolled back since its last update");
                return refused(cause, &own);
            }
            Wanted::Undo if undoes(last) && last.is_finished => return Ok(None),
            Wanted::Undo => Some(last).filter(|last| !undoes(last)),
            Wanted::LastUpdate if restored.is_some() && !undoes(last) => return Ok(None),
            Wanted::LastUpdate => {
                let index = own.iter().rposition(|it| it.cause == Cause::Update);
                let earlier = failed_attempts(&own[..index.unwrap_or_default()], now);
                if !earlier.is_empty() {
                    let cause = format!(
                        "an earlier attempt to update {name} did not succeed, and may have changed the data"
                    );
                    return refused(cause, &own);
                }
                index.map(|index| own[index])
            }
        };
        match found {
            None => refused(format!("{name} has no such snapshot"), &own),
            Some(it) if restored == Some(&it.id()) && !has_changed => Ok(None),
            Some(it) if it.is_expired(now) => {
                refused(format!("snapshot {} has expired", it.id()), &own)
            }
            Some(it) if it.volumes.is_empty() => {
                refused(format!("{name} was rolled back with --no-undo"), &own)
            }
            Some(it) => Ok(Some(it)),
        }
    }

    fn since<'a>(&'a self, target: &'a Checkpoint) -> impl Iterator<Item = &'a Checkpoint> {
        let later = self.0.iter().filter(|it| it.number > target.number);
        later.filter(|it| it.cause == Cause::Update && it.overlaps(target))
    }

    /// Adds the services that later updates of the same stack have created.
    pub fn with_later_services(&self, target: &Checkpoint) -> Checkpoint {
        let mut complete = target.clone();
        let later = self.since(target).filter(|it| it.name == target.name);
        for (name, _) in later
            .flat_map(|it| &it.services)
            .filter(|it| it.1.is_none())
        {
            complete.services.entry(name.clone()).or_default();
        }
        complete
    }

    /// The services outside `target` that were updated later, and whose data it has.
    pub fn updated_since<'a>(&'a self, target: &'a Checkpoint) -> Vec<&'a str> {
        let names = self.since(target).flat_map(|it| it.updates.keys());
        let mut names = Vec::from_iter(names.map(String::as_str));
        names.retain(|name| !target.services.contains_key(*name));
        names.sort_unstable();
        names.dedup();
        names
    }

    /// The checkpoint that precedes a rollback to `target`, without its snapshots.
    pub fn before_rollback(
        &self,
        target: &Checkpoint,
        running: &BTreeMap<String, Value>,
        now: i64,
    ) -> Checkpoint {
        let undone = [target].into_iter().chain(self.since(target));
        let undone = undone.filter(|_| target.cause == Cause::Update);
        let (services, volumes) = (target.services.keys(), target.volumes.keys());
        Checkpoint {
            number: self.next_number(),
            time: now,
            cause: Cause::Rollback(target.id()),
            services: (services.map(|name| (name.clone(), running.get(name).cloned()))).collect(),
            volumes: (volumes.map(|name| (name.clone(), Snapshots::default()))).collect(),
            updates: undone.flat_map(|it| it.updates.clone()).collect(),
            is_finished: false,
            ..target.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoints::LIFETIME;

    struct Stage {
        history: History,
        running: BTreeMap<String, Value>,
        now: i64,
    }

    impl Stage {
        /// Takes a checkpoint for each `+`, an update that succeeds, and each `-`, one that fails.
        fn after(events: &str) -> Self {
            let history = History::default();
            let running = [("web".into(), Value::Null)].into();
            let mut stage = Self {
                history,
                running,
                now: 0,
            };
            events.chars().for_each(|it| stage.update("web", it == '+'));
            stage
        }

        fn update(&mut self, name: &str, is_finished: bool) {
            self.now += 60;
            let number = self.history.next_number();
            let new = Checkpoint {
                number,
                time: self.now,
                name: name.into(),
                services: [(name.into(), Some(Value::Null))].into(),
                volumes: [(name.into(), Snapshots::default())].into(),
                updates: [(name.into(), format!("image:{number}"))].into(),
                is_finished,
                ..Checkpoint::default()
            };
            let superseded = self.history.superseded_by(&new);
            self.history.0.retain(|it| !superseded.contains(&it.id()));
            self.history.0.push(new);
        }

        /// Returns the ID that was restored, or why none was.
        fn roll_back(&mut self, wanted: Wanted<'_>) -> String {
            let target = match self.history.choose("web", wanted, &self.running, self.now) {
                Ok(Some(target)) => target,
                Ok(None) => return "done".into(),
                Err(error) => return error.to_string(),
            };
            let mut before = (self.history).before_rollback(target, &self.running, self.now);
            let specs = target.services.clone().into_iter();
            self.running = specs
                .filter_map(|(name, spec)| Some((name, spec?)))
                .collect();
            before.is_finished = true;
            let id = target.id();
            self.history.0.push(before);
            id
        }

        fn numbers(&self) -> Vec<u64> {
            Vec::from_iter(self.history.0.iter().map(|it| it.number))
        }
    }

    #[test]
    fn repeating_a_rollback_or_its_undo_changes_nothing() {
        let mut stage = Stage::after("+-");
        assert!(
            stage
                .roll_back(Wanted::Undo)
                .contains("was not rolled back")
        );
        assert_eq!(stage.roll_back(Wanted::LastUpdate), "hive-update-2");
        assert_eq!(stage.history.rolled_back("web"), Some("image:2"));
        for wanted in [Wanted::LastUpdate, Wanted::Id("hive-update-2")] {
            assert_eq!(stage.roll_back(wanted), "done");
        }
        assert_eq!(stage.roll_back(Wanted::Undo), "hive-rollback-3");
        assert_eq!(stage.history.rolled_back("web"), None);
        assert_eq!(stage.roll_back(Wanted::Undo), "done");
        assert_eq!(stage.roll_back(Wanted::LastUpdate), "hive-update-2");
    }

    #[test]
    fn an_update_without_a_snapshot_is_not_reported_as_rolled_back() {
        let mut stage = Stage::after("+");
        assert_eq!(stage.roll_back(Wanted::LastUpdate), "hive-update-1");
        let spec = serde_json::json!({"TaskTemplate": {"ContainerSpec": {"Image": "image:3"}}});
        stage.running.insert("web".into(), spec);
        for wanted in [Wanted::LastUpdate, Wanted::Undo] {
            let refusal = stage.roll_back(wanted);
            assert!(refusal.contains("--snapshot hive-update-1 "), "{refusal}");
        }
        let advised = Wanted::Id("hive-update-1");
        assert_eq!(stage.roll_back(advised), "hive-update-1");
        assert_eq!(stage.roll_back(advised), "done");
    }

    #[test]
    fn the_snapshot_before_the_first_attempt_survives_retries() {
        let mut stage = Stage::after("++------");
        assert_eq!(stage.numbers(), [3, 6, 7, 8]);
        let offers = stage.history.offers(&["web".into()], stage.now);
        assert!(offers[0].contains("hive-update-3`") && offers[1].contains("hive-update-8`"));
        let refusal = stage.roll_back(Wanted::LastUpdate);
        assert!(refusal.contains("--snapshot hive-update-3 "), "{refusal}");
        let first = Wanted::Id("hive-update-3");
        assert_eq!(stage.roll_back(first), "hive-update-3");
        assert_eq!(stage.history.rolled_back("web"), Some("image:8"));
        assert!(stage.history.offers(&["web".into()], 0).is_empty());
    }

    #[test]
    fn a_year_of_updates_leaves_few_records_and_remembers_a_rollback() {
        let mut stage = Stage::after("-");
        stage.roll_back(Wanted::LastUpdate);
        for day in 0..365 {
            stage.now += 24 * 3600;
            stage.update(&format!("removed-{day}"), true);
            (0..20).for_each(|count| stage.update("api", count % 3 == 0));
            assert!(stage.history.0.len() < 15);
        }
        assert_eq!(stage.history.rolled_back("web"), Some("image:1"));
        assert!(stage.roll_back(Wanted::Undo).contains("has expired"));
        stage.update("web", true);
        assert_eq!(stage.history.rolled_back("web"), None);
        stage.now += LIFETIME + 1;
        assert!(stage.roll_back(Wanted::LastUpdate).contains("has expired"));
    }
}
