use std::collections::BTreeMap;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use super::*;
use crate::sample;
use crate::seen::Peer;

const H0: &str = "p-hive0";
const H1: &str = "p-hive1";
const H2: &str = "p-hive2";

/// An `UpToDate` secondary with idle connections to `UpToDate` secondaries.
fn connected(peers: &[&str]) -> Resource {
    let peer = Peer {
        connection: Connection::Connected,
        primary: false,
        disk: DiskState::UpToDate,
        out_of_sync: 0,
        carried: 0,
    };
    Resource {
        primary: false,
        disk: DiskState::UpToDate,
        suspended: false,
        quorum: true,
        peers: (peers.iter().map(|host| (host.to_string(), peer.clone()))).collect(),
    }
}

fn peer<'a>(resource: &'a mut Resource, host: &str) -> &'a mut Peer {
    resource.peers.get_mut(host).unwrap()
}

#[test]
fn only_a_connected_up_to_date_secondary_confirms() {
    let (record, good) = (sample::pair("db", 2), connected(&[H0]));
    let after = |edit: fn(&mut Resource)| {
        let mut resource = good.clone();
        edit(&mut resource);
        confirms(&record, H1, H0, &resource)
    };
    assert!(after(|_| {}));
    assert!(!after(|resource| resource.primary = true));
    assert!(!after(|resource| resource.disk = DiskState::Outdated));
    assert!(!after(|r| peer(r, H0).connection = Connection::Trying));
    assert!(!confirms(&record, H1, H2, &good), "not a member");
    assert!(!confirms(&record, H1, H1, &good), "itself");
}

#[test]
fn out_of_sync_bytes_are_reported_only_for_an_idle_connection() {
    let mut resource = connected(&[H0]);
    assert_eq!(out_of_sync(&resource, H0), Some(0));
    peer(&mut resource, H0).out_of_sync = 4096;
    assert_eq!(out_of_sync(&resource, H0), Some(4096));
    assert_eq!(out_of_sync(&resource, H2), None);
    peer(&mut resource, H0).connection = Connection::Verifying;
    assert_eq!(out_of_sync(&resource, H0), None);
}

#[test]
fn a_connection_is_idle_only_with_an_up_to_date_disk_and_no_bitmap_exchange() {
    let mut resource = connected(&[H0]);
    assert_eq!(replication(&resource, H0), Replication::Idle);
    assert_eq!(replication(&resource, H2), Replication::Other);
    let mut busy = connected(&[H0, H2]);
    peer(&mut busy, H2).connection = Connection::Agreeing;
    assert_eq!(replication(&busy, H0), Replication::Other);
    peer(&mut resource, H0).disk = DiskState::Outdated;
    assert_eq!(replication(&resource, H0), Replication::Idle);
    resource.disk = DiskState::Outdated;
    assert_eq!(replication(&resource, H0), Replication::Other);
    peer(&mut resource, H0).connection = Connection::Agreeing;
    assert_eq!(replication(&resource, H0), Replication::ExchangingBitmaps);
}

#[test]
fn the_peer_is_queried_only_when_the_lease_may_change() {
    let mut record = sample::pair("db", 2);
    let mut seen = Seen {
        resource: Some(connected(&[H1])),
        ..Seen::default()
    };
    assert_eq!(lease_query(&record, H0, 0, &seen), None);
    let after_recovery = lease_query(&record, H0, 1, &seen);
    assert_eq!(after_recovery, Some(LeaseQuery::Confirmation(H1)));
    assert_eq!(lease_query(&record, H2, 1, &seen), None);
    record.state.lease.current.remove(H1);
    let before_admission = lease_query(&record, H0, 0, &seen);
    assert_eq!(before_admission, Some(LeaseQuery::Replication(H1)));
    peer(seen.resource.as_mut().unwrap(), H1).connection = Connection::Trying;
    assert_eq!(lease_query(&record, H0, 0, &seen), None);
}

/// The responses of each host. A host that is absent does not respond.
struct Fake(BTreeMap<&'static str, Responses>);

#[derive(Clone)]
struct Responses {
    out_of_sync: Option<u64>,
    can_spare: bool,
    replication: Replication,
}

impl Peers for Fake {
    async fn out_of_sync(&self, host: &str, _: &Record) -> Option<u64> {
        self.0.get(host)?.out_of_sync
    }

    async fn can_spare(&self, host: &str, _: &Record) -> bool {
        self.0.get(host).is_some_and(|peer| peer.can_spare)
    }

    async fn replication(&self, host: &str, _: &Record) -> Replication {
        let peer = self.0.get(host);
        peer.map_or(Replication::Other, |peer| peer.replication)
    }
}

fn healthy() -> Fake {
    let responses = Responses {
        out_of_sync: Some(0),
        can_spare: true,
        replication: Replication::Idle,
    };
    Fake([(H1, responses.clone()), (H2, responses)].into())
}

fn edited(host: &str, edit: impl FnOnce(&mut Responses)) -> Fake {
    let mut peers = healthy();
    edit(peers.0.get_mut(host).unwrap());
    peers
}

fn ready<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => panic!("the fake never waits"),
    }
}

