//! Particular stages.

use std::collections::BTreeSet;

use hive_volumes::Module;
use hive_volumes::relocation::Policy;
use hive_volumes::sets::moves::{self, Refusal};
use hive_volumes::sets::{Availability, Node, Service, labels, readiness, sets};

use super::world::{GIB, World, names, service};

/// The volume sizes (MiB) and sharing of the public site procube-open/hive-admin-gate.
fn admin_gate() -> (Vec<(String, u64)>, Vec<Service>) {
    let mounts: [(&str, &[(&str, u64)]); 11] = [
        ("guacd", &[("drives", 300), ("recordings", 20480)]),
        ("guacamole", &[("drives", 300), ("recordings", 20480)]),
        ("postgres", &[("guacamole-db", 5120)]),
        ("file-server", &[("icons", 300)]),
        ("mongo", &[("mongo-db", 20480), ("mongo-config", 2048)]),
        ("idm", &[("idm1", 300), ("idm2", 10240), ("idm3", 5120)]),
        (
            "am",
            &[("am1", 10240), ("am2", 60), ("am3", 60), ("am4", 60)],
        ),
        ("ldap", &[("ldap-data", 300), ("ldap-config", 60)]),
        ("amdb", &[("amdb", 500)]),
        ("pdnsdb", &[("pdnsdb", 500)]),
        ("pdnsadmin", &[("pdnsadmin", 500)]),
    ];
    let sizes = mounts.iter().flat_map(|(_, volumes)| *volumes);
    let sizes = BTreeSet::from_iter(sizes.map(|(name, size)| (name.to_string(), size << 20)));
    let services = mounts.iter().map(|(name, volumes)| Service {
        volumes: volumes.iter().map(|(name, _)| name.to_string()).collect(),
        ..service(name, "")
    });
    (sizes.into_iter().collect(), services.collect())
}

fn without_failover(world: &World) -> Vec<String> {
    let all = readiness::of(&world.cluster).into_iter();
    let at_risk = all.filter(|service| !service.can_fail_over());
    at_risk.map(|s| format!("{} {s}", s.service)).collect()
}

fn label(world: &World, host: &str, volume: &str) -> String {
    world.cluster.node(host).unwrap().labels[&format!("hive.volume.{volume}")].clone()
}

#[test]
fn a_public_site_is_created_with_failover_and_survives_the_loss_of_any_host() {
    let (sizes, services) = admin_gate();
    for (hosts, lost) in [(3, "h0"), (3, "h1"), (3, "h2"), (5, "h1")] {
        let mut world = World::new(hosts, 0);
        world.create(&sizes, &services);
        world.deploy(&services);
        assert_eq!(without_failover(&world), [""; 0]);
        let used = BTreeSet::from_iter(
            world
                .cluster
                .records
                .values()
                .flat_map(|r| r.state.copies()),
        );
        assert_eq!(used.len(), hosts, "the sets are spread");
        world.set_availability(lost, Availability::Down);
        world.settle();
        assert_eq!(world.running().len(), services.len());
        while let Some(batch) = moves::replacement(&world.cluster, lost, &world.inspections()) {
            world.write_checked(&batch, batch.len());
            let next = moves::replacement(&world.cluster, lost, &world.inspections());
            assert_eq!(next, None, "one set at a time");
            world.resync(1000);
        }
        assert_eq!(without_failover(&world), [""; 0]);
    }
}

#[test]
fn a_site_on_one_host_is_not_reported_and_each_set_grows_to_one_pair() {
    let (sizes, services) = admin_gate();
    let mut world = World::new(1, 0);
    let reported = |world: &World| {
        let all = readiness::reported(&world.cluster, &BTreeSet::new());
        all.iter().filter(|one| !one.can_fail_over()).count()
    };
    world.create(&sizes, &services);
    world.deploy(&services);
    assert_eq!(
        (world.running().len(), reported(&world)),
        (services.len(), 0)
    );

    let added = World::new(3, 0);
    world
        .cluster
        .nodes
        .extend_from_slice(&added.cluster.nodes[1..]);
    world.pool_bytes = added.pool_bytes;
    assert_eq!(reported(&world), services.len());
    let before = world.running();
    world.create(&sizes, &services);
    world.resync(1000);
    world.deploy(&services);
    assert_eq!((world.running(), reported(&world)), (before, 0));
    let pairs = world.pairs(&world.cluster.records.keys().cloned().collect());
    assert_eq!(Vec::from_iter(pairs), ["h0+h1", "h0+h2"]);

    world.cluster.nodes.truncate(1);
    assert_eq!(reported(&world), services.len(), "the peers are missed");
}

