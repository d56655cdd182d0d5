//! The record of changes. A config's data cannot be updated, so each entry writes `hive.history.N+1` and removes
//! `hive.history.N`.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::lock::Holder;
use hive_docker::{Config, Engine, Error, Result};

/// The label of the config, and the start of its name.
pub(crate) const LABEL: &str = "hive.history";
/// The label of the config that describes the uncommitted edits of [`History::applied`]. It is apart from the history,
/// which viewers read and which earlier releases write again without unknown fields.
const EDITS: &str = "hive.applied-edits";
const VERSION: u32 = 1;
const MAX_ENTRIES: usize = 200;
/// Every plan lists the configs with their data.
const MAX_BYTES: usize = 128 << 10;
const MAX_CHANGES: usize = 50;
const MAX_CHARACTERS: usize = 200;

/// How a command ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Outcome {
    /// With exit status 0.
    Succeeded,
    /// With an error.
    Failed,
    /// It was interrupted, or lost its connection.
    #[serde(other)]
    Unfinished,
}

/// One command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Entry {
    /// When it started, in Unix time.
    pub time: u64,
    /// The operator's name.
    pub operator: String,
    /// The subcommand.
    pub command: String,
    /// The commit of the operator's checkout.
    pub commit: Option<String>,
    /// Whether the checkout had uncommitted changes.
    pub dirty: bool,
    /// How it ended.
    pub outcome: Outcome,
    /// What it changed, without values other than image names.
    pub changes: Vec<String>,
}

impl Entry {
    /// An entry without changes.
    pub fn new(holder: &Holder, outcome: Outcome) -> Self {
        Self {
            time: holder.time,
            operator: holder.operator.clone(),
            command: holder.command.clone(),
            commit: holder.commit.clone(),
            dirty: false,
            outcome,
            changes: Vec::new(),
        }
    }

    fn bounded(mut self) -> Self {
        if self.changes.len() > MAX_CHANGES {
            let more = self.changes.split_off(MAX_CHANGES).len();
            self.changes.push(format!("and {more} more"));
        }
        let texts = [&mut self.operator, &mut self.command].into_iter();
        for text in texts.chain(&mut self.commit).chain(&mut self.changes) {
            let printable = text.chars().filter(|c| !c.is_control());
            *text = printable.take(MAX_CHARACTERS).collect();
        }
        self
    }
}

/// The stored document.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct History {
    version: u32,
    /// The last command that applied a commit of the site. It outlives its place in `entries`.
    pub applied: Option<Entry>,
    /// Oldest first.
    pub entries: Vec<Entry>,
}

impl History {
    fn set_applied(&mut self, entry: &Entry) {
        if entry.commit.is_some() {
            self.applied = Some(Entry {
                changes: Vec::new(),
                ..entry.clone().bounded()
            });
        }
    }

    fn push(&mut self, entry: &Entry, applies_site: bool) -> Result<()> {
        let entry = entry.clone().bounded();
        if applies_site {
            self.set_applied(&entry);
        }
        // A command without the lock records its changes before it makes them, and again with its outcome.
        let announced = Entry {
            outcome: Outcome::Unfinished,
            ..entry.clone()
        };
        self.entries
            .retain(|old| old.changes.is_empty() || *old != announced);
        self.entries.push(entry);
        while self.entries.len() > MAX_ENTRIES || serde_json::to_vec(self)?.len() > MAX_BYTES {
            self.entries.remove(0);
        }
        Ok(())
    }
}

fn number(config: &Config) -> Option<u64> {
    config
        .name()
        .strip_prefix(LABEL)?
        .strip_prefix('.')?
        .parse()
        .ok()
}

fn newest(configs: &[Config]) -> Result<(u64, History)> {
    let numbered = configs
        .iter()
        .filter_map(|config| Some((number(config)?, config)));
    let Some((number, config)) = numbered.max_by_key(|(number, _)| *number) else {
        return Ok((0, History::default()));
    };
    let name = config.name();
    match config.data::<History>() {
        Ok(history) if history.version == VERSION => Ok((number, history)),
        _ => Err(Error::Refused(format!(
            "the Docker config {name} is damaged or of a newer release; upgrade hive, or discard the history with `hive docker config rm {name}`"
        ))),
    }
}

