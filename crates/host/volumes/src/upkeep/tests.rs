use super::*;
use crate::record::{Birth, Module};
use crate::sample;
use crate::seen::{Connection, DiskState, Peer};

const FILE: &str = "resource";

fn here(me: &str) -> Here<'_> {
    Here {
        me,
        epoch: 0,
        file: FILE,
        peer_agrees: false,
        peer_is_met: false,
        stranger: None,
        holder_down: false,
    }
}

/// All is well, on `p-hive0`.
fn well(record: &Record) -> Seen {
    let peers = record
        .state
        .present()
        .filter(|(host, _)| *host != "p-hive0");
    let peers = peers.map(|(host, part)| {
        let disk = match part.kind {
            PartKind::Copy => DiskState::UpToDate,
            _ => DiskState::Diskless,
        };
        let peer = Peer {
            connection: Connection::Connected,
            primary: false,
            disk,
            out_of_sync: 0,
            carried: 0,
        };
        (host.to_owned(), peer)
    });
    Seen {
        backing: Some(Backing {
            bytes: record.identity.backing_size(record.state.size),
            tags: vec![record.identity.tag()],
            active: true,
        }),
        no_group: false,
        file: Some(FILE.to_owned()),
        resource: Some(Resource {
            primary: false,
            disk: DiskState::UpToDate,
            suspended: false,
            quorum: true,
            peers: peers.collect(),
        }),
        device: Some(record.state.size),
        mount: None,
        users: 0,
        docker: DockerVolume::Ours,
        left_over: None,
        stands_still: None,
        nothing_came: false,
        half_agreed: None,
    }
}

fn stuck(next: Next) -> String {
    match next {
        Next::Stuck(why) => why,
        next => panic!("{next:?}"),
    }
}

#[test]
fn what_is_well_stays_as_it_is() {
    for record in [sample::mesh("web", 1), sample::pair("db", 2)] {
        assert_eq!(
            next(&record, &here("p-hive0"), &well(&record)),
            Next::Settled
        );
    }
}

#[test]
fn a_host_that_is_left_out_lets_go_and_keeps_its_copy() {
    for mut record in [sample::mesh("web", 1), sample::pair("web", 1)] {
        let mut seen = well(&record);
        record.state.hosts.get_mut("p-hive0").unwrap().kind = PartKind::Gone;
        record.state.lease.holder = Some("p-hive0".into());
        let look = |seen: &Seen| next(&record, &here("p-hive0"), seen);
        seen.users = 1;
        assert!(matches!(look(&seen), Next::Wait(why) if why.contains("in use on p-hive0")));
        seen.users = 0;
        seen.resource.as_mut().unwrap().primary = true;
        assert_eq!(look(&seen), Next::Do(Step::Demote));
        seen.resource.as_mut().unwrap().primary = false;
        match record.identity.module {
            // Others are told first, and then they go by themselves.
            Module::Drbd9 => {
                assert!(matches!(look(&seen), Next::Wait(why) if why.contains("p-hive1 still")));
                for peer in seen.resource.as_mut().unwrap().peers.values_mut() {
                    peer.connection = Connection::Trying;
                }
            }
            Module::Drbd84 => {
                assert!(matches!(look(&seen), Next::Do(Step::Write(_))));
                record.state.lease.holder = None;
            }
        }
        let look = |seen: &Seen| next(&record, &here("p-hive0"), seen);
        assert_eq!(look(&seen), Next::Do(Step::RemoveDockerVolume));
        seen.docker = DockerVolume::Absent;
        assert_eq!(look(&seen), Next::Do(Step::Down));
        seen.resource = None;
        assert_eq!(look(&seen), Next::Do(Step::RemoveFile));
        seen.file = None;
        let why = stuck(look(&seen));
        assert!(why.contains("`lvremove drbdvg/web`"), "{why}");
    }
}

