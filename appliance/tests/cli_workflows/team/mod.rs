//! Several operators with their own clones and ssh keys work on one stage.

mod connections;
pub mod desk;
mod leaving;
mod locking;
mod membership;
mod model;
mod roles;

use std::panic::{AssertUnwindSafe, catch_unwind};

use hive_testkit::{missing, skip};

use desk::Team;

/// One stage serves all parts, because starting it takes longer than most of them.
#[test]
#[ignore = "suite teams"]
fn a_team_runs_a_stage_from_clones() {
    if let Some(reason) = missing(&desk::PROGRAMS) {
        return skip(reason);
    }
    let team = Team::start();
    let parts: [fn(&Team); 16] = [
        membership::conversion,
        membership::a_second_administrator_applies,
        membership::kinds_of_key,
        roles::commands,
        roles::shells_and_forwarding,
        roles::nothing_secret_is_shown,
        roles::releases,
        roles::output_cannot_control_the_terminal,
        locking::an_outdated_checkout_stops,
        locking::two_applies_take_turns,
        locking::a_killed_command_leaves_no_lock,
        locking::a_lost_lock_stops_the_command,
        locking::a_silent_deployer_loses_the_lock,
        locking::a_restore_is_respected,
        membership::removal_reaches_hosts_that_return,
        membership::an_administrator_leaves,
    ];
    // Later parts run after a failure, so that one run shows them all.
    let fails = |part: &fn(&Team)| catch_unwind(AssertUnwindSafe(|| part(&team))).is_err();
    assert_eq!(parts.into_iter().filter(fails).count(), 0, "parts failed");
}
