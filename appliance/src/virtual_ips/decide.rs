//! The decision: a function of the observation and of earlier decisions. It has no I/O and no clock, so the simulation
//! runs the same code as the daemon.

#[path = "decide_report.rs"]
mod report;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hive_inventory::follow::{Complaint, FOLLOW_VERSION, FollowReport, MarkReport};
use hive_lease::{Candidate, Request, Votes};
use hive_links::{Place, Port, choose};

use super::address::{Before, Moment, Order, Outcome, Seen, Vip, Wanted};
use super::leases::{LeaseDecision, Leases, Situation};
use super::marks::{Relabel, marks};
pub use super::observation::{Answer, Container, Containers, Kernel, Observation};
use super::ownership::{Claim, OwnerHistory, claims};
use super::quorum::{managers_known_until, proved_until};
use super::selection;
use super::view::SwarmView;
use super::wish::{Wishes, wishes};

/// A longer gap between two views of the swarm may hide a change of owner.
const GAP: Duration = Duration::from_secs(3);

/// The ports of a virtual IP that are forwarded to a container on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forwarding {
    /// The virtual IP.
    pub ip: IpAddr,
    /// Where it is.
    pub place: Place,
    /// The container's address on `docker_gwbridge`.
    pub container: IpAddr,
    /// Which ports; they are the same on both sides.
    pub ports: Vec<Port>,
    /// Whether what the container sends out through the interface leaves with the virtual IP.
    pub snat: bool,
}

/// The changes to make.
#[derive(Debug)]
pub struct Decision {
    /// Numbered orders by address. A newer one cancels its predecessor.
    pub orders: Vec<(IpAddr, u64, Order)>,
    /// Changes of node labels.
    pub relabels: Vec<Relabel>,
    /// All forwarding rules; `None` leaves them unchanged, because the state is not known yet.
    pub leads: Option<Vec<Forwarding>>,
    /// The status report.
    pub report: FollowReport,
    /// When the next decision is due.
    pub wake: Option<Duration>,
    /// Lease requests and permits.
    pub leases: LeaseDecision,
}

/// When this host's proofs expire; see [`super::quorum`].
struct Proof {
    /// The one that it needs to hold addresses.
    until: Duration,
    /// The one that it needs to change node labels.
    full_until: Duration,
}

/// The state that is kept between decisions.
#[derive(Debug, Clone)]
pub struct Follower {
    vips: BTreeMap<IpAddr, Vip>,
    owners: BTreeMap<IpAddr, OwnerHistory>,
    last_came: Duration,
    /// When the proof of an earlier daemon expires.
    kept_until: Duration,
    /// How an earlier daemon held addresses.
    held_before: BTreeMap<IpAddr, Before>,
    /// The nodes whose labels are being changed, with the time at which that ended. Earlier views do not show the change.
    relabelling: BTreeMap<String, Option<Duration>>,
    wanted: BTreeMap<IpAddr, Wanted>,
    leases: Leases,
}

impl Follower {
    /// Resumes from the last `report` of an earlier daemon of this boot, if there was one.
    pub fn new(
        leases: Leases,
        report: Option<&FollowReport>,
        wall_of: impl Fn(&str) -> Option<u64>,
    ) -> Self {
        let addresses = report.iter().flat_map(|report| &report.addresses);
        let held = addresses.filter_map(|address| {
            let answered = address.router.as_ref().and_then(|router| {
                let moment = wall_of(router.answered.as_deref()?)?;
                Some((router.address, moment))
            });
            let since = wall_of(address.since.as_deref()?)?;
            Some((address.address, Before { since, answered }))
        });
        let kept_until = report.and_then(|report| report.proved_until);
        Self {
            vips: BTreeMap::new(),
            owners: BTreeMap::new(),
            last_came: Duration::ZERO,
            kept_until: Duration::from_millis(kept_until.unwrap_or_default()),
            held_before: held.collect(),
            relabelling: BTreeMap::new(),
            wanted: BTreeMap::new(),
            leases,
        }
    }