#[test]
fn a_host_without_an_address_is_told_of_and_keeps_nobody_from_the_volume() {
    let mut record = sample::mesh("web", 1);
    let mut seen = well(&record);
    let mut here = here("p-hive0");
    here.stranger = Some("p-hive2");
    let why = stuck(next(&record, &here, &seen));
    assert!(why.contains("`hive build-volumes`"), "{why}");
    seen.resource = None;
    assert_eq!(next(&record, &here, &seen), Next::Do(Step::Adjust));
    // Nobody waits for it in vain without being told.
    record.state.birth = Birth::Unborn;
    stuck(next(&record, &here, &seen));
}

#[test]
fn raft_hears_of_a_peer_that_went_down_in_order() {
    let record = sample::pair("db", 2);
    let mut seen = well(&record);
    let resource = seen.resource.as_mut().unwrap();
    resource.primary = true;
    let peer = resource.peers.get_mut("p-hive1").unwrap();
    (peer.connection, peer.disk) = (Connection::Trying, DiskState::Outdated);
    seen.users = 1;
    let Next::Do(Step::Write(state)) = next(&record, &here("p-hive0"), &seen) else {
        panic!("nothing is written");
    };
    assert_eq!(state.lease.current, ["p-hive0".to_owned()].into());
    // A copy that failed is not the one that has everything.
    seen.resource.as_mut().unwrap().disk = DiskState::Failed;
    let next = next(&record, &here("p-hive0"), &seen);
    assert!(!matches!(&next, Next::Do(Step::Write(state)) if state.lease.current.len() == 1));
}

#[test]
fn a_logical_volume_that_is_not_ours_is_left_alone() {
    let record = sample::mesh("web", 1);
    let mut seen = well(&record);
    seen.backing.as_mut().unwrap().tags = vec![];
    let why = stuck(next(&record, &here("p-hive0"), &seen));
    assert!(why.contains("hive did not make"), "{why}");
    assert!(why.contains("lvrename drbdvg web web-old"), "{why}");
    seen.backing.as_mut().unwrap().tags = vec!["hive.volume.ffffffffffffffff".into()];
    let why = stuck(next(&record, &here("p-hive0"), &seen));
    assert!(why.contains("earlier volume"), "{why}");
}

#[test]
fn a_logical_volume_that_is_not_active_is_activated_before_anything_is_done_with_it() {
    let record = sample::mesh("web", 1);
    let mut seen = well(&record);
    (seen.resource, seen.file) = (None, None);
    seen.backing.as_mut().unwrap().active = false;
    let activate = Next::Do(Step::Activate);
    assert_eq!(next(&record, &here("p-hive0"), &seen), activate);
    seen.backing.as_mut().unwrap().tags = vec![];
    stuck(next(&record, &here("p-hive0"), &seen));
}

#[test]
fn meta_data_that_are_missing_are_made_on_a_blank_volume_only() {
    let record = sample::mesh("web", 1);
    let mut seen = well(&record);
    seen.resource = None;
    // Not blank: whatever is wrong with the meta data, `adjust` says so, and nothing is overwritten.
    assert_eq!(
        next(&record, &here("p-hive0"), &seen),
        Next::Do(Step::Adjust)
    );
    seen.backing.as_mut().unwrap().tags.push(BLANK.into());
    assert_eq!(
        next(&record, &here("p-hive0"), &seen),
        Next::Do(Step::CreateMetaData)
    );
}

#[test]
fn a_copy_comes_up_by_meta_data_of_its_own_only() {
    let record = sample::mesh("web", 1);
    let mut backing = well(&record).backing.unwrap();
    assert!(is_made(&record, "p-hive0", &backing));
    backing.tags.push(BLANK.into());
    assert!(
        !is_made(&record, "p-hive0", &backing),
        "new, or to be made anew"
    );
    backing.tags = vec!["hive.volume.ffffffffffffffff".into()];
    assert!(
        !is_made(&record, "p-hive0", &backing),
        "an earlier volume's"
    );
}

