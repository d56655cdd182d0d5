//! `cargo xtask bench failover native`: from PostgreSQL's last commit before a power failure to its next one.
//!
//! The hosts are namespaces and run at native speed. They have no DRBD, so the database's directory is shared.

mod client;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::{self, sleep};
use std::time::Duration;

use hive_inventory::follow::{EVICTED, EVICTION_LABEL};
use hive_testkit::host::{stdout, write};
use jiff::{SignedDuration, Timestamp};

use crate::engines::wait;
use crate::{Site, VIP, address, released_daemons};
use client::Client;

const WORKER: usize = 3;
/// For a restarted host to join the gossip, and for every lease of an earlier round to expire.
const SETTLE: Duration = Duration::from_secs(8);
const PHASES: [&str; 5] = ["leader", "task", "started", "healthy", "commit"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Variant {
    Current,
    Released,
    PlainSwarm,
}

/// Which host fails, and where the database restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Follower,
    Leader,
    LeaderToWorker,
}

const ROLES: [Role; 3] = [Role::Follower, Role::Leader, Role::LeaderToWorker];

/// Seconds from the last commit to each of [`PHASES`]. A follower's failure needs no election.
type Times = [Option<f64>; 5];

struct Stage {
    site: Site<4>,
    client: Client,
}

/// The programs of the machine's newest PostgreSQL.
fn postgresql() -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").unwrap();
    let newest = versions.map(|entry| entry.unwrap().path()).max();
    newest.unwrap().join("bin")
}

/// Creates the database, and returns the `UID:GID` of its owner.
fn create_database(directory: &Path) -> String {
    let script = r#"install -d -o postgres -g postgres "$0"; cd "$0"; chmod 755 ..
        as_postgres='setpriv --reuid postgres --regid postgres --clear-groups'
        $as_postgres "$1/initdb" --no-locale -A trust db >/dev/null
        echo 'host all all all trust' >>db/pg_hba.conf
        echo 'CREATE TABLE kept (id bigint)' | $as_postgres "$1/postgres" --single -D db postgres >/dev/null
        stat -c %u:%g db"#;
    let mut shell = Command::new("sh");
    stdout(
        (shell
            .args(["-ec", script])
            .arg(directory)
            .arg(postgresql())
            .output())
        .unwrap(),
    )
}

/// A swarm without hive's daemons.
fn plain_swarm(directory: &Path) -> Option<Site<4>> {
    write(
        &directory.join("hived"),
        "#!/bin/sh\nwhile :; do sleep 1d; done\n",
    );
    let site = Site::boot(|_, machine| {
        (machine.daemons, machine.follows) = (directory.to_owned(), false);
    })?;
    site.docker(0, &format!("swarm init --advertise-addr {}", address(1)));
    for (host, role) in [(1, "manager"), (2, "manager"), (WORKER, "worker")] {
        let token = site.docker(0, &format!("swarm join-token -q {role}"));
        site.docker(host, &format!("swarm join --token {token} {}", address(1)));
    }
    site.import_image();
    Some(site)
}

impl Stage {
    fn start(variant: Variant, site: Site<4>) -> Self {
        let data = site.directory.path().join("data");
        let (user, bin) = (create_database(&data), postgresql());
        let (data, bin) = (data.display(), bin.display());
        // When the benchmark itself moves the task, the lock keeps two servers off the shared directory.
        let script = format!(
            "#!/bin/busybox sh\nexec /usr/bin/flock -F /data {bin}/postgres -D /data/db -k '' -h '*'\n"
        );
        write(&site.directory.path().join("data/start"), &script);
        let check = format!("#!/bin/busybox sh\nexec {bin}/pg_isready -h 127.0.0.1 -U postgres\n");
        write(&site.directory.path().join("data/check"), &check);
        // The defaults that the CLI adds. Plain Swarm gets them too, and a port on each host.
        let (period, interval) = ("180s", "500ms");
        let (access, servers) = match variant {
            Variant::PlainSwarm => (
                "--publish mode=host,published=5432,target=5432".to_owned(),
                Vec::from_iter((1..=4).map(address)),
            ),
            _ => (
                format!(
                    "--label HIVE_VIP={VIP} --label HIVE_DNAT_PORTS=5432 --constraint node.labels.{EVICTION_LABEL}!={EVICTED}"
                ),
                vec![VIP.parse().unwrap()],
            ),
        };
        let mounts = [
            ("/usr", "/usr"),
            ("/usr/lib", "/lib"),
            ("/usr/lib64", "/lib64"),
            ("/usr/bin/dash", "/bin/sh"),
        ];
        let mounts = mounts
            .iter()
            .filter(|(source, _)| Path::new(source).exists());
        let mounts = String::from_iter(
            mounts.map(|(from, to)| format!(" --mount type=bind,src={from},dst={to},ro")),
        );
        site.docker(0, "network create -d overlay backend");
        // The machine's kernel may lack IPVS.
        let common = "-d --no-resolve-image --network backend --endpoint-mode dnsrr";
        site.docker(0, &format!(
            "service create {common} --name db {access}{mounts} --mount type=bind,src={data},dst=/data --user {user} \
             --constraint node.labels.db==true --restart-delay 1s --stop-signal SIGINT --health-cmd /data/check \
             --health-start-period {period} --health-start-interval {interval} tiny /data/start"
        ));
        let client = Client::start(&site.switch, &servers);
        Self { site, client }
    }

