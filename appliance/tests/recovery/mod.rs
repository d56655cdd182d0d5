//! Recovery from quorum loss on a manager whose dockerd has kept running.

use std::fs;

use hive_inventory::node::SwarmRole;

use super::engines::{Machine, Switch, missing, wait};
use super::sample::Authority;
use super::{address, seed, swarm, three_managers};

/// Hides dockerd's network agent, which otherwise goes missing only when dockerd loses a race.
const CLOSE_GOSSIP_PORT: &str = "add table ip test { chain input { type filter hook input priority 0; \
    tcp dport 7946 reject with tcp reset; }; }";

#[test]
#[ignore = "suite recovery"]
fn dockerd_is_restarted_if_its_network_agent_does_not_return() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let directory = tempfile::tempdir().unwrap();
    let (switch, authority) = (Switch::new(), Authority::new("engines CA"));
    let [survivor, mut second, mut third] = [1, 2, 3].map(|number| {
        let mut machine = Machine::new(directory.path(), &format!("e{number}"), address(number));
        machine.on(&switch, &seed(&authority, number, &[1, 2, 3]));
        machine
    });
    let all = [&survivor, &second, &third];
    wait("three managers", &all, || three_managers(&all));
    second.off();
    third.off();
    wait("quorum loss", &[&survivor], || {
        swarm(&survivor).is_some_and(|swarm| swarm.role == SwarmRole::Lost)
    });

    let pid = || fs::read_to_string(directory.path().join("e1/run/docker.pid")).ok();
    let before = pid();
    let epoch = || swarm(&survivor)?.known.map(|known| known.epoch);
    survivor.within(&["nft", CLOSE_GOSSIP_PORT]);
    let (succeeded, output) = survivor.hived(&["recover"]);
    assert!(succeeded, "{output}");
    wait("a restart of dockerd", &[&survivor], || {
        assert_ne!(epoch(), Some(1), "recovered without a network agent");
        pid() != before
    });
    survivor.within(&["nft", "delete table ip test"]);

    wait("the recovered swarm", &[&survivor], || epoch() == Some(1));
    let listening = survivor.within(&["ss", "-Hltn", "sport = :7946"]);
    assert_ne!(listening, "", "{}", survivor.story());
}