#[test]
fn a_host_that_left_and_came_back_has_its_copy_made_anew() {
    let mut record = sample::mesh("web", 1);
    record.state.hosts.get_mut("p-hive0").unwrap().back = 5;
    let mut seen = well(&record);
    let backing = seen.backing.as_mut().unwrap();
    assert!(!is_made(&record, "p-hive0", backing));
    let look = |seen: &Seen| next(&record, &here("p-hive0"), seen);
    assert_eq!(look(&seen), Next::Do(Step::MakeAnew));
    seen.backing
        .as_mut()
        .unwrap()
        .tags
        .push("hive.back.5".into());
    assert_eq!(look(&seen), Next::Settled);
}

#[test]
fn the_connection_to_who_was_taken_out_stays_while_it_writes() {
    for mut record in [sample::mesh("web", 1), sample::pair("db", 2)] {
        let mut seen = well(&record);
        seen.file = Some("as it was".into());
        record.state.hosts.get_mut("p-hive1").unwrap().kind = PartKind::Gone;
        record.state.lease.current.remove("p-hive1");
        if record.identity.module == Module::Drbd84 {
            record.state.lease.holder = Some("p-hive1".into());
        }
        let peers = |seen: &mut Seen, primary| {
            let resource = seen.resource.as_mut().unwrap();
            resource.peers.get_mut("p-hive1").unwrap().primary = primary;
        };
        peers(&mut seen, true);
        let waits = next(&record, &here("p-hive0"), &seen);
        assert!(matches!(&waits, Next::Wait(why) if why.contains("was removed from")));
        peers(&mut seen, false);
        let next = next(&record, &here("p-hive0"), &seen);
        assert_eq!(next, Next::Do(Step::WriteFile));
    }
}

#[test]
fn a_pair_s_copy_that_is_gone_is_not_current() {
    let mut record = sample::pair("db", 2);
    let late = Seen {
        no_group: true,
        ..Seen::default()
    };
    let waits = next(&record, &here("p-hive0"), &late);
    assert!(
        matches!(&waits, Next::Wait(why) if why.contains("not ready yet")),
        "{waits:?}"
    );
    let blank = Seen::default();
    let Next::Do(Step::Write(left)) = next(&record, &here("p-hive0"), &blank) else {
        panic!("the record is true first");
    };
    assert_eq!(left.lease.current, ["p-hive1".to_owned()].into());
    record.state = *left;
    let create = next(&record, &here("p-hive0"), &blank);
    assert!(matches!(create, Next::Do(Step::CreateBacking { .. })));
    // The only one with all writes: the other would fill it with what is old.
    record.state.lease.current = ["p-hive0".to_owned()].into();
    let why = stuck(next(&record, &here("p-hive0"), &blank));
    assert!(why.contains("`hive doctor volumes`"), "{why}");
    record.state.birth = Birth::Minted;
    let create = next(&record, &here("p-hive0"), &blank);
    assert!(matches!(create, Next::Do(Step::CreateBacking { .. })));
}

#[test]
fn nobody_waits_for_a_holder_whose_copy_does_not_come_up() {
    let mut record = sample::pair("db", 2);
    record.state.lease.holder = Some("p-hive0".into());
    let mut seen = well(&record);
    assert!(!matches!(
        next(&record, &here("p-hive1"), &Seen::default()),
        Next::Do(Step::Write(state)) if state.lease.holder.is_none()
    ));
    seen.resource = None;
    seen.backing.as_mut().unwrap().active = false;
    // The container that waits for it here is no reason to keep it.
    seen.users = 1;
    let Next::Do(Step::Write(free)) = next(&record, &here("p-hive0"), &seen) else {
        panic!("it is let go");
    };
    assert_eq!(free.lease.holder, None);
    record.state = *free;
    assert_eq!(
        next(&record, &here("p-hive0"), &seen),
        Next::Do(Step::Activate)
    );
}

