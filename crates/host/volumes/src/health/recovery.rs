//! How a host cleans up after a dead file system or a failed disk.
//!
//! A replica whose disk failed is [flagged](super::takeover::Local::has_failed). The flag ends in one of three ways:
//!
//! | Condition | Result |
//! |---|---|
//! | The peer is current, and not flagged | This replica is recreated from it |
//! | Both are flagged, and their data is identical | The current one continues, and the other is recreated from it |
//! | The operator accepts a replica | The other one is kept as a former replica |
//!
//! Every acknowledged write is on at least one of the two disks, so identical replicas both have all of them. If they
//! differ, each may have writes that the other lacks, and both are kept as they are.

use std::fmt;

use hive_inventory::volumes::Cause;

use super::Limit;
use crate::inspection::Replica;
use crate::lease;
use crate::record::{Birth, Record};
use crate::seen::DiskState;
use crate::upkeep::{BLANK, Seen, is_made};

/// What the host knows about a volume beyond [`Seen`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Facts {
    /// Why the mounted file system no longer works.
    pub file_system_error: Option<String>,
    /// [`Limit::REMOUNTS`] is used up.
    pub is_out_of_remounts: bool,
    /// See [`Local::has_failed`](super::takeover::Local::has_failed).
    pub has_failed: bool,
    /// [`Limit::DISK_FAILURES`] is used up.
    pub keeps_failing: bool,
    /// The volume is [usable](crate::decision::usable_on) on the peer. That is queried only if `has_failed`.
    pub has_source: bool,
}

/// A change on this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Kill the volume's containers and unmount it. Their next start checks and mounts it again.
    Remount,
    /// The same for a device that has lost its disk, without counting towards [`Limit::REMOUNTS`].
    Unmount,
    /// `drbdadm secondary`.
    Demote,
    /// Attach the disk without connecting, so that the operator can accept the replica.
    Attach,
    /// Take a snapshot if the pool has space, then discard the replica so that it is resynced in full. A disk that
    /// drops out may also lose its write cache, which DRBD's bitmap does not track.
    Recreate,
    /// Remove the flag of the failed disk.
    ClearFailure,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Remount => "stopping the containers of the dead file system and unmounting it",
            Self::Unmount => "stopping its containers and unmounting it",
            Self::Demote => "demoting the volume",
            Self::Attach => "attaching the failed disk",
            Self::Recreate => "recreating the replica whose disk failed",
            Self::ClearFailure => "clearing the disk failure",
        })
    }
}

/// The result of [`next`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// This action, then observe again.
    Do(Action),
    /// Nothing can be done now, for this reason.
    Blocked(String),
}

/// Why a flagged replica stays as it is.
#[derive(Debug, thiserror::Error)]
enum Blocker<'a> {
    #[error("its containers are being stopped")]
    InUse,
    #[error(
        "after {} failures within a day the replica is no longer resynced. Check `dmesg` and replace the disk, or \
         reboot {me} to try it again",
        Limit::DISK_FAILURES.count
    )]
    KeepsFailing { me: &'a str },
    #[error(
        "its replica is inconsistent, and waits for the one on {peer}; see `hive doctor volumes`"
    )]
    Inconsistent { peer: &'a str },
    #[error(
        "the replica on {peer} has not been confirmed since `hive recover`, and may be in use; see `hive doctor volumes`"
    )]
    Unconfirmed { peer: &'a str },
    #[error(
        "its replica may lack acknowledged writes, and waits for the one on {peer}. To continue without those \
         writes, run `hive volumes accept {volume} --on {me}`"
    )]
    Stale {
        volume: &'a str,
        me: &'a str,
        peer: &'a str,
    },
    #[error(
        "its replica may lack the last acknowledged writes. The volume continues by itself only if the disk on \
         {peer} failed too and both replicas prove identical. To continue with this one, run `hive volumes accept \
         {volume} --on {me}`"
    )]
    LastCurrent {
        volume: &'a str,
        me: &'a str,
        peer: &'a str,
    },
}

