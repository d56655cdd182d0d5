//! Which container on this host an address is for. No I/O.

use std::time::Duration;

use super::observation::{Container, Observation};
use super::ownership::Claim;
use super::quorum::PROOF_AGE;
use super::view::{Service, Stage, SwarmView, Task};

/// The container that this host may request the lease for.
///
/// That is a task that Swarm wants here. A task that it no longer wants counts too while its container runs and no other
/// host has a running one: Swarm gives up on a node whose Docker hangs, although its containers keep working.
pub(super) fn leased<'a>(
    now: Duration,
    claim: &Claim<'_>,
    observed: &'a Observation,
) -> Option<&'a Container> {
    let (view, me) = (&observed.swarm.as_ref()?.view, observed.me.as_deref()?);
    let tasks = claim.service.tasks.iter();
    let local = tasks.filter(|task| is_on(task, me) && container(task, observed).is_some());
    let standby = || {
        view.node(me)
            .filter(|node| !node.down && view.nodes.len() > 1)?;
        let wanted = local.clone().filter(|task| task.wanted);
        wanted.min_by_key(|task| (&task.created, &task.id))
    };
    let last_resort = || {
        let newest = local.clone().max_by_key(|task| (&task.created, &task.id));
        newest.filter(|_| claim.task.is_none())
    };
    let task = followed_task(claim, observed)
        .or_else(standby)
        .or_else(last_resort)?;
    // This host's own view is outdated if its Docker is slow.
    let replies = (observed.heard.values()).filter(|reply| now < reply.asked + PROOF_AGE);
    let mut views = replies.filter_map(|reply| reply.last.as_ref());
    match views.any(|(_, view)| is_replaced(view, claim.service, task, me)) {
        true => None,
        false => container(task, observed),
    }
}

fn followed_task<'a>(claim: &Claim<'a>, observed: &Observation) -> Option<&'a Task> {
    let me = observed.me.as_deref()?;
    let followed = claim.task.filter(|task| is_on(task, me))?;
    // An update with `start-first` stops a task once its successor runs, and on the same host the address stays. The
    // swarm may report the successor before the engine does. Until then, the stopping task counts.
    let local = claim.service.tasks.iter().filter(|task| is_on(task, me));
    let (successors, stopping): (Vec<_>, Vec<_>) = local.partition(|task| task.wanted);
    let mut tasks = std::iter::once(followed).chain(successors).chain(stopping);
    tasks.find(|task| container(task, observed).is_some())
}

/// Whether `view` shows that Swarm has given up on `task`, and that only other hosts run the service. The view's age does
/// not matter, because a task never becomes wanted again.
fn is_replaced(view: &SwarmView, service: &Service, task: &Task, me: &str) -> bool {
    let mut services = view.services.iter();
    services
        .find(|other| other.id == service.id)
        .is_some_and(|service| {
            let runs_here =
                |task: &Task| task.wanted && task.stage == Stage::Running && is_on(task, me);
            let mut tasks = service.tasks.iter();
            tasks.any(|other| other.id == task.id && !other.wanted)
                && !service.tasks.iter().any(runs_here)
                && service.followed(view).is_some()
        })
}

fn is_on(task: &Task, node: &str) -> bool {
    task.node.as_deref() == Some(node)
}

fn container<'a>(task: &Task, observed: &'a Observation) -> Option<&'a Container> {
    observed.engine.as_ref()?.running.get(&task.id)
}
