//! A host that is not, or no longer, a member takes the resource down, and keeps its replica for the operator.

use super::{Backing, DockerVolume, Here, Next, Seen, Step};
use crate::lease;
use crate::record::{Module, Record};

/// The next step of a host that is not a member.
pub(super) fn next(record: &Record, here: &Here<'_>, seen: &Seen) -> Next {
    // The resource file is removed last.
    if seen.file.is_some() {
        return leave(record, here, seen);
    }
    let identity = &record.identity;
    let ours = |backing: &Backing| backing.tags.contains(&identity.tag());
    match &seen.backing {
        Some(backing) if ours(backing) => Next::Stuck(format!(
            "{} on {} is a former replica of volume {}; remove it with `lvremove {}/{}` if its data is not needed",
            identity.backing(),
            here.me,
            identity.name,
            identity.group,
            identity.name
        )),
        _ => Next::Settled,
    }
}

fn leave(record: &Record, here: &Here<'_>, seen: &Seen) -> Next {
    let name = &record.identity.name;
    if seen.mount.is_some() || seen.users > 0 {
        return Next::Wait(format!(
            "volume {name} is in use on {}, which was removed from it; it is released when the containers stop",
            here.me
        ));
    }
    if let Some(resource) = &seen.resource {
        if resource.primary && !resource.suspended {
            return Next::Do(Step::Demote);
        }
        if record.identity.module == Module::Drbd84
            && let Some(free) = lease::release(&record.state, here.me)
        {
            return Next::Do(Step::Write(Box::new(free)));
        }
        // The others count this host for quorum until they have applied the new configuration.
        let mut peers = resource.peers.iter();
        let counts = peers.find(|(_, peer)| peer.connection.is_up());
        if let (Module::Drbd9, Some((host, _))) = (record.identity.module, counts) {
            return Next::Wait(format!(
                "{host} still lists {} as a peer of volume {name}",
                here.me
            ));
        }
    }
    Next::Do(match (&seen.docker, &seen.resource) {
        (DockerVolume::Ours, _) => Step::RemoveDockerVolume,
        (_, Some(_)) => Step::Down,
        (_, None) => Step::RemoveFile,
    })
}
