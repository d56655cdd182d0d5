//! Volumes that are there: they grow, and hosts come and go.

use std::collections::{BTreeMap, BTreeSet};

use super::create::room;
use super::placement::Placer;
use super::{Action, Refusal, Site, Told, Wanted, refusal};
use crate::bytes::Bytes;
use crate::file_system::FileSystem;
use crate::record::{Birth, HIGHEST_NODE_ID, Module, Part, PartKind, Record};
use crate::replicas;

/// What is known of a volume that is there.
#[derive(Clone, Copy)]
pub(super) struct Known<'a> {
    pub record: &'a Record,
    pub told: &'a Told,
    /// As in [`Request::lost`](super::Request::lost).
    pub lost: &'a BTreeSet<String>,
    /// Another number each time, for hosts that take part again.
    pub mark: u64,
}

/// What may change of a volume: it grows, and hosts come and go.
pub(super) fn change(
    want: &Wanted,
    file_system: FileSystem,
    site: &Site,
    placer: &mut Placer<'_>,
    known: Known<'_>,
) -> Result<Action, Refusal> {
    let Known { record, told, .. } = known;
    let Record {
        identity, state, ..
    } = record;
    refusal::of_change(want, file_system, site, record)?;
    may_leave(known, site)?;
    let mut hosts = state.hosts.clone();
    let mut changes = Vec::new();
    if site.module == Module::Drbd9 {
        for (host, hive) in &site.hosts {
            if state.part(host).is_some() {
                continue;
            }
            let kind = match hive.disk.is_some() && !want.diskless.contains(host) {
                true => PartKind::Copy,
                false => PartKind::Diskless,
            };
            may_return(host, kind, known)?;
            join(host, kind, known, &mut hosts)?;
            changes.push(format!("{host} is added"));
        }
    }
    let mut joined = None;
    let is_current = |host: &String| state.lease.current.contains(host);
    let mut left = BTreeMap::new();
    for (host, part) in &mut hosts {
        if part.kind != PartKind::Gone && !site.hosts.contains_key(host) {
            left.insert(host.clone(), *part);
            part.kind = PartKind::Gone;
            changes.push(format!("{host} is removed"));
        }
    }
    let copies = hosts.iter().filter(|(_, part)| part.kind == PartKind::Copy);
    let copies: Vec<String> = copies.map(|(host, _)| host.clone()).collect();
    if let (Module::Drbd84, [stays]) = (site.module, copies.as_slice()) {
        if let Some(second) = second(want, site, placer, record, told, stays)? {
            join(&second, PartKind::Copy, known, &mut hosts)?;
            changes.push(format!("{second} gets a replica"));
            joined = Some(second.clone());
            placer.add(&second, want.size);
        } else if !left.is_empty() {
            // A pair is two hosts to DRBD 8.4: who left keeps the place until another one takes it.
            changes.clear();
            if left
                .keys()
                .any(|host| is_current(host) && known.lost.contains(host))
            {
                changes.push("discards writes that only a lost host had".to_owned());
            }
            hosts.extend(left);
        }
    }
    let present = hosts.iter().filter(|(_, part)| part.kind != PartKind::Gone);
    let kinds = present
        .map(|(host, part)| (host.clone(), part.kind))
        .collect();
    if want.size > state.size {
        room(identity, want.size, &kinds, site)?;
        let (before, after) = (Bytes(state.size), Bytes(want.size));
        changes.insert(0, format!("grows from {before} to {after}"));
    } else if let Some(host) = joined {
        room(identity, want.size, &[(host, PartKind::Copy)].into(), site)?;
    }
    if site.on_no_quorum != state.on_no_quorum {
        changes.push("changes its behavior on quorum loss".to_owned());
    }
    if changes.is_empty() {
        return Ok(Action::Unchanged);
    }
    let next = state.changed(|next| {
        next.size = want.size;
        next.on_no_quorum = site.on_no_quorum;
        next.lease.current.retain(|host| {
            let part = hosts.get(host);
            part.is_some_and(|part| part.kind == PartKind::Copy) && !known.lost.contains(host)
        });
        next.lease.holder.take_if(|host| known.lost.contains(host));
        if next.lease.current.is_empty() && !state.lease.current.is_empty() {
            // Those that had more are lost.
            let stay = state.copies().filter(|host| site.hosts.contains_key(*host));
            next.lease.current = stay.map(str::to_owned).collect();
        }
        next.hosts = hosts;
    });
    Ok(Action::Change {
        record: Box::new(record.clone()),
        state: Box::new(next),
        changes,
    })
}