    /// The state of the lease protocol.
    pub fn candidate(&self) -> &Candidate {
        &self.leases.candidate
    }

    /// Records a voter's response. A decision has to follow.
    pub fn voted(&mut self, now: Duration, voter: &str, request: &Request, votes: Votes) {
        self.leases.candidate.record(now, voter, request, votes);
    }

    /// Records the outcome of an order. A decision has to follow.
    pub fn outcome(&mut self, at: Moment, ip: IpAddr, turn: u64, outcome: Outcome) {
        let wanted = self.wanted.get(&ip);
        if let Some(vip) = self.vips.get_mut(&ip) {
            vip.outcome(at, turn, outcome, wanted);
        }
    }

    /// Records that a change of labels has succeeded or failed.
    pub fn relabelled(&mut self, at: Moment, node: &str) {
        self.relabelling.insert(node.to_owned(), Some(at.now));
    }

    /// Decides.
    pub fn decide(&mut self, at: Moment, observed: &Observation) -> Decision {
        let me = observed.me.as_deref().unwrap_or_default();
        let view =
            (observed.swarm.as_ref()).map_or_else(Arc::default, |answer| Arc::clone(&answer.view));
        let proof = self.proof(at.now, observed);
        let until = proof.until;
        let proven = at.now < until;
        // Until everything has been observed once, an earlier daemon's addresses stay as they are.
        let answered =
            observed.swarm.is_some() && observed.engine.is_some() && observed.kernel.is_some();
        let waits = proven && !answered;
        let asked: BTreeMap<String, Wishes> = view
            .services
            .iter()
            .map(|service| (service.id.clone(), wishes(&service.labels)))
            .collect();
        let (claims, mut complaints) = claims(&view, &asked);
        self.record_owners(observed, &claims, me);
        self.wanted = BTreeMap::new();
        if proven && !waits {
            self.wanted = claims
                .iter()
                .filter_map(|(ip, claim)| Some((*ip, self.wanted_here(at.now, claim, observed)?)))
                .collect();
        }
        let leases = match waits {
            true => LeaseDecision::default(),
            false => self.lease(at.now, observed, &view, &claims, &mut complaints),
        };
        let orders = if waits {
            Vec::new()
        } else {
            self.step(at, observed)
        };
        for service in &view.services {
            for text in asked.get(&service.id).iter().flat_map(|w| &w.complaints) {
                complaints.push((service.name.clone(), text.clone()));
            }
        }
        // An address that is being added may be an earlier daemon's, whose rules must stay.
        let settled = !waits && !self.vips.values().any(Vip::is_being_added);
        let leads = settled
            .then(|| self.forwardings(at.now, &claims, observed, &mut complaints))
            .flatten();
        let has_full_proof = at.now < proof.full_until;
        let (relabels, marks) =
            self.marks(&view, &asked, observed, me, has_full_proof, &mut complaints);
        for (ip, vip) in &self.vips {
            if let Some(error) = &vip.trouble {
                let service = claims.get(ip).map(|claim| claim.service.name.clone());
                complaints.push((service.unwrap_or_default(), format!("{ip}: {error}")));
            }
        }
        // The proof is not renewed while no service needs it.
        let is_unused =
            observed.swarm.is_some() && view.services.is_empty() && self.vips.is_empty();
        let fenced = !proven && observed.me.is_some() && !is_unused;
        let fenced = fenced.then(|| report::fence_reason(at, observed, &view, me));
        let mut report = FollowReport {
            version: FOLLOW_VERSION,
            fenced,
            proved_until: (until > Duration::ZERO)
                .then(|| u64::try_from(until.as_millis()).unwrap_or(u64::MAX)),
            addresses: self.addresses(at.now, &claims, &view, me),
            marks,
            complaints: complaints
                .into_iter()
                .map(|(service, text)| Complaint { service, text })
                .collect(),
        };
        report.complaints.sort();
        report.complaints.dedup();
        let waiting = self.owners.values().filter_map(OwnerHistory::free_at);
        let wakes = self.vips.values().filter_map(Vip::wake).chain(waiting);
        let wakes = wakes.chain(self.candidate().wake(at.now));
        let wakes = wakes
            .chain([until, proof.full_until])
            .filter(|wake| *wake > at.now);
        Decision {
            orders,
            relabels,
            leads,
            report,
            wake: wakes.min(),
            leases,
        }
    }

