//! Containers without limits exhaust one host's memory, processes, CPU and disk beside a database.

#![allow(clippy::unwrap_used)]

use std::fs::File;
use std::thread::sleep;
use std::time::Duration;

use hive_tests::image::{Image, Images};
use hive_tests::swarm::eventually;
use hive_tests::{Host, Site};

/// Holds 550 MB, which is more than a leak can get beside it. It scans a file that is larger than the host's memory, and
/// logs the time of each synchronous write.
const DATABASE: &str = r#"
awk 'BEGIN { s = sprintf("%1000000s", ""); for (i = 0; i < 550; i++) a[i] = s i; system("touch /loaded; sleep 1d") }' &
dd if=/dev/zero of=/data/table bs=1M count=200
truncate -s 2G /data/table
while :; do dd if=/data/table of=/dev/null bs=1M 2>/dev/null; touch /scanned; done &
while :; do
  dd if=/dev/zero of=/data/wal bs=8k count=1 conv=notrunc,fsync 2>/dev/null && cut -d. -f1 /proc/uptime >>/dev/shm/commits
  sleep 0.5
done"#;
/// Grows quickly to `$0` MB, and then by 4 MB a second. It also runs in the host's mawk, whose `sprintf` is limited to 8 KiB.
const LEAK: &str = r#"exec awk -v N=$0 'BEGIN { s = sprintf("%7812s", ""); for (i = 0; i < 7; i++) s = s s
  for (i = 0; ; i++) { a[i] = s i; if (i > N && i % 4 == 0) system("sleep 1") } }'"#;
/// Retries, where a shell would exit at the first failed fork.
const FORK_BOMB: &str = "exec perl -e 'while (1) { defined(fork) or sleep 20 }'";
const BATCH: &str = "containers.slice/containers-batch.slice";
const DAEMONS: &str = "docker containerd hived hive-guard ssh systemd-journald";
const MAX_STALL_SECONDS: u64 = 15;

struct Stage<'a> {
    site: &'a Site,
    host: Host<'a>,
}

fn quoted(script: &str) -> String {
    script.replace('\'', r"'\''")
}

impl Stage<'_> {
    fn sh(&self, script: &str) -> String {
        self.host.sh(&quoted(script))
    }

    fn wait(&self, script: &str) {
        eventually(script, || self.host.try_sh(&quoted(script)));
    }

    fn service(&self, name: &str, options: &str, script: &str, argument: &str) {
        self.sh(&format!(
            "docker service create -d --no-resolve-image --restart-condition none --stop-grace-period 1s \
             --name {name} {options} box:1 sh -c '{}' {argument}",
            quoted(script)
        ));
    }

    /// Starts a plain container, and returns the path of its cgroup.
    fn container(&self, name: &str, options: &str, script: &str) -> String {
        let script = quoted(script);
        let id = self.sh(&format!(
            "docker run -d --network none --name {name} {options} box:1 sh -c '{script}' 1000"
        ));
        format!("/sys/fs/cgroup/containers.slice/docker-{id}.scope")
    }

    /// The service or container, and the cause, of each kill in `hive ps`.
    fn kills(&self) -> Vec<String> {
        let document: serde_json::Value =
            serde_json::from_str(&self.site.ok(&["ps", "--json"])).unwrap();
        let kills = document["kills"].as_array().unwrap().iter().rev();
        let words = |kill: &serde_json::Value| {
            let owner = kill["service"].as_str().or(kill["name"].as_str());
            format!("{} {}", owner.unwrap(), kill["cause"].as_str().unwrap())
        };
        kills.map(words).collect()
    }

    fn processes(&self) -> String {
        self.sh(&format!(
            "systemctl show -p MainPID {DAEMONS}; docker ps -q -f name=db"
        ))
    }

    /// Checks that the database has kept writing since the last check, and that there were exactly these kills.
    fn check(&self, phase: &str, kills: &[&str]) {
        let times = self.sh("docker exec $(docker ps -q -f name=db) sh -c \
             'cd /dev/shm; mv commits old; cat old; cut -d. -f1 /proc/uptime | tee -a commits'");
        let times: Vec<u64> = times.lines().map(|line| line.parse().unwrap()).collect();
        let stall = times.windows(2).map(|t| t[1].saturating_sub(t[0])).max();
        println!("{phase}: longest stall {} s", stall.unwrap());
        assert!(stall.unwrap() <= MAX_STALL_SECONDS, "{phase}");
        assert_eq!(self.kills(), kills, "{phase}");
    }
}

