//! The rollout as a pure function of its goal and an observation.
//!
//! Progress is kept only in the swarm and on the hosts. Every action names the state that it was
//! decided on and has no effect once that is gone, so runs may be interrupted, repeated or concurrent.

mod harm;
mod safety;

use std::collections::{BTreeMap, BTreeSet};

pub use harm::rollback_images;
pub use safety::{downtime, obstacle};

use crate::protocol::{HostState, NextImage};
use crate::swarm::{Availability, Change, Lock, Swarm};

/// The stage at one moment. The swarm must be queried before the hosts.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    /// `None` if no manager has quorum.
    pub swarm: Option<Swarm>,
    /// All hosts by short name, or why one did not respond.
    pub hosts: BTreeMap<String, Result<HostState, String>>,
}

impl Observation {
    /// A host that responded.
    pub fn host(&self, name: &str) -> Option<&HostState> {
        self.hosts.get(name)?.as_ref().ok()
    }

    /// The lock.
    pub fn lock(&self) -> Option<&Lock> {
        self.swarm.as_ref()?.lock.as_ref().map(|(_, lock)| lock)
    }

    fn has_successor(&self, swarm: &Swarm, name: &str) -> bool {
        swarm.has_successor(name, |other| {
            self.host(other).is_none_or(|state| state.may_manage)
        })
    }
}

/// What one host is to do.
#[derive(Debug, Clone)]
pub struct Target {
    /// Its boot when the rollout began.
    pub boot_id: String,
    /// The image to run; `None` only reboots.
    pub image: Option<NextImage>,
}

impl Target {
    /// Whether the host has tried the image during this rollout and fallen back.
    fn has_failed(&self, state: &HostState) -> bool {
        let tried = state.failure.as_ref().zip(self.image.as_ref());
        state.boot_id != self.boot_id
            && tried.is_some_and(|(failure, image)| failure.image.version == image.version)
    }

    /// Whether the host has done it.
    pub fn is_reached(&self, state: &HostState) -> bool {
        match &self.image {
            Some(image) => image.version == state.image && state.is_accepted(),
            None => self.boot_id != state.boot_id,
        }
    }
}

/// What the operator asked for.
#[derive(Debug, Clone, Default)]
pub struct Goal {
    /// By short host name.
    pub targets: BTreeMap<String, Target>,
    /// The results of [`downtime`] that the operator has confirmed.
    pub confirmed: BTreeSet<String>,
    /// The running replicas to preserve, by service. Set by [`Self::watch`].
    pub replicas: BTreeMap<String, usize>,
    /// The images of an unfinished rollout that this one replaces. Set by [`Self::watch`].
    pub suspects: BTreeSet<String>,
}

/// The next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Change the swarm.
    Change(Change),
    /// Reboot the locked host, possibly into another image.
    Reboot(Lock, Option<NextImage>),
    /// Accept this version on this host. Released images cannot accept themselves.
    Accept(String, String),
    /// Wait for a host that is on its way down or up.
    Wait(String),
    /// No host can be spared at present.
    Blocked(String),
    /// A host fell back; no other may follow.
    Failed(String),
    /// All targets are reached.
    Done,
}

/// Decides the next step.
pub fn next(goal: &Goal, seen: &Observation) -> Step {
    let Some(swarm) = &seen.swarm else {
        return Step::Wait("no swarm manager with quorum is reachable".into());
    };
    if let Some((id, lock)) = &swarm.lock {
        return match seen.hosts.get(&lock.host) {
            None => Step::Blocked(format!(
                "{} holds the rollout lock but is not in the inventory",
                lock.host
            )),
            Some(Err(error)) => Step::Wait(format!("{} is unreachable: {error}", lock.host)),
            Some(Ok(state)) if state.is_restarting => {
                Step::Wait(format!("{} is restarting", lock.host))
            }
            Some(Ok(state)) => with_lock(goal, seen, swarm, lock, state)
                .or_else(|| restore_availability(swarm, lock).map(Step::Change))
                .unwrap_or_else(|| Step::Change(Change::Unlock(id.clone()))),
        };
    }
    let mut pending = Vec::new();
    for (name, target) in &goal.targets {
        let Some(state) = seen.host(name).filter(|state| !state.is_restarting) else {
            return Step::Blocked(format!("{name} is unreachable or restarting"));
        };
        if target.is_reached(state) {
            continue;
        }
        let wanted = target.image.as_ref().map(|image| &image.version);
        if let Some(failure) = state.failure.as_ref().filter(|_| target.has_failed(state)) {
            return Step::Failed(format!("{name}: {failure}"));
        }
        if Some(&state.image) == wanted {
            return Step::Accept(name.clone(), state.image.clone());
        }
        pending.push((name, state));
    }
    // An unhealthy host goes first: the others cannot be spared until it is repaired.
    let order = |name: &str| {
        let node = swarm.node(name);
        (
            !goal.repairs(seen, name),
            node.is_some_and(|node| node.is_leader),
            safety::is_up(seen, swarm, name),
            node.is_some_and(|node| node.is_manager),
        )
    };
    let Some((name, state)) = pending.into_iter().min_by_key(|(name, _)| order(name)) else {
        return Step::Done;
    };
    match objection(goal, seen, swarm, name) {
        Some(reason) => Step::Blocked(reason),
        None => Step::Change(Change::Lock(Lock {
            host: name.clone(),
            boot_id: state.boot_id.clone(),
            availability: swarm.node(name).map(|node| node.availability),
        })),
    }
}

