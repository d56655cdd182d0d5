//! The zones of the inventory as labels of the nodes.

use crate::team::desk::assert_has;

const SERVICES: &str = "services:
  web: {image: 'IMAGE:1', placement: {constraints: [node.labels.zone == b]}}
";

#[test]
#[ignore = "suite apply"]
fn a_service_is_placed_by_the_zones_of_the_inventory() {
    let settings = "number_of_managers: 1\n    machines: {p-hive0: {zone: a}, p-hive1: {zone: b}}";
    let Some(team) = crate::jobs::start(settings, SERVICES) else {
        return;
    };
    let zones = || {
        let script = "docker node inspect -f '{{index .Spec.Labels \"zone\"}}' p-hive0 p-hive1";
        team.stage.sh(0, &format!("{script} | xargs"))
    };
    team.ok("alice", "hive apply --yes --timeout 120");
    assert_eq!(zones(), "a b");
    assert_has(&team.ok("alice", "hive ps web"), &["p-hive1"]);

    team.stage
        .sh(0, "docker node update --label-add zone=mine p-hive0");
    let edit = "sed -i /machines:/d inventory/hive.yml; sed -i 's/, placement.*/}/' inventory/services.yml";
    let applied = team.ok(
        "alice",
        &format!("{edit}; hive apply --yes --timeout 120; hive plan"),
    );
    assert_has(&applied, &["changed: the nodes' label `zone`"]);
    assert_eq!(zones(), "mine");
}
