//! Which workload to kill when a resource is exhausted. No I/O.
//!
//! Batch work goes first, and containers within their own limit or reservation last. Among the others, the one that has
//! grown most is chosen. A leak keeps growing, while a healthy service reaches its size early and returns to it after a
//! restart.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Growth by less than this share of the limit is noise.
const NOISE: u64 = 50;
/// Two kills of one service within this time count as a restart loop.
const LOOP_WINDOW: Duration = Duration::from_secs(3600);
/// How long a service is remembered after its last container.
const SERVICE_RETENTION: Duration = Duration::from_secs(90 * 24 * 3600);
/// Containers with generated names would otherwise accumulate.
const MAX_SERVICES: usize = 2000;

/// A container, or a unit of batch work.
#[derive(Debug, Clone, Default)]
pub(super) struct Workload {
    /// Its service, or else its own name.
    pub owner: String,
    pub is_batch: bool,
    pub has_volume: bool,
    /// Its use of the resource.
    pub used: u64,
    /// Its own limit, if it has one.
    pub limit: Option<u64>,
    pub reservation: u64,
}

/// Why a workload was chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    Batch,
    Growth,
    /// It is within its limit or reservation, as is every other workload of any size.
    Overcommitted,
    /// The service that has grown most was killed twice, which did not help.
    Displaced,
}

/// In the order in which they are chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Batch,
    Unbounded,
    Limited,
    Reserved,
}

/// The history of one resource.
#[derive(Default)]
pub(super) struct Ranking {
    /// By ID.
    workloads: BTreeMap<String, History>,
    /// By [`Workload::owner`].
    services: BTreeMap<String, ServiceHistory>,
    /// The time of the last update.
    now: Option<Duration>,
    limit: u64,
}

struct History {
    workload: Workload,
    /// Its new peaks and their times. The first is what it had when it was first seen, or nothing if it had just started.
    peaks: Vec<(Duration, u64)>,
}

impl History {
    /// Its peak in the first half of its life.
    fn early_peak(&self, now: Duration) -> u64 {
        let midpoint = (self.peaks[0].0 + now) / 2;
        self.peaks[self.peaks.partition_point(|(time, _)| *time <= midpoint) - 1].1
    }
}

#[derive(Default)]
struct ServiceHistory {
    /// The highest early peak of its former containers.
    usual: u64,
    last_seen: Duration,
    /// The times of its last two kills.
    kills: VecDeque<Duration>,
    /// Whether another workload was killed in its place since its restart loop began.
    has_displaced: bool,
}

impl Ranking {
    /// Records the running workloads, by ID. `limit` is that of all of them together.
    pub fn update(&mut self, now: Duration, limit: u64, workloads: BTreeMap<String, Workload>) {
        let previous = self.now.replace(now);
        self.limit = limit;
        for (_, ended) in (self.workloads).extract_if(.., |id, _| !workloads.contains_key(id)) {
            let service = self
                .services
                .entry(ended.workload.owner.clone())
                .or_default();
            service.usual = service.usual.max(ended.early_peak(now));
            service.last_seen = now;
        }
        for (id, workload) in workloads {
            let used = workload.used;
            let history = self.workloads.entry(id).or_insert_with(|| History {
                workload: Workload::default(),
                peaks: vec![previous.map_or((now, used), |time| (time, 0))],
            });
            // Steps of 1/64 keep the list short.
            let peak = history.peaks[history.peaks.len() - 1].1;
            if used > peak + peak / 64 {
                history.peaks.push((now, used));
            }
            if let Some(service) = self.services.get_mut(&workload.owner) {
                service.last_seen = now;
            }
            history.workload = workload;
        }
        (self.services).retain(|_, service| now < service.last_seen + SERVICE_RETENTION);
        while self.services.len() > MAX_SERVICES {
            let oldest = self
                .services
                .iter()
                .min_by_key(|(_, service)| service.last_seen);
            let oldest = oldest.map(|(owner, _)| owner.clone()).unwrap_or_default();
            self.services.remove(&oldest);
        }
    }

    /// Chooses a workload and records its kill. With `only_batch`, services are spared.
    pub fn choose(&mut self, only_batch: bool) -> Option<(String, Reason)> {
        let now = self.now?;
        let ranked = self.ranked(now);
        let &(id, class, first) = ranked.first()?;
        let reason = match class {
            Class::Batch => return Some((id.clone(), Reason::Batch)),
            _ if only_batch => return None,
            Class::Unbounded => Reason::Growth,
            Class::Limited | Class::Reserved => Reason::Overcommitted,
        };
        let owner = first.workload.owner.clone();
        // Killing a database whose size is stable would turn one outage into two.
        let other = ranked.iter().find(|(_, other_class, other)| {
            *other_class == class
                && other.workload.owner != owner
                && (!other.workload.has_volume || self.growth(other, now) > 0)
        });
        let (id, other) = (id.clone(), other.map(|(id, ..)| (*id).clone()));
        let service = self.services.entry(owner).or_default();
        service.last_seen = now;
        service.kills.retain(|time| now < *time + LOOP_WINDOW);
        service.has_displaced &= !service.kills.is_empty();
        // Only once: a service that also fills the space that this frees has a leak.
        if let Some(other) = other.filter(|_| service.kills.len() == 2 && !service.has_displaced) {
            service.has_displaced = true;
            return Some((other, Reason::Displaced));
        }
        service.kills.push_front(now);
        service.kills.truncate(2);
        Some((id, reason))
    }

    /// The workloads that are large enough for a kill to help, the first choice first.
    fn ranked(&self, now: Duration) -> Vec<(&String, Class, &History)> {
        let largest = self
            .workloads
            .values()
            .map(|history| history.workload.used)
            .max();
        let least = (self.limit / 32)
            .min(largest.unwrap_or_default() / 4)
            .max(1);
        let mut ranked = Vec::new();
        for (id, history) in &self.workloads {
            let class = self.class(&history.workload);
            let least = if class == Class::Batch {
                least.div_ceil(4)
            } else {
                least
            };
            if history.workload.used >= least {
                ranked.push((id, class, history));
            }
        }
        ranked.sort_by_cached_key(|(_, class, history)| {
            let Workload {
                used, has_volume, ..
            } = history.workload;
            // A service with a volume is usually the only copy, and takes longer to start.
            let growth = self.growth(history, now) / if has_volume { 2 } else { 1 };
            (*class, std::cmp::Reverse((growth, !has_volume, used)))
        });
        ranked
    }

    fn class(&self, workload: &Workload) -> Class {
        match workload.limit {
            _ if workload.is_batch => Class::Batch,
            _ if workload.used <= workload.reservation => Class::Reserved,
            // A limit that the host could never grant bounds nothing.
            Some(limit) if limit < self.limit => Class::Limited,
            _ => Class::Unbounded,
        }
    }

    /// What it uses beyond its own early peak and its service's usual size, or 0 if that is noise.
    fn growth(&self, history: &History, now: Duration) -> u64 {
        let usual = self
            .services
            .get(&history.workload.owner)
            .map_or(0, |service| service.usual);
        let growth = (history.workload.used).saturating_sub(history.early_peak(now).max(usual));
        // On a large host, every container can be small beside the limit.
        let noise = (self.limit / NOISE).min(history.workload.used / 8);
        if growth > noise { growth } else { 0 }
    }
}