/// Whether the data of the replica on `me` can be compared with its peer's. It cannot change while it is flagged.
pub fn is_comparable(record: &Record, me: &str, seen: &Seen, has_failed: bool) -> bool {
    let replica = seen.resource.as_ref().map(Replica::from);
    has_failed
        && record.state.part(me).is_some()
        && (seen.backing.as_ref()).is_some_and(|backing| is_made(record, me, backing))
        && replica.is_some_and(|r| r.is_consistent() && !r.primary && !r.connected)
}

/// Whether `me` has the last current replica and is flagged, so that it may continue if the peer's data is identical.
pub fn needs_comparison(record: &Record, me: &str, epoch: u64, seen: &Seen, facts: &Facts) -> bool {
    is_last_current(record, me, epoch) && is_comparable(record, me, seen, facts.has_failed)
}

fn is_last_current(record: &Record, me: &str, epoch: u64) -> bool {
    let lease = &record.state.lease;
    lease.epoch == epoch && lease.current.iter().eq([me])
}

/// The next action of host `me`, or `None` if reconciliation may continue.
pub fn next(record: &Record, me: &str, epoch: u64, seen: &Seen, facts: &Facts) -> Option<Next> {
    aborted(record, seen)
        .or_else(|| dead_file_system(record, seen, facts))
        .or_else(|| failed_disk(record, me, epoch, seen, facts))
}

/// Whether the device fails all I/O, so that a dead file system does not count towards [`Limit::REMOUNTS`].
pub fn is_aborted(record: &Record, seen: &Seen) -> bool {
    aborted(record, seen).is_some()
}

/// A DRBD 8.4 primary without a disk or a peer fails all I/O once it is no longer suspended.
fn aborted(record: &Record, seen: &Seen) -> Option<Next> {
    let resource = seen.resource.as_ref()?;
    let is_aborted = record.identity.module == crate::Module::Drbd84
        && resource.primary
        && !resource.suspended
        && resource.disk == DiskState::Diskless
        && !resource.peers.values().any(|peer| peer.connection.is_up());
    is_aborted.then_some(Next::Do(match seen.mount {
        Some(_) => Action::Unmount,
        None => Action::Demote,
    }))
}

fn dead_file_system(record: &Record, seen: &Seen, facts: &Facts) -> Option<Next> {
    let error = seen.mount.and(facts.file_system_error.as_ref())?;
    if !facts.is_out_of_remounts {
        return Some(Next::Do(Action::Remount));
    }
    let (name, count) = (&record.identity.name, Limit::REMOUNTS.count);
    Some(Next::Blocked(Cause::FileSystemDamaged.message(&format!(
        "volume {name} has failed again after {count} remounts within an hour ({error})"
    ))))
}

