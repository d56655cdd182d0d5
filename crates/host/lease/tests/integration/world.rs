//! Hosts, their clocks and the network. Times are milliseconds.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use fastrand::Rng;
use hive_lease::{Candidate, LONG_TERM, Request, SHORT_TERM, Voter, Votes, Wish};

const IP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 9));
const STEP: u64 = 20;
/// How long a host relies on Swarm's state.
const PROOF: u64 = 6000;

/// A deliberate mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    VoterForgets,
    HolderCountsFromResponse,
    NoKernelLifetime,
    ReleaseBeforeRemoval,
    ExcessiveDrift,
}

enum Message {
    Request(Request),
    Votes(Request, Votes),
}

struct Host {
    /// The clock's speed, in thousandths.
    rate: u64,
    booted: u64,
    group: u8,
    /// The candidate's and the voter's processes are stopped until then.
    stopped: [u64; 2],
    is_healthy: bool,
    term: Duration,
    candidate: Candidate,
    voter: Voter,
    wake: Duration,
    /// The managers as this host knows them, and when it learned that.
    managers: (BTreeSet<usize>, u64),
    /// The kernel has the address until then, on the host's clock.
    address: Option<Duration>,
    removal: Option<u64>,
}

impl Host {
    fn clock(&self, now: u64) -> Duration {
        Duration::from_micros(now.saturating_sub(self.booted) * self.rate)
    }
}

pub struct World {
    pub now: u64,
    pub acquisitions: u64,
    rng: Rng,
    defect: Option<Defect>,
    hosts: Vec<Host>,
    managers: BTreeSet<usize>,
    /// Arrival time, sender and recipient.
    network: Vec<(u64, usize, usize, Message)>,
    is_congested: bool,
}

fn name(host: usize) -> String {
    format!("h{host}")
}

impl World {
    /// Three managers and a worker.
    pub fn healthy(seed: u64) -> Self {
        Self::new(Rng::with_seed(seed), 4, 3)
    }

    pub fn random(seed: u64, defect: Option<Defect>) -> Self {
        let mut rng = Rng::with_seed(seed);
        let (hosts, managers) = [(3, 1), (3, 3), (3, 3), (4, 3), (5, 5)][rng.usize(..5)];
        let mut world = Self::new(rng, hosts, managers);
        world.defect = defect;
        let rng = &mut world.rng;
        let drift = match defect {
            Some(Defect::ExcessiveDrift) => 400,
            _ => 20,
        };
        for host in &mut world.hosts {
            host.rate = rng.u64(1000 - drift..=1000 + drift);
            host.term = [SHORT_TERM, SHORT_TERM, LONG_TERM][rng.usize(..3)];
        }
        world
    }

    fn new(rng: Rng, hosts: usize, managers: usize) -> Self {
        let host = |index| Host {
            rate: 1000,
            booted: 0,
            group: 0,
            stopped: [0; 2],
            is_healthy: true,
            term: SHORT_TERM,
            candidate: Candidate::new(&name(index)),
            voter: Voter::new(Duration::ZERO),
            wake: Duration::ZERO,
            managers: Default::default(),
            address: None,
            removal: None,
        };
        Self {
            now: 0,
            acquisitions: 0,
            rng,
            defect: None,
            hosts: (0..hosts).map(host).collect(),
            managers: (0..managers).collect(),
            network: Vec::new(),
            is_congested: false,
        }
    }

    pub fn isolate(&mut self, host: usize) {
        self.hosts[host].group = 1;
    }

    pub fn drain(&mut self, host: usize) {
        self.hosts[host].is_healthy = false;
        self.hosts[host].wake = Duration::ZERO;
    }

    pub fn heal(&mut self) {
        self.is_congested = false;
        for host in &mut self.hosts {
            (host.group, host.is_healthy) = (0, true);
        }
    }

    pub fn holder(&self) -> Option<usize> {
        self.hosts.iter().position(|host| host.address.is_some())
    }

    pub fn run(&mut self, length: u64, has_faults: bool) -> Result<(), String> {
        let end = self.now + length;
        while self.now < end {
            self.now += STEP;
            if has_faults && self.rng.u8(..100) == 0 {
                self.fault();
            }
            self.deliver();
            (0..self.hosts.len()).for_each(|host| self.step(host));
            if self.hosts.iter().filter_map(|host| host.address).count() > 1 {
                return Err(format!("two holders at {} ms", self.now));
            }
        }
        Ok(())
    }