    fn proof(&self, now: Duration, observed: &Observation) -> Proof {
        let (mut full, mut for_leases) = (None, None);
        if let (Some(Answer { asked, view, .. }), Some(engine), Some(me)) =
            (&observed.swarm, &observed.engine, &observed.me)
        {
            full = proved_until(view, *asked, engine.asked, &observed.heard, me);
            for_leases = managers_known_until(now, view, *asked, &observed.heard, me);
        }
        let full_until = full.unwrap_or_default().max(self.kept_until);
        Proof {
            until: for_leases.unwrap_or_default().max(full_until),
            full_until,
        }
    }

    fn lease(
        &mut self,
        now: Duration,
        observed: &Observation,
        view: &SwarmView,
        claims: &BTreeMap<IpAddr, Claim<'_>>,
        complaints: &mut Vec<(String, String)>,
    ) -> LeaseDecision {
        let Some(kernel) = &observed.kernel else {
            return LeaseDecision::default();
        };
        let addresses = kernel.interfaces.iter().flat_map(|on| &on.addresses);
        let present = addresses.filter(|address| address.ours).map(|a| a.ip);
        let active = self
            .vips
            .iter()
            .filter(|(_, vip)| vip.is_in_use(kernel.asked));
        let moved = self
            .owners
            .iter()
            .filter(|(_, owners)| owners.was_elsewhere);
        let situation = Situation {
            now,
            me: observed.me.as_deref().unwrap_or_default(),
            view,
            claims,
            vips: &self.vips,
            in_use: present.chain(active.map(|(ip, _)| *ip)).collect(),
            moved: moved.map(|(ip, _)| *ip).collect(),
        };
        self.leases.apply(&situation, &mut self.wanted, complaints)
    }

    /// Records the owners in the newest view.
    fn record_owners(
        &mut self,
        observed: &Observation,
        claims: &BTreeMap<IpAddr, Claim<'_>>,
        me: &str,
    ) {
        let Some(answer) = &observed.swarm else {
            return;
        };
        // A cached view says nothing about the owners since.
        if answer.came.is_zero() || answer.came == self.last_came {
            return;
        }
        self.leases
            .candidate
            .observe_managers(answer.came, answer.view.managers());
        if answer.came > self.last_came + GAP {
            self.owners.clear();
        }
        self.last_came = answer.came;
        // An address that is no longer requested may still be held, so its history stays.
        for ip in claims.keys() {
            self.owners.entry(*ip).or_default();
        }
        for (ip, owners) in &mut self.owners {
            let task = claims.get(ip).and_then(|claim| claim.task);
            owners.note(answer.came, task.and_then(|task| task.node.as_deref()), me);
        }
    }

    fn wanted_here(
        &self,
        now: Duration,
        claim: &Claim<'_>,
        observed: &Observation,
    ) -> Option<Wanted> {
        selection::leased(now, claim, observed)?;
        let kernel = observed.kernel.as_ref()?;
        let ip = claim.wish.address.ip;
        let place = choose(&claim.wish.address, &kernel.interfaces);
        let here = kernel.interfaces.iter().find(|interface| {
            let ours = interface.addresses.iter().any(|a| a.ip == ip && a.ours);
            ours || place
                .as_ref()
                .is_ok_and(|place| place.index == interface.index)
        });
        Some(Wanted {
            link_up: here.is_some_and(|interface| interface.up),
            place: place.map_err(|e| e.to_string()),
            router: claim.wish.router,
            free_at: self
                .owners
                .get(&ip)
                .and_then(OwnerHistory::free_at)
                .unwrap_or(Duration::MAX),
        })
    }