#[test]
fn a_copy_on_a_disk_that_is_missing_is_not_taken_for_removed() {
    let mut record = sample::pair("db", 2);
    record.state.removal = Some(Default::default());
    let mut seen = Seen {
        no_group: true,
        file: Some(FILE.to_owned()),
        ..Seen::default()
    };
    let waits = next(&record, &here("p-hive0"), &seen);
    assert!(
        matches!(&waits, Next::Wait(why) if why.contains("remove the volume again")),
        "{waits:?}"
    );
    seen.no_group = false;
    let goes = next(&record, &here("p-hive0"), &seen);
    assert_eq!(goes, Next::Do(Step::RemoveFile));
}

#[test]
fn a_host_that_was_replaced_is_filled_and_formats_nothing() {
    let record = sample::mesh("web", 1);
    let mut seen = well(&record);
    seen.resource.as_mut().unwrap().disk = DiskState::Inconsistent;
    seen.resource
        .as_mut()
        .unwrap()
        .peers
        .get_mut("p-hive1")
        .unwrap()
        .connection = Connection::SyncTarget;
    assert_eq!(next(&record, &here("p-hive0"), &seen), Next::Settled);
    // Even when no copy is whole any more.
    seen.resource
        .as_mut()
        .unwrap()
        .peers
        .get_mut("p-hive1")
        .unwrap()
        .disk = DiskState::Inconsistent;
    assert_eq!(next(&record, &here("p-hive0"), &seen), Next::Settled);
}

#[test]
fn an_unborn_volume_with_a_generation_needs_a_person() {
    let mut record = sample::mesh("web", 1);
    record.state.birth = Birth::Unborn;
    let why = stuck(next(&record, &here("p-hive0"), &well(&record)));
    assert!(why.contains("unknown to the swarm's record"), "{why}");
    let mut attaching = well(&record);
    attaching.resource.as_mut().unwrap().disk = DiskState::Negotiating;
    let result = next(&record, &here("p-hive0"), &attaching);
    assert!(matches!(result, Next::Wait(_)), "{result:?}");
}

#[test]
fn all_copies_are_connected_before_one_mints() {
    let mut record = sample::mesh("web", 1);
    record.state.birth = Birth::Unborn;
    let mut seen = well(&record);
    let resource = seen.resource.as_mut().unwrap();
    resource.disk = DiskState::Inconsistent;
    let peer = resource.peers.get_mut("p-hive1").unwrap();
    (peer.disk, peer.connection) = (DiskState::Unknown, Connection::Trying);
    let waits = next(&record, &here("p-hive0"), &seen);
    assert_eq!(
        waits,
        Next::Wait("initialization is waiting for the replica on p-hive1".into())
    );
    let peer = seen
        .resource
        .as_mut()
        .unwrap()
        .peers
        .get_mut("p-hive1")
        .unwrap();
    (peer.disk, peer.connection) = (DiskState::Inconsistent, Connection::Connected);
    let Next::Do(Step::Write(state)) = next(&record, &here("p-hive0"), &seen) else {
        panic!("p-hive0 mints");
    };
    assert_eq!(state.birth, Birth::Minting("p-hive0".into()));
    record.state = *state;
    assert_eq!(next(&record, &here("p-hive0"), &seen), Next::Do(Step::Mint));
}

#[test]
fn docker_s_own_volume_of_that_name_is_in_the_way() {
    let record = sample::mesh("web", 1);
    let mut seen = well(&record);
    seen.docker = DockerVolume::Foreign("local".into());
    let why = stuck(next(&record, &here("p-hive0"), &seen));
    assert!(why.contains("a volume web of driver local"), "{why}");
}

