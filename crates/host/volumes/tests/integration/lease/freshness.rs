//! Compares the judgment of [`Replicas`] with the writes that each simulated disk has.

use hive_inventory::volumes::{Cause, ResourceReport, VolumePeerReport, VolumeReport};
use hive_volumes::freshness::{Freshness, Replicas};
use hive_volumes::lease::Link;

use super::copy::Role;
use super::world::{NAMES, World};
use super::{STEPS, initial_state, number, settle};

fn report(world: &World, host: usize) -> Option<VolumeReport> {
    let (me, view) = (&world.hosts[host], world.view(host));
    let disk = |up_to_date| match up_to_date {
        true => "UpToDate",
        false => "Inconsistent",
    };
    let (connection, peer_is_primary, peer_disk) = match view.link {
        Link::Cut if me.peer_outdated => ("Trying", false, "Outdated"),
        Link::Cut => ("Trying", false, "DUnknown"),
        Link::Connected {
            primary,
            up_to_date,
        } => match world.filling {
            Some(target) if target == host => ("SyncTarget", primary, "UpToDate"),
            Some(_) => ("SyncSource", primary, "Inconsistent"),
            None => ("Connected", primary, disk(up_to_date)),
        },
    };
    let peer = VolumePeerReport {
        connection: connection.into(),
        primary: peer_is_primary,
        disk: peer_disk.into(),
        out_of_sync: 0,
    };
    me.up.then(|| VolumeReport {
        turn: 1,
        birthmark: String::new(),
        size: 1,
        minor: 1,
        file_system: "xfs".into(),
        part: "copy".into(),
        settled: false,
        removing: false,
        waiting_for: None,
        trouble: me.flagged.then(|| Cause::DiskFailed.message(NAMES[host])),
        resource: Some(ResourceReport {
            primary: me.role == Role::Primary,
            disk: disk(view.up_to_date).into(),
            suspended: me.frozen,
            quorum: true,
            peers: [(NAMES[1 - host].to_owned(), peer)].into(),
        }),
        mounted: None,
        users: 0,
    })
}

fn replicas<'a>(reports: &'a [Option<VolumeReport>; 2], asked: &[usize]) -> Replicas<'a> {
    (asked.iter())
        .filter_map(|host| Some((NAMES[*host], reports[*host].as_ref()?)))
        .collect()
}

/// Checks every selection of reports. Returns how many replicas are `UpToDate` although they lack a write.
fn check(world: &World, seed: u64) -> usize {
    let lacks = [0, 1].map(|host| !world.acked.is_subset(&world.hosts[host].disk.writes));
    let reports = [0, 1].map(|host| report(world, host));
    // DRBD has not noticed yet that the connection is lost, or that the peer's disk has failed.
    let is_misled = |host: usize| {
        world.hosts[host].session.is_some() && (!world.connected() || world.failed.is_some())
    };
    for asked in [&[0][..], &[1], &[0, 1]] {
        let responding: Vec<_> = asked.iter().filter(|h| world.hosts[**h].up).collect();
        if matches!(responding[..], [only] if is_misled(*only)) {
            continue;
        }
        let replicas = replicas(&reports, asked);
        for host in (0..2).filter(|host| lacks[*host]) {
            assert!(
                !replicas.is_current(NAMES[host]),
                "seed {seed}: h{host} lacks a write: {replicas:#?}"
            );
        }
    }
    let is_deceptive = |host: &usize| lacks[*host] && world.view(*host).up_to_date;
    (0..2).filter(is_deceptive).count()
}

#[test]
fn a_replica_that_lacks_a_write_is_never_current() {
    let mut deceptive = 0;
    for seed in 0..number("HIVE_SEEDS").unwrap_or(100) {
        let mut world = World::new(seed, initial_state(), None, false);
        for _ in 0..STEPS {
            world.step();
            deceptive += check(&world, seed);
        }
        if settle(&mut world) {
            let reports = [0, 1].map(|host| report(&world, host));
            let lease = &world.raft.newest().lease;
            for asked in [&[0][..], &[1], &[0, 1]] {
                let replicas = replicas(&reports, asked).with_lease(Some(lease));
                let judged = NAMES.map(|host| replicas.freshness(host));
                assert_eq!(judged, [Freshness::Current; 2], "seed {seed}");
                assert!(replicas.is_redundant(NAMES[asked[0]]), "seed {seed}");
                assert_eq!(replicas.sources(), [NAMES[asked[0]]], "seed {seed}");
            }
        }
    }
    assert!(deceptive > 1000, "the disk state misled {deceptive} times");
}
