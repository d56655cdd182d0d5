//! The part of `cargo xtask bench scale` with many volumes and services, on three VMs.

use std::fs;
use std::time::Instant;

use hive_tests::cluster::{Cluster, HOSTS};
use hive_tests::{Site, said};

/// These include the sample's service and its volume.
const SERVICES: usize = 100;
const VOLUMES: usize = 50;
/// The services that fail over together. As many have a local volume.
const MOVING: usize = 20;
/// The CPU time of the main processes and their finished children, and their proportional set size.
const USAGE: &str = r#"pids() { systemctl show --value -p MainPID "$@" | grep '^[1-9]'; }
    ticks() { awk '{ sum += $14 + $15 + $16 + $17 } END { print sum }' $(printf '/proc/%s/stat ' $1); }
    mib() { awk '/^Pss:/ { sum += $2 } END { print int(sum / 1024) }' $(printf '/proc/%s/smaps_rollup ' $1); }
    hive=$(pids hived hive-agent hive-guard hive-health follow-swarm-service) docker=$(pids docker containerd)
    a=$(ticks "$hive") b=$(ticks "$docker"); sleep 60
    echo "hive $((($(ticks "$hive") - a) / 6)) ms/s and $(mib "$hive") MiB;" \
        "dockerd and containerd $((($(ticks "$docker") - b) / 6)) ms/s and $(mib "$docker") MiB""#;

/// Services with a mirrored volume, of which the first run; then services with a local volume on `target`; then plain ones.
fn services(image: &str, diskless: &str, target: &str, running: usize) -> String {
    let lines = (1..SERVICES).map(|number| {
        let volume = format!("source: v{number}, target: /srv, type: volume");
        let storage = match number {
            ..VOLUMES => format!("volumes: [{{{volume}, drbd: {{fstype: ext4, size: 16M, diskless: [{diskless}]}}}}]"),
            _ if number < VOLUMES + MOVING => format!("volumes: [{{{volume}, driver: local}}], placement: {{constraints: [node.hostname == {target}]}}"),
            _ => String::new(),
        };
        format!("  s{number}: {{image: '{image}', command: [sleep, 999d], stop_grace_period: 1s, replicas: {}, {storage}}}\n", u8::from(number <= running))
    });
    format!(
        "plugin: hive_services\nservices:\n{}",
        String::from_iter(lines)
    )
}

fn timed(what: &str, work: impl FnOnce()) -> f64 {
    let start = Instant::now();
    work();
    let seconds = start.elapsed().as_secs_f64();
    println!("{what}: {seconds:.1} s");
    seconds
}

/// The medians of `hive status` and of an idle `hive apply`.
fn commands(cluster: &Cluster) -> [f64; 2] {
    [&["status"][..], &["apply", "--yes"]].map(|arguments| {
        let mut times = [(); 3].map(|()| timed(arguments[0], || drop(cluster.ok(arguments))));
        times.sort_by(f64::total_cmp);
        times[1]
    })
}

/// It reads `/proc`, since polling Docker would slow the host.
fn wait_for_tasks(cluster: &Cluster, host: &str, count: usize) {
    cluster.sh(host, &format!("counted() {{ [ $(grep -lsa '99[9]d' /proc/[0-9]*/cmdline | wc -l) = {count} ]; }}; within 600 counted"));
}

fn wait_for_replicas(cluster: &Cluster) {
    let check = || {
        let text = said(&cluster.hive(&["volumes"]));
        (text.matches("2 of 2").count() == VOLUMES)
            .then_some(())
            .ok_or(text)
    };
    cluster.eventually_or("all replicas", 900, check, String::new);
}

fn start() -> Cluster {
    let site = Site::new();
    println!("site: {}", site.path("").display());
    site.ok(&["set", "zabbix", "false"]);
    site.ok(&["apply", "--yes"]);
    Cluster::of(site)
}

#[test]
#[ignore = "suite bench"]
fn many_volumes_and_services() {
    let cluster = &Cluster::running().unwrap_or_else(start);
    let sample = commands(cluster);
    let leader = cluster.sh(
        HOSTS[0],
        "docker node ls | grep Leader | grep -o 'p-hive[0-9]'",
    );
    let followers = Vec::from_iter(HOSTS.into_iter().filter(|host| *host != leader));
    let (first, second) = (followers[0], followers[1]);
    let docker = |arguments: &str| cluster.sh(&leader, &format!("docker {arguments}"));
    let scale = |from: usize, count: usize, replicas: u8| {
        docker(&format!(
            "service scale -d s{{{from}..{}}}={replicas}",
            from + count - 1
        ))
    };
    let image = docker("service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Image}}' web");
    let apply = |running| {
        fs::write(
            cluster.path("inventory/scale.yml"),
            services(&image, &leader, first, running),
        )
        .unwrap();
        cluster.ok(&["apply", "--yes"]);
        wait_for_replicas(cluster);
    };
    let fail_over = |from: &str, to: &str, count| {
        wait_for_tasks(cluster, from, count);
        // A power failure of the leader would add an election.
        println!("{}", docker("node ls"));
        cluster.vm(from).power_cut().unwrap();
        timed(&format!("failover of {count}"), || {
            wait_for_tasks(cluster, to, count)
        })
    };
    timed("creating the volumes and services", || apply(0));

    docker(&format!("node update --availability pause {second}"));
    scale(1, 1, 1);
    wait_for_tasks(cluster, first, 1);
    docker(&format!("node update --availability active {second}"));
    let one = fail_over(first, second, 1);
    scale(1, MOVING, 1);
    timed("the host's return", || {
        cluster.power_on(first);
        cluster.joined();
        wait_for_replicas(cluster);
    });
    apply(MOVING);

    let large = commands(cluster);
    for (role, usage) in ["diskless leader", "secondary", "primary"]
        .iter()
        .zip(cluster.each(&[&leader, first, second], USAGE))
    {
        println!("idle, {role}: {usage}");
    }
    let local = timed("starting as many on local volumes", || {
        scale(VOLUMES, MOVING, 1);
        wait_for_tasks(cluster, first, MOVING);
    });
    scale(VOLUMES, MOVING, 0);
    cluster.sh(
        first,
        "removed() { [ -z \"$(docker ps -aqf name=^s[56][0-9])\" ]; }; within 300 removed",
    );
    let many = fail_over(second, first, MOVING);
    for (what, seconds, baseline) in [
        ("hive status, beside the sample", large[0], sample[0]),
        ("idle hive apply, beside the sample", large[1], sample[1]),
        (
            "failover, beside local volumes plus one failover",
            many,
            local + one,
        ),
    ] {
        println!(
            "| {what} | {seconds:.1} s | {baseline:.1} s | {:.2} |",
            seconds / baseline
        );
    }
}