#[test]
fn a_split_pair_takes_the_data_of_the_side_that_raft_calls_current() {
    let mut record = sample::pair("db", 2);
    let mut seen = well(&record);
    seen.resource
        .as_mut()
        .unwrap()
        .peers
        .get_mut("p-hive1")
        .unwrap()
        .connection = Connection::StandAlone;
    record.state.lease.current = ["p-hive1".to_owned()].into();
    assert_eq!(
        next(&record, &here("p-hive0"), &seen),
        Next::Do(Step::ConnectAndDiscard)
    );
    record.state.lease.current = ["p-hive0".to_owned()].into();
    assert_eq!(
        next(&record, &here("p-hive0"), &seen),
        Next::Do(Step::Adjust)
    );
    // Stopped before it connected for the first time.
    let mut unborn = record.clone();
    (unborn.state.birth, unborn.state.lease.current) = (Birth::Unborn, Default::default());
    assert_eq!(
        next(&unborn, &here("p-hive0"), &seen),
        Next::Do(Step::Adjust)
    );
    // The record is of an earlier swarm: nobody throws anything away.
    let mut later = here("p-hive0");
    later.epoch = 1;
    assert!(stuck(next(&record, &later, &seen)).contains("hive doctor"));
    let mesh = sample::mesh("web", 1);
    let mut seen = well(&mesh);
    seen.resource
        .as_mut()
        .unwrap()
        .peers
        .get_mut("p-hive1")
        .unwrap()
        .connection = Connection::StandAlone;
    assert_eq!(
        next(&mesh, &here("p-hive0"), &seen),
        Next::Do(Step::ConnectAgain)
    );
}

#[test]
fn a_resource_without_its_disk_is_not_up() {
    let record = sample::pair("db", 2);
    let mut resource = well(&record).resource.unwrap();
    assert!(is_attached(&record, "p-hive0", &resource));
    resource.disk = DiskState::Diskless;
    assert!(!is_attached(&record, "p-hive0", &resource));
    // A host without a copy has no disk to attach.
    assert!(is_attached(&record, "p-hive9", &resource));
}

#[test]
fn an_overtaken_primary_starts_its_machine_anew() {
    let mut record = sample::pair("db", 2);
    let mut seen = well(&record);
    let resource = seen.resource.as_mut().unwrap();
    (resource.primary, resource.suspended) = (true, true);
    resource.peers.get_mut("p-hive1").unwrap().connection = Connection::Trying;
    assert!(!must_restart(&record, &here("p-hive0"), &seen));
    record.state.lease.holder = Some("p-hive1".into());
    assert!(must_restart(&record, &here("p-hive0"), &seen));
    seen.resource.as_mut().unwrap().suspended = false;
    assert!(!must_restart(&record, &here("p-hive0"), &seen));
}

#[test]
fn marks_that_a_resync_left_over_are_of_what_the_user_has_or_of_nothing() {
    let record = sample::mesh("web", 1);
    let mut seen = well(&record);
    seen.left_over = Some("p-hive1".into());
    // Whose data count is told by whoever uses the volume.
    assert_eq!(next(&record, &here("p-hive0"), &seen), Next::Settled);
    let peer = |seen: &mut Seen, host: &str, edit: &dyn Fn(&mut Peer)| {
        let peers = &mut seen.resource.as_mut().unwrap().peers;
        edit(peers.get_mut(host).unwrap());
    };
    let anew = Next::Do(Step::ConnectAnew {
        peer: "p-hive1".into(),
        against: Against::Marks,
    });
    // DRBD would forget what is marked, and what the user has written counts.
    let filled = Next::Do(Step::FillMarked {
        peer: "p-hive1".into(),
    });
    for (user, step) in [("p-hive1", &filled), ("p-hive2", &anew)] {
        peer(&mut seen, user, &|peer| peer.primary = true);
        assert_eq!(next(&record, &here("p-hive0"), &seen), *step);
        peer(&mut seen, user, &|peer| peer.primary = false);
    }
    let mut used_here = seen.clone();
    used_here.resource.as_mut().unwrap().primary = true;
    used_here.users = 1;
    let given = Next::Do(Step::GiveMarked {
        peer: "p-hive1".into(),
    });
    assert_eq!(next(&record, &here("p-hive0"), &used_here), given);
    peer(&mut seen, "p-hive2", &|peer| peer.primary = true);
    for busy in [Connection::SyncSource, Connection::Trying] {
        peer(&mut used_here, "p-hive2", &|peer| peer.connection = busy);
        assert_eq!(next(&record, &here("p-hive0"), &used_here), Next::Settled);
        peer(&mut seen, "p-hive2", &|peer| peer.connection = busy);
        assert_eq!(next(&record, &here("p-hive0"), &seen), Next::Settled);
    }
}

