//! The image's rules beside those of a real Docker engine, checked against the port table of `docs/security.md`.

use std::collections::BTreeSet;
use std::fs;

use hive_testkit::{Namespace, Switch, missing, skip, wait};

const PAGE: &str = include_str!("../../../docs/security.md");
const TREE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../images/node/tree");
/// The containers listen on the unpublished port, which the hosts publish as the other one.
const PUBLISHED: &str = "8080/tcp";
const UNPUBLISHED: &str = "9999/tcp";
/// Not in the table.
const OTHERS: [&str; 3] = ["80/tcp", "9100/tcp", "53/udp"];

/// Usage: probe ADDRESS PORT/PROTOCOL... Prints the ports that respond at all; the firewall drops silently.
const PROBE: &str = r#"address=$1; shift
for port; do
    case $port in
    */tcp) try=": </dev/tcp/$address/${port%/*}" ;;
    */udp) try="exec 3<>/dev/udp/$address/${port%/*}; echo >&3; read -u 3" ;;
    esac
    { out=$(LC_ALL=C timeout 4 bash -c "$try" 2>&1) || [[ $out = *refused* ]] && echo "$port"; } &
done
wait"#;

/// What the seed, the agent and `hive setup-hosts` add on a host.
const RUNTIME_RULES: &str = "add element inet hive peers4 { 192.0.2.4, 192.0.2.5 }
add element inet hive peers6 { 2001:db8::5 }
add element inet hive metrics_clients { 192.0.2.0/24 }
add rule inet hive input ip saddr 192.0.2.0/24 tcp dport 2376 accept
add rule inet hive input tcp dport 2373 accept
add rule inet hive containers tcp dport 2373 drop
add rule inet hive peers udp dport 2378 accept
add rule inet hive peers tcp dport 3128 accept";

struct Row {
    port: String,
    open_to: &'static str,
    containers: bool,
}

/// One row per port, and per end of a range.
fn table() -> Vec<Row> {
    let (_, rest) = PAGE.split_once("| Port | Service |").unwrap();
    let mut rows = Vec::new();
    for line in rest.lines().skip(2).take_while(|line| !line.is_empty()) {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let ports = match cells[1] {
            "published" => PUBLISHED,
            "unpublished" => UNPUBLISHED,
            ports => ports,
        };
        for (range, protocol) in ports.split(", ").map(|text| text.split_once('/').unwrap()) {
            rows.extend(range.split('-').map(|port| Row {
                port: format!("{port}/{protocol}"),
                open_to: cells[3],
                containers: cells[4] == "yes",
            }));
        }
    }
    rows
}

