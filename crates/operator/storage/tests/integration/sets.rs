//! The commands and the doctor on a set of two volumes, whose second one is a twin of the simulated volume.

use hive_storage::doctor::diagnose;
use hive_storage::doctor::findings::{Situation, Step};
use hive_storage::{Goal, Observation, Operation, Plan, accept, relocate, retire, snapshots};
use hive_volumes::VolumeName;
use hive_volumes::inspection::Request;
use hive_volumes::sets::{self, Availability, Node, Service};

use crate::disk_failures::fail_both_disks;
use crate::world::{A, B, C, NAMES, VOLUME, World};

const TWIN: &str = "log";

fn observe(world: &World) -> Observation {
    let mut observation = world.observe();
    let records = &mut observation.records.as_mut().unwrap().volumes;
    let mut twin = records[VOLUME].clone();
    twin.identity.name = VolumeName::new(TWIN).unwrap();
    records.insert(TWIN.into(), twin);
    for inspection in observation.inspections.values_mut() {
        let replica = inspection.replicas.get(VOLUME).cloned();
        (inspection.replicas).extend(replica.map(|replica| (TWIN.to_owned(), replica)));
        for group in inspection.groups.values_mut() {
            if let Some(mut volume) = group.get(VOLUME).cloned() {
                volume.name = TWIN.into();
                group.0.push(volume);
            }
        }
    }
    let node = |host: &str| Node {
        host: host.into(),
        ..Node::default()
    };
    observation.nodes = world.all().map(|host| node(NAMES[host])).collect();
    observation.stateful = vec![Service {
        name: "app".into(),
        image: "app:1".into(),
        volumes: [VOLUME, TWIN].map(String::from).into(),
        ..Service::default()
    }];
    observation
}

/// Writes the records of some operations, and returns the new replicas' hosts.
fn write(observation: &mut Observation, operations: &[Operation]) -> Vec<String> {
    let records = &mut observation.records.as_mut().unwrap().volumes;
    let write = |operation: &Operation| {
        let Operation::Change(change) = operation else {
            panic!("{operation:?}");
        };
        let (record, state) = &**change;
        records
            .get_mut(record.identity.name.as_str())
            .unwrap()
            .state = state.clone();
        state.copies().collect()
    };
    operations.iter().map(write).collect()
}

fn failover_findings(observation: &Observation) -> Vec<String> {
    let findings = diagnose(observation).into_iter();
    let findings = findings.filter(|finding| finding.situation == Situation::NoFailover);
    let steps = |steps: &[_]| Vec::from_iter(steps.iter().map(Step::command));
    (findings.map(|finding| format!("{} {:?}", finding.what, steps(&finding.steps)))).collect()
}

