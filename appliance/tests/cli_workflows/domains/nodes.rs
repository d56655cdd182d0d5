//! How clients reach the proxies while these are replaced.

use super::{LOCAL, Site};
use crate::team::desk::assert_has;

const WITH_IPV6: &str = "number_of_managers: 1\n    internal_cidr: 172.31.252.0/22\n    internal_cidr_v6: 'fd00:1::/64'";
/// `alone` moves to another network, which changes its node twice.
const UPDATE: &str = "echo 'hive_environment: {RELEASE: next}' >inventory/host_vars/hive-proxy.yml
    sed -i 's/networks: .first.$/networks: [second]/' inventory/services.yml; hive apply --yes";
const ALONE: &str = "  alone:
    image: \"{{ hive_registry }}/image_acme:latest\"
    command: [sleep, 1d]
    stop_grace_period: 1s
    mode: global
    networks: [first]
networks: {first: {}, second: {}}
";

#[test]
#[ignore = "suite domains"]
fn behind_a_virtual_ip_the_client_is_known_and_an_update_fails_no_request() {
    let settings = format!("{LOCAL}, address: [10.77.0.100, 'fd77::100']");
    let Some(site) = Site::on_stage(WITH_IPV6, &settings) else {
        return;
    };
    site.follow_services();
    site.add(ALONE);
    site.deploy();
    site.run(
        "ip address add fd77::200/64 dev eth0 nodad
        address=10.77.0.100; eventually 'get www.example.com -m 5 | grep \"^v0 / 10.77.0.200$\"'
        address=[fd77::100]; eventually 'get www.example.com -m 5 | grep \"^v0 / fd77::200$\"'",
    );
    let container = site.container("hive-proxy");
    site.run(&format!(
        "address=10.77.0.100; under new,slow \"{UPDATE}; sleep 20\""
    ));
    assert_ne!(site.container("hive-proxy"), container);
}

#[test]
#[ignore = "suite domains"]
fn on_its_own_ports_a_node_knows_ipv6_clients_and_fails_its_check_before_the_proxy_stops() {
    let Some(site) = Site::on_stage(WITH_IPV6, LOCAL) else {
        return;
    };
    site.deploy();
    let stage = &site.0.stage;
    stage.sh(1, "ip address add fd77::5/64 dev eth0 nodad");
    site.run(
        "ip address add fd77::200/64 dev eth0 nodad
        address=[fd77::5]; eventually 'get www.example.com -m 5 | grep \"^v0 / fd77::200$\"'",
    );
    // Only a cloud has the load balancer for which hive sets these.
    stage.sh(
        0,
        "docker service update -q --env-add DRAIN_SECONDS=20 --stop-grace-period 30s hive-proxy
        echo aws >/etc/hive/platform; systemctl start hive-health",
    );
    let check = "curl -sm 5 http://127.0.0.1:2373/";
    stage.wait_until(0, &format!("{check} | grep -x ok"));
    stage.sh(
        0,
        &format!(
            "setsid -f docker stop -t 60 {} >/dev/null 2>&1",
            site.container("hive-proxy")
        ),
    );
    stage.wait_until(0, &format!("{check} | grep -x 'hive-proxy is not serving'"));
    assert_eq!(stage.sh(0, &format!("{check}node")), "ok");
    assert_has(&site.run("get www.example.com"), &["v0 / "]);
    stage.wait_until(0, &format!("{check} | grep -x ok"));

    site.run("hive deploy-services -D -l hive-proxy --yes");
    stage.wait_until(
        0,
        &format!("[ -z \"$(docker ps -aqf name=hive-proxy)\" ] && {check} | grep -x ok"),
    );
}
