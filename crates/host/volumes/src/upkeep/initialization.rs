//! Initialization: from blank replicas to a file system, once per volume.

use std::collections::BTreeSet;

use super::replica::first_replica;
use super::{Here, Next, Seen, Step, view};
use crate::inspection::Replica;
use crate::lease;
use crate::record::{Birth, Module, Record};
use crate::seen::{Connection, DiskState, Resource};

/// A diskless member waits for the hosts with replicas.
pub(super) fn wait(record: &Record, _: &Here<'_>, _: &Seen) -> Option<Next> {
    let is_formatted = record.state.birth == Birth::Formatted;
    (!is_formatted)
        .then(|| Next::Wait("the hosts with replicas are creating the file system".into()))
}

/// The next step of initialization.
pub(super) fn next(record: &Record, here: &Here<'_>, seen: &Seen) -> Option<Next> {
    let resource = seen.resource.as_ref()?;
    Some(match &record.state.birth {
        Birth::Unborn => uninitialized(record, here, resource),
        Birth::Minting(host) => create_generation(record, here, resource, host),
        Birth::Minted | Birth::Formatting(_) => create_file_system(record, here, seen, resource),
        Birth::Formatted => return None,
    })
}

fn write(record: &Record, birth: Birth) -> Next {
    Next::Do(Step::Write(Box::new(
        record.state.changed(|next| next.birth = birth),
    )))
}

/// The other replicas that are disconnected, or whose disk state is not `disk`.
fn peers_not_in_state(
    record: &Record,
    here: &Here<'_>,
    resource: &Resource,
    disk: DiskState,
) -> Vec<String> {
    let others = record.state.copies().filter(|host| *host != here.me);
    let unlike = others.filter(|host| {
        let peer = resource.peers.get(*host);
        !peer.is_some_and(|peer| peer.connection == Connection::Connected && peer.disk == disk)
    });
    unlike.map(str::to_owned).collect()
}

/// All replicas connect first, since DRBD refuses to connect replicas with unrelated data generations.
fn uninitialized(record: &Record, here: &Here<'_>, resource: &Resource) -> Next {
    if Replica::from(resource).is_consistent() {
        return Next::Stuck(format!(
            "the replica of volume {} on {} has a data generation unknown to the swarm's record \
             ({:?}); if the record was lost, move the replica aside before you build again: \
             `drbdadm down {}`, then `lvrename {} {} {}-old`",
            record.identity.name,
            here.me,
            resource.disk,
            record.identity.name,
            record.identity.group,
            record.identity.name,
            record.identity.name
        ));
    }
    if resource.disk != DiskState::Inconsistent {
        return Next::Wait(format!("the disk of this replica is {:?}", resource.disk));
    }
    let missing = peers_not_in_state(record, here, resource, DiskState::Inconsistent);
    if !missing.is_empty() {
        return Next::Wait(format!(
            "initialization is waiting for the replica on {}",
            missing.join(" and ")
        ));
    }
    match first_replica(record) {
        Some(first) if first == here.me => write(record, Birth::Minting(first.to_owned())),
        first => Next::Wait(format!(
            "{} is initializing the volume",
            first.unwrap_or("nobody")
        )),
    }
}

fn create_generation(record: &Record, here: &Here<'_>, resource: &Resource, host: &str) -> Next {
    if resource.disk == DiskState::UpToDate {
        // The first generation has reached this host.
        let mut current = BTreeSet::from([here.me.to_owned()]);
        let lacking = peers_not_in_state(record, here, resource, DiskState::UpToDate);
        let others = record.state.copies().filter(|host| *host != here.me);
        current.extend(
            others
                .map(str::to_owned)
                .filter(|host| !lacking.contains(host)),
        );
        let pair = record.identity.module == Module::Drbd84;
        let epoch = here.epoch;
        let state = record.state.changed(|next| {
            next.birth = Birth::Minted;
            if pair {
                next.lease.current = current;
                next.lease.epoch = epoch;
            }
        });
        return Next::Do(Step::Write(Box::new(state)));
    }
    let missing = peers_not_in_state(record, here, resource, DiskState::Inconsistent);
    let mine = host == here.me;
    let orphaned = record.state.part(host).is_none() && first_replica(record) == Some(here.me);
    match (mine || orphaned, missing.is_empty()) {
        (false, _) => Next::Wait(format!("{host} is initializing the volume")),
        (true, false) => Next::Wait(format!(
            "initialization is waiting for the replica on {}",
            missing.join(" and ")
        )),
        (true, true) if mine => Next::Do(Step::Mint),
        (true, true) => write(record, Birth::Minting(here.me.to_owned())),
    }
}

/// One host promotes, and only then checks that the volume is still unformatted.
fn create_file_system(record: &Record, here: &Here<'_>, seen: &Seen, resource: &Resource) -> Next {
    if resource.disk != DiskState::UpToDate {
        return Next::Wait("this replica is resyncing".into());
    }
    if let Some((host, _)) = resource.peers.iter().find(|(_, peer)| peer.primary) {
        return Next::Wait(format!("{host} is creating the file system"));
    }
    let fit = |host: &str| {
        host == here.me
            || resource.peers.get(host).is_some_and(|peer| {
                peer.connection == Connection::Connected && peer.disk == DiskState::UpToDate
            })
    };
    let hosts = record.state.present().filter(|(host, _)| fit(host));
    let copies: BTreeSet<&str> = record.state.copies().collect();
    let first = hosts
        .filter(|(host, _)| copies.contains(host))
        .min_by_key(|(_, part)| part.node_id)
        .map(|(host, _)| host);
    if !resource.primary && first != Some(here.me) {
        return Next::Wait(format!(
            "{} is creating the file system",
            first.unwrap_or("nobody")
        ));
    }
    if resource.suspended || !resource.quorum {
        return Next::Wait("waiting for quorum to create the file system".into());
    }
    if resource.primary {
        return Next::Do(Step::Format);
    }
    if record.identity.module == Module::Drbd84
        && let Some(view) = view(record, here, seen)
        && let Err(refusal) = lease::acquire(&record.state, &view)
    {
        return Next::Wait(refusal.to_string());
    }
    Next::Do(Step::Promote)
}
