//! The election that `hived` starts, and a standby on a worker.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use hive_inventory::follow::{EVICTED, EVICTION_LABEL};
use rustix::process::Signal;

use super::{Observer, deploy_address};
use crate::engines::{runtime, wait};
use crate::{Site, VIP, address, released_daemons, watch};

/// What Raft logs when `hived` makes it campaign.
const CAMPAIGN: &str = "received MsgTimeoutNow";

fn campaigners(site: &Site) -> Vec<usize> {
    Vec::from_iter((0..3).filter(|host| site.docker_log(*host).contains(CAMPAIGN)))
}

/// Unplugs the leader while it has an address, and waits until that has moved.
fn lose_leader(site: &Site) -> usize {
    let leader = site.leader();
    deploy_address(site, leader);
    site.machines[leader].plug(&site.switch, false);
    watch("the address moved", &site.machines, |now| {
        now.len() == 1 && now[0] != leader
    });
    assert!(
        site.daemon_logs().contains("STEP=evicted"),
        "{}",
        site.daemon_logs()
    );
    leader
}

#[test]
#[ignore = "suite failover"]
fn a_dead_leader_is_replaced_early_with_each_supported_docker() {
    for suffix in ["", "-bookworm", "-testing"] {
        let engine = format!("/opt/hive-test-engine{suffix}");
        if !Path::new(&engine).exists() {
            return hive_testkit::skip(format!("no {engine}; run `cargo xtask e2e failover`"));
        }
        let site = Site::start_with(|_, machine| machine.engine.clone_from(&engine));
        let Some(site) = site else { return };
        eprintln!(
            "Docker {}",
            site.docker(0, "version -f {{.Server.Version}}")
        );
        lose_leader(&site);
        let has_won = |host| {
            let log = site.docker_log(host);
            (log.split_once(CAMPAIGN)).is_some_and(|(_, later)| later.contains("became leader"))
        };
        assert!((0..3).any(has_won), "{engine}\n{}", site.daemon_logs());
        assert!(site.daemon_logs().contains("STEP=replaced"));
    }
}

#[test]
#[ignore = "suite failover"]
fn a_leader_that_is_busy_or_lost_by_one_follower_keeps_its_role() {
    let Some(site) = Site::start() else { return };
    let leader = site.leader();
    // Both last longer than the threshold, and end before Raft's own timer can expire.
    let duration = Duration::from_secs(6);
    site.machines[leader].signal_dockerd(Signal::STOP);
    sleep(duration);
    site.machines[leader].signal_dockerd(Signal::CONT);
    for follower in (0..3).filter(|host| *host != leader) {
        sleep(duration);
        let rules = format!(
            "add table ip cut; add chain ip cut in {{ type filter hook input priority 0; }}; add rule ip cut in ip saddr {} drop",
            address(follower as u8 + 1)
        );
        site.machines[leader].within(&["nft", &rules]);
        sleep(duration - Duration::from_secs(1));
        site.machines[leader].within(&["nft", "delete table ip cut"]);
        assert!(site.machines[follower].story().contains("STEP=silent"));
    }
    assert_eq!(campaigners(&site), [0; 0], "{}", site.daemon_logs());
    assert_eq!(site.leader(), leader);
}

#[test]
#[ignore = "suite failover"]
fn raft_elects_by_itself_if_the_internal_api_fails() {
    let Some(site) = Site::start() else { return };
    // dockerd has the certificate in memory.
    for host in 1..=3 {
        let path = format!("f{host}/var/lib/docker/swarm/certificates/swarm-root-ca.crt");
        std::fs::write(site.directory.path().join(path), "").unwrap();
    }
    lose_leader(&site);
    assert_eq!(campaigners(&site), [0; 0]);
    assert!(site.daemon_logs().contains("cannot start an election"));
}

#[test]
#[ignore = "suite failover"]
fn a_released_manager_campaigns_with_the_consent_of_a_new_one() {
    let daemons = released_daemons();
    let site = Site::start_with(|index, machine| {
        if index == 1 {
            machine.daemons.clone_from(&daemons);
        }
    });
    let Some(site) = site else { return };
    // The first host bootstraps the swarm, so the first candidate by name has the last release.
    assert_eq!(lose_leader(&site), 0);
    assert_eq!(campaigners(&site), [1], "{}", site.daemon_logs());
}

#[test]
#[ignore = "suite failover"]
fn a_standby_on_a_worker_is_prepared_and_does_not_wait_for_the_dead_leader() {
    let Some(site) = Site::<4>::start_with(|_, _| {}) else {
        return;
    };
    let (runtime, leader, worker) = (runtime(), site.leader(), 3);
    let survivor = (leader + 1) % 3;
    let swarm = Observer(&runtime, site.machines[survivor].docker());
    let constraint = swarm.create_volume(&site, 1, [leader, worker]);
    let constraint = constraint.replace(' ', "");
    site.docker(survivor, "node update --availability pause f4");
    site.docker(survivor, &format!(
        "service create -d --name db --label HIVE_VIP={VIP} --network host --mount src=data1,dst=/data \
         --constraint node.labels.{EVICTION_LABEL}!={EVICTED} --constraint {constraint} --restart-delay 1s \
         --no-resolve-image tiny /bin/busybox sleep 100000"
    ));
    watch("the address is held", &site.machines, |now| now == [leader]);
    site.docker(survivor, "node update --availability active f4");
    site.machines[leader].plug(&site.switch, false);
    watch("the worker has it", &site.machines, |now| now == [worker]);
    wait("the early mount", &site.machines.each_ref(), || {
        site.machines[worker]
            .story()
            .contains("mounting volume data1")
    });
    let connect = |port: u16| {
        let target = format!("/dev/tcp/{}/{port}", address(leader as u8 + 1));
        let script = format!("LC_ALL=C timeout 2 bash -c ': <{target} && echo open' 2>&1");
        site.machines[worker].within(&["sh", "-c", &script])
    };
    for port in [2377, 7946] {
        assert!(connect(port).contains("refused"), "{port}");
    }
    site.machines[leader].plug(&site.switch, true);
    wait(
        "the ports are open again",
        &site.machines.each_ref(),
        || [2377, 7946].map(connect) == ["open\n"; 2],
    );
}
