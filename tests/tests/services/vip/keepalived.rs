//! The baseline of `cargo xtask bench vip`: keepalived (VRRP) with its default timers, on the same hosts.
//!
//! It knows nothing of Swarm, so it tracks the process of a global service.

use std::net::Ipv4Addr;

use hive_tests::cluster::HOSTS;

use super::stage::Stage;

pub const ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 91);
/// The tracked service.
pub const SERVICE: &str = "t-rival";
const PROCESS: &str = "httpd -f -p 8091 -h /www";
/// Long enough that a killed task returns only after the addresses have moved.
const RESTART_DELAY: &str = "15s";
const UNIT: &str = "bench-keepalived";

/// Creates the tracked service with further options, replacing that of an earlier run.
pub fn create(stage: &Stage, options: &str) {
    let remove = format!("docker service rm {SERVICE} >/dev/null 2>&1 || true");
    stage.cluster.sh(HOSTS[0], &remove);
    stage.create(
        SERVICE,
        &format!("--mode global --restart-delay {RESTART_DELAY} {options} box:1 {PROCESS}"),
    );
}

/// Restarts keepalived on all hosts, with the highest priority on `first`.
pub fn start(stage: &Stage, first: &str) {
    for (index, host) in HOSTS.into_iter().enumerate() {
        let priority = if host == first { 150 } else { 100 - index };
        stage.cluster.sh(host, &script(priority));
    }
}

pub fn stop(stage: &Stage) {
    let script = format!("systemctl stop {UNIT} || true");
    stage.cluster.everywhere(&script);
}

/// VRRP is IP protocol 112, which the host's firewall drops. keepalived refuses a script whose program is a symbolic
/// link, as `/bin/sh` is.
fn script(priority: usize) -> String {
    format!(
        r#"systemctl stop {UNIT} 2>/dev/null || true
mkdir -p /run/bench
interface=$(ip -4 -o addr show to 192.168.77.0/24 | awk '{{print $2; exit}}')
echo "exec pgrep -xf '{PROCESS}' >/dev/null" >/run/bench/served
cat >/run/bench/keepalived.conf <<END
global_defs {{
    router_id $HOSTNAME
    script_user root
    enable_script_security
}}
vrrp_script served {{
    script "/usr/bin/bash /run/bench/served"
}}
vrrp_instance baseline {{
    state BACKUP
    interface $interface
    virtual_router_id 91
    priority {priority}
    virtual_ipaddress {{
        {ADDRESS}
    }}
    track_script {{
        served
    }}
}}
END
nft list chain inet hive input | grep -q {UNIT} || nft insert rule inet hive input ip protocol 112 accept comment {UNIT}
systemd-run -q --collect --unit {UNIT} keepalived --dont-fork --log-console --use-file /run/bench/keepalived.conf"#
    )
}
