//! `hive volumes move`, and the replica changes of `hive build-volumes`.

use hive_volumes::inspection::Inspections;
use hive_volumes::plan::{self, Action};
use hive_volumes::relocation::{self, Refusal};
use hive_volumes::{Module, replicas};

use crate::{Error, Goal, Observation, Operation, Plan};

/// Plans to move the replica on `from` to `to`, or to the best host. After an earlier run it only waits.
///
/// # Errors
/// A write could be lost, or no host can take the replica.
pub fn plan(
    observation: &Observation,
    name: &str,
    from: &str,
    to: Option<&str>,
) -> Result<Plan, Error> {
    let record = observation.pair(name)?;
    let (volume, state) = (&record.identity.name, &record.state);
    let mut goals = vec![Goal::Redundant(volume.clone())];
    let has_left = state.hosts.contains_key(from) && state.part(from).is_none();
    if has_left && to.is_none_or(|to| state.part(to).is_some()) {
        return Ok(Plan {
            summary: vec![format!("volume {name} has already left {from}")],
            operations: Vec::new(),
            goals,
        });
    }
    let planned = relocation::plan(
        record,
        from,
        to,
        &observation.inspections,
        &observation.policy,
    );
    let planned = planned.map_err(|refusal| {
        let next = match &refusal {
            Refusal::InUse(host) => format!(
                "; stop its services, or drain the host with `hive ssh -t {} -- sudo docker node update --availability drain {host}`",
                observation.manager()
            ),
            Refusal::Record(replicas::Error::Unconfirmed | replicas::Error::StaleSurvivor(_)) => {
                "; see `hive doctor volumes`".to_owned()
            }
            _ => String::new(),
        };
        Error::refused(record, format!("{refusal}{next}"))
    })?;
    let has_replica = (observation.inspections.get(from)).and_then(|i| i.replica(record, from));
    goals.extend(has_replica.map(|_| Goal::set_aside(observation, record, from)));
    Ok(Plan {
        summary: vec![format!(
            "volume {name}: the replica on {from} moves to {}, which resyncs from {}",
            planned.to, planned.survivor
        )],
        operations: vec![Operation::Change(Box::new((record.clone(), planned.state)))],
        goals,
    })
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
