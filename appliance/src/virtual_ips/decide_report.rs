//! The parts of a decision that are only reported.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use hive_inventory::follow::{AddressReport, AddressState, RouterReport};

use super::{Follower, Observation};
use crate::calendar::rfc3339;
use crate::virtual_ips::address::{Moment, Vip};
use crate::virtual_ips::ownership::Claim;
use crate::virtual_ips::quorum::PROOF_AGE;
use crate::virtual_ips::view::SwarmView;

impl Follower {
    pub(super) fn addresses(
        &self,
        now: Duration,
        claims: &BTreeMap<IpAddr, Claim<'_>>,
        view: &SwarmView,
        me: &str,
    ) -> Vec<AddressReport> {
        let all: BTreeSet<IpAddr> = claims.keys().chain(self.vips.keys()).copied().collect();
        let report = |ip: IpAddr| {
            let (claim, vip) = (claims.get(&ip), self.vips.get(&ip));
            let held = vip.and_then(Vip::held);
            let owner = claim.and_then(|claim| match claim.task {
                _ if !claim.service.single => self.leases.owner(now, claim, view, me),
                Some(task) => Some(view.host(task.node.as_deref()?)),
                None => held.map(|_| view.host(me)),
            });
            let state = match vip {
                _ if held.is_some() => AddressState::Held,
                Some(vip) if vip.claiming() => AddressState::Claiming,
                _ if owner == Some(view.host(me)) => AddressState::Waiting,
                _ => AddressState::Elsewhere,
            };
            AddressReport {
                address: ip,
                service: claim.map(|c| c.service.name.clone()).unwrap_or_default(),
                state,
                owner,
                interface: held.map(|held| held.place.interface.clone()),
                since: held.map(|held| rfc3339(held.since)),
                router: held.and_then(|held| {
                    Some(RouterReport {
                        address: held.router.address?,
                        answered: held.router.answered.map(rfc3339),
                        failures: held.router.failures,
                    })
                }),
            }
        };
        all.into_iter().map(report).collect()
    }
}

/// Which part of the proof is missing.
pub(super) fn fence_reason(
    at: Moment,
    observed: &Observation,
    view: &SwarmView,
    me: &str,
) -> String {
    let fresh = |asked: Duration| at.now < asked + PROOF_AGE;
    let within = PROOF_AGE.as_secs();
    let cause = if observed.engine.is_none() {
        format!(
            "Docker has not listed its containers for {within} s; see `systemctl status docker`"
        )
    } else if !observed.swarm.as_ref().is_some_and(|s| fresh(s.asked)) {
        format!("the swarm has not responded for {within} s; see `hived status`")
    } else {
        let managers = view.nodes.iter().filter(|node| node.manager);
        let unreachable: Vec<&str> = managers
            .filter(|node| {
                node.id != me
                    && !observed
                        .heard
                        .get(&node.id)
                        .is_some_and(|word| fresh(word.asked))
            })
            .map(|node| node.host.as_str())
            .collect();
        format!(
            "no majority of the managers responds; unreachable: {}",
            unreachable.join(", ")
        )
    };
    format!("this host cannot confirm swarm quorum and holds no virtual IP: {cause}")
}
