//! A stage of one host with PostgreSQL and a `domain`: upgraded from release 0.4.0, and grown to three hosts.
//!
//! With `HIVE_CLUSTER=DIRECTORY` the VMs of that site are used and left running, and `HIVE_BOXES=G3,G4` selects steps.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::{self, JoinHandle};

use hive_tests::checklist::Checklist;
use hive_tests::cluster::{Cluster, HOSTS};
use hive_tests::released::{RELEASE_0_4, cli_of, released_cli};
use hive_tests::{Site, has, hive_program, said, skipped};

use crate::total_loss::IMAGE;

pub const FIRST: &str = HOSTS[0];
const SERVICES: &str = r#"plugin: hive_services
services:
  db:
    image: {build: postgres}
    command:
      - sh
      - -ec
      - |
        [ -d /data/db ] || { busybox rm -rf /data/new; initdb -N --no-locale -A trust /data/new; busybox sync; busybox mv /data/new /data/db; }
        echo served >/tmp/index.html; busybox httpd -p 8000 -h /tmp
        exec postgres -k/tmp -h ''
    domain: db.example.test
    http_port: 8000
    volumes: [{source: db_data, target: /data, type: volume, drbd: {fstype: ext4, size: 200M}}]
"#;
const SETTINGS: &str =
    "hive_https: {address: 192.168.77.90, certificates: local}\nhive_zabbix: false\n";
const PAGE: &str =
    "curl -fsSk --max-time 20 --resolve db.example.test:443:192.168.77.90 https://db.example.test/";
/// Prints the ID and the host's time of each row once it is committed.
const WRITER: &str = "INSERT INTO t DEFAULT VALUES RETURNING id, extract(epoch FROM clock_timestamp()) \\watch 0.25\n";

/// Logs the host's time whenever the proxy accepts a connection on its virtual IP.
const PROBE: &str = r#"systemctl stop probe 2>/dev/null || true
systemd-run --quiet --unit probe -p StandardOutput=truncate:/run/probe.log \
    bash -c 'while sleep 0.5; do timeout 5 bash -c ": </dev/tcp/192.168.77.90/80" 2>/dev/null && echo $$EPOCHREALTIME; done'"#;

fn print_pauses(what: &str, times: &[f64]) {
    let mut pauses = Vec::from_iter(times.windows(2).map(|pair| (pair[1] - pair[0], pair[0])));
    pauses.sort_by(|a, b| b.0.total_cmp(&a.0));
    let (count, seconds) = (times.len(), times[times.len() - 1] - times[0]);
    pauses.truncate(5);
    println!("{count} {what} in {seconds:.0} s; longest pauses and their Unix times: {pauses:.2?}");
}

pub fn cli(cluster: &Cluster, program: &Path, line: &str) -> Command {
    println!("$ hive {line}");
    let mut command = Command::new(program);
    command.args(line.split(' ')).current_dir(cluster.path(""));
    command
}

/// Runs a command that must succeed, and shows its progress.
fn run(cluster: &Cluster, program: &Path, line: &str) {
    assert!(
        cli(cluster, program, line).status().unwrap().success(),
        "hive {line}"
    );
}

/// Runs a command, and returns both outputs.
#[track_caller]
pub fn expect(cluster: &Cluster, line: &str, status: i32, texts: &[&str]) -> String {
    let output = cli(cluster, &hive_program(), line).output().unwrap();
    let text = said(&output);
    println!("{text}");
    assert_eq!(output.status.code(), Some(status));
    texts
        .iter()
        .for_each(|expected| assert!(text.contains(expected), "no {expected:?}"));
    text
}

pub fn edit(cluster: &Cluster, file: &str, from: &str, to: &str) {
    let path = cluster.path(&format!("inventory/{file}"));
    let text = fs::read_to_string(&path).unwrap();
    assert!(text.contains(from) || text.contains(to), "{text}");
    fs::write(path, text.replacen(from, to, 1)).unwrap();
}

pub fn query(cluster: &Cluster, host: &str, sql: &str) -> String {
    let script = format!("inside db psql -qAtc '{sql}'");
    cluster.eventually("PostgreSQL", 300, || cluster.try_sh(host, &script))
}

fn require_page(cluster: &Cluster, host: &str) {
    assert_eq!(
        cluster.eventually("HTTPS", 300, || cluster.try_sh(host, PAGE)),
        "served"
    );
}

/// One session that inserts rows until its host loses power.
struct Writer {
    client: Child,
    rows: JoinHandle<Vec<(u64, f64)>>,
}