#[test]
fn the_same_site_placed_volume_by_volume_is_reported_and_converges() {
    let (sizes, services) = admin_gate();
    let mut world = World::new(3, 0);
    world.create(&sizes, &[]);
    world.deploy(&services);
    let at_risk = without_failover(&world);
    assert!(at_risk.len() > 3 && at_risk.iter().all(|text| text.contains("(split set)")));
    let before = world.running();
    world.apply(&services);
    assert_eq!(without_failover(&world), [""; 0]);
    assert!(
        before
            .iter()
            .all(|(name, host)| world.running()[name] == *host)
    );
}

#[test]
fn a_set_without_a_common_host_is_brought_together() {
    let mut world = World::new(3, 0);
    world.create_on("a", "h0 h1");
    world.create_on("b", "h1 h2");
    world.create_on("c", "h0 h2");
    let services = [service("db", "a b c")];
    world.deploy(&services);
    assert!(
        without_failover(&world)[0].starts_with("db has no usable host: h0 has no replica of b")
    );
    assert_eq!(world.converge(&services), 2);
    assert_eq!(without_failover(&world), [""; 0]);
}

#[test]
fn an_edit_that_joins_two_running_sets_moves_only_idle_replicas() {
    let mut world = World::new(4, 0);
    world.create_on("a", "h0 h1");
    world.create_on("b", "h2 h3");
    let mut services = vec![service("one", "a"), service("two", "b")];
    world.deploy(&services);
    let before = world.running();
    services.push(service("both", "a b"));
    let set = sets([], &services).remove(0);
    let planned = moves::converge(&world.cluster, &set, &world.inspections()).unwrap();
    assert_eq!((planned.steps.len(), planned.batch.len()), (2, 2));
    world.converge(&services);
    assert_eq!(world.running(), before);
    world.apply(&services);
    assert_eq!(BTreeSet::from_iter(world.running().into_values()).len(), 1);
}

#[test]
fn convergence_waits_for_a_member_that_is_down() {
    let mut world = World::new(3, 0);
    world.create_on("a", "h0 h1");
    world.create_on("b", "h1 h2");
    world.deploy(&[service("db", "a b")]);
    world.set_availability("h2", Availability::Down);
    let planned = moves::converge(
        &world.cluster,
        &world.cluster.set_of("a"),
        &world.inspections(),
    );
    assert_eq!(planned, Err(Refusal::Unavailable("h2".into())));
}

#[test]
fn a_stale_replica_admits_no_task_unless_it_holds_the_volume() {
    let mut world = World::new(3, 0);
    world.create_on("a", "h0 h1");
    let lease = &mut world.cluster.records.get_mut("a").unwrap().state.lease;
    lease.current = names("h0");
    world.label();
    assert_eq!(
        [label(&world, "h0", "a"), label(&world, "h1", "a")],
        ["true", "stale"]
    );
    world
        .cluster
        .records
        .get_mut("a")
        .unwrap()
        .state
        .lease
        .holder = Some("h1".into());
    world.label();
    assert_eq!(label(&world, "h1", "a"), "true");
}

#[test]
fn a_shared_set_has_one_primary_before_its_services_exist_and_during_an_outage() {
    let mut world = World::new(3, 0);
    world.create_on("a", "h1 h2");
    assert!(!labels::needs_tasks(&world.cluster));
    world.cluster.policy.shared = vec![names("a")];
    let both = |world: &World| [label(world, "h1", "a"), label(world, "h2", "a")];
    world.label();
    assert_eq!(both(&world), ["true", "standby"]);
    world.set_availability("h1", Availability::Drained);
    let updates = labels::updates(&world.cluster, true);
    let order = Vec::from_iter(updates.iter().map(|update| update.host.as_str()));
    assert_eq!(order, ["h1", "h2"], "withdrawn before it is granted");
    world.label();
    world.set_availability("h2", Availability::Down);
    world.label();
    assert_eq!(both(&world), ["standby", "true"]);
}

