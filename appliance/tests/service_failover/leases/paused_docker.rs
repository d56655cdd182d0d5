//! An address follows its container, whether or not Docker responds.

use rustix::process::Signal;

use super::{settles, stays};
use crate::{Site, VIP, watch};

/// Creates a service with one task on `host`.
fn create(site: &Site, host: usize) {
    site.docker(host, &format!(
        "service create -d --name web --label HIVE_VIP={VIP} --network host --constraint node.hostname==f{} \
         --restart-delay 1s --stop-grace-period 1s --no-resolve-image tiny /bin/busybox sleep 100000",
        host + 1
    ));
    assert_eq!(settles(site, 3), host);
    // The daemon has looked up the container's process by then.
    stays(site, host, 3);
}

#[test]
#[ignore = "suite vip"]
fn a_paused_docker_gives_way_only_to_a_host_that_can_serve() {
    let Some(site) = Site::start() else { return };
    let holder = (site.leader() + 1) % 3;
    let (machine, other) = (&site.machines[holder], (holder + 1) % 3);
    create(&site, holder);

    site.machines
        .iter()
        .for_each(|machine| machine.signal_dockerd(Signal::STOP));
    stays(&site, holder, 8);
    site.machines
        .iter()
        .for_each(|machine| machine.signal_dockerd(Signal::CONT));
    stays(&site, holder, 5);
    assert_eq!(settles(&site, 3), holder);

    // Swarm gives up on the node, but the service may run nowhere else.
    machine.signal_dockerd(Signal::STOP);
    let is_down = || {
        let inspect = format!("node inspect -f {{{{.Status.State}}}} f{}", holder + 1);
        site.docker(other, &inspect).trim() == "down"
    };
    watch("the node is down", &site.machines, |now| {
        assert_eq!(now, [holder], "{}", site.daemon_logs());
        is_down()
    });
    machine.within(&["pkill", "-KILL", "-x", "follow-swarm-se"]);
    // Longer than the lease and than the 35 s after which `hived` stops reporting Docker's last state.
    stays(&site, holder, 25);

    site.docker(
        other,
        &format!(
            "service update -d --constraint-rm node.hostname==f{} web",
            holder + 1
        ),
    );
    watch(
        "a host that can serve has the address",
        &site.machines,
        |now| now.len() == 1 && now[0] != holder,
    );
    machine.signal_dockerd(Signal::CONT);
    let holder = settles(&site, 3);

    // Only the kernel knows that the container has exited.
    stays(&site, holder, 3);
    site.machines[holder].signal_dockerd(Signal::STOP);
    site.machines[holder].within(&["pkill", "-KILL", "-f", "^/bin/busybox sleep 100000"]);
    watch(
        "the address is released",
        &site.machines,
        <[usize]>::is_empty,
    );
    site.machines[holder].signal_dockerd(Signal::CONT);
}