    fn step(&mut self, at: Moment, observed: &Observation) -> Vec<(IpAddr, u64, Order)> {
        let mut present: BTreeMap<IpAddr, Place> = BTreeMap::new();
        for interface in observed.kernel.iter().flat_map(|kernel| &kernel.interfaces) {
            for address in interface.addresses.iter().filter(|address| address.ours) {
                present.insert(
                    address.ip,
                    Place {
                        index: interface.index,
                        interface: interface.name.clone(),
                        prefix: address.prefix,
                    },
                );
            }
        }
        for ip in self.wanted.keys().chain(present.keys()) {
            let held_before = self.held_before.remove(ip);
            self.vips
                .entry(*ip)
                .or_insert_with(|| Vip::held_before(held_before));
        }
        let listed = observed.kernel.as_ref().map(|kernel| kernel.asked);
        let mut orders = Vec::new();
        for (ip, vip) in &mut self.vips {
            // A listing that began before the last change ended may be outdated.
            let state = match (listed, present.get(ip)) {
                (Some(listed), _) if listed < vip.changed => Seen::Unknown,
                (None, _) => Seen::Unknown,
                (_, Some(place)) => Seen::Present(place.clone()),
                (_, None) => Seen::Absent,
            };
            let order = vip.step(at, self.wanted.get(ip), &state);
            orders.extend(order.map(|order| (*ip, vip.turn, order)));
        }
        let wanted = &self.wanted;
        self.vips
            .retain(|ip, vip| !vip.is_over() || wanted.contains_key(ip));
        orders
    }

    fn forwardings(
        &self,
        now: Duration,
        claims: &BTreeMap<IpAddr, Claim<'_>>,
        observed: &Observation,
        complaints: &mut Vec<(String, String)>,
    ) -> Option<Vec<Forwarding>> {
        let mut leads = Vec::new();
        for (ip, vip) in &self.vips {
            let (Some(held), Some(claim)) = (vip.held(), claims.get(ip)) else {
                continue;
            };
            if claim.wish.ports.is_none() && !claim.wish.snat {
                continue;
            }
            let Some(container) = selection::leased(now, claim, observed) else {
                continue;
            };
            let fits = |address: &&IpAddr| address.is_ipv6() == ip.is_ipv6();
            match container.addresses.as_ref()?.iter().find(fits) {
                Some(address) => leads.push(Forwarding {
                    ip: *ip,
                    place: held.place.clone(),
                    container: *address,
                    ports: claim
                        .wish
                        .ports
                        .iter()
                        .flat_map(|p| p.ports().to_vec())
                        .collect(),
                    snat: claim.wish.snat,
                }),
                None => complaints.push((
                    claim.service.name.clone(),
                    format!(
                        "{ip}: its container has no {} address on docker_gwbridge to forward \
                         ports to; attach the service to a swarm network",
                        if ip.is_ipv6() { "IPv6" } else { "IPv4" }
                    ),
                )),
            }
        }
        Some(leads)
    }

    fn marks(
        &mut self,
        view: &SwarmView,
        asked: &BTreeMap<String, Wishes>,
        observed: &Observation,
        me: &str,
        proven: bool,
        complaints: &mut Vec<(String, String)>,
    ) -> (Vec<Relabel>, Vec<MarkReport>) {
        let marks = marks(view, asked, &observed.groups);
        complaints.extend(marks.complaints);
        let is_leader = proven && view.node(me).is_some_and(|node| node.leader);
        let asked_at = observed.swarm.as_ref().map(|answer| answer.asked);
        self.relabelling
            .retain(|_, ended| ended.is_none() || *ended >= asked_at);
        let mut changes = marks.changes;
        changes.retain(|change| is_leader && !self.relabelling.contains_key(&change.node));
        let pending = changes.iter().map(|change| (change.node.clone(), None));
        self.relabelling.extend(pending);
        (changes, marks.report)
    }
}

#[cfg(test)]
#[path = "decide_tests.rs"]
mod tests;