#[test]
fn a_paused_node_keeps_its_running_set() {
    let mut world = World::new(3, 0);
    world.create_on("a", "h0 h1");
    world.deploy(&[service("one", "a"), service("two", "a")]);
    let host = world.running()["one"].clone();
    world.set_availability(&host, Availability::Paused);
    assert!(!world.label());
    (0..2).for_each(|index| world.stop(index));
    assert!(world.label());
}

#[test]
fn labels_of_other_volumes_stay_while_a_record_is_unreadable() {
    let mut world = World::new(3, 0);
    let labels = [("hives", "true"), ("hive.volume.gone", "true")];
    world.cluster.nodes[0].labels = labels.map(|(k, v)| (k.into(), v.into())).into();
    assert_eq!(labels::updates(&world.cluster, false), []);
    world.label();
    assert!(world.cluster.nodes[0].labels.keys().eq(["hives"]));
}

#[test]
fn replacement_leaves_a_set_whose_only_complete_host_is_the_lost_one() {
    let mut world = World::new(3, 0);
    world.create_on("a", "h0 h1");
    world.create_on("b", "h0 h1");
    world.cluster.services = vec![service("db", "a b")];
    world
        .cluster
        .records
        .get_mut("b")
        .unwrap()
        .state
        .lease
        .current = names("h0");
    world.set_availability("h0", Availability::Down);
    assert_eq!(
        moves::replacement(&world.cluster, "h0", &world.inspections()),
        None
    );
}

#[test]
fn a_set_that_fits_on_no_host_does_not_move_but_is_replaced_volume_by_volume() {
    let mut world = World::new(4, 0);
    world.create_on("a", "h0 h1");
    world.create_on("b", "h0 h1");
    world.cluster.services = vec![service("db", "a b")];
    world
        .pool_bytes
        .extend(["h2", "h3"].map(|host| (host.to_owned(), 2 * GIB)));
    let set = world.cluster.set_of("a");
    let refusal = moves::evacuate(&world.cluster, &set, "h0", None, &world.inspections());
    assert!(
        refusal
            .unwrap_err()
            .to_string()
            .contains("h2 has too little free space")
    );
    world.set_availability("h0", Availability::Down);
    while let Some(batch) = moves::replacement(&world.cluster, "h0", &world.inspections()) {
        assert_eq!(batch.len(), 1);
        world.write(&batch, 1);
        world.resync(1000);
    }
    assert_eq!(world.pairs(&set.volumes), names("h1+h2 h1+h3"));
}

#[test]
fn a_split_set_does_not_leave_its_only_common_host() {
    let mut world = World::new(4, 0);
    world.create_on("a", "h0 h1");
    world.create_on("b", "h1 h2");
    world.cluster.services = vec![service("db", "a b")];
    let set = world.cluster.set_of("a");
    let refusal = moves::evacuate(&world.cluster, &set, "h1", None, &world.inspections());
    assert_eq!(refusal, Err(Refusal::LastHost("db".into())));
}

