//! Chooses the hosts of new DRBD 8.4 replicas. The same input gives the same result.

use std::collections::BTreeMap;

use super::{Site, There};
use crate::sets::pair::{self, Candidate, Placement};

/// Remembers the choices of one plan, so that it spreads its sets and keeps each together.
pub(super) struct Placer<'a> {
    sets: &'a [Placement],
    site: &'a Site,
    there: &'a There,
    /// The bytes of all replicas, by host.
    loads: BTreeMap<String, u64>,
    /// The pairs chosen so far, by index into `sets`.
    pairs: BTreeMap<usize, Option<[String; 2]>>,
}

impl<'a> Placer<'a> {
    pub fn new(sets: &'a [Placement], site: &'a Site, there: &'a There) -> Self {
        let mut placer = Self {
            sets,
            site,
            there,
            loads: BTreeMap::new(),
            pairs: BTreeMap::new(),
        };
        for record in there.records.values() {
            for host in record.state.copies() {
                placer.add(host, record.state.size);
            }
        }
        placer
    }

    /// Counts a replica.
    pub fn add(&mut self, host: &str, bytes: u64) {
        let load = self.loads.entry(host.to_owned()).or_default();
        *load = load.saturating_add(bytes);
    }

    /// The hosts of a new volume among those that `fit`; none if there are no two.
    pub fn pair<'h>(&mut self, volume: &str, fit: impl Iterator<Item = &'h str>) -> Vec<String> {
        let fit: Vec<&str> = fit.collect();
        let of_set = self.pair_of_set(volume);
        let of_set = of_set.filter(|pair| pair.iter().all(|host| fit.contains(&host.as_str())));
        let pair = of_set.or_else(|| self.best(fit, None));
        pair.into_iter().flatten().collect()
    }

    /// The host among those that `fit` that joins `stays`, whose peer has left.
    pub fn second(&mut self, volume: &str, mut fit: Vec<&str>, stays: &str) -> Option<String> {
        fit.retain(|host| *host != stays);
        // A new host that is lost again must not keep the volume waiting while another one is there.
        let responds = |host: &&str| self.there.others.contains_key(*host);
        if fit.iter().any(responds) {
            fit.retain(responds);
        }
        let mut of_set = self.pair_of_set(volume).into_iter().flatten();
        of_set
            .find(|host| fit.contains(&host.as_str()))
            .or_else(|| {
                let pair = self.best(fit.into_iter().chain([stays]).collect(), Some(stays))?;
                pair.into_iter().find(|host| host != stays)
            })
    }

    fn pair_of_set(&mut self, volume: &str) -> Option<[String; 2]> {
        let index = (self.sets.iter()).position(|set| set.volumes.contains(volume))?;
        if !self.pairs.contains_key(&index) {
            let set = &self.sets[index];
            let hosts = (set.storage.iter()).filter(|host| self.site.hosts.contains_key(*host));
            let candidates = Vec::from_iter(hosts.map(|host| Candidate {
                is_eligible: set.eligible.contains(host),
                ..self.candidate(host)
            }));
            let records = self.there.records.values().filter(|record| {
                set.volumes.contains(record.identity.name.as_str())
                    && record.state.removal.is_none()
            });
            let pair = pair::best(&candidates, &Vec::from_iter(records), |_| true);
            let pair = pair.map(|pair| pair.map(str::to_owned));
            self.pairs.insert(index, pair);
        }
        self.pairs[&index].clone()
    }

    /// The best pair for a volume alone. It includes `with` if that is given.
    fn best(&self, mut hosts: Vec<&str>, with: Option<&str>) -> Option<[String; 2]> {
        hosts.sort_unstable();
        let candidates = Vec::from_iter(hosts.into_iter().map(|host| self.candidate(host)));
        let is_allowed = |pair: &[&str; 2]| with.is_none_or(|host| pair.contains(&host));
        Some(pair::best(&candidates, &[], is_allowed)?.map(str::to_owned))
    }

    fn candidate<'h>(&'h self, host: &'h str) -> Candidate<'h> {
        Candidate {
            host,
            is_eligible: true,
            zone: (self.site.hosts.get(host)).and_then(|hive| hive.zone.as_deref()),
            load: self.loads.get(host).copied().unwrap_or(0),
        }
    }
}