    fn fault(&mut self) {
        let index = match self.holder() {
            Some(holder) if self.rng.bool() => holder,
            _ => self.rng.usize(..self.hosts.len()),
        };
        let (now, has_quorum) = (self.now, self.has_quorum(index));
        let (host, rng) = (&mut self.hosts[index], &mut self.rng);
        match rng.u8(..12) {
            0 | 1 => host.group = rng.u8(..3),
            2 | 3 => self.heal(),
            4 => self.is_congested = true,
            5 => self.drain(index),
            6 => host.stopped[rng.usize(..2)] = now + rng.u64(..8000),
            7 => host.stopped = [now + rng.u64(..8000); 2],
            // Both daemons restart from what they stored.
            8 => {
                host.candidate = serde_json::from_value(serde_json::json!(host.candidate)).unwrap();
                host.voter = serde_json::from_value(serde_json::json!(host.voter)).unwrap();
            }
            // The voter restarts without its state.
            9 if self.defect == Some(Defect::VoterForgets) => {
                host.voter = Voter::new(Duration::ZERO);
            }
            9 => host.voter = Voter::new(host.clock(now)),
            // A reboot.
            10 => {
                host.booted = now + rng.u64(500..12_000);
                host.stopped = [host.booted; 2];
                host.candidate = Candidate::new(&name(index));
                host.voter = Voter::new(Duration::ZERO);
                (host.address, host.removal, host.wake) = (None, None, Duration::ZERO);
                host.managers = Default::default();
                self.network
                    .retain(|(_, from, to, _)| *from != index && *to != index);
            }
            // Raft changes one member at a time.
            _ if has_quorum => {
                self.managers = &self.managers ^ &BTreeSet::from([index]);
                if self.managers.is_empty() {
                    self.managers.insert(index);
                }
            }
            _ => {}
        }
    }

    fn has_quorum(&self, host: usize) -> bool {
        let is_near = |manager: &&usize| self.hosts[**manager].group == self.hosts[host].group;
        2 * self.managers.iter().filter(is_near).count() > self.managers.len()
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        let delay = match self.is_congested && self.rng.u8(..3) == 0 {
            true => self.rng.u64(..2500),
            false => self.rng.u64(..30),
        };
        self.network.push((self.now + delay, from, to, message));
    }

    fn deliver(&mut self) {
        let now = self.now;
        for (at, from, to, message) in std::mem::take(&mut self.network) {
            let is_for_voter = matches!(message, Message::Request(_));
            if self.hosts[from].group != self.hosts[to].group || now < self.hosts[to].booted {
                continue;
            }
            let host = &mut self.hosts[to];
            if now < at.max(host.stopped[usize::from(is_for_voter)]) {
                self.network.push((at, from, to, message));
                continue;
            }
            let clock = host.clock(now);
            match message {
                Message::Request(request) => {
                    let votes = host.voter.vote(clock, &name(from), &request);
                    self.send(to, from, Message::Votes(request, votes));
                }
                Message::Votes(mut request, votes) => {
                    if self.defect == Some(Defect::HolderCountsFromResponse) {
                        request.sent = clock;
                    }
                    host.candidate.record(clock, &name(from), &request, votes);
                    host.wake = Duration::ZERO;
                }
            }
        }
    }

    fn step(&mut self, index: usize) {
        let now = self.now;
        let polls = now % 1000 == index as u64 * STEP;
        let reads_swarm = polls && self.has_quorum(index);
        let host = &mut self.hosts[index];
        let clock = host.clock(now);
        if self.defect != Some(Defect::NoKernelLifetime) {
            host.address = host.address.filter(|until| clock < *until);
        }
        if now < host.stopped[0] {
            return;
        }
        if reads_swarm {
            host.managers = (self.managers.clone(), now);
            let names = self.managers.iter().copied().map(name).collect();
            host.candidate.observe_managers(clock, names);
        }
        let is_wanted = host.is_healthy && now < host.managers.1 + PROOF;
        if host.removal.take_if(|at| *at <= now).is_some() {
            (host.address, host.wake) = (None, Duration::ZERO);
        }
        if !polls && clock < host.wake && now != host.managers.1 + PROOF {
            return;
        }
        let wish = Wish {
            is_wanted,
            is_in_use: host.address.is_some() && self.defect != Some(Defect::ReleaseBeforeRemoval),
            term: host.term,
        };
        let request = host.candidate.update(clock, &[(IP, wish)].into());
        host.wake = host.candidate.wake(clock).unwrap_or(Duration::MAX);
        let until = host.candidate.standing(clock, IP).until;
        if until.is_some() && host.removal.is_none() {
            self.acquisitions += u64::from(host.address.is_none());
            host.address = until;
        } else if host.address.is_some() {
            host.removal.get_or_insert(now + self.rng.u64(..200));
        }
        let voters = host.candidate.voters();
        for to in (0..self.hosts.len()).filter(|to| voters.contains(&name(*to))) {
            if let Some(request) = &request {
                self.send(index, to, Message::Request(request.clone()));
            }
        }
    }
}
