//! The part of `cargo xtask bench proxy` on one VM: a connection per request, through IPVS and connection tracking.
//!
//! wrk takes the proxy's place and has its settings, since an emulated CPU cannot run Caddy at this rate.

use hive_tests::Site;

/// Two services, so that the client's ports do not limit the number of tracked connections.
const SETUP: &str = r#"
tar -C / -c bin lib lib64 | docker import - empty
echo 'daemon off; master_process off; user root; pid /pid; error_log stderr; events {}
    http { access_log off; server { return 200; } }' >/run/nginx.conf
docker network create -d overlay --attachable inner
for name in first second; do
    docker service create -q --no-resolve-image --name $name --network inner --mount type=tmpfs,dst=/var/lib/nginx \
        $(for path in /usr /etc/passwd /etc/group /run/nginx.conf; do echo --mount type=bind,src=$path,dst=$path,ro; done) \
        empty /usr/sbin/nginx -e stderr -c /run/nginx.conf
done
docker run -d --name load --network inner -v /usr:/usr:ro --sysctl net.ipv4.tcp_tw_reuse=1 \
    --sysctl 'net.ipv4.ip_local_port_range=10240 65535' empty sh -c '
    for name in first second; do wrk -t 1 -c 8 -d 300 --timeout 1 -H "Connection: close" http://$name:80/ >/$name & done
    wait; cat /first /second'
"#;

/// Adds a replica once the ports are being reused, and counts each replica's packets from 5 to 10 s after that.
const SHARE: &str = r#"
balancer() { nsenter --net=$(echo /run/docker/netns/lb_*) "$@"; }
tasks() { balancer ipvsadm -Ln --stats --exact | awk '$1 == "FWM" { mark = $2 } $2 ~ /:0$/ { print mark, $4 }'; }
sleep 200
echo "tracked connections: $(balancer cat /proc/sys/net/netfilter/nf_conntrack_count) of $(cat /proc/sys/net/netfilter/nf_conntrack_max)"
docker service scale -d first=2 >/dev/null
until [ $(tasks | wc -l) = 3 ]; do sleep 0.5; done
sleep 5; balancer ipvsadm -Z; sleep 5
tasks | awk '$1 in packets { printf "smaller share of two replicas: %.0f%%\n", 100 * ($2 < packets[$1] ? $2 : packets[$1]) / ($2 + packets[$1]) } { packets[$1] = $2 }'
docker wait load >/dev/null
docker logs load | grep -E 'Requests/sec|errors|Non-2xx'
echo "kernel messages about a full table: $(dmesg | grep -c 'table full' || true)"
"#;

/// `HIVE` selects another release.
#[test]
#[ignore = "suite bench"]
fn a_connection_per_request_for_five_minutes() {
    let site = Site::new();
    site.edit("number_of_hosts: 3", "number_of_hosts: 1");
    site.image("packages: [nginx, wrk]");
    site.ok(&["set", "zabbix", "false"]);
    for phase in ["bake", "build-infra", "setup-hosts"] {
        site.ok(&[phase]);
    }
    let host = site.host("p-hive0");
    let script = ["set -e", SETUP, SHARE].concat();
    let report = host.sh(&script.replace('\'', r"'\''"));
    println!("{report}");
    assert_eq!(report.matches("Requests/sec").count(), 2);
}