    fn runs_on(&self, manager: usize, host: usize) -> bool {
        let arguments =
            "service ps db -f desired-state=running --format {{.Node}}={{.CurrentState}}";
        (self.site.docker(manager, arguments)).contains(&format!("f{}=Running", host + 1))
    }

    /// Moves the database to `primary`, and lets it fail over only to `standby`.
    fn place(&self, primary: usize, standby: usize) {
        let label = |host: usize, value: bool| {
            self.site.docker(
                0,
                &format!("node update --label-add db={value} f{}", host + 1),
            );
        };
        label(primary, true);
        (0..4)
            .filter(|host| *host != primary)
            .for_each(|host| label(host, false));
        hive_testkit::wait("the database on its host", || {
            self.runs_on(0, primary).then_some(())
        });
        label(standby, true);
        self.client.wait_for_commit(Timestamp::now());
    }

    fn round(&mut self, role: Role, random: &mut fastrand::Rng) -> Times {
        let leader = self.site.leader();
        let mut followers = [(leader + 1) % 3, (leader + 2) % 3];
        random.shuffle(&mut followers);
        let (victim, standby, survivor) = match role {
            Role::Follower => (
                followers[0],
                random.choice([leader, followers[1]]).unwrap(),
                leader,
            ),
            Role::Leader => (leader, followers[0], followers[0]),
            Role::LeaderToWorker => (leader, WORKER, followers[0]),
        };
        self.place(victim, standby);
        // The cut falls anywhere between two of Swarm's heartbeats.
        sleep(SETTLE + Duration::from_millis(random.u64(..5000)));
        assert_eq!(self.site.leader(), leader, "{}", self.site.daemon_logs());

        self.site.machines[victim].plug(&self.site.switch, false);
        self.site.machines[victim].off();
        let cut = Timestamp::now() + SignedDuration::from_millis(200);
        let next = self.client.wait_for_commit(cut);
        let mut commits = self.client.commits().into_iter().map(|commit| commit.time);
        let last = commits.rfind(|time| *time <= cut).unwrap();
        hive_testkit::wait("the task's state", || {
            self.runs_on(survivor, standby).then_some(())
        });
        let [leader, task, started, healthy] = self.phases(survivor, standby, last);

        self.site.machines[victim].on(&self.site.switch, &self.site.seeds[victim]);
        wait("the host's return", &self.site.machines.each_ref(), || {
            let nodes = self.site.docker(survivor, "node ls");
            let labels = self
                .site
                .docker(survivor, &format!("node inspect f{}", victim + 1));
            let is_listed = self.site.docker(victim, "node ls").contains("Leader");
            is_listed
                && nodes.matches("Ready").count() == 4
                && !nodes.contains("Unreachable")
                && !labels.contains(&format!("\"{EVICTED}\""))
        });
        [leader, task, started, healthy, Some(next)]
            .map(|time| Some(time?.duration_since(last).as_secs_f64()))
    }

    /// The first four of [`PHASES`], from Docker's own time stamps.
    fn phases(&self, manager: usize, standby: usize, since: Timestamp) -> [Option<Timestamp>; 4] {
        let logs = String::from_iter((0..3).map(|host| self.site.docker_log(host)));
        let elections = logs.lines().filter(|line| line.contains("became leader"));
        let times = elections.filter_map(|line| line.split('"').nth(1)?.parse().ok());
        let elected = times.filter(|time| *time > since).min();
        let time = |host: usize, id: &str, field: &str| {
            let inspected = self.site.docker(host, &format!("inspect {id}"));
            let objects: serde_json::Value = serde_json::from_str(&inspected).unwrap();
            Some(
                objects[0]
                    .pointer(field)
                    .unwrap()
                    .as_str()
                    .unwrap()
                    .parse()
                    .unwrap(),
            )
        };
        let task = self.site.docker(
            manager,
            "service ps db -q --no-trunc -f desired-state=running",
        );
        let container = self.site.docker(standby, &format!("ps -q -f name={task}"));
        [
            elected,
            time(manager, &task, "/CreatedAt"),
            time(standby, &container, "/State/StartedAt"),
            time(manager, &task, "/Status/Timestamp"),
        ]
    }

