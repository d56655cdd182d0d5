//! Alerts. The agents of all managers and of the repository host share what was sent, and one of them sends.

mod delivery;
mod ledger;
mod rules;
mod settings;

use std::collections::BTreeMap;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use hive_inventory::disk::RUN_SEED;
use hive_inventory::seed::Peer;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::agent::{may_control, operations};
use crate::error::{Context as _, Result, fail, log};
use crate::host::{Host, below};
use crate::report::Stage;
use crate::{files, metrics};
use delivery::{Channel, Message, Status};
use ledger::Ledger;
use rules::Problem;
pub use rules::prometheus_rules;
pub use settings::{Format, Mail, Settings};

const SETTINGS: &str = "/var/lib/hive/alerts/settings-v1.json";
/// The copy in memory takes precedence, so that a full disk does not repeat its own alert.
const LEDGERS: [&str; 2] = [
    "/run/hive/alerts.json",
    "/var/lib/hive/alerts/ledger-v1.json",
];
/// Why this host's last delivery failed.
const FAILURE: &str = "/run/hive/alert-failure";
const DEFAULT_DELAY_SECONDS: u32 = 120;
const MAX_INTERVAL_SECONDS: u32 = 30;
/// A host without settings checks this often whether it has missed any.
const IDLE_QUERY: Duration = Duration::from_secs(600);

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

pub(crate) fn configure(host: &Host, settings: Option<Settings>) -> Result {
    settings.as_ref().map_or(Ok(()), Settings::validate)?;
    let old = Deployed::load(&host.root);
    if old.settings == settings {
        return Ok(());
    }
    let revision = Timestamp::now().as_second().max(old.revision + 1);
    files::remove(&host.path(FAILURE))?;
    Deployed { revision, settings }.save(host)
}

pub(crate) fn is_configured(root: &Path) -> bool {
    Deployed::load(root).settings.is_some()
}

/// A failed delivery, for the host's status.
pub(crate) fn notice(root: &Path) -> Option<String> {
    let error = files::read(&below(root, FAILURE)).ok()??;
    Some(format!(
        "an alert could not be sent: {error}; check hive_alerts, then run `hive alerts test`"
    ))
}

fn send(host: &Host, channel: Channel<'_>, problem: &Problem, status: Status) -> Result {
    #[derive(Default, Deserialize)]
    struct Names {
        site: String,
        stage: String,
    }
    let names: Names = files::read_json(&host.path(RUN_SEED))?.unwrap_or_default();
    let message = Message {
        version: 1,
        status,
        alert: &problem.alert,
        subject: &problem.subject,
        summary: &problem.summary,
        series: problem.series.iter().map(String::as_str).collect(),
        site: &names.site,
        stage: &names.stage,
        sender: &host.me.host,
        time: Timestamp::now(),
    };
    channel.send(host, &message).context(channel.name())
}

/// Sends one message through each channel, and requests the heartbeat URL.
pub(crate) fn test(host: &Host) -> Result {
    let Some(settings) = Deployed::load(&host.root).settings else {
        fail!("this host has no alert settings; set hive_alerts and run `hive setup-hosts`");
    };
    let problem = Problem {
        alert: "HiveTest".into(),
        summary: format!("alerts from {} arrive", host.me.host),
        ..Problem::default()
    };
    let messages =
        Channel::all(&settings).map(|c| (c.name(), send(host, c, &problem, Status::Test)));
    let ping = |url: &String| {
        (
            "heartbeat",
            delivery::heartbeat(host, url).context("heartbeat"),
        )
    };
    let mut errors = Vec::new();
    for (name, outcome) in messages.chain(settings.heartbeat.iter().map(ping)) {
        match outcome {
            Ok(()) => log(format_args!("{}: {name}: sent", host.me.host)),
            Err(error) => errors.push(error.to_string()),
        }
    }
    if !errors.is_empty() {
        fail!("{}", errors.join("; "));
    }
    files::remove(&host.path(FAILURE))
}

struct Watcher<'a> {
    host: &'a Host,
    /// The hosts that may send, in the same order everywhere.
    candidates: Vec<&'a Peer>,
    ledger: Ledger,
    /// Since when each message has been due, by channel, problem and whether it fires.
    due: BTreeMap<(&'static str, String, bool), Instant>,
    /// Why the last delivery through a channel failed.
    failed: BTreeMap<&'static str, String>,
    /// Whether no other candidate responded.
    is_alone: bool,
    /// Since when the stage has had a problem.
    unwell: Option<Instant>,
}

/// Runs forever.
pub(crate) fn watch(host: &Host) -> Result {
    let mut watcher = Watcher {
        host,
        candidates: host.peers.iter().filter(|peer| may_control(peer)).collect(),
        ledger: Shared::load(&host.root).ledger,
        due: BTreeMap::new(),
        failed: BTreeMap::new(),
        is_alone: false,
        unwell: None,
    };
    let mut queried = Instant::now();
    loop {
        let Some(settings) = Deployed::load(&host.root).settings else {
            if queried.elapsed() > IDLE_QUERY {
                queried = Instant::now();
                watcher.synchronize();
            }
            thread::sleep(Duration::from_secs(2));
            continue;
        };
        let delay = settings.delay_seconds.unwrap_or(DEFAULT_DELAY_SECONDS);
        if watcher.synchronize() {
            watcher.round(Duration::from_secs(delay.into()));
        } else {
            (watcher.due, watcher.unwell) = (BTreeMap::new(), None);
        }
        let interval = (delay / 4).clamp(1, MAX_INTERVAL_SECONDS);
        thread::sleep(Duration::from_secs(interval.into()));
    }
}