#[test]
#[ignore = "suite sick"]
fn containers_starve_neither_the_host_nor_a_database() {
    let site = Site::alone();
    let stage = Stage {
        site: &site,
        host: site.host("p-hive0"),
    };
    stage.host.run();
    let load = |tag| {
        let images = Images::new(&[Image { tag, version: tag }]);
        let mut command = site.command(&["ssh", "--", "docker", "load"]);
        let archive = File::open(images.archive()).unwrap();
        assert!(command.stdin(archive).status().unwrap().success());
    };
    load("box:1");
    stage.service("db", "--mount src=data,dst=/data", DATABASE, "db");
    stage.wait("docker exec $(docker ps -q -f name=db) ls /loaded /scanned /dev/shm/commits");
    let processes = stage.processes();

    load("box:2");
    stage.wait("grep '^pgsteal [1-9]' /sys/fs/cgroup/containers.slice/memory.stat");
    stage.check("page cache", &[]);

    let available = "$(awk '/^MemAvailable/ { print int($2 / 1024) - 100 }' /proc/meminfo)";
    stage.service("leak", "", LEAK, available);
    stage.wait("hived guard kills | grep name");
    let mut kills = vec!["leak memory"];
    stage.check("leak", &kills);
    let text = site.ok(&["ps", "leak"]);
    assert!(text.contains("leak: killed on p-hive0"), "{text}");
    stage.sh(r#"hived repository metrics | grep -Fx 'hive_container_kills{service="leak",host="p-hive0",cause="memory"} 1'"#);

    // In the two cgroups that BuildKit's steps run in, with dockerd's protection from the OOM killer.
    for cgroup in [
        &format!("{BATCH}/buildkit/step"),
        "system.slice/containers.slice:docker:step",
    ] {
        stage.sh(&format!(
            "cd /sys/fs/cgroup; mkdir -p {cgroup}; for parent in {BATCH} {BATCH}/buildkit; do \
             echo +memory +pids >$parent/cgroup.subtree_control; done; \
             (echo 0 >{cgroup}/cgroup.procs; exec choom -n -500 -- sh -c '{}' {available}) >/dev/null 2>&1 &",
            quoted(LEAK)
        ));
        kills.push("image-build batch");
        stage.wait(&format!(
            "test $(hived guard kills | grep -c cause) = {}",
            kills.len()
        ));
        stage.check("build", &kills);
    }

    stage.container("limited", "--memory 50m", LEAK);
    stage.wait("hived guard kills | grep limited");
    kills.push("limited oom_killer");
    stage.check("own limit", &kills);

    let hog = stage.container(
        "hog",
        "",
        "for i in $(seq 50); do while :; do :; done & done; wait",
    );
    stage.wait(&format!("test $(cat {hog}/pids.current) -gt 50"));
    let slice_limit = "$(cat /sys/fs/cgroup/containers.slice/pids.max)";
    stage.sh(&format!(
        "test $((4 * $(cat {hog}/pids.max))) -lt {slice_limit} && grep -x '[0-9]*' {hog}/pids.max"
    ));
    sleep(Duration::from_secs(10));
    stage.check("CPU hog", &kills);
    stage.sh("docker rm -f hog");

    // Its own limit stops it, unless it runs out of memory first.
    let bomb = stage.container("bomb", "", FORK_BOMB);
    stage.wait(&format!(
        "grep '^max [1-9]' {bomb}/pids.events || hived guard kills | grep bomb"
    ));
    if stage.kills().len() > kills.len() {
        kills.push("bomb memory");
    }
    stage.check("fork bomb", &kills);
    stage.sh("docker rm -f bomb");

    // Each is within its own limit, but together they exhaust the slice, which is made small to save time.
    let slice = "systemctl set-property --runtime containers.slice";
    stage.sh(&format!("{slice} TasksMax=200"));
    let forks = "exec perl -e 'for (1..999) { fork or sleep 9999; sleep 1 if $_ > 175 }'";
    stage.container("forks", "", forks);
    stage.wait("hived guard kills | grep forks");
    stage.sh(&format!("{slice} TasksMax=70%"));
    kills.push("forks processes");
    stage.check("processes", &kills);

    stage.container("chatty", "", "yes $(printf %015000d 0) | head -c 130000000");
    stage.sh("docker wait chatty");
    let log = stage.sh("du -cm $(docker inspect -f {{.LogPath}} chatty)* | tail -1 | cut -f1");
    assert!(
        (70..=101).contains(&log.parse::<u32>().unwrap()),
        "{log} MB"
    );
    stage.check("log", &kills);

    // Allocates without writing, down to the last block that it may have.
    let fill = |directory: &str| {
        format!(
            "for size in 256M 16M 1M 4K; do while fallocate -l $size {directory}/$((n += 1)); do :; done; done; \
             touch /dev/shm/full; sleep 1d"
        )
    };
    let has_space = "test $(df --output=pcent /var | tr -dc 0-9) -lt 80";
    stage.service("layer", "", &fill("/tmp"), "layer");
    stage.wait(&format!("hived guard kills | grep layer && {has_space}"));
    kills.push("layer disk");
    stage.check("writable layer", &kills);

    stage.container("volume", "-v filled:/data", &fill("/data"));
    stage.wait("docker exec volume ls /dev/shm/full");
    stage.sh("test $(df --output=avail /var | tail -1) -lt 1024");
    // The host's services, Raft and the journal can still write.
    stage.sh("dd if=/dev/zero of=/var/tmp/probe bs=1M count=8 conv=fsync && rm /var/tmp/probe");
    stage.sh("echo 1 | docker config create probe -");
    stage.sh("journalctl --rotate && logger still-logging && journalctl --sync");
    stage.wait("journalctl -D /var/log/journal -n 50 | grep still-logging");
    stage.check("local volume", &kills);
    stage.sh(&format!(
        "docker rm -f volume && docker volume rm filled && {has_space}"
    ));

    assert_eq!(stage.processes(), processes);
    stage.host.ready();
}
