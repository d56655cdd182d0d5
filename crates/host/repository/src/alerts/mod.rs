//! Alerts. The agents of all managers and of the repository host share what was sent, and one of them sends.

mod delivery;
mod ledger;
mod message;
pub(crate) mod rules;
mod settings;
mod watcher;

use std::collections::BTreeMap;
use std::path::Path;

use hive_inventory::disk::RUN_SEED;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::error::{Result, fail, log};
use crate::files;
use crate::host::{Host, below};
use crate::metrics;
use crate::report::Stage;
use delivery::{Channel, Undelivered};
use ledger::Ledger;
use message::{Message, Status};
use rules::Problem;
pub use rules::prometheus_rules;
pub use settings::{Format, Mail, Settings};
pub(crate) use watcher::watch;

const SETTINGS: &str = "/var/lib/hive/alerts/settings-v1.json";
/// The copy in memory takes precedence, so that a full disk does not repeat its own alert.
const LEDGERS: [&str; 2] = [
    "/run/hive/alerts.json",
    "/var/lib/hive/alerts/ledger-v1.json",
];
/// Why this host's last delivery failed.
const FAILURE: &str = "/run/hive/alert-failure";
/// The mail recipients that missed their last message, and why.
const REFUSED: &str = "/run/hive/alert-refused.json";

/// The settings with the time of their deployment. Hosts adopt newer ones from each other.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Deployed {
    revision: i64,
    settings: Option<Settings>,
}

impl Deployed {
    fn load(root: &Path) -> Self {
        let stored = files::read_json(&below(root, SETTINGS));
        stored.ok().flatten().unwrap_or_default()
    }

    fn save(&self, host: &Host) -> Result {
        files::write(&host.path(SETTINGS), 0o600, &serde_json::to_vec(self)?)
    }
}

/// What the agents exchange.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Shared {
    deployed: Deployed,
    ledger: Ledger,
}

impl Shared {
    pub fn load(root: &Path) -> Self {
        let read = |path| files::read_json(&below(root, path)).ok()?;
        Self {
            deployed: Deployed::load(root),
            ledger: LEDGERS.into_iter().find_map(read).unwrap_or_default(),
        }
    }
}

/// A condition that holds now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Alert {
    /// The name, such as `HiveHostDown`.
    pub alert: String,
    /// The host, service or other object; empty if it concerns the stage.
    pub subject: String,
    /// What is wrong.
    pub summary: String,
    /// Whether it can wait, and so does not stop the heartbeat.
    pub advice: bool,
}

/// Evaluates all conditions, with or without settings. Advice comes last.
pub(crate) fn open(host: &Host) -> Vec<Alert> {
    let samples = metrics::samples(&Stage::gather(host), Timestamp::now());
    let alert = |problem: Problem| Alert {
        advice: problem.is_advice(),
        alert: problem.alert,
        subject: problem.subject,
        summary: problem.summary,
    };
    let mut alerts = Vec::from_iter(rules::evaluate(&samples).into_values().map(alert));
    alerts.sort_by_key(|alert| alert.advice);
    alerts
}

pub(crate) fn configure(host: &Host, settings: Option<Settings>) -> Result {
    settings.as_ref().map_or(Ok(()), Settings::validate)?;
    let old = Deployed::load(&host.root);
    if old.settings == settings {
        return Ok(());
    }
    let revision = Timestamp::now().as_second().max(old.revision + 1);
    clear_failures(host)?;
    Deployed { revision, settings }.save(host)
}

pub(crate) fn is_configured(root: &Path) -> bool {
    Deployed::load(root).settings.is_some()
}

pub(crate) fn max_image_age_days(root: &Path) -> Option<u32> {
    Deployed::load(root).settings?.max_image_age_days
}

fn clear_failures(host: &Host) -> Result {
    files::remove(&host.path(FAILURE))?;
    files::remove(&host.path(REFUSED))
}

fn refused(root: &Path) -> BTreeMap<String, String> {
    let stored = files::read_json(&below(root, REFUSED));
    stored.ok().flatten().unwrap_or_default()
}

/// Records why a channel missed a message for good, or that it works again.
fn set_refused(host: &Host, channel: Channel<'_>, error: Option<String>) {
    let mut all = refused(&host.root);
    let old = match error.clone() {
        Some(error) => all.insert(channel.key(), error),
        None => all.remove(&channel.key()),
    };
    let save = || files::write(&host.path(REFUSED), 0o644, &serde_json::to_vec(&all)?);
    if old != error {
        save().unwrap_or_else(log);
    }
}

/// Failed deliveries, for the host's status.
pub(crate) fn notices(root: &Path) -> impl Iterator<Item = String> + use<> {
    let failure = files::read(&below(root, FAILURE)).ok().flatten();
    let errors = failure.into_iter().chain(refused(root).into_values());
    errors.map(|error| {
        format!(
            "an alert could not be sent: {error}; check hive_alerts, then run `hive alerts test`"
        )
    })
}

/// Sends one message about all of `problems`.
fn send(
    host: &Host,
    channel: Channel<'_>,
    mut problems: Vec<&Problem>,
    status: Status,
) -> Result<(), Undelivered> {
    #[derive(Default, Deserialize)]
    struct Names {
        site: String,
        stage: String,
    }
    let names: Names = files::read_json(&host.path(RUN_SEED))?.unwrap_or_default();
    // The likely cause goes into the title.
    problems.sort_by_key(|problem| problem.alert != "HiveHostDown");
    let Some((first, others)) = problems.split_first() else {
        return Ok(());
    };
    let message = Message {
        status,
        first,
        others: others.to_vec(),
        site: &names.site,
        stage: &names.stage,
        sender: &host.me.host,
        time: Timestamp::now(),
    };
    channel.send(host, &message)
}

/// Sends one message through each channel, and requests the heartbeat URL.
pub(crate) fn test(host: &Host) -> Result {
    let Some(settings) = Deployed::load(&host.root).settings else {
        fail!("this host has no alert settings; set hive_alerts and run `hive apply`");
    };
    let problem = Problem {
        alert: "HiveTest".into(),
        summary: format!("alerts from {} arrive", host.me.host),
        ..Problem::default()
    };
    let (me, mut errors) = (&host.me.host, Vec::new());
    for channel in Channel::all(&settings) {
        match send(host, channel, vec![&problem], Status::Test) {
            Ok(()) => log(format_args!("{me}: {}: sent", channel.key())),
            Err(error) => errors.push(format!("{}: {error}", channel.name())),
        }
    }
    if let Some(url) = &settings.heartbeat {
        match delivery::heartbeat(host, url) {
            Ok(None) => log(format_args!("{me}: heartbeat: sent")),
            Ok(Some(reply)) => log(format_args!(
                "{me}: heartbeat: sent; the reply is {reply:?}"
            )),
            Err(error) => errors.push(format!("heartbeat: {error}")),
        }
    }
    if !errors.is_empty() {
        errors.dedup();
        fail!("{}", errors.join("; "));
    }
    clear_failures(host)
}
