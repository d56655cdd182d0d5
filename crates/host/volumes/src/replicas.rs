//! Changes to the pair of hosts that hold a DRBD 8.4 volume, within record version 1.
//!
//! Each change gives the hosts that must resync a new, higher [`Part::back`] number. The highest one is the volume's
//! *generation*. It has three uses:
//!
//! - A logical volume without the tag of its host's number is a former replica, and is set aside.
//! - It is part of DRBD's shared secret. DRBD 8.4 accepts any peer that knows the secret, so a returning host could
//!   otherwise take the place of the real peer, or overwrite an accepted replica.
//! - Hosts tag their replica with it, which reveals a change that the swarm forgot in `hive recover`.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::record::{Birth, Module, Part, PartKind, Record, State};

/// The [`Part::back`] numbers that are generations. Release 0.1.0 writes random 64-bit numbers there.
const GENERATIONS: Range<u64> = 1 << 40..1 << 41;
/// Leaves room for the record's revisions within one epoch.
const EPOCH_SHIFT: u32 = 30;

/// Why the replicas of a volume cannot be changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The volume uses DRBD 9.
    #[error("it uses DRBD 9, and this needs `module: kernel`")]
    Drbd9,
    /// It has no file system yet, or is being removed.
    #[error("it is being created or removed")]
    NotReady,
    /// The named host is not a member.
    #[error("{0} has no replica of it")]
    NoReplica(String),
    /// The named host is a member already.
    #[error("{0} already has a replica of it")]
    HasReplica(String),
    /// The record dates from before `hive recover`.
    #[error("its current replica has not been confirmed since `hive recover`")]
    Unconfirmed,
    /// The replica that would stay lacks writes.
    #[error("the replica on {0}, which would be the only one left, is not current")]
    StaleSurvivor(String),
    /// DRBD's node IDs are used up.
    #[error("it has already been on 16 hosts; restore a backup into a new volume")]
    TooManyHosts,
}

/// The generation, or 0 if the volume has its original replicas.
pub fn generation(state: &State) -> u64 {
    let numbers = state.hosts.values().map(|part| part.back);
    numbers.filter(|n| is_generation(*n)).max().unwrap_or(0)
}

/// Whether a [`Part::back`] number is a generation.
pub fn is_generation(number: u64) -> bool {
    GENERATIONS.contains(&number)
}

/// A generation above all earlier ones, including those that an earlier epoch has forgotten.
pub fn next_generation(state: &State, epoch: u64) -> u64 {
    let position = (epoch.min(511) << EPOCH_SHIFT) + state.turn % (1 << EPOCH_SHIFT);
    (GENERATIONS.start + position).max(generation(state) + 1)
}

/// Whether `state` is older than the change that began `generation` in this epoch, as a deposed leader may return it.
pub fn predates(state: &State, epoch: u64, generation: u64) -> bool {
    let position = generation.wrapping_sub(GENERATIONS.start);
    is_generation(generation)
        && position >> EPOCH_SHIFT == epoch
        && state.turn <= position % (1 << EPOCH_SHIFT)
        && self::generation(state) < generation
}

/// Whether the record shows that the volume never had a peer. A member stays in the record after it has left, so a
/// volume that lost its peer is never single, whatever the inventory says.
///
/// After `hive recover`, the record may have forgotten the peer; see [`is_forgotten`](crate::repair::is_forgotten).
pub fn is_single(state: &State) -> bool {
    state.hosts.len() == 1
}

/// The other host of the pair.
pub fn peer<'a>(state: &'a State, host: &str) -> Option<&'a str> {
    state.copies().find(|other| *other != host)
}

/// Checks that this is a formatted DRBD 8.4 volume.
pub fn require_pair(record: &Record) -> Result<(), Error> {
    if record.identity.module != Module::Drbd84 {
        return Err(Error::Drbd9);
    }
    if record.state.birth != Birth::Formatted || record.state.removal.is_some() {
        return Err(Error::NotReady);
    }
    Ok(())
}

/// The state in which `to` has taken the place of `from`. The caller has checked that `from` does not use the volume.
///
/// # Errors
/// The other replica is not known to have every acknowledged write, or the hosts do not fit.
pub fn replace(record: &Record, from: &str, to: &str, epoch: u64) -> Result<State, Error> {
    let survivor = survivor(record, from, epoch)?;
    let state = &record.state;
    if state.part(to).is_some() {
        return Err(Error::HasReplica(to.to_owned()));
    }
    let part = new_part(state, to, next_generation(state, epoch))?;
    Ok(state.changed(|next| {
        remove(next, from);
        next.hosts.insert(to.to_owned(), part);
        next.lease.current = BTreeSet::from([survivor.to_owned()]);
        next.lease.holder.take_if(|holder| holder == from);
    }))
}

