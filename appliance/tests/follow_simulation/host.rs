//! A host: its kernel, its daemon, and how long everything takes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hive_appliance::virtual_ips::address::{Moment, Order, Outcome};
use hive_appliance::virtual_ips::decide::{
    Answer, Container, Containers, Follower, Kernel, Observation,
};
use hive_appliance::virtual_ips::leases::{Leases, Permit};
use hive_appliance::virtual_ips::marks::Relabel;
use hive_appliance::virtual_ips::quorum::PeerReply;
use hive_appliance::virtual_ips::view::SwarmView;
use hive_inventory::follow::FollowReport;
use hive_lease::{Candidate, Request, SHORT_TERM, Voter, Votes};
use hive_links::{Address, Interface};

pub fn ms(now: u64) -> Duration {
    Duration::from_millis(now)
}

pub fn moment(now: u64) -> Moment {
    Moment {
        now: ms(now),
        wall: 1_000_000 + now / 1000,
    }
}

/// An order that is being carried out.
pub struct Work {
    pub turn: u64,
    pub order: Order,
    pub done_at: u64,
    /// Whether somebody else was met meanwhile.
    pub met: bool,
}

/// What the swarm told a manager last, and when it knew of nothing newer.
pub type Last = Option<(Duration, Arc<SwarmView>)>;

/// What is under way for an address, and what comes after it.
pub type Line = (Option<Work>, Option<(u64, Order)>);

/// What the daemon's process has; gone with it.
pub struct Daemon {
    pub follower: Follower,
    pub seen: Observation,
    pub work: BTreeMap<IpAddr, Line>,
    pub relabels: Vec<(u64, Relabel)>,
    /// Answers under way: when they come, when they were asked for.
    pub views: Vec<(u64, u64, Option<SwarmView>)>,
    pub words: Vec<(u64, u64, usize, Last)>,
    /// When they come, and from which host.
    pub votes: Vec<(u64, usize, Request, Votes)>,
    pub ask_at: u64,
    pub relay_at: u64,
    pub wake: u64,
    pub engine_at: u64,
    pub kernel_at: u64,
}

pub struct Host {
    pub on: bool,
    pub group: usize,
    /// Addresses with our mark.
    pub addresses: Vec<IpAddr>,
    pub daemon: Option<Daemon>,
    /// When systemd or power bring it back.
    pub start_at: u64,
    pub on_at: u64,
    /// What the swarm told its hived last, and when that asks again.
    pub last: Last,
    pub renew_at: u64,
    /// What the daemon wrote down, in memory.
    pub report: Option<FollowReport>,
    pub candidate: Option<Candidate>,
    pub voter: Voter,
    /// The kernel removes an address when its last permit ends.
    pub permits: BTreeMap<IpAddr, Permit>,
    /// The daemon hangs until then.
    pub hung_until: u64,
    pub docker_paused_until: u64,
    pub listed: BTreeSet<String>,
    /// The view and the containers that the daemon has cached in `/run`.
    pub cache: Option<(Arc<SwarmView>, BTreeMap<String, Container>)>,
}

impl Host {
    pub fn new() -> Self {
        Self {
            on: true,
            group: 0,
            addresses: Vec::new(),
            daemon: None,
            start_at: 0,
            on_at: 0,
            last: None,
            renew_at: 0,
            report: None,
            candidate: None,
            voter: Voter::new(Duration::ZERO),
            permits: BTreeMap::new(),
            hung_until: 0,
            docker_paused_until: 0,
            listed: BTreeSet::new(),
            cache: None,
        }
    }

    pub fn start(&mut self, id: usize, now: u64) {
        let stored = self.candidate.clone();
        let candidate = stored.unwrap_or_else(|| Candidate::new(&format!("h{id}")));
        let leases = Leases::new(candidate, SHORT_TERM);
        let follower = Follower::new(leases, self.report.as_ref(), |_| Some(0));
        let mut seen = Observation {
            me: Some(format!("n{id}")),
            ..Observation::default()
        };
        let voters = follower.candidate().voters();
        if let Some((view, running)) = self
            .cache
            .clone()
            .filter(|(view, _)| view.managers() == voters)
        {
            let (asked, came) = (Duration::ZERO, Duration::ZERO);
            seen.swarm = Some(Answer { asked, came, view });
            seen.engine = Some(Containers { asked, running });
        }
        self.daemon = Some(Daemon {
            follower,
            seen,
            relay_at: now,
            work: BTreeMap::new(),
            relabels: Vec::new(),
            views: Vec::new(),
            words: Vec::new(),
            votes: Vec::new(),
            ask_at: now,
            wake: now,
            engine_at: now,
            kernel_at: now,
        });
    }

    /// Whether Docker had listed the task's container, and the swarm the task, at any time.
    pub fn has_listed(&self, task: &str) -> bool {
        self.listed.contains(task)
    }

    pub fn interfaces(&self) -> Vec<Interface> {
        let own = Address {
            ip: [10, 0, 0, 200].into(),
            prefix: 24,
            ours: false,
        };
        let ours = self.addresses.iter().map(|&ip| Address {
            ip,
            prefix: 32,
            ours: true,
        });
        vec![Interface {
            name: "eth0".into(),
            index: 2,
            mac: None,
            up: true,
            addresses: [own].into_iter().chain(ours).collect(),
        }]
    }

    /// The daemon looks at the kernel.
    pub fn look(&mut self, now: u64) {
        let interfaces = self.interfaces();
        if let Some(daemon) = &mut self.daemon {
            daemon.seen.kernel = Some(Kernel {
                asked: ms(now),
                interfaces,
            });
            daemon.kernel_at = now + 1000;
        }
    }
}

impl Daemon {
    /// What came in by now. Whether anything did.
    pub fn receive(&mut self, now: u64) -> bool {
        let mut news = false;
        self.views.retain_mut(|(at, asked, view)| {
            if *at > now {
                return true;
            }
            if let Some(view) = view.take() {
                self.seen.swarm = Some(Answer {
                    asked: ms(*asked),
                    came: ms(now),
                    view: Arc::new(view),
                });
                news = true;
            }
            false
        });
        self.words.retain(|(at, asked, from, last)| {
            if *at > now {
                return true;
            }
            let word = PeerReply {
                asked: ms(*asked),
                last: last.clone(),
            };
            self.seen.heard.insert(format!("n{from}"), word);
            news = true;
            false
        });
        for (_, from, request, votes) in self.votes.extract_if(.., |(at, ..)| *at <= now) {
            self.follower
                .voted(ms(now), &format!("h{from}"), &request, votes);
            news = true;
        }
        news
    }

    pub fn engine(&mut self, now: u64, running: Vec<String>) {
        let running = running.into_iter().map(|task| (task, Container::default()));
        self.seen.engine = Some(Containers {
            asked: ms(now),
            running: running.collect(),
        });
        self.engine_at = now + 2000;
    }

    pub fn outcome(&mut self, now: u64, ip: IpAddr, turn: u64, outcome: Outcome) {
        self.follower.outcome(moment(now), ip, turn, outcome);
    }
}