/// Reads the history.
pub fn read(engine: &Engine) -> Result<History> {
    Ok(newest(&engine.configs(LABEL)?)?.1)
}

/// Adds an entry and drops the oldest ones beyond the limits.
pub fn append(engine: &Engine, entry: &Entry, applies_site: bool) -> Result<()> {
    update(engine, |history| history.push(entry, applies_site))
}

/// Makes `entry` the one that was applied last, with a description of its checkout's uncommitted `edits`.
pub fn set_applied(engine: &Engine, entry: &Entry, edits: Option<&impl Serialize>) -> Result<()> {
    let old = engine.configs(EDITS)?;
    if let Some(edits) = edits {
        let number = old.iter().map(|config| config.version.index).max();
        let name = format!("{EDITS}.{}", number.unwrap_or_default());
        engine.create_config(&name, EDITS, &(entry.time, &entry.commit, edits))?;
    }
    let entry = Entry {
        dirty: edits.is_some(),
        ..entry.clone()
    };
    update(engine, |history| {
        history.set_applied(&entry);
        Ok(())
    })?;
    old.iter()
        .try_for_each(|config| engine.remove_config(config).map(drop))
}

/// The edits that [`set_applied`] stored with `applied`. Release 0.3.0 stored none.
pub fn applied_edits<T: DeserializeOwned>(engine: &Engine, applied: &Entry) -> Result<Option<T>> {
    let mut configs = engine.configs(EDITS)?;
    configs.sort_by_key(|config| std::cmp::Reverse(config.version.index));
    Ok(configs.iter().find_map(|config| {
        let (time, commit, edits): (u64, Option<String>, T) = config.data().ok()?;
        (time == applied.time && commit == applied.commit).then_some(edits)
    }))
}

fn update(engine: &Engine, change: impl Fn(&mut History) -> Result<()>) -> Result<()> {
    for _ in 0..5 {
        let configs = engine.configs(LABEL)?;
        let (number, mut history) = newest(&configs)?;
        history.version = VERSION;
        change(&mut history)?;
        if engine.create_config(&format!("{LABEL}.{}", number + 1), LABEL, &history)? {
            // The next entry removes what is left.
            configs
                .iter()
                .for_each(|old| drop(engine.remove_config(old)));
            return Ok(());
        }
    }
    Err(Error::Refused(
        "other commands keep writing the history".into(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_outcome_replaces_the_announcement() {
        let (mut history, holder) = (History::default(), Holder::new("a", "backup restore", None));
        let mut entry = Entry::new(&holder, Outcome::Unfinished);
        entry.changes.push("restore of web".into());
        history.push(&entry, false).unwrap();
        entry.outcome = Outcome::Failed;
        history.push(&entry, false).unwrap();
        assert_eq!(history.entries, [entry]);
    }

    #[test]
    fn the_history_is_bounded_and_keeps_the_applied_commit() {
        let mut history = History::default();
        let holder = Holder::new("alice\x1b[2J", "apply", Some("abc".into()));
        let mut entry = Entry::new(&holder, Outcome::Succeeded);
        history.push(&entry, true).unwrap();
        entry.commit = Some("def".into());
        for _ in 0..MAX_ENTRIES {
            history.push(&entry, false).unwrap();
        }
        assert_eq!(history.entries.len(), MAX_ENTRIES);
        entry.changes = vec!["\u{1f41d}".repeat(300); 60];
        for _ in 0..4 {
            history.push(&entry, false).unwrap();
        }
        assert!(serde_json::to_vec(&history).unwrap().len() <= MAX_BYTES);
        let last = history.entries.last().unwrap();
        assert_eq!(
            (&*last.operator, &*last.changes[MAX_CHANGES]),
            ("alice[2J", "and 10 more")
        );
        assert_eq!(history.applied.unwrap().commit.unwrap(), "abc");
    }
}