#[test]
fn a_resync_that_stands_still_goes_on_with_a_new_connection_of_a_copy_that_is_not_used() {
    let record = sample::mesh("web", 1);
    let mut seen = well(&record);
    seen.stands_still = Some("p-hive1".into());
    let anew = Next::Do(Step::ConnectAnew {
        peer: "p-hive1".into(),
        against: Against::Standstill,
    });
    assert_eq!(next(&record, &here("p-hive0"), &seen), anew);
    seen.resource.as_mut().unwrap().primary = true;
    let why = stuck(next(&record, &here("p-hive0"), &seen));
    assert!(why.contains("another host"), "{why}");
    // A pair has one source, and its resync goes on by itself or with the connection.
    let record = sample::pair("web", 1);
    assert!(!matches!(
        next(&record, &here("p-hive0"), &seen),
        Next::Stuck(_)
    ));
}

#[test]
fn a_copy_that_waits_for_a_peer_in_vain_is_made_anew_and_nothing_else_is_done_to_its_connections() {
    let record = sample::mesh("web", 1);
    let mut seen = well(&record);
    let peers = &mut seen.resource.as_mut().unwrap().peers;
    peers.get_mut("p-hive1").unwrap().connection = Connection::Agreeing;
    peers.get_mut("p-hive2").unwrap().connection = Connection::StandAlone;
    let waits = next(&record, &here("p-hive0"), &seen);
    assert!(
        matches!(&waits, Next::Wait(why) if why.contains("p-hive1")),
        "{waits:?}"
    );
    seen.half_agreed = Some("p-hive1".into());
    assert_eq!(
        next(&record, &here("p-hive0"), &seen),
        Next::Do(Step::MakeAnew)
    );
    // One that is used is not touched, and the other side is made anew.
    let mut used = seen.clone();
    used.resource.as_mut().unwrap().primary = true;
    assert_eq!(
        next(&record, &here("p-hive0"), &used),
        Next::Do(Step::ConnectAgain)
    );
    // Stopped in between, it goes on: down, then meta data, whatever DRBD says meanwhile.
    seen.half_agreed = None;
    seen.backing.as_mut().unwrap().tags.push(BLANK.into());
    assert_eq!(next(&record, &here("p-hive0"), &seen), Next::Do(Step::Down));
    seen.resource = None;
    assert_eq!(
        next(&record, &here("p-hive0"), &seen),
        Next::Do(Step::CreateMetaData)
    );
}

#[test]
fn a_host_is_spared_while_all_others_are_there() {
    let mut record = sample::mesh("web", 1);
    record.state.hosts.get_mut("p-hive2").unwrap().kind = PartKind::Copy;
    let good = well(&record).resource.unwrap();
    let says = |edit: &dyn Fn(&mut Resource)| {
        let mut resource = good.clone();
        edit(&mut resource);
        spares(&record, "p-hive0", "p-hive1", &resource)
    };
    let peer = |host: &'static str, connection, disk| {
        says(&|resource| {
            let peer = resource.peers.get_mut(host).unwrap();
            (peer.connection, peer.disk) = (connection, disk);
        })
    };
    let whole = DiskState::UpToDate;
    assert!(peer("p-hive2", Connection::Connected, whole));
    assert!(peer("p-hive1", Connection::Trying, DiskState::Unknown));
    assert!(!peer("p-hive2", Connection::Trying, whole));
    assert!(!peer("p-hive2", Connection::Connected, DiskState::Outdated));
    assert!(!says(&|resource| resource.quorum = false));
    assert!(!says(&|resource| resource.disk = DiskState::Inconsistent));
    let pair = sample::pair("db", 2);
    assert!(
        !spares(&pair, "p-hive0", "p-hive1", &good),
        "no second copy"
    );
}
