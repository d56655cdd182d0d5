//! `/proc/drbd` of DRBD 8.4, whose programs have no status in JSON.
//!
//! ```text
//!  1: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----
//!     ns:8 nr:0 dw:8 dr:1 al:1 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
//! ```
//! The first flag is `s` while all I/O waits (drbd.org, user's guide 8.4, "The status information in `/proc/drbd`").

use std::collections::BTreeMap;

use super::{Connection, DiskState, Peer, Resource, SeenError, connection, disk_state, primary};
use crate::{Record, replicas};

/// The name of a peer that the record does not have.
const UNKNOWN_PEER: &str = "another host";

/// The resource of a volume on host `me`. `/proc/drbd` has no names, so the peer's is taken from the record.
pub fn resource(text: &str, record: &Record, me: &str) -> Result<Option<Resource>, SeenError> {
    let peer = replicas::peer(&record.state, me);
    let mut resources = read(section(text, record.identity.id), |_| {
        peer.unwrap_or(UNKNOWN_PEER).to_owned()
    })?;
    let mut resource = resources.remove(&record.identity.id);
    // DRBD 8.4 always shows a peer, even if none is configured.
    if let Some(resource) = resource.as_mut().filter(|_| peer.is_none()) {
        (resource.peers).retain(|_, peer| peer.connection != Connection::StandAlone);
    }
    Ok(resource)
}

/// The lines of one device. Parsing all of them for each volume would take quadratic time.
fn section(text: &str, minor: u8) -> &str {
    let line_start = |(at, _)| text[..at].rfind('\n').map_or(0, |end| end + 1);
    let (mut starts, prefix) = (
        text.match_indices(": cs:").map(line_start),
        format!("{minor}:"),
    );
    match starts.find(|&start| text[start..].trim_start().starts_with(&prefix)) {
        Some(start) => &text[start..starts.next().unwrap_or(text.len())],
        None => "",
    }
}

/// The resources that are up, by minor number; `peer` tells the short name of the other host of each.
///
/// # Errors
/// Lines of another shape, or words that are not known.
pub fn read(text: &str, peer: impl Fn(u8) -> String) -> Result<BTreeMap<u8, Resource>, SeenError> {
    let mut found: BTreeMap<u8, Resource> = BTreeMap::new();
    let mut last = None;
    for line in text.lines() {
        if let Some((minor, resource)) = head(line, &peer)? {
            last = Some(minor);
            if let Some(resource) = resource {
                found.insert(minor, resource);
            }
        } else if let Some(differing) = out_of_sync(line)
            && let Some(resource) = last.and_then(|minor| found.get_mut(&minor))
        {
            for peer in resource.peers.values_mut() {
                peer.out_of_sync = differing;
            }
        }
    }
    Ok(found)
}

/// The I/O counters and flags of a device.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Activity {
    /// `lo`: the open requests to the local disk.
    pub open_requests: u64,
    /// The sum of `dw`, `dr`, `al` and `bm`, which changes when that disk completes a request.
    pub completed: u64,
    /// The flag `u`: resyncs are paused on this host.
    pub is_paused: bool,
}

/// The activity of each device, by minor.
pub fn activities(text: &str) -> BTreeMap<u8, Activity> {
    let lines = text.lines().zip(text.lines().skip(1));
    let devices = lines.filter_map(|(head, counters)| {
        let (minor, states) = head.trim_start().split_once(": cs:")?;
        let counter = |key| {
            let mut words = counters.split_whitespace();
            words.find_map(|word| word.strip_prefix(key)?.parse::<u64>().ok())
        };
        let completed = ["dw:", "dr:", "al:", "bm:"].into_iter().filter_map(counter);
        let activity = Activity {
            open_requests: counter("lo:")?,
            completed: completed.fold(0, u64::wrapping_add),
            is_paused: states.split_whitespace().last()?.contains('u'),
        };
        Some((minor.parse().ok()?, activity))
    });
    devices.collect()
}