fn failed_disk(record: &Record, me: &str, epoch: u64, seen: &Seen, facts: &Facts) -> Option<Next> {
    if !facts.has_failed {
        return None;
    }
    let (state, volume) = (&record.state, record.identity.name.as_str());
    let resource = seen.resource.as_ref();
    let is_discarded = match &seen.backing {
        None => !seen.no_group,
        Some(backing) => backing.tags.iter().any(|tag| tag == BLANK),
    };
    let peer = state.copies().find(|host| *host != me);
    let Some(peer) = peer.filter(|_| !is_discarded && state.removal.is_none()) else {
        return Some(Next::Do(Action::ClearFailure));
    };
    // A former replica is set aside without being connected.
    let backing = seen.backing.as_ref()?;
    if state.part(me).is_none() || !is_made(record, me, backing) || !backing.active {
        return None;
    }
    let blocked = |blocker: Blocker<'_>| {
        let message = Cause::DiskFailed.message(&format!("{me} failed; {blocker}"));
        Some(Next::Blocked(message))
    };
    if resource.is_some_and(|resource| resource.primary) {
        return blocked(Blocker::InUse);
    }
    if lease::void(state, me, epoch) && facts.has_source {
        return match facts.keeps_failing {
            true => blocked(Blocker::KeepsFailing { me }),
            false => Some(Next::Do(Action::Recreate)),
        };
    }
    let Some(resource) = resource.filter(|resource| resource.disk != DiskState::Diskless) else {
        return Some(Next::Do(Action::Attach));
    };
    if state.birth == Birth::Unborn && resource.disk == DiskState::Inconsistent {
        // It never had data, and no peer will become its source.
        return Some(Next::Do(Action::ClearFailure));
    }
    blocked(if !Replica::from(resource).is_consistent() {
        Blocker::Inconsistent { peer }
    } else if state.lease.epoch != epoch {
        Blocker::Unconfirmed { peer }
    } else if is_last_current(record, me, epoch) {
        Blocker::LastCurrent { volume, me, peer }
    } else {
        Blocker::Stale { volume, me, peer }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;
    use crate::seen::proc_drbd;
    use crate::upkeep::{Backing, Mount};

    fn seen(record: &Record, state: &str) -> Seen {
        Seen {
            backing: Some(Backing {
                bytes: 1,
                tags: vec![record.identity.tag()],
                active: true,
            }),
            resource: proc_drbd::resource(&format!(" 2: cs:{state}"), record, "p-hive0").unwrap(),
            ..Seen::default()
        }
    }

    fn decide(record: &Record, seen: &Seen, facts: &Facts) -> String {
        match next(record, "p-hive0", record.state.lease.epoch, seen, facts) {
            Some(Next::Do(action)) => format!("{action:?}"),
            Some(Next::Blocked(why)) => why,
            None => String::new(),
        }
    }

    #[test]
    fn a_failed_primary_is_cleaned_up_and_recreated_only_from_a_current_source() {
        let mut record = sample::pair("db", 2);
        let mut facts = Facts {
            has_failed: true,
            has_source: true,
            ..Facts::default()
        };
        let mut aborted = seen(
            &record,
            "StandAlone ro:Primary/Unknown ds:Diskless/DUnknown r-----",
        );
        aborted.mount = Some(Mount { grown_to: 1 });
        assert_eq!(decide(&record, &aborted, &facts), "Unmount");
        aborted.mount = None;
        assert_eq!(decide(&record, &aborted, &facts), "Demote");
        let mut down = seen(&record, "Unconfigured");
        assert_eq!(decide(&record, &down, &facts), "Attach", "still current");
        record.state.lease.current.remove("p-hive0");
        assert_eq!(decide(&record, &down, &facts), "Recreate");
        facts.has_source = false;
        let alone = seen(
            &record,
            "StandAlone ro:Secondary/Unknown ds:Consistent/DUnknown r-----",
        );
        assert!(decide(&record, &alone, &facts).ends_with("accept db --on p-hive0`"));
        (facts.has_source, facts.keeps_failing) = (true, true);
        assert!(decide(&record, &down, &facts).contains("no longer resynced"));
        down.backing.as_mut().unwrap().tags.push(BLANK.into());
        assert_eq!(decide(&record, &down, &facts), "ClearFailure");
    }

    #[test]
    fn a_missing_volume_group_does_not_clear_the_failure() {
        let absent = Seen {
            no_group: true,
            ..Seen::default()
        };
        let facts = Facts {
            has_failed: true,
            ..Facts::default()
        };
        assert_eq!(decide(&sample::pair("db", 2), &absent, &facts), "");
    }

    #[test]
    fn a_dead_file_system_is_remounted_a_limited_number_of_times() {
        let record = sample::pair("db", 2);
        let mut seen = seen(
            &record,
            "Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----",
        );
        seen.mount = Some(Mount { grown_to: 1 });
        let mut facts = Facts::default();
        assert_eq!(decide(&record, &seen, &facts), "");
        facts.file_system_error = Some("Input/output error".into());
        assert_eq!(decide(&record, &seen, &facts), "Remount");
        facts.is_out_of_remounts = true;
        let cause = Cause::of(&decide(&record, &seen, &facts));
        assert_eq!(cause, Some(Cause::FileSystemDamaged));
    }
}