/// The host that keeps every acknowledged write without `from`.
pub fn survivor<'a>(record: &'a Record, from: &str, epoch: u64) -> Result<&'a str, Error> {
    require_pair(record)?;
    let state = &record.state;
    let survivor = state.part(from).and(peer(state, from));
    let survivor = survivor.ok_or_else(|| Error::NoReplica(from.to_owned()))?;
    if state.lease.epoch != epoch {
        return Err(Error::Unconfirmed);
    }
    match state.lease.current.contains(survivor) {
        true => Ok(survivor),
        false => Err(Error::StaleSurvivor(survivor.to_owned())),
    }
}

/// The state in which the data on `host` is the volume's, by the operator's decision. Its peer must resync.
///
/// A `host` without a replica takes the place of one of the pair, since it may have a former one.
pub fn accept(record: &Record, host: &str, epoch: u64) -> Result<State, Error> {
    require_pair(record)?;
    let state = &record.state;
    let generation = next_generation(state, epoch);
    let own = match state.part(host) {
        Some(part) => part,
        None => new_part(state, host, generation)?,
    };
    let others: Vec<&str> = state.copies().filter(|other| *other != host).collect();
    Ok(state.changed(|next| {
        for (index, other) in others.into_iter().enumerate() {
            match next.hosts.get_mut(other) {
                Some(part) if index == 0 => part.back = generation,
                _ => remove(next, other),
            }
        }
        next.hosts.insert(host.to_owned(), own);
        next.lease.current = BTreeSet::from([host.to_owned()]);
        next.lease.holder.take_if(|holder| holder != host);
        next.lease.epoch = epoch;
    }))
}

fn remove(state: &mut State, host: &str) {
    if let Some(part) = state.hosts.get_mut(host) {
        part.kind = PartKind::Gone;
    }
}

fn new_part(state: &State, host: &str, back: u64) -> Result<Part, Error> {
    let former = state.hosts.get(host).map(|part| part.node_id);
    let node_id = former.or_else(|| state.free_node_id());
    Ok(Part {
        node_id: node_id.ok_or(Error::TooManyHosts)?,
        kind: PartKind::Copy,
        back,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::document;
    use crate::sample;

    /// The reader of record version 1 refuses unknown fields and contradictions.
    fn stored(record: &Record, state: &State) -> Record {
        let labels = document::labels(state).unwrap();
        document::read(document::Config {
            id: "c1",
            version: 8,
            name: &document::config_name(&record.identity.name),
            data: &document::data(&record.identity).unwrap(),
            labels: &labels,
        })
        .unwrap()
    }

    #[test]
    fn every_change_raises_the_generation_and_stays_a_version_1_record() {
        let mut record = sample::pair("db", 2);
        record.state.hosts.get_mut("p-hive1").unwrap().back = 0x9e37_79b9_7f4a_7c15;
        assert_eq!(generation(&record.state), 0, "written by release 0.1.0");
        let moved = stored(&record, &replace(&record, "p-hive0", "p-hive2", 0).unwrap());
        assert_eq!(
            moved.state.copies().collect::<Vec<_>>(),
            ["p-hive1", "p-hive2"]
        );
        let accepted = stored(&moved, &accept(&moved, "p-hive0", 1).unwrap());
        assert_eq!(
            accepted.state.copies().collect::<Vec<_>>(),
            ["p-hive0", "p-hive1"]
        );
        assert_eq!(accepted.state.lease.current, ["p-hive0".to_owned()].into());
        assert!(generation(&moved.state) > 0);
        assert!(generation(&accepted.state) > generation(&moved.state));
        // The swarm forgot the move.
        let again = accept(&record, "p-hive1", 1).unwrap();
        assert!(generation(&again) > generation(&moved.state));
    }

    #[test]
    fn a_replica_is_replaced_only_beside_a_current_one() {
        let mut record = sample::pair("db", 2);
        let moved = |record: &Record, from, to, epoch| replace(record, from, to, epoch).map(drop);
        assert_eq!(
            moved(&record, "p-hive0", "p-hive2", 1),
            Err(Error::Unconfirmed)
        );
        assert_eq!(
            moved(&record, "p-hive2", "p-hive3", 0),
            Err(Error::NoReplica("p-hive2".into()))
        );
        assert_eq!(
            moved(&record, "p-hive0", "p-hive1", 0),
            Err(Error::HasReplica("p-hive1".into()))
        );
        record.state.lease.current.remove("p-hive1");
        assert_eq!(
            moved(&record, "p-hive0", "p-hive2", 0),
            Err(Error::StaleSurvivor("p-hive1".into()))
        );
        let mesh = sample::mesh("web", 1);
        assert_eq!(moved(&mesh, "p-hive0", "p-hive3", 0), Err(Error::Drbd9));
    }
}