impl Writer {
    fn start(cluster: &Cluster) -> Self {
        query(cluster, FIRST, "CREATE TABLE IF NOT EXISTS t (id serial)");
        let line = format!("ssh -t {FIRST} -- docker exec -i $(docker ps -qf name=^db) psql -qAt");
        let mut client = cli(cluster, &hive_program(), &line);
        let mut client = client
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        client
            .stdin
            .as_mut()
            .unwrap()
            .write_all(WRITER.as_bytes())
            .unwrap();
        let mut rows = BufReader::new(client.stdout.take().unwrap())
            .lines()
            .map_while(Result::ok)
            .filter_map(|line| {
                let (id, time) = line.split_once('|')?;
                id.parse().ok().zip(time.parse().ok())
            });
        let first = Vec::from_iter(rows.by_ref().take(20));
        assert_eq!(first.len(), 20);
        let rows = thread::spawn(move || first.into_iter().chain(rows).collect());
        Self { client, rows }
    }

    /// Cuts the first host's power, and returns the acknowledged IDs.
    fn cut_power(mut self, cluster: &Cluster) -> BTreeSet<u64> {
        assert!(
            self.client.try_wait().unwrap().is_none(),
            "the session has ended"
        );
        let now: f64 = cluster.sh(FIRST, "date +%s.%N").parse().unwrap();
        cluster.vm(FIRST).power_cut().unwrap();
        self.client.wait().unwrap();
        let rows = self.rows.join().unwrap();
        let times = Vec::from_iter(rows.iter().map(|(_, time)| *time).chain([now]));
        print_pauses("rows", &times);
        rows.into_iter().map(|(id, _)| id).collect()
    }
}

fn require_rows(cluster: &Cluster, host: &str, acknowledged: &BTreeSet<u64>) {
    let rows = query(cluster, host, "TABLE t");
    let rows = BTreeSet::from_iter(rows.lines().map(|id| id.parse().unwrap()));
    assert_eq!(acknowledged - &rows, BTreeSet::new(), "lost rows");
    println!("all {} acknowledged rows are on {host}", acknowledged.len());
}

pub fn write_site(cluster: &Cluster) {
    fs::write(cluster.path("inventory/services.yml"), SERVICES).unwrap();
    fs::create_dir_all(cluster.path("inventory/group_vars")).unwrap();
    fs::write(cluster.path("inventory/group_vars/all.yml"), SETTINGS).unwrap();
    if !cluster.path("postgres").exists() {
        let image = Command::new("sh")
            .args(["-ec", IMAGE])
            .current_dir(cluster.path(""))
            .status();
        assert!(image.unwrap().success());
    }
}

fn create(cluster: &Cluster, program: &Path) {
    edit(
        cluster,
        "hive.yml",
        "number_of_hosts: 3",
        "number_of_hosts: 1",
    );
    write_site(cluster);
    run(cluster, program, "apply --yes");
    query(
        cluster,
        FIRST,
        "CREATE TABLE IF NOT EXISTS old AS SELECT generate_series(1, 1000) n",
    );
    require_page(cluster, FIRST);
}

fn require_old_rows(cluster: &Cluster, driver: &str) {
    assert_eq!(query(cluster, FIRST, "SELECT sum(n) FROM old"), "500500");
    assert_eq!(
        cluster.sh(FIRST, "docker volume inspect -f {{.Driver}} db_data"),
        driver
    );
}

fn upgrade(cluster: &Cluster) {
    expect(cluster, "plan", 1, &["with hive 0.5.0 first"]);
    run(cluster, &released_cli(), "apply --yes --upgrade");
    run(cluster, &hive_program(), "apply --yes --upgrade");
    require_old_rows(cluster, "local");
    let plan = said(&cli(cluster, &hive_program(), "plan").output().unwrap());
    assert!(
        plan.contains("`hive -s private volumes convert db_data` gives it")
            && !plan.contains("+ create volume")
            && !plan.contains("update service db"),
        "{plan}"
    );
}

fn convert(cluster: &Cluster) {
    // The step after the services have stopped fails.
    cluster.sh(FIRST, "docker create --name holder --network none -v db_data:/data $(docker images -q | head -n 1) true");
    expect(
        cluster,
        "volumes convert db_data -y",
        1,
        &["holder", "as before"],
    );
    require_old_rows(cluster, "local");
    query(cluster, FIRST, "CREATE TABLE later AS SELECT 7 n");
    cluster.sh(FIRST, "docker rm holder");
    for volume in ["db_data", "hive_proxy_data"] {
        expect(
            cluster,
            &format!("volumes convert {volume} -y"),
            0,
            &["is converted"],
        );
    }
    require_old_rows(cluster, "drbd");
    assert_eq!(query(cluster, FIRST, "TABLE later"), "7");
    expect(cluster, "volumes convert db_data -y", 0, &["nothing to do"]);
    run(cluster, &hive_program(), "docker volume rm db_data-local");
    let text = expect(cluster, "apply --yes", 0, &[]);
    assert!(!text.contains("is not mirrored") && !text.contains("update service db"));
}

fn roll_back(cluster: &Cluster) {
    let image = || cluster.sh(FIRST, "sha256sum </usr/bin/hived");
    let new = image();
    run(cluster, &hive_program(), "upgrade --rollback --yes");
    assert_ne!(image(), new);
    require_old_rows(cluster, "drbd");
    let plan = said(&cli(cluster, &hive_program(), "plan").output().unwrap());
    assert!(
        !plan.contains("is not mirrored") && !plan.contains("update service"),
        "{plan}"
    );
}

