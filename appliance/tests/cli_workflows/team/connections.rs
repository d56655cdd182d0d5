//! Consecutive commands share their ssh connections.

use hive_testkit::wait;

use super::desk::Team;

#[test]
#[ignore = "suite teams"]
fn a_connection_is_kept_until_its_operator_is_removed_or_its_host_is_silent() {
    let Some(team) = Team::without_services("number_of_managers: 1") else {
        return;
    };
    team.add("alice", "admin");
    team.add("rita", "admin");
    team.ok(
        "alice",
        "git init -q -b main; hive operators sync; git add -A; git commit -qm start",
    );
    team.ok("rita", "git clone -q ../../alice/site .");
    let logins = || team.stage.sh(0, "grep -c Accepted /var/log/sshd.out");
    // A connection is not kept if the keys changed in the second before it.
    wait("a command without a login", || {
        let before = logins();
        team.run("rita", "hive status; hive ps; hive history");
        (logins() == before).then_some(())
    });

    team.ok(
        "alice",
        "sed -i /rita:/d inventory/hive.yml; hive operators sync",
    );
    team.fails(
        "rita",
        "sleep 3; hive ps",
        "no host of the stage is reachable",
    );

    team.run("alice", "sleep 2; hive status");
    team.stage.set_reachable("p-hive1", false);
    let (_, status) = team.run("alice", "sleep 5; timeout 15 hive status");
    assert!(status.contains("unreachable"), "{status}");
}