fn objection(goal: &Goal, seen: &Observation, swarm: &Swarm, name: &str) -> Option<String> {
    safety::obstacle_to(seen, swarm, name, goal.repairs(seen, name)).or_else(|| {
        downtime(seen, swarm, name)
            .into_iter()
            .find(|what| !goal.confirmed.contains(what))
    })
}

/// The next step for the locked host, or `None` once it can be released.
fn with_lock(
    goal: &Goal,
    seen: &Observation,
    swarm: &Swarm,
    lock: &Lock,
    state: &HostState,
) -> Option<Step> {
    let name = &lock.host;
    let needs_repair = goal.repairs(seen, name);
    if state.boot_id == lock.boot_id {
        // A rollout that stopped before this host's reboot yields to the repair of an earlier host.
        let yields = !needs_repair && goal.hosts_to_repair(seen).next().is_some();
        return (!yields).then(|| take_down(goal, seen, swarm, lock, state));
    }
    if !state.is_accepted() {
        return Some(Step::Accept(name.clone(), state.image.clone()));
    }
    let target = goal.targets.get(name);
    if needs_repair && !target.is_some_and(|target| target.has_failed(state)) {
        // It may never recover on this image, so it restarts again under the same lock.
        let lock = Lock {
            boot_id: state.boot_id.clone(),
            ..lock.clone()
        };
        return Some(take_down(goal, seen, swarm, &lock, state));
    }
    if let Some(reason) = safety::recovering(seen, swarm, name).filter(|_| !needs_repair) {
        return Some(Step::Wait(reason));
    }
    restore_availability(swarm, lock)
        .map(Step::Change)
        .or_else(|| {
            let missing = goal.missing_replicas(seen, false)?;
            Some(Step::Blocked(format!("{missing} since {name} restarted")))
        })
}

fn take_down(
    goal: &Goal,
    seen: &Observation,
    swarm: &Swarm,
    lock: &Lock,
    state: &HostState,
) -> Step {
    let name = &lock.host;
    if let Some(reason) = objection(goal, seen, swarm, name) {
        // Another host may have failed since the drain, and this one may be the last that can run a service.
        // A change of roles is no reason, because the drain itself causes one.
        let mut services = swarm.services.iter().flat_map(BTreeMap::values);
        let is_needed = services.any(|service| service.unplaceable > 0);
        return restore_availability(swarm, lock)
            .filter(|_| is_needed && !swarm.roles_are_changing())
            .map_or(Step::Blocked(reason), Step::Change);
    }
    let has_successor = seen.has_successor(swarm, name);
    if let Some(node) = swarm
        .node(name)
        .filter(|_| has_successor || swarm.alternatives(name).next().is_some())
    {
        if node.availability != Availability::DRAIN {
            if let Some(missing) = goal.missing_replicas(seen, true) {
                return Step::Blocked(format!("{missing}, so {name} is not drained"));
            }
            return Step::Change(Change::Availability(node.clone(), Availability::DRAIN));
        }
        // A broken node never reports its tasks as stopped. One that has just reconnected will.
        let is_ready = state.status.as_ref().is_some_and(|status| status.ready);
        if node.running_tasks > 0 && (node.is_up || is_ready) {
            return Step::Wait(format!("{name} still runs {} task(s)", node.running_tasks));
        }
        if has_successor {
            return Step::Wait(format!("{name} is handing over its manager role"));
        }
    }
    if let Some(missing) = goal.missing_replicas(seen, true) {
        return Step::Blocked(format!("{missing}, so {name} is not restarted"));
    }
    let image = goal
        .targets
        .get(name)
        .and_then(|target| target.image.clone());
    Step::Reboot(
        lock.clone(),
        image.filter(|image| image.version != state.image),
    )
}

/// Undoes the drain of the locked host, if there was one.
pub fn restore_availability(swarm: &Swarm, lock: &Lock) -> Option<Change> {
    let node = swarm
        .node(&lock.host)
        .filter(|node| node.availability == Availability::DRAIN)?;
    let before = lock
        .availability
        .filter(|before| *before != Availability::DRAIN)?;
    Some(Change::Availability(node.clone(), before))
}