    fn check_rows(&self) {
        let commits = self.client.commits();
        let host = (0..4).find(|host| self.runs_on(0, *host)).unwrap();
        let container = self.site.docker(host, "ps -q -f name=^db");
        let psql = postgresql().join("psql");
        write(
            &self.site.directory.path().join("data/rows.sql"),
            "TABLE kept;",
        );
        let query = format!(
            "exec {container} {} -h 127.0.0.1 -U postgres -Atf /data/rows.sql",
            psql.display()
        );
        let rows = self.site.docker(host, &query);
        let rows = BTreeSet::from_iter(rows.lines().map(|row| row.parse::<u64>().unwrap()));
        let lost = Vec::from_iter(commits.iter().filter(|commit| !rows.contains(&commit.id)));
        assert!(lost.is_empty(), "lost rows: {lost:?}");
    }
}

/// The rows of the table for one variant.
fn measure(variant: Variant, rounds: usize) -> String {
    let directory = tempfile::tempdir().unwrap();
    let site = match variant {
        Variant::Current => Site::start_with(|_, _| {}),
        Variant::Released => Site::start_with(|_, machine| machine.daemons = released_daemons()),
        Variant::PlainSwarm => plain_swarm(directory.path()),
    };
    let Some(site) = site else {
        return String::new();
    };
    let (mut stage, mut random) = (Stage::start(variant, site), fastrand::Rng::with_seed(1));
    let results = Vec::from_iter((0..rounds).map(|_| {
        ROLES.map(|role| {
            let times = stage.round(role, &mut random);
            println!("{variant:?} {role:?} {times:.1?}");
            times
        })
    }));
    stage.check_rows();
    let row = |(index, role)| {
        let sorted = |phase: usize| {
            let mut times = Vec::from_iter(
                results
                    .iter()
                    .filter_map(|all: &[Times; 3]| all[index as usize][phase]),
            );
            times.sort_by(f64::total_cmp);
            times
        };
        let cell =
            |time: Option<&f64>| time.map_or(format!("{:>9}", "-"), |time| format!("{time:>9.1}"));
        let medians = (0..PHASES.len())
            .map(sorted)
            .map(|times| cell(times.get(times.len() / 2)));
        let (name, worst) = (
            format!("{variant:?}, {role:?}"),
            cell(sorted(PHASES.len() - 1).last()),
        );
        format!("{name:<30}{}{worst}\n", String::from_iter(medians))
    };
    (0u8..).zip(ROLES).map(row).collect()
}

/// `HIVE_BOXES` selects variants, and `HIVE_ROUNDS` sets the rounds of each role.
#[test]
#[ignore = "suite bench"]
fn last_commit_to_next_commit() {
    let rounds = std::env::var("HIVE_ROUNDS").map_or(20, |text| text.parse().unwrap());
    let selected = std::env::var("HIVE_BOXES").ok();
    let mut variants = vec![Variant::Current, Variant::Released, Variant::PlainSwarm];
    variants.retain(|variant| {
        selected
            .as_ref()
            .is_none_or(|names| names.contains(&format!("{variant:?}")))
    });
    assert!(
        !variants.is_empty(),
        "HIVE_BOXES names none of Current, Released and PlainSwarm"
    );
    if variants.contains(&Variant::Released) {
        // This may build it, which must not happen during the measurement.
        released_daemons();
    }
    // The stages mostly wait for timers, so they run side by side.
    let rows = thread::scope(|scope| {
        let threads = variants
            .iter()
            .map(|variant| scope.spawn(|| measure(*variant, rounds)));
        String::from_iter(
            Vec::from_iter(threads)
                .into_iter()
                .map(|thread| thread.join().unwrap()),
        )
    });
    let titles = String::from_iter(PHASES.map(|phase| format!("{phase:>9}")));
    println!(
        "\nMedian seconds from the last commit in {rounds} rounds, at native speed and without DRBD"
    );
    println!("{:<30}{titles}{:>9}\n{rows}", "", "worst");
}
