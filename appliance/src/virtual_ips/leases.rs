//! Applies address leases ([`hive_lease`]) to the decision: which to ask for, and which addresses they permit. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use hive_lease::{Candidate, LONG_TERM, Request, Wish};

use super::address::{Vip, Wanted};
use super::ownership::Claim;
use super::view::{Stage, SwarmView};

/// Permission to use an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Permit {
    /// When the kernel must have removed it; `None` in a swarm of one node.
    pub until: Option<Duration>,
    /// Whether it comes from another host of the swarm, so that a short duplicate probe is enough.
    pub is_takeover: bool,
}

/// The leases' part of a decision.
#[derive(Debug, Default)]
pub struct LeaseDecision {
    /// To be sent to [`Candidate::voters`], once the candidate is stored.
    pub request: Option<Request>,
    /// The addresses that this host may use; `None`: it is not known yet.
    pub permits: Option<BTreeMap<IpAddr, Permit>>,
    /// Lines for the journal.
    pub log: Vec<String>,
}

/// What the rest of the decision has found.
pub(super) struct Situation<'a> {
    pub now: Duration,
    /// Docker's ID of this node.
    pub me: &'a str,
    pub view: &'a SwarmView,
    pub claims: &'a BTreeMap<IpAddr, Claim<'a>>,
    pub vips: &'a BTreeMap<IpAddr, Vip>,
    /// Addresses that the kernel may have, or is about to get.
    pub in_use: BTreeSet<IpAddr>,
    /// Addresses that followed a task on another host before.
    pub moved: BTreeSet<IpAddr>,
}

/// This host's leases.
#[derive(Debug, Clone)]
pub struct Leases {
    /// The protocol's state.
    pub candidate: Candidate,
    standby_term: Duration,
    held: BTreeSet<IpAddr>,
}

impl Leases {
    /// `standby_term` is the term for services with several tasks.
    pub fn new(candidate: Candidate, standby_term: Duration) -> Self {
        Self {
            candidate,
            standby_term,
            held: BTreeSet::new(),
        }
    }

    /// Advances the leases, and restricts `wanted` to what they permit.
    pub(super) fn apply(
        &mut self,
        situation: &Situation<'_>,
        wanted: &mut BTreeMap<IpAddr, Wanted>,
        complaints: &mut Vec<(String, String)>,
    ) -> LeaseDecision {
        let now = situation.now;
        let wishes = self.wishes(situation, wanted);
        let mut log = self.log_ended(now, &wishes);
        let request = self.candidate.update(now, &wishes);
        let mut permits = BTreeMap::new();
        wanted.retain(|ip, wanted| {
            let (Some(wish), Some(claim)) = (wishes.get(ip), situation.claims.get(ip)) else {
                return false;
            };
            let standing = self.candidate.standing(now, *ip);
            if standing.until.is_some() && self.held.insert(*ip) {
                let votes = self.candidate.describe(now, *ip);
                log.push(format!("<6>lease on {ip} acquired ({votes}) EVENT=lease VIP={ip}"));
            }
            let is_takeover = standing.had_other_holder || situation.moved.contains(ip);
            if situation.view.nodes.len() == 1 {
                let until = None;
                permits.insert(*ip, Permit { until, is_takeover });
                return true;
            }
            let mut complain = |text| complaints.push((claim.service.name.clone(), text));
            if !standing.unreachable.is_empty() {
                complain(format!(
                    "{ip}: no majority of the managers responds to lease requests; check `systemctl status hived` on {}",
                    standing.unreachable.join(", ")
                ));
            }
            if !claim.service.single && wanted.place.is_ok() && !wanted.link_up {
                let host = situation.view.host(situation.me);
                complain(format!("{ip}: its interface on {host} has no link; check `ip link` there"));
            }
            let until = standing.until;
            if until.is_some() {
                permits.insert(*ip, Permit { until, is_takeover });
                wanted.free_at = Duration::ZERO;
                return true;
            }
            // An address that has no interface is never added, and has to be tried for its error to be reported.
            wanted.free_at = if wanted.place.is_err() { Duration::ZERO } else { Duration::MAX };
            let has_failed = wanted.place.is_err() || situation.vips.get(ip).is_some_and(Vip::is_resting);
            !wish.is_in_use && (has_failed || standing.holder.is_none())
        });
        LeaseDecision {
            request,
            permits: Some(permits),
            log,
        }
    }

    fn wishes(
        &self,
        situation: &Situation<'_>,
        wanted: &BTreeMap<IpAddr, Wanted>,
    ) -> BTreeMap<IpAddr, Wish> {
        let me = Some(situation.me);
        let leftover = Wish {
            is_wanted: false,
            is_in_use: true,
            term: LONG_TERM,
        };
        let mut wishes: BTreeMap<_, _> =
            situation.in_use.iter().map(|ip| (*ip, leftover)).collect();
        for (ip, claim) in situation.claims {
            let mut tasks = claim.service.tasks.iter();
            let is_assigned = tasks.any(|task| task.wanted && task.node.as_deref() == me);
            if !is_assigned && !wanted.contains_key(ip) {
                continue;
            }
            let (is_single, is_in_use) = (claim.service.single, situation.in_use.contains(ip));
            // A host that cannot use the address leaves it to the others.
            let is_able = |wanted: &Wanted| {
                !situation.vips.get(ip).is_some_and(Vip::is_resting)
                    && (is_in_use || wanted.place.is_ok())
                    && (is_single || wanted.link_up)
            };
            let wish = Wish {
                is_wanted: wanted.get(ip).is_some_and(is_able),
                is_in_use,
                term: if is_single {
                    LONG_TERM
                } else {
                    self.standby_term
                },
            };
            wishes.insert(*ip, wish);
        }
        wishes
    }

    /// Runs before the update, which discards the votes of a lease that ends.
    fn log_ended(&mut self, now: Duration, wishes: &BTreeMap<IpAddr, Wish>) -> Vec<String> {
        let mut log = Vec::new();
        self.held.retain(|ip| {
            if !wishes.get(ip).is_some_and(|wish| wish.is_wanted) {
                log.push(format!("<6>lease on {ip} released EVENT=lease VIP={ip}"));
            } else if self.candidate.standing(now, *ip).until.is_none() {
                let votes = self.candidate.describe(now, *ip);
                log.push(format!(
                    "<4>lease on {ip} lost ({votes}) EVENT=lease VIP={ip}"
                ));
            } else {
                return true;
            }
            false
        });
        log
    }

    /// The host to report for a service with several tasks: the holder, or else this host if it could be.
    pub(super) fn owner(
        &self,
        now: Duration,
        claim: &Claim<'_>,
        view: &SwarmView,
        me: &str,
    ) -> Option<String> {
        let ip = claim.wish.address.ip;
        let mut tasks = claim.service.tasks.iter();
        let runs_here = tasks.any(|task| {
            task.wanted && task.stage == Stage::Running && task.node.as_deref() == Some(me)
        });
        let this_host = (runs_here || self.held.contains(&ip)).then(|| view.host(me));
        self.candidate.standing(now, ip).holder.or(this_host)
    }
}