fn back_up_and_lose_power(cluster: &Cluster) {
    let writer = Writer::start(cluster);
    run(cluster, &hive_program(), "backup run -l volume:db_data");
    expect(cluster, "backup list", 0, &["backup-volume@db_data-"]);
    let rows = writer.cut_power(cluster);
    cluster.power_on(FIRST);
    require_rows(cluster, FIRST, &rows);
    require_page(cluster, FIRST);
    let healthy = "metrics=$(curl -fsS 192.168.77.4:10054/metrics); lacks usable_hosts \"$metrics\"
        same 2 $(grep -c '^hive_drbd_healthy.* 1$' <<<\"$metrics\")";
    cluster.eventually("metrics without an alert", 120, || {
        cluster.try_sh(FIRST, healthy)
    });
    let status = expect(cluster, "status", 0, &["1 of 1"]);
    assert!(
        status.matches("failover").count() == 1
            && !status.contains("fail over")
            && !status.contains("degraded")
    );
    expect(cluster, "volumes", 0, &[]);
}

fn plan_growth(cluster: &Cluster) {
    edit(
        cluster,
        "hive.yml",
        "number_of_hosts: 1",
        "number_of_hosts: 3",
    );
    if !fs::read_to_string(cluster.path("inventory/hive.yml"))
        .unwrap()
        .contains("repository_host")
    {
        expect(
            cluster,
            "apply --yes",
            1,
            &["add `repository_host: p-hive0`"],
        );
        edit(
            cluster,
            "hive.yml",
            "number_of_hosts: 3",
            "number_of_hosts: 3\n    repository_host: p-hive0",
        );
    }
    let plan = expect(
        cluster,
        "plan",
        100,
        &["gets a replica", "p-hive1, p-hive2 become managers"],
    );
    assert!(!plan.contains("update service"));
}

fn grow_and_lose_the_first_host(cluster: &Cluster) {
    cluster.sh(FIRST, PROBE);
    let writer = Writer::start(cluster);
    run(cluster, &hive_program(), "apply --yes");
    let probes = cluster.sh(
        FIRST,
        "systemctl stop probe; cat /run/probe.log; echo $EPOCHREALTIME",
    );
    print_pauses(
        "connections",
        &Vec::from_iter(probes.lines().map(|time| time.parse().unwrap())),
    );
    let volumes = expect(cluster, "volumes", 0, &[]);
    assert_eq!(volumes.matches("2 of 2").count(), 2);
    cluster.sh(
        FIRST,
        "within 120 runs hive-proxy 3; same 3 $(docker node ls -qf role=manager | wc -l)",
    );
    expect(cluster, "backup list", 0, &["backup-volume@db_data-"]);
    let has_replica = |host: &&str| cluster.try_sh(host, "test -e /dev/drbdvg/db_data").is_ok();
    let second = HOSTS[1..].iter().copied().find(has_replica).unwrap();
    let rows = writer.cut_power(cluster);
    require_rows(cluster, second, &rows);
    require_page(cluster, second);
}

pub type Step<'a> = (&'a str, &'a dyn Fn(&Cluster));

/// Runs the selected steps on a site that `program` has initialized.
pub fn run_steps(program: &Path, steps: &[Step<'_>]) {
    if !has("pg_ctlcluster") {
        return skipped("PostgreSQL is not installed");
    }
    let cluster = Cluster::running().unwrap_or_else(|| {
        let cluster = Cluster::of(Site::new());
        for entry in fs::read_dir(cluster.path(""))
            .unwrap()
            .map(|entry| entry.unwrap().path())
        {
            fs::remove_dir_all(&entry)
                .or_else(|_| fs::remove_file(&entry))
                .unwrap();
        }
        run(&cluster, program, "init .");
        cluster
    });
    let list = Checklist::new();
    for (name, step) in steps.iter().filter(|(name, _)| list.wants(name)) {
        step(&cluster);
        println!("{name}: ok");
    }
}

#[test]
#[ignore = "suite growth"]
fn one_host_survives_a_power_failure_and_grows_to_three() {
    let program = hive_program();
    run_steps(
        &program,
        &[
            ("G1", &|cluster| create(cluster, &program)),
            ("G2", &back_up_and_lose_power),
            ("G3", &plan_growth),
            ("G4", &grow_and_lose_the_first_host),
        ],
    );
}

#[test]
#[ignore = "suite conversion"]
fn local_volumes_survive_an_upgrade_and_are_converted() {
    let released = cli_of(RELEASE_0_4);
    run_steps(
        &released,
        &[
            ("U1", &|cluster| create(cluster, &released)),
            ("U2", &upgrade),
            ("U3", &convert),
            ("U4", &roll_back),
        ],
    );
}
