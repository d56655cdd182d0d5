//! The stage lock: a Docker config, of which Raft allows one per name.
//!
//! The holder renews it by changing a label. A waiter removes it after seeing no change for [`EXPIRY`] on its own
//! clock, so no two clocks are compared.

use std::fmt;
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::history::{self, Entry, Outcome};
use crate::process::Process;
use hive_docker::{Config, Engine, Result};

/// The name and the label of the config.
const NAME: &str = "hive.stage-lock";
/// How often the holder renews the lock.
pub const RENEWAL: Duration = Duration::from_secs(10);
/// How long a lock outlives its holder. It covers a reconnection and a Raft election.
pub const EXPIRY: Duration = Duration::from_secs(60);
/// How often a waiter checks the lock.
pub const POLL: Duration = Duration::from_secs(1);

/// A command that holds the lock or wants it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Holder {
    /// The operator's name.
    pub operator: String,
    /// The subcommand, without arguments, which may be secret.
    pub command: String,
    /// The commit of the operator's checkout.
    pub commit: Option<String>,
    /// When the command started, in Unix time.
    pub time: u64,
    process: Option<Process>,
}

impl Holder {
    /// The current process.
    pub fn new(operator: &str, command: &str, commit: Option<String>) -> Self {
        Self {
            operator: operator.to_owned(),
            command: command.to_owned(),
            commit,
            time: SystemTime::UNIX_EPOCH
                .elapsed()
                .unwrap_or_default()
                .as_secs(),
            process: Process::current(),
        }
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (`hive {}`)", self.operator, self.command)
    }
}

/// The result of [`Lock::attempt`].
#[derive(Debug)]
pub enum Attempt {
    /// This process has the lock, and has renewed it.
    Held,
    /// A command that started this one has it.
    Inherited,
    /// Another command has it, and may have died.
    Taken(Holder),
    /// Another command has renewed it since the last attempt.
    Active(Holder),
    /// This process had the lock, but it expired and was removed.
    Lost,
}

/// One command's claim to the lock.
pub struct Lock {
    holder: Holder,
    is_held: bool,
    /// The Raft index of another holder's last renewal, and when it was first seen.
    seen: Option<(u64, Instant)>,
    /// How long another holder keeps the lock without renewing it.
    expiry: Duration,
}

impl Lock {
    /// Does not take it yet.
    pub fn new(holder: Holder) -> Self {
        Self {
            holder,
            is_held: false,
            seen: None,
            expiry: EXPIRY,
        }
    }

    /// Makes it take the lock from another holder at once.
    #[must_use]
    pub fn breaking(self) -> Self {
        Self {
            expiry: Duration::ZERO,
            ..self
        }
    }

    /// The command that this claim is for.
    pub fn holder(&self) -> &Holder {
        &self.holder
    }

    /// Whether an attempt has taken it.
    pub fn is_held(&self) -> bool {
        self.is_held
    }

    /// Takes or renews the lock, without waiting.
    pub fn attempt(&mut self, engine: &Engine) -> Result<Attempt> {
        // The holder cannot renew during an outage either, so an error restarts the expiry.
        let seen = self.seen.take();
        loop {
            let Some((mut config, holder)) = read(engine)? else {
                if self.is_held {
                    return Ok(Attempt::Lost);
                }
                if engine.create_config(NAME, NAME, &self.holder)? {
                    self.is_held = true;
                    return Ok(Attempt::Held);
                }
                // Somebody was faster, or created a config of this name by hand.
                if read(engine)?.is_none() {
                    return Ok(Attempt::Taken(unknown()));
                }
                continue;
            };
            let index = config.version.index;
            if holder == self.holder {
                self.is_held = true;
                config.spec["Labels"][NAME] = index.to_string().into();
                let target = format!("POST /configs/{}/update?version={index}", config.id);
                engine.call::<Value>(&target, &config.spec.to_string())?;
                return Ok(Attempt::Held);
            } else if self.is_held {
                return Ok(Attempt::Lost);
            } else if holder.process.as_ref().is_some_and(Process::is_ancestor) {
                return Ok(Attempt::Inherited);
            }
            let unchanged = seen.filter(|(before, _)| *before == index);
            let since = unchanged.map_or_else(Instant::now, |(_, since)| since);
            let is_running = holder.process.as_ref().and_then(Process::is_running);
            if is_running != Some(false) && since.elapsed() < self.expiry {
                self.seen = Some((index, since));
                return Ok(match seen.is_some() && unchanged.is_none() {
                    true => Attempt::Active(holder),
                    false => Attempt::Taken(holder),
                });
            }
            if engine.remove_config(&config)? {
                // A damaged history must not keep the lock from being taken; the command's own entry reports it.
                drop(history::append(
                    engine,
                    &Entry::new(&holder, Outcome::Unfinished),
                    false,
                ));
            }
        }
    }

    /// Releases the lock if this process has it.
    pub fn release(&mut self, engine: &Engine) -> Result<()> {
        if let Some((config, _)) = read(engine)?.filter(|(_, holder)| *holder == self.holder) {
            engine.remove_config(&config)?;
        }
        self.is_held = false;
        Ok(())
    }
}

fn unknown() -> Holder {
    Holder {
        operator: "an unknown operator".into(),
        ..Holder::default()
    }
}

fn read(engine: &Engine) -> Result<Option<(Config, Holder)>> {
    let mut configs = engine.configs(NAME)?.into_iter();
    Ok(configs.find(|config| config.name() == NAME).map(|config| {
        let holder = config.data().unwrap_or_else(|_| unknown());
        (config, holder)
    }))
}
