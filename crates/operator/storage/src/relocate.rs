//! `hive volumes move`, and the replica changes of `hive build-volumes`. Both move whole placement sets.

use hive_volumes::inspection::Inspections;
use hive_volumes::plan::{self, Action};
use hive_volumes::sets::Set;
use hive_volumes::sets::moves::{self, Batch, Refusal, Step};
use hive_volumes::{Module, Record, relocation, replicas};

use crate::{Error, Goal, Observation, Operation, Plan};

/// Plans to move the replicas of a volume's set from `from` to `to`, or to the best host. After an earlier run it
/// only waits.
///
/// # Errors
/// A write could be lost, or no host can take the replicas.
pub fn plan(
    observation: &Observation,
    name: &str,
    from: &str,
    to: Option<&str>,
) -> Result<Plan, Error> {
    let (record, hosts) = (observation.pair(name)?, &observation.inspections);
    let (cluster, state) = (observation.cluster(), &record.state);
    let set = cluster.set_of(name);
    let has_left = state.hosts.contains_key(from) && state.part(from).is_none();
    let is_done = has_left && to.is_none_or(|to| state.part(to).is_some());
    let refused = |refusal| refused(observation, record, refusal);
    if !is_done {
        // The errors of the named volume are the most specific.
        let alone = relocation::plan(record, from, to, hosts, &cluster.policy);
        alone.map_err(|refusal| refused(Refusal::Volume(name.to_owned(), refusal)))?;
    }
    let batch = moves::evacuate(&cluster, &set, from, to, hosts).map_err(refused)?;
    let mut plan = of_batch(observation, &set, batch);
    if is_done {
        (plan.summary).insert(0, format!("volume {name} has already left {from}"));
        let goal = Goal::Redundant(record.identity.name.clone());
        if !plan.goals.contains(&goal) {
            plan.goals.insert(0, goal);
        }
    }
    Ok(plan)
}

fn refused(observation: &Observation, record: &Record, refusal: Refusal) -> Error {
    let Refusal::Volume(volume, refusal) = refusal else {
        return Error::refused(record, format!("it moves with its set, but {refusal}"));
    };
    let next = match &refusal {
        relocation::Refusal::InUse(host) => format!(
            "; stop its services, or drain the host with `hive ssh -t {} -- sudo docker node update --availability drain {host}`",
            observation.manager()
        ),
        relocation::Refusal::Record(
            replicas::Error::Unconfirmed | replicas::Error::StaleSurvivor(_),
        ) => "; see `hive doctor volumes`".to_owned(),
        _ => String::new(),
    };
    let cause = format!("{refusal}{next}");
    Error::Refused { volume, cause }
}

/// The old replicas are deleted only after all new ones have resynced.
fn of_batch(observation: &Observation, set: &Set, mut batch: Batch) -> Plan {
    let (mut plan, mut deletions) = (Plan::default(), Vec::new());
    for record in observation.pairs_of(set) {
        let name = &record.identity.name;
        let Some(planned) = batch.remove(name.as_str()) else {
            continue;
        };
        let from = planned.from.as_str();
        plan.summary.push(format!(
            "volume {name}: the replica on {from} moves to {}, which resyncs from {}",
            planned.to, planned.survivor
        ));
        let replica = (observation.inspections.get(from)).and_then(|i| i.replica(record, from));
        deletions.extend(replica.map(|_| Goal::set_aside(observation, record, from)));
        plan.goals.push(Goal::Redundant(name.clone()));
        let change = Box::new((record.clone(), planned.state));
        plan.operations.push(Operation::Change(change));
    }
    plan.goals.extend(deletions);
    plan
}

/// How sets get to their pairs of hosts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Convergence {
    /// All moves that are left.
    pub steps: Vec<Step>,
    /// What to do or wait for now, which concerns one set. Call [`converge`] again afterwards.
    pub plan: Plan,
    /// Why other moves cannot be made, a line for each set.
    pub blocked: Vec<String>,
}

