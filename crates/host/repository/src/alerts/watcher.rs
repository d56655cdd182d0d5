//! The loop that elects the sender and reports changes.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::{Duration, Instant};

use hive_inventory::seed::Peer;
use jiff::Timestamp;

use super::delivery::{self, Channel, MAIL, Undelivered};
use super::ledger::{Ledger, Repeat};
use super::message::{Status, is_group_due};
use super::rules::{self, Problem};
use super::{Deployed, FAILURE, LEDGERS, Settings, Shared, send, set_refused};
use crate::agent::{may_control, operations};
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;
use crate::{files, metrics};

const DEFAULT_DELAY_SECONDS: u32 = 120;
const MAX_INTERVAL_SECONDS: u32 = 30;
/// Healthchecks.io accepts five requests a minute.
const MIN_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(20);
/// A host without settings checks this often whether it has missed any.
const IDLE_QUERY: Duration = Duration::from_secs(600);

/// The changes that one message reports.
struct Batch<'a> {
    channel: Channel<'a>,
    firing: bool,
    /// By their keys in the ledger.
    problems: Vec<(String, Problem)>,
}

struct Watcher<'a> {
    host: &'a Host,
    /// The hosts that may send, in the same order everywhere.
    candidates: Vec<&'a Peer>,
    ledger: Ledger,
    /// Since when each message has been due, by channel, problem and whether it fires.
    due: BTreeMap<(String, String, bool), Instant>,
    /// Why the last delivery to a server failed.
    failed: BTreeMap<&'static str, String>,
    /// Whether no other candidate responded.
    is_alone: bool,
    /// Since when the stage has had a problem other than advice.
    unwell: Option<Instant>,
    last_heartbeat: Option<Instant>,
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
        last_heartbeat: None,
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
        let mut servers = BTreeSet::new();
        for channel in Channel::all(&settings) {
            let name = channel.name();
            if !servers.insert(name) || !self.is_alone && !self.failed.contains_key(name) {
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
        self.share_mail(&settings);
        let batches = self.batches(&settings, &problems, is_visible, delay);
        let mut outcomes = self.deliver(&settings, batches);
        let is_quiet = Channel::all(&settings).all(|channel| {
            !self.failed.contains_key(channel.name())
                && self
                    .ledger
                    .firing(&channel.key())
                    .all(|(_, problem)| problem.is_advice())
        });
        let is_unwell = !problems.values().all(Problem::is_advice);
        self.unwell = is_unwell.then(|| self.unwell.unwrap_or_else(Instant::now));
        if let Some(url) = &settings.heartbeat
            && is_quiet
            && self.unwell.is_none_or(|since| since.elapsed() < delay)
            && (self.last_heartbeat).is_none_or(|time| time.elapsed() >= MIN_HEARTBEAT_INTERVAL)
        {
            self.last_heartbeat = Some(Instant::now());
            outcomes.push(
                delivery::heartbeat(host, url)
                    .map(drop)
                    .context("heartbeat"),
            );
        }
        let was_tried = !outcomes.is_empty();
        match outcomes.into_iter().find_map(Result::err) {
            Some(error) => self.hand_over(&error.to_string()),
            None if was_tried => files::remove(&host.path(FAILURE)).unwrap_or_else(log),
            None => {}
        }
    }

    /// The messages that are due.
    fn batches<'a>(
        &mut self,
        settings: &'a Settings,
        problems: &BTreeMap<String, Problem>,
        is_visible: impl Fn(&Problem) -> bool,
        delay: Duration,
    ) -> Vec<Batch<'a>> {
        let (mut earlier, now) = (std::mem::take(&mut self.due), Instant::now());
        let mut batches = Vec::new();
        for channel in Channel::all(settings) {
            let changes =
                self.ledger
                    .changes(&channel.key(), problems, &is_visible, repeat(settings));
            for firing in [true, false] {
                let (mut ages, mut due) = (Vec::new(), Vec::new());
                for (key, problem, _) in changes.iter().filter(|change| change.2 == firing) {
                    let id = (channel.key(), key.clone(), firing);
                    let since = earlier.remove(&id).unwrap_or(now);
                    self.due.insert(id, since);
                    ages.push(now - since);
                    if now - since >= delay {
                        due.push((key.clone(), problem.clone()));
                    }
                }
                let size = match channel.combines() {
                    false => 1,
                    true if is_group_due(&ages, delay) => usize::MAX,
                    true => continue,
                };
                batches.extend(due.chunks(size).map(|problems| Batch {
                    channel,
                    firing,
                    problems: problems.to_vec(),
                }));
            }
        }
        batches
    }

    /// Sends the messages, and returns an outcome for each attempt.
    fn deliver(&mut self, settings: &Settings, batches: Vec<Batch<'_>>) -> Vec<Result> {
        let (mut outcomes, mut refused) = (Vec::new(), Vec::new());
        for mut batch in batches {
            let (channel, name) = (batch.channel, batch.channel.name());
            if let Some(error) = self.failed.get(name) {
                outcomes.push(Err(crate::Error::Failed(error.clone())));
                continue;
            }
            // Gathering takes time, in which another host may have become the sender.
            if !self.synchronize() {
                continue;
            }
            self.share_mail(settings);
            let is_sent = |key: &str| {
                self.ledger
                    .is_current(&channel.key(), key, batch.firing, repeat(settings))
            };
            batch.problems.retain(|(key, _)| !is_sent(key));
            if batch.problems.is_empty() {
                continue;
            }
            let status = match batch.firing {
                true => Status::Firing,
                false => Status::Resolved,
            };
            let problems = batch.problems.iter().map(|(_, problem)| problem);
            match send(self.host, channel, problems.collect(), status) {
                Ok(()) => {
                    set_refused(self.host, channel, None);
                    self.record(settings, batch);
                    outcomes.push(Ok(()));
                }
                Err(error @ Undelivered::Recipient(_, 500..)) => {
                    refused.push((batch, format!("{name}: {error}")));
                }
                Err(error) => {
                    if matches!(error, Undelivered::Server(_)) {
                        self.failed.insert(name, format!("{name}: {error}"));
                    }
                    outcomes.push(Err(error).context(name));
                }
            }
        }
        for (batch, error) in refused {
            outcomes.push(self.give_up(settings, batch, error));
        }
        outcomes
    }

    /// Stops retrying a recipient that is refused permanently. If all are, the server may be refusing only this host.
    fn give_up(&mut self, settings: &Settings, batch: Batch<'_>, error: String) -> Result {
        let is_informed = |channel: &String| {
            let mut keys = batch.problems.iter().map(|(key, _)| key);
            keys.all(|key| {
                self.ledger
                    .is_current(channel, key, batch.firing, repeat(settings))
            })
        };
        if !recipients(settings).iter().any(is_informed) {
            fail!("{error}");
        }
        log(format_args!("an alert could not be sent: {error}"));
        set_refused(self.host, batch.channel, Some(error));
        self.record(settings, batch);
        Ok(())
    }

    fn record(&mut self, settings: &Settings, batch: Batch<'_>) {
        let (channel, now) = (batch.channel.key(), Timestamp::now().as_second());
        for (key, problem) in batch.problems {
            self.ledger
                .record(&channel, key, problem, batch.firing, now);
        }
        self.share_mail(settings);
        self.save();
    }

    fn share_mail(&mut self, settings: &Settings) {
        let now = Timestamp::now().as_second();
        self.ledger.share(MAIL, &recipients(settings), now);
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

fn repeat(settings: &Settings) -> Repeat {
    Repeat {
        now: Timestamp::now().as_second(),
        seconds: settings.repeat_seconds(),
    }
}

/// The ledger's keys of the mail channels.
fn recipients(settings: &Settings) -> Vec<String> {
    let mail = Channel::all(settings).filter(|channel| channel.name() == MAIL);
    mail.map(Channel::key).collect()
}