/// The KiB that a device has written, if both replicas have all of them now and only this host can write more. If that
/// is the same at two times, the replicas were identical in between.
pub fn settled_writes(text: &str, minor: u8) -> Option<u64> {
    let text = section(text, minor);
    let resource = read(text, |_| String::new()).ok()?.remove(&minor)?;
    let peer = resource.peers.values().next()?;
    let counter = |key| {
        let mut words = text.split_whitespace();
        words.find_map(|word| word.strip_prefix(key)?.parse::<u64>().ok())
    };
    let is_settled = peer.connection.is_established()
        && [resource.disk, peer.disk] == [DiskState::UpToDate; 2]
        && !peer.primary
        && peer.out_of_sync == 0
        // The requests that DRBD has not completed yet.
        && counter("ap:") == Some(0);
    counter("dw:").filter(|_| is_settled)
}

/// The module's version and API: `8.4.11` and 1. DRBD 9 answers with API 2, and tells nothing else here.
pub fn version(text: &str) -> Option<(&str, u32)> {
    let rest = text.lines().next()?.strip_prefix("version: ")?;
    let (version, rest) = rest.split_once(" (api:")?;
    let api = rest.split_once('/')?.0.parse().ok()?;
    Some((version, api))
}

type Head = Option<(u8, Option<Resource>)>;

fn head(line: &str, peer: &impl Fn(u8) -> String) -> Result<Head, SeenError> {
    let Some((number, rest)) = line.trim_start().split_once(": cs:") else {
        return Ok(None);
    };
    let bad = || SeenError::Line(line.to_owned());
    let minor = number.parse().map_err(|_| bad())?;
    let mut words = rest.split_whitespace();
    let state = words.next().ok_or_else(bad)?;
    if state == "Unconfigured" {
        return Ok(Some((minor, None)));
    }
    let mut pair = |key: &str| {
        let word = words.next().and_then(|word| word.strip_prefix(key));
        word.and_then(|word| word.split_once('/')).ok_or_else(bad)
    };
    let (role, peer_role) = pair("ro:")?;
    let (disk, peer_disk) = pair("ds:")?;
    // Between them stands the protocol, or nothing when there is no connection configured.
    let flags = words.find(|word| word.len() > 1).ok_or_else(bad)?;
    let other = Peer {
        connection: connection(state)?,
        primary: primary(peer_role)?,
        disk: disk_state(peer_disk)?,
        out_of_sync: 0,
        carried: 0,
    };
    let resource = Resource {
        primary: primary(role)?,
        disk: disk_state(disk)?,
        suspended: flags.starts_with('s'),
        quorum: true,
        peers: BTreeMap::from([(peer(minor), other)]),
    };
    Ok(Some((minor, Some(resource))))
}

/// `oos:` in KiB, as bytes.
fn out_of_sync(line: &str) -> Option<u64> {
    let word = line
        .split_whitespace()
        .find_map(|w| w.strip_prefix("oos:"))?;
    Some(word.parse::<u64>().ok()?.saturating_mul(1024))
}

#[cfg(test)]
mod tests {
    use super::super::{Connection, DiskState};
    use super::*;

    const MANY: &str = include_str!("../../tests/fixtures/proc-drbd-8.4");

    fn all() -> BTreeMap<u8, Resource> {
        read(MANY, |minor| format!("peer{minor}")).unwrap()
    }

    #[test]
    fn a_section_has_the_same_resource_as_the_whole() {
        for minor in 0..=u8::MAX {
            let one = read(section(MANY, minor), |minor| format!("peer{minor}")).unwrap();
            assert_eq!(one, BTreeMap::from_iter(all().remove_entry(&minor)));
        }
    }