#[test]
fn each_obstacle_to_failover_is_named() {
    let cause = |edit: &dyn Fn(&mut World)| {
        let mut world = World::new(3, 0);
        world.create_on("a", "h0 h1");
        world.cluster.services = vec![service("db", "a"), service("reader", "a")];
        edit(&mut world);
        let mut db = readiness::of(&world.cluster).remove(0);
        db.check_images(|host, image| (host, image) == ("h1", "new"));
        db.to_string().replace("cannot fail over from h0: h1 ", "")
    };
    assert_eq!(cause(&|_| {}), "can fail over");
    assert_eq!(
        cause(&|w| w.set_availability("h1", Availability::Down)),
        "is down"
    );
    let drained = cause(&|w| w.set_availability("h1", Availability::Drained));
    assert_eq!(drained, "is drained or paused");
    assert_eq!(
        cause(&|w| w.cluster.services[0].image = "new".into()),
        "lacks the image"
    );
    let stale =
        cause(&|w| w.cluster.records.get_mut("a").unwrap().state.lease.current = names("h0"));
    assert_eq!(stale, "has a stale replica of a");
    let constrain = |world: &mut World| {
        world.cluster.services[1].constraints = names("node.labels.db==true");
        world.cluster.nodes[0]
            .labels
            .insert("db".into(), "true".into());
    };
    assert_eq!(
        cause(&constrain),
        "does not satisfy `node.labels.db==true` of reader"
    );
    let marked = cause(&|world| {
        constrain(world);
        world.cluster.nodes[0]
            .labels
            .insert("hive.mark.db".into(), "db".into());
    });
    assert_eq!(marked, "can fail over");
    assert!(cause(&|w| w.cluster.epoch = 1).starts_with("has no usable host"));
}

#[test]
fn impossible_sets_are_refused() {
    let check = |diskless: [&str; 2], constraints: [&str; 2], module| {
        let mut world = World::new(3, 0);
        world.cluster.policy.diskless = [
            ("a".into(), names(diskless[0])),
            ("b".into(), names(diskless[1])),
        ]
        .into();
        let mut services = [service("db", "a b"), service("reader", "b")];
        for (service, constraints) in services.iter_mut().zip(constraints) {
            service.constraints = names(constraints);
        }
        let set = sets([], &services).remove(0);
        let result = world
            .placement(&set)
            .check(&set, &world.cluster.nodes, module);
        result
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default()
    };
    assert_eq!(
        check(["h0", "h0"], ["node.hostname==h1", ""], Module::Drbd84),
        ""
    );
    assert!(check(["h0", "h1"], ["", ""], Module::Drbd84).ends_with("leave only h2"));
    assert_eq!(
        check(["h0", "h1"], ["node.hostname==h0", ""], Module::Drbd9),
        ""
    );
    assert!(check(["h0", ""], ["node.hostname==h0", ""], Module::Drbd84).ends_with("of db"));
    assert_eq!(
        check(["", ""], ["node.labels.later==true", ""], Module::Drbd84),
        ""
    );
    for module in [Module::Drbd84, Module::Drbd9] {
        let apart = check(["", ""], ["node.hostname==h0", "node.hostname!=h0"], module);
        assert!(apart.ends_with("`node.hostname==h0` of db, `node.hostname!=h0` of reader"));
    }
}

#[test]
fn constraints_are_evaluated_as_swarm_does() {
    let node = Node {
        host: "h0".into(),
        labels: [("Zone".into(), "a".into())].into(),
        attributes: [
            ("node.ip", "192.0.2.7".into()),
            ("node.role", "manager".into()),
        ]
        .into(),
        ..Node::default()
    };
    for (constraint, expected) in [
        ("Node.Hostname == H0", true),
        ("node.labels.Zone==A", true),
        ("node.labels.zone==a", false),
        ("node.labels.other != x", true),
        ("engine.labels.Zone == a", false),
        ("node.role != worker", true),
        ("node.ip == 192.0.2.0/24", true),
        ("node.ip != 192.0.2.7", false),
        ("nonsense", false),
    ] {
        assert_eq!(node.satisfies(constraint), expected, "{constraint}");
    }
}

#[test]
fn a_policy_without_shared_sets_is_stored_as_in_release_0_2_0() {
    let stored = include_str!("../../golden/policy-1.json").trim_end();
    let policy: Policy = serde_json::from_str(stored).unwrap();
    assert_eq!(policy.replace_after, Some(120));
    assert_eq!(serde_json::to_string(&policy).unwrap(), stored);
}

#[test]
fn a_policy_with_the_default_rate_is_stored_as_in_release_0_3_0() {
    let stored = include_str!("../../golden/policy-0.3.0.json").trim_end();
    let policy: Policy = serde_json::from_str(stored).unwrap();
    assert_eq!((policy.resync_min_rate, policy.shared.len()), (None, 1));
    assert_eq!(serde_json::to_string(&policy).unwrap(), stored);
}
