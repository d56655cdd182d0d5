//! The address of a service with several tasks, on real engines. Every wait also checks that it has at most one holder.

mod paused_docker;

use std::time::{Duration, Instant};

use hive_appliance::virtual_ips::quorum::DECLARED_DEAD;
use hive_inventory::follow::AddressState;

use crate::{Site, VIP, holders, watch};

/// Asserts that `holder` keeps the address for a while.
fn stays(site: &Site, holder: usize, seconds: u64) {
    let end = Instant::now() + Duration::from_secs(seconds);
    watch("the holder stays", &site.machines, |now| {
        assert_eq!(now, [holder], "{}", site.daemon_logs());
        Instant::now() > end
    });
}

/// Waits until a host other than `former` holds the address, and returns it.
fn moves(site: &Site, what: &str, former: usize) -> usize {
    let elapsed = watch(what, &site.machines, |now| {
        now.len() == 1 && now[0] != former
    });
    assert!(
        elapsed < DECLARED_DEAD,
        "it waited for Swarm\n{}",
        site.daemon_logs()
    );
    holders(&site.machines)[0]
}

/// Waits until the hosts with a task agree on the holder and report no problem.
fn settles(site: &Site, tasks: usize) -> usize {
    watch("the reports agree", &site.machines, |now| {
        let [holder] = now else { return false };
        let agrees = |index: &usize| {
            let report = site.machines[*index].status().and_then(|s| s.follow);
            report.is_some_and(|report| {
                report.complaints.is_empty()
                    && report.fenced.is_none()
                    && report.addresses.iter().any(|address| {
                        address.owner == Some(format!("f{}", holder + 1))
                            && (address.state == AddressState::Held) == (index == holder)
                    })
            })
        };
        (0..3).filter(agrees).count() >= tasks
    });
    holders(&site.machines)[0]
}

#[test]
#[ignore = "suite vip"]
fn a_replicated_service_keeps_its_address_without_swarm() {
    let Some(site) = Site::start() else { return };
    let create = |mode: &str| {
        site.docker(
            0,
            &format!(
                "service create -d --name web {mode} --label HIVE_VIP={VIP} --network host \
             --stop-grace-period 1s --no-resolve-image tiny /bin/busybox sleep 100000"
            ),
        );
    };
    create("--mode global");
    let mut holder = settles(&site, 3);

    // Drains move the address to a follower and then to the leader, and each is partitioned.
    for wants_leader in [false, true] {
        for _ in 0..2 {
            if (holder == site.leader()) == wants_leader {
                break;
            }
            let set = |availability: &str| {
                let command = format!("node update --availability {availability} f{}", holder + 1);
                site.docker(holder, &command)
            };
            set("drain");
            let next = moves(&site, "handover on a drain", holder);
            // The remaining follower is drained too if the leader is to get the address.
            if wants_leader && next != site.leader() {
                site.docker(
                    next,
                    &format!("node update --availability drain f{}", next + 1),
                );
                moves(&site, "handover on a second drain", next);
                site.docker(
                    next,
                    &format!("node update --availability active f{}", next + 1),
                );
            }
            set("active");
            holder = settles(&site, 3);
        }
        assert_eq!(holder == site.leader(), wants_leader);
        site.machines[holder].plug(&site.switch, false);
        let what = format!("takeover after a partition (leader: {wants_leader})");
        let next = moves(&site, &what, holder);
        stays(&site, next, if wants_leader { 25 } else { 3 });
        site.machines[holder].plug(&site.switch, true);
        holder = settles(&site, 3);
        assert_eq!(holder, next, "{}", site.daemon_logs());
    }

    let signal = |host: usize, signal: &str| {
        site.machines[host].within(&["pkill", signal, "-x", "follow-swarm-se"]);
    };
    signal(holder, "-STOP");
    let next = moves(&site, "takeover from a hung daemon", holder);
    watch(
        "the hung daemon's report is outdated",
        &site.machines,
        |_| {
            let report = site.machines[holder].status().unwrap().follow.unwrap();
            report.fenced.is_some() && report.addresses[0].state != AddressState::Held
        },
    );
    signal(holder, "-CONT");
    stays(&site, next, 3);

    site.docker(next, "service rm web");
    watch(
        "the address is removed",
        &site.machines,
        <[usize]>::is_empty,
    );
    create("--replicas 1");
    holder = settles(&site, 3);
    site.docker(holder, "service scale -d web=3");
    stays(&site, holder, 6);
    site.docker(holder, "service scale -d web=1");
    watch("one task is left", &site.machines, |_| {
        let states = site.docker(holder, "service ps web --format {{.CurrentState}}");
        states.matches("Running").count() == 1
    });
    settles(&site, 3);
    if std::env::var_os("HIVE_STORIES").is_some() {
        eprintln!("{}", site.daemon_logs());
    }
}