/// Whether hosts that are not in the inventory any more can be left out: nobody uses the volume there, and one that stays
/// has all that was ever written, unless what only they had is given up.
fn may_leave(known: Known<'_>, site: &Site) -> Result<(), Refusal> {
    let Known {
        record, told, lost, ..
    } = known;
    let (identity, state) = (&record.identity, &record.state);
    let name = || identity.name.clone();
    let leaves = |host: &str| !site.hosts.contains_key(host);
    let uses = |host: &str| {
        Err(Refusal::UsedWhereItLeaves {
            name: name(),
            host: host.to_owned(),
        })
    };
    let mut leaving = state.present().map(|(host, _)| host).filter(|h| leaves(h));
    if let Some(host) = leaving.find(|host| told.used_on.contains(*host)) {
        return uses(host);
    }
    let (gone, stay): (Vec<&str>, Vec<&str>) = state.copies().partition(|host| leaves(host));
    if stay.is_empty() {
        return Err(Refusal::LastCopy { name: name() });
    }
    if gone.iter().all(|host| lost.contains(*host)) {
        return Ok(());
    }
    let current = &state.lease.current;
    // What hosts tell may be older than this. Who is out of sight of a copy with all writes can't add any.
    let alone = |host: &&str| current.contains(*host) && told.alone.contains(*host);
    if !current.is_empty() && !stay.iter().any(|host| current.contains(*host)) {
        return Err(Refusal::LastWrites {
            name: name(),
            gone: gone.join(" and "),
            lost: gone.join(","),
        });
    }
    let holder = state.lease.holder.as_deref().filter(|host| leaves(host));
    if let Some(host) = holder
        && !stay.iter().any(alone)
    {
        return uses(host);
    }
    // With DRBD 8.4 the swarm's record says so. With DRBD 9 only the hosts do.
    let whole = identity.module == Module::Drbd84
        || state.birth != Birth::Formatted
        || stay.iter().any(|host| told.whole.contains(*host));
    match whole {
        true => Ok(()),
        false => Err(Refusal::NoWholeCopy {
            name: name(),
            stay: stay.join(" and "),
            lost: gone.join(","),
        }),
    }
}

/// Whether a host that was taken out can have its copy made anew: not while that one may be the last.
fn may_return(host: &str, kind: PartKind, known: Known<'_>) -> Result<(), Refusal> {
    let Known { record, told, .. } = known;
    let state = &record.state;
    let had_one = kind == PartKind::Copy && state.hosts.contains_key(host);
    let whole = state.copies().any(|host| told.whole.contains(host));
    match had_one && state.birth == Birth::Formatted && !whole {
        false => Ok(()),
        true => Err(Refusal::MaybeLast {
            name: record.identity.name.clone(),
            group: record.identity.group.clone(),
            host: host.to_owned(),
        }),
    }
}

/// The host that takes the place of one that left a pair. One that had a copy before may still have it, and DRBD 8.4 would
/// take it for new: it is no choice until it says that nothing is left.
fn second(
    want: &Wanted,
    site: &Site,
    placer: &mut Placer<'_>,
    record: &Record,
    told: &Told,
    stays: &str,
) -> Result<Option<String>, Refusal> {
    let fit = site.hosts.iter();
    let fit = fit.filter(|(host, hive)| hive.disk.is_some() && !want.diskless.contains(*host));
    let clean = |host: &&str| !record.state.hosts.contains_key(*host) || told.clean.contains(*host);
    let (clean, had): (Vec<&str>, Vec<&str>) = fit.map(|(host, _)| host.as_str()).partition(clean);
    let chosen = placer.second(&want.name, clean, stays);
    match had.into_iter().find(|host| told.old.contains(*host)) {
        Some(host) if chosen.is_none() => Err(Refusal::OldCopy {
            name: record.identity.name.clone(),
            group: record.identity.group.clone(),
            host: host.to_owned(),
        }),
        _ => Ok(chosen),
    }
}

/// A host takes part: with the number that it had, or the lowest that nobody had.
fn join(
    host: &str,
    kind: PartKind,
    known: Known<'_>,
    hosts: &mut BTreeMap<String, Part>,
) -> Result<(), Refusal> {
    let identity = &known.record.identity;
    let full = || Refusal::ManyHosts {
        name: identity.name.clone(),
    };
    let part = match hosts.get(host) {
        Some(before) => Part {
            node_id: before.node_id,
            kind,
            // What it had comes up again by no means: also not on a disk that was not there when it was asked.
            back: known.mark.max(1),
        },
        None => {
            let taken: BTreeSet<u8> = hosts.values().map(|part| part.node_id).collect();
            let free = (0..=HIGHEST_NODE_ID).find(|id| !taken.contains(id));
            Part::new(free.ok_or_else(full)?, kind)
        }
    };
    let state = &known.record.state;
    // Once a volume has generations, every change of its pair needs a new one. So does its first peer, since the
    // generation on the disk is the only evidence of that peer if the swarm forgets it.
    let is_first_peer = identity.module == Module::Drbd84 && replicas::is_single(state);
    let part = match replicas::generation(state) {
        0 if !is_first_peer => part,
        _ => Part {
            back: replicas::next_generation(state, 0),
            ..part
        },
    };
    hosts.insert(host.to_owned(), part);
    // Who is gone keeps a place in the others' meta data, too; DRBD 8.4 has one place and no names on it.
    let places = hosts.values().filter(|part| match identity.module {
        Module::Drbd9 => part.kind != PartKind::Diskless,
        Module::Drbd84 => part.kind == PartKind::Copy,
    });
    match places.count() <= usize::from(identity.peers) + 1 {
        true => Ok(()),
        false => Err(full()),
    }
}