/// A secondary with out-of-sync blocks towards [`H1`].
fn with_primary(primary: &str) -> Resource {
    let mut resource = connected(&[H1, H2]);
    peer(&mut resource, primary).primary = true;
    peer(&mut resource, H1).out_of_sync = 4096;
    resource
}

fn clears(peers: &Fake, of_resync: bool, resource: &Resource) -> bool {
    let mut record = sample::mesh("db", 2);
    record.state.hosts.get_mut(H2).unwrap().kind = crate::PartKind::Copy;
    let peer = H1.to_owned();
    let stayed = Stayed { peer, of_resync };
    ready(may_clear_out_of_sync(peers, &record, H0, resource, &stayed))
}

#[test]
fn a_primary_clears_bits_that_only_it_has_while_a_third_replica_is_up_to_date() {
    let mut resource = connected(&[H1, H2]);
    resource.primary = true;
    peer(&mut resource, H1).out_of_sync = 4096;
    assert!(clears(&healthy(), true, &resource));
    assert!(clears(&healthy(), false, &resource));
    for count in [Some(4096), None] {
        let peers = edited(H1, |peer| peer.out_of_sync = count);
        assert!(!clears(&peers, true, &resource));
    }
    peer(&mut resource, H2).disk = DiskState::Outdated;
    assert!(!clears(&healthy(), true, &resource));
}

#[test]
fn a_secondary_clears_bits_of_a_resync_but_not_those_of_a_verify() {
    for resource in [with_primary(H1), with_primary(H2)] {
        assert!(clears(&healthy(), true, &resource));
        assert!(clears(&healthy(), false, &resource));
    }
    let both_ends = edited(H1, |peer| peer.out_of_sync = Some(4096));
    assert!(clears(&both_ends, true, &with_primary(H2)));
    assert!(!clears(&both_ends, false, &with_primary(H2)));
    assert!(
        !clears(&healthy(), true, &connected(&[H1, H2])),
        "no primary"
    );
}

#[test]
fn bits_stay_unless_the_peer_and_the_primary_confirm_that_nothing_is_lost() {
    let mut unreachable = healthy();
    unreachable.0.remove(H1);
    let resyncing = edited(H1, |peer| peer.out_of_sync = None);
    let needed = edited(H1, |peer| peer.can_spare = false);
    for peers in [&unreachable, &resyncing, &needed] {
        assert!(!clears(peers, true, &with_primary(H1)));
        assert!(!clears(peers, true, &with_primary(H2)));
    }
    let differs = edited(H2, |peer| peer.out_of_sync = Some(4096));
    let needed = edited(H2, |peer| peer.can_spare = false);
    for peers in [&differs, &needed] {
        assert!(clears(peers, true, &with_primary(H1)));
        assert!(!clears(peers, true, &with_primary(H2)));
    }
    let mut resource = with_primary(H2);
    peer(&mut resource, H2).out_of_sync = 4096;
    assert!(!clears(&healthy(), true, &resource));
}

fn recreates(peers: &Fake, lasting: &Lasting, resource: &Resource) -> bool {
    let record = sample::mesh("db", 2);
    let peer = ready(stalled_bitmap_exchange(peers, &record, resource, lasting));
    assert!(peer.as_ref().is_none_or(|peer| peer == H1), "{peer:?}");
    peer.is_some()
}

#[test]
fn the_waiting_end_is_recreated_if_the_other_is_idle_and_the_primary_can_spare_it() {
    let waiting = Lasting {
        half_agreed: Some(H1.into()),
        ..Lasting::default()
    };
    let unused = connected(&[H1, H2]);
    assert!(recreates(&healthy(), &waiting, &unused));
    assert!(recreates(&healthy(), &waiting, &with_primary(H2)));
    let also_waiting = edited(H1, |p| p.replication = Replication::ExchangingBitmaps);
    assert!(!recreates(&also_waiting, &waiting, &unused));
    assert!(!recreates(&Fake(BTreeMap::new()), &waiting, &unused));
    let needed = edited(H2, |peer| peer.can_spare = false);
    assert!(recreates(&needed, &waiting, &unused));
    assert!(!recreates(&needed, &waiting, &with_primary(H2)));
}

#[test]
fn the_idle_end_is_recreated_if_the_primary_is_waiting() {
    let persistent = Lasting {
        stayed: Some(Stayed {
            peer: H1.into(),
            of_resync: true,
        }),
        ..Lasting::default()
    };
    let waiting = edited(H1, |p| p.replication = Replication::ExchangingBitmaps);
    assert!(recreates(&waiting, &persistent, &with_primary(H1)));
    assert!(!recreates(&waiting, &persistent, &with_primary(H2)));
    assert!(!recreates(&healthy(), &persistent, &with_primary(H1)));
    assert!(!recreates(&waiting, &Lasting::default(), &with_primary(H1)));
}