#[test]
fn a_move_takes_the_whole_set_and_finishes_after_an_interruption() {
    let mut observation = observe(&World::new(4, None));
    assert_eq!(retire::volumes(&observation, "a").unwrap(), [VOLUME, TWIN]);
    let Plan {
        operations, goals, ..
    } = relocate::plan(&observation, VOLUME, "b", Some("d")).unwrap();
    assert_eq!(write(&mut observation.clone(), &operations), ["ad", "ad"]);
    assert!(matches!(
        goals[..],
        [
            Goal::Redundant(_),
            Goal::Redundant(_),
            Goal::SetAside { .. },
            Goal::SetAside { .. }
        ]
    ));

    write(&mut observation, &operations[..1]);
    let rest = relocate::plan(&observation, VOLUME, "b", None).unwrap();
    assert_eq!(write(&mut observation.clone(), &rest.operations), ["ad"]);
    let [finding] = &failover_findings(&observation)[..] else {
        panic!("the split set is not reported");
    };
    assert!(
        finding.contains("b has no replica of db (split set)")
            && finding.ends_with(r#"["hive apply"]"#),
        "{finding}"
    );
    let convergence = relocate::converge(&observation, &sets::sets([], &observation.stateful));
    assert_eq!(convergence.steps.len(), 1, "{convergence:?}");
}

#[test]
fn a_set_is_accepted_on_one_host() {
    let mut world = World::new(3, None);
    world.power_off(A);
    world.power_off(C);
    world.recover(B);
    let plan = accept::plan(&observe(&world), TWIN, None, None).unwrap();
    let is_on_b =
        |operation: &Operation| matches!(operation, Operation::Request(host, _) if host == "b");
    assert!(
        plan.operations.len() == 2 && plan.operations.iter().all(is_on_b),
        "{plan:?}"
    );
}

#[test]
fn a_set_is_snapshotted_where_its_writes_can_be_frozen() {
    let hosts = |db: &str, log: &str| {
        let mut observation = observe(&World::new(3, None));
        for (host, inspection) in &mut observation.inspections {
            for (volume, replica) in &mut inspection.replicas {
                replica.primary = host == if volume == TWIN { log } else { db };
            }
        }
        let plan = snapshots::create(&observation, VOLUME, &"s".parse().unwrap()).unwrap();
        match &plan.operations[..] {
            [Operation::Request(host, Request::CreateSnapshotSet { .. })] => {
                format!("both on {host}")
            }
            [Operation::Request(host, Request::CreateSnapshot { .. })] => format!("one on {host}"),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(hosts("a", "a"), "both on a");
    assert_eq!(hosts("", "a"), "both on a");
    assert_eq!(hosts("", "b"), "both on b");
    assert_eq!(hosts("a", "b"), "one on a");
}

#[test]
fn the_doctor_names_why_a_service_cannot_fail_over() {
    let healthy = observe(&World::new(3, None));
    assert_eq!(failover_findings(&healthy), [""; 0]);
    type Change = fn(&mut Observation);
    let cases: [(Change, &str); 4] = [
        (
            |o| o.nodes[1].availability = Availability::Down,
            "b is down []",
        ),
        (
            |o| o.nodes[1].availability = Availability::Drained,
            r#"b is drained or paused ["hive ssh -t a -- sudo docker node update --availability active b"]"#,
        ),
        (
            |o| o.stateful[0].constraints = vec!["node.hostname != b".into()],
            r#"b does not satisfy `node.hostname != b` of app ["hive apply"]"#,
        ),
        (
            |o| o.images = [("b".into(), vec!["app:2".into()])].into(),
            r#"b lacks the image ["hive apply"]"#,
        ),
    ];
    for (change, cause) in cases {
        let mut observation = healthy.clone();
        change(&mut observation);
        let expected = format!("service app cannot fail over from a: {cause}");
        assert_eq!(failover_findings(&observation), [expected]);
    }
}

#[test]
fn the_doctor_does_not_advise_waiting_for_a_resync_that_cannot_start() {
    let advice = |world: &World| {
        let mut observation = observe(world);
        observation.stateful[0].volumes = [VOLUME.to_owned()].into();
        let findings = diagnose(&observation).into_iter();
        let findings = findings.filter(|finding| finding.situation == Situation::NoFailover);
        Vec::from_iter(findings.map(|finding| finding.advice.unwrap()))
    };
    let mut world = World::new(3, None);
    world.fail_disks(&[B], &[A]);
    world.settle();
    let repair = "repair or replace the disk on b, and wait until it has resynced";
    assert_eq!(advice(&world), [repair]);

    let mut world = World::new(3, None);
    fail_both_disks(&mut world, &[A, B]);
    assert_eq!(world.situations()[0], Situation::Unusable);
    assert_eq!(advice(&world), [""; 0]);
}

#[test]
fn a_service_that_is_meant_to_have_one_host_is_reported_only_without_any() {
    let mut observation = observe(&World::new(3, None));
    observation.stateful[0].constraints = vec!["node.hostname == a".into()];
    assert_eq!(failover_findings(&observation).len(), 1);
    observation.single_host.insert("app".into());
    assert_eq!(failover_findings(&observation), [""; 0]);
    observation.nodes[A].availability = Availability::Down;
    assert_eq!(failover_findings(&observation).len(), 1);
}