/// Plans to bring each of `sets` together.
pub fn converge(observation: &Observation, sets: &[Set]) -> Convergence {
    let (cluster, mut all) = (observation.cluster(), Convergence::default());
    for set in sets {
        let convergence = moves::converge(&cluster, set, &observation.inspections);
        let convergence = convergence.unwrap_or_else(|refusal| moves::Convergence {
            waiting: Some(refusal),
            ..moves::Convergence::default()
        });
        let mut plan = of_batch(observation, set, convergence.batch);
        if plan.goals.is_empty() && !convergence.steps.is_empty() {
            // An interrupted run has left a resync.
            let resyncing = (observation.pairs_of(set)).filter(|record| {
                !observation.is_redundant(record) && observation.is_converging(record)
            });
            plan.goals
                .extend(resyncing.map(|record| Goal::Redundant(record.identity.name.clone())));
        }
        let waiting = convergence.waiting.filter(|_| plan.goals.is_empty());
        all.blocked
            .extend(waiting.map(|refusal| format!("{} cannot move now: {refusal}", set.names())));
        all.steps.extend(convergence.steps);
        if all.plan.goals.is_empty() {
            all.plan = plan;
        }
    }
    all
}

/// Whether a plan of `hive build-volumes` creates a DRBD 8.4 volume or changes its hosts.
pub fn places_replicas(plan: &plan::Plan) -> bool {
    plan.lines.iter().any(|line| match &line.action {
        Action::Create(new) => new.0.module == Module::Drbd84,
        Action::Change { record, state, .. } => {
            record.identity.module == Module::Drbd84 && record.state.hosts != state.hosts
        }
        Action::Unchanged | Action::BeingRemoved => false,
    })
}

/// Checks that each single replica that gets a peer is known to have every write. The new generation would hide that the
/// swarm has forgotten an earlier peer.
///
/// # Errors
/// Its host does not respond, or has not confirmed the record since `hive recover`.
pub fn check_first_peers(plan: &plan::Plan, hosts: &Inspections) -> Result<(), Error> {
    for line in &plan.lines {
        if let Action::Change { record, state, .. } = &line.action
            && replicas::require_pair(record).is_ok()
            && replicas::is_single(&record.state)
            && !replicas::is_single(state)
            && let Some(host) = record.state.copies().next()
        {
            let cause = match hosts.get(host) {
                Some(inspection) if inspection.epoch == record.state.lease.epoch => continue,
                Some(_) => format!(
                    "{}; see `hive doctor volumes`",
                    replicas::Error::Unconfirmed
                ),
                None => {
                    format!("{host} has its only replica, and does not respond; see `hive status`")
                }
            };
            return Err(Error::refused(
                record,
                format!("it cannot get a second replica: {cause}"),
            ));
        }
    }
    Ok(())
}

/// The host of a new replica that has yet to become current.
pub fn new_replica(record: &Record) -> Option<&str> {
    replicas::require_pair(record).ok()?;
    let state = &record.state;
    let is_new = |host: &&str| {
        let part = state.part(host);
        part.is_some_and(|part| replicas::is_generation(part.back))
            && !state.lease.current.contains(*host)
    };
    state.copies().find(is_new)
}

/// The resyncs to [new replicas](new_replica) that will end without the operator.
pub fn resyncs(observation: &Observation) -> Vec<Goal> {
    let will_end = |record: &&Record| {
        let works = |host| {
            (observation.report(record, host)).is_some_and(|report| report.trouble.is_none())
        };
        new_replica(record).is_some()
            && observation.usable_on(record).is_some()
            && record.state.copies().all(works)
    };
    let records = observation.pairs().filter(will_end);
    records
        .map(|record| Goal::Redundant(record.identity.name.clone()))
        .collect()
}

/// Gives each changed pair a new generation, which locks the former host out, if both hosts support that.
pub fn add_generations(plan: &mut plan::Plan, hosts: &Inspections) {
    for line in &mut plan.lines {
        let Action::Change { record, state, .. } = &mut line.action else {
            continue;
        };
        let epochs = state.copies().map(|host| Some(hosts.get(host)?.epoch));
        let Some(epoch) = epochs.min().flatten() else {
            continue;
        };
        let generation = replicas::next_generation(&record.state, epoch);
        let joined = state
            .copies()
            .find(|host| record.state.part(host).is_none());
        let joined = joined.filter(|_| record.identity.module == Module::Drbd84);
        if let Some(part) = joined
            .map(str::to_owned)
            .and_then(|h| state.hosts.get_mut(&h))
        {
            part.back = generation;
        }
    }
}