#[track_caller]
fn sh(machine: &Namespace, script: &str) -> String {
    let output = machine.within(&["bash", "-ec", script]);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{script}\n{errors}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn machine(switch: &Switch, name: &str, address: &str) -> Namespace {
    let machine = Namespace::start(&["-m", "-n", "-p", "--mount-proc"], &["sleep", "infinity"]);
    switch.connect(name, &machine);
    sh(
        &machine,
        &format!(
            "ip link set lo up; ip link set eth0 up; ip address add {address} dev eth0; ip route add default dev eth0"
        ),
    );
    machine
}

/// A machine with the image's firewall, dockerd, hived and two containers. Its files are in its own `/run`.
fn host(switch: &Switch, last: u8) -> Namespace {
    let host = machine(switch, &format!("h{last}"), &format!("192.0.2.{last}/24"));
    let script = format!(
        "mount -t tmpfs tmpfs /run; cd /run; mkdir -p etc/upper etc/work image/bin root/run/hive
        mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
        cp -r {TREE}/etc/hive /etc; ln -s /etc root/etc; ln -s /run/docker.sock root/run
        echo '{RUNTIME_RULES}' >/etc/hive/firewall.d/55-test.nft
        nft -f /etc/hive/firewall.nft
        cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding; echo 0 >ipv4/icmp_ratelimit
        echo 0 | tee ipv4/conf/*/rp_filter ipv4/conf/*/send_redirects; cd /run
        setsid -f dockerd --data-root /run/data --storage-driver vfs --bip 172.30.{last}.1/24 >dockerd.log 2>&1
        setsid -f {hived} --below /run/root >hived.log 2>&1",
        hived = env!("CARGO_BIN_EXE_hived"),
    );
    sh(&host, &script);
    host
}

fn start_containers(host: &Namespace) {
    wait("dockerd", || {
        host.within(&["docker", "version"])
            .status
            .success()
            .then_some(())
    });
    sh(
        host,
        "cd /run/image; cp $(command -v busybox) bin; tar -c . | docker import - box
        docker run -d --name server -p 8080:9999 box busybox httpd -f -p 9999
        docker run -d --name client box busybox sleep 1d",
    );
    wait("hived to open the published port", || {
        sh(host, "nft list set inet hive host_ports")
            .contains("8080")
            .then_some(())
    });
}

const IN_CONTAINER: &str = "nsenter -n -t $(docker inspect -f '{{.State.Pid}}' client)";
const IN_SERVER: &str = "nsenter -n -t $(docker inspect -f '{{.State.Pid}}' server)";

fn probe(machine: &Namespace, prefix: &str, address: &str, ports: &[&str]) -> BTreeSet<String> {
    let script = format!(
        "{prefix} bash -c '{PROBE}' probe {address} {}",
        ports.join(" ")
    );
    sh(machine, &script).lines().map(str::to_owned).collect()
}

#[test]
fn the_documented_ports_are_open_and_no_others() {
    if let Some(reason) = missing(&["nft", "iptables", "dockerd", "docker", "busybox"]) {
        return skip(reason);
    }
    let switch = Switch::new();
    let (host, peer) = (host(&switch, 4), host(&switch, 5));
    let neighbor = machine(&switch, "neighbor", "192.0.2.99/24");
    let outside = machine(&switch, "outside", "203.0.113.9/24");
    start_containers(&host);
    start_containers(&peer);
    let rows = table();
    let all: Vec<&str> = rows.iter().map(|row| &*row.port).chain(OTHERS).collect();

    let rules = sh(
        &host,
        "nft -n list table inet hive | grep -v 'fe80::' | grep -oP 'dport \\K({.*?}|[0-9-]+)(?=.* accept)'",
    );
    for port in rules
        .split(|c: char| !c.is_ascii_digit())
        .filter(|port| !port.is_empty())
    {
        let is_listed = all
            .iter()
            .any(|known| known.starts_with(&format!("{port}/")));
        assert!(
            is_listed,
            "the rules open port {port}, which docs/security.md lacks"
        );
    }

    // The container's own address, routed through its host.
    let direct = "172.30.4.2";
    for machine in [&neighbor, &outside, &peer] {
        sh(
            machine,
            "ip route add 172.30.4.0/24 via 192.0.2.4 dev eth0 onlink",
        );
    }
    let sources = [
        ("outside", &outside, "", &["everyone"][..]),
        ("the subnet", &neighbor, "", &["everyone", "subnet"]),
        ("a peer", &peer, "", &["everyone", "subnet", "hosts"]),
        ("the host's container", &host, IN_CONTAINER, &[]),
        ("a peer's container", &peer, IN_CONTAINER, &[]),
    ];
    std::thread::scope(|scope| {
        for (name, machine, prefix, classes) in sources {
            let (rows, all) = (&rows, &all);
            scope.spawn(move || {
                let is_open = |row: &&Row| match prefix {
                    "" => classes.contains(&row.open_to),
                    _ => row.containers,
                };
                let expected = rows.iter().filter(is_open).map(|row| row.port.clone());
                let actual = probe(machine, prefix, "192.0.2.4", all);
                assert_eq!(actual, expected.collect(), "from {name}");
            });
            scope.spawn(move || {
                let shares_bridge = name == "the host's container";
                let open = probe(machine, prefix, direct, &[UNPUBLISHED]);
                assert_eq!(!open.is_empty(), shares_bridge, "from {name}");
            });
        }
    });
    assert_eq!(probe(&host, IN_CONTAINER, "203.0.113.9", &OTHERS).len(), 3);

    sh(&host, &format!(
        "ip address add 2001:db8::4/64 dev eth0 nodad; ip address add fd00::1/64 dev docker0 nodad
        {IN_SERVER} sh -ec 'echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6
            ip address add fd00::2/64 dev eth0 nodad; ip route add default via fd00::1'
        nft 'add table ip6 vip; add chain ip6 vip in {{ type nat hook prerouting priority -101; tcp dport 81 dnat to [fd00::2]:9999; }}'
        ip link add eth1 type veth peer name far; ip link set eth1 up; ip address add 198.51.100.1/24 dev eth1
        ip netns add far; ip link set far netns far; ip -n far link set far up
        ip -n far address add 198.51.100.2/24 dev far; ip -n far route add default via 198.51.100.1"
    ));
    sh(
        &neighbor,
        "ip address add 2001:db8::99/64 dev eth0 nodad; ip route add fd00::/64 via 2001:db8::4
        ip route add 198.51.100.0/24 via 192.0.2.4",
    );
    wait("an IPv6 virtual IP", || {
        probe(&neighbor, "", "2001:db8::4", &["81/tcp"]).pop_first()
    });
    assert!(!probe(&host, IN_SERVER, "2001:db8::99", &["80/tcp"]).is_empty());
    // A peer's address on another interface. UDP needs no route back, so a counter shows what arrives.
    sh(&host, "nft 'add table inet seen; add chain inet seen in { type filter hook input priority 10; udp dport 4789 counter; }'
        ip -n far address add 192.0.2.5/32 dev far; ip -n far route replace default via 198.51.100.1 src 192.0.2.5
        ip netns exec far bash -c 'echo >/dev/udp/192.0.2.4/4789'");
    std::thread::scope(|scope| {
        for (address, port) in [("fd00::2", UNPUBLISHED), ("198.51.100.2", "80/tcp")] {
            let neighbor = &neighbor;
            scope.spawn(move || {
                assert!(
                    probe(neighbor, "", address, &[port]).is_empty(),
                    "{address}"
                )
            });
        }
    });
    let seen = || sh(&host, "nft list table inet seen");
    assert!(seen().contains("packets 0 "), "{}", seen());
    probe(&peer, "", "192.0.2.4", &["4789/udp"]);
    assert!(seen().contains("packets 1 "), "{}", seen());

    sh(
        &host,
        "nft -f /etc/hive/firewall.nft; nft list set inet hive host_ports | grep 8080; docker rm -f server",
    );
    wait("hived to close the port", || {
        (!sh(&host, "nft list set inet hive host_ports").contains("8080")).then_some(())
    });

    let unit = format!("{TREE}/etc/systemd/system/docker.service.d/10-hive.conf");
    let unit = fs::read_to_string(unit).unwrap();
    let guard = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecStartPre=/"));
    let guard = format!("/{}", guard.unwrap());
    sh(&host, &guard);
    assert!(!outside.within(&["sh", "-c", &guard]).status.success());
}