impl Watcher<'_> {
    fn save(&self) {
        let save = |path| {
            let json = serde_json::to_vec(&self.ledger)?;
            files::write(&self.host.path(path), 0o600, &json)
        };
        for path in LEDGERS {
            save(path).unwrap_or_else(log);
        }
    }

    /// Adopts what the other candidates know, and returns whether this host is the sender.
    fn synchronize(&mut self) -> bool {
        let (host, before) = (self.host, self.ledger.clone());
        let query = |peer: &Peer| match *peer == host.me {
            true => Some(Shared::load(&host.root)),
            false => operations::alerts(host, peer).ok(),
        };
        let responses: Vec<Option<Shared>> = thread::scope(|scope| {
            let spawn = |peer| scope.spawn(move || query(peer));
            let threads: Vec<_> = self.candidates.iter().copied().map(spawn).collect();
            threads.into_iter().map(|t| t.join().ok()?).collect()
        });
        self.is_alone = responses.len() > 1 && responses.iter().flatten().count() == 1;
        let is_ready = |shared: &Shared| shared.deployed.settings.is_some();
        let ready: Vec<bool> = responses
            .iter()
            .map(|r| r.as_ref().is_some_and(is_ready))
            .collect();
        for Shared { deployed, ledger } in responses.into_iter().flatten() {
            self.ledger.merge(ledger, Timestamp::now().as_second());
            if deployed.revision > Deployed::load(&host.root).revision {
                deployed.save(host).unwrap_or_else(log);
            }
        }
        if self.ledger != before {
            self.save();
        }
        let mut order = (0..ready.len()).map(|offset| (self.ledger.first + offset) % ready.len());
        let sender = order.find(|&position| ready[position]);
        sender.is_some_and(|position| *self.candidates[position] == host.me)
    }

    fn round(&mut self, delay: Duration) {
        let host = self.host;
        let Some(settings) = Deployed::load(&host.root).settings else {
            return;
        };
        // A host that was cut off must observe the stage after it is reconnected, or it would report the others as down.
        for channel in Channel::all(&settings) {
            let name = channel.name();
            if !self.is_alone && !self.failed.contains_key(name) {
                continue;
            }
            if channel.is_reachable(host) {
                self.failed.remove(name);
            } else {
                self.failed
                    .insert(name, format!("{name}: the server is unreachable"));
            }
        }
        let stage = Stage::gather(host);
        let samples = metrics::samples(&stage, Timestamp::now());
        let (problems, series) = (rules::evaluate(&samples), samples.series());
        let is_complete = stage.is_complete() && stage.services().is_some();
        let is_visible = |problem: &Problem| is_complete || problem.series.is_subset(&series);
        let mut earlier = std::mem::take(&mut self.due);
        let (mut outcomes, mut is_quiet) = (Vec::new(), true);
        for channel in Channel::all(&settings) {
            let name = channel.name();
            for (key, problem, firing) in self.ledger.changes(name, &problems, is_visible) {
                let id = (name, key.clone(), firing);
                let since = earlier.remove(&id).unwrap_or_else(Instant::now);
                self.due.insert(id, since);
                if since.elapsed() < delay {
                    continue;
                }
                if let Some(error) = self.failed.get(name) {
                    outcomes.push(Err(crate::Error::Failed(error.clone())));
                    continue;
                }
                // Gathering takes time, in which another host may have become the sender.
                if !self.synchronize() {
                    continue;
                }
                if self.ledger.firing(name).any(|(sent, _)| *sent == key) == firing {
                    continue;
                }
                let status = if firing {
                    Status::Firing
                } else {
                    Status::Resolved
                };
                let outcome = send(host, channel, &problem, status);
                if let Err(error) = &outcome {
                    self.failed.insert(name, error.to_string());
                } else {
                    let now = Timestamp::now().as_second();
                    self.ledger.record(name, key, problem, firing, now);
                    self.save();
                }
                outcomes.push(outcome);
            }
            is_quiet &=
                !self.failed.contains_key(name) && self.ledger.firing(name).next().is_none();
        }
        self.unwell = (!problems.is_empty()).then(|| self.unwell.unwrap_or_else(Instant::now));
        if is_quiet && self.unwell.is_none_or(|since| since.elapsed() < delay) {
            let ping = |url: &String| delivery::heartbeat(host, url).context("heartbeat");
            outcomes.extend(settings.heartbeat.iter().map(ping));
        }
        let was_tried = !outcomes.is_empty();
        match outcomes.into_iter().find_map(Result::err) {
            Some(error) => self.hand_over(&error.to_string()),
            None if was_tried => files::remove(&host.path(FAILURE)).unwrap_or_else(log),
            None => {}
        }
    }

    /// Lets the next host try, unless that would keep restarting the delay of a message that is not due yet.
    fn hand_over(&mut self, error: &str) {
        log(format_args!("an alert could not be sent: {error}"));
        files::write(&self.host.path(FAILURE), 0o644, error.as_bytes()).unwrap_or_else(log);
        if error.starts_with("heartbeat") && !self.due.is_empty() {
            return;
        }
        let count = self.candidates.len();
        let is_me = |first: &usize| *self.candidates[first % count] == self.host.me;
        let mine = (self.ledger.first..self.ledger.first + count).find(is_me);
        self.ledger.first = mine.unwrap_or(self.ledger.first) + 1;
        self.save();
    }
}