    #[test]
    fn the_peer_is_named_after_the_record_and_a_lone_replica_has_none() {
        let text = " 2: cs:StandAlone ro:Secondary/Unknown ds:UpToDate/DUnknown   r-----\n";
        let mut record = crate::sample::pair("db", 2);
        let peers = |text: &str, record: &Record| {
            let found = resource(text, record, "p-hive0").unwrap();
            found.map(|found| Vec::from_iter(found.peers.into_keys()).join(","))
        };
        assert_eq!(peers(text, &record).unwrap(), "p-hive1");
        record.state.hosts.get_mut("p-hive1").unwrap().kind = crate::PartKind::Gone;
        assert_eq!(peers(text, &record).unwrap(), "");
        let connecting = text.replace("StandAlone", "WFConnection");
        assert_eq!(peers(&connecting, &record).unwrap(), UNKNOWN_PEER);
        assert_eq!(peers(text, &crate::sample::pair("db", 3)), None);
    }

    #[test]
    fn each_state_is_read() {
        let all = all();
        assert_eq!(all.keys().copied().collect::<Vec<_>>(), [1, 2, 3]);
        let good = &all[&1];
        assert!(good.primary && !good.suspended);
        assert_eq!(good.disk, DiskState::UpToDate);
        assert_eq!(good.peers["peer1"].connection, Connection::Connected);
        let filled = &all[&2];
        assert_eq!(filled.peers["peer2"].connection, Connection::SyncTarget);
        assert!(filled.peers["peer2"].primary);
        assert_eq!(filled.peers["peer2"].out_of_sync, 1_021_952 * 1024);
        let frozen = &all[&3];
        assert!(frozen.suspended && frozen.primary);
        assert_eq!(frozen.peers["peer3"].connection, Connection::Trying);
        assert_eq!(frozen.peers["peer3"].disk, DiskState::Unknown);
    }

    /// As the kernel prints it when one gave the connection up: no protocol, and a blank in its place.
    #[test]
    fn a_resource_that_stands_alone_has_no_protocol() {
        let alone = " 4: cs:StandAlone ro:Primary/Unknown ds:UpToDate/DUnknown   s-----\n";
        let all = read(alone, |_| "h1".to_owned()).unwrap();
        assert_eq!(all[&4].peers["h1"].connection, Connection::StandAlone);
        assert!(all[&4].suspended && all[&4].primary);
    }

    #[test]
    fn the_counters_belong_to_the_line_above() {
        let text = " 1: cs:Unconfigured
 2: cs:PausedSyncT ro:Secondary/Primary ds:Inconsistent/UpToDate C r--u--
    ns:50 nr:60 dw:8 dr:1 al:2 bm:3 lo:4 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
";
        let activity = Activity {
            open_requests: 4,
            completed: 14,
            is_paused: true,
        };
        assert_eq!(activities(text), BTreeMap::from([(2, activity)]));
        assert!(
            activities(MANY)
                .values()
                .all(|activity| !activity.is_paused)
        );
    }

    #[test]
    fn the_first_line_tells_the_generation() {
        assert_eq!(version(MANY), Some(("8.4.11", 1)));
        let nine = "version: 9.2.18 (api:2/proto:86-122)\nGIT-hash: 0\n";
        assert_eq!(version(nine), Some(("9.2.18", 2)));
        assert_eq!(version(""), None);
        assert!(read(nine, |_| String::new()).unwrap().is_empty());
    }

    #[test]
    fn what_does_not_read_is_quoted() {
        let cut = MANY.replace(" ds:UpToDate/UpToDate C r-----", "");
        let error = read(&cut, |_| String::new()).unwrap_err().to_string();
        assert!(error.contains("1: cs:Connected ro:"), "{error}");
    }

    #[test]
    fn writes_are_settled_only_if_both_replicas_have_them_and_the_peer_cannot_write() {
        let text = " 3: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----
    ns:8 nr:0 dw:8 dr:1 al:1 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
";
        assert_eq!(settled_writes(text, 3), Some(8));
        assert_eq!(settled_writes(text, 4), None);
        for (from, to) in [
            ("Connected", "WFConnection"),
            ("Connected", "SyncSource"),
            ("Primary/Secondary", "Secondary/Primary"),
            ("/UpToDate", "/Diskless"),
            (":UpToDate", ":Diskless"),
            ("ap:0", "ap:1"),
            ("oos:0", "oos:4"),
        ] {
            assert_eq!(settled_writes(&text.replace(from, to), 3), None, "{to}");
        }
    }
}
