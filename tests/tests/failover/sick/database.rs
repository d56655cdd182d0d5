//! The database, its clients, and the rows that it has acknowledged.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use hive_tests::cluster::{Cluster, HOSTS};
use hive_tests::said;
use serde_json::Value;

pub const VOLUME: &str = "db_data";
/// With those of the service `spare`.
const VOLUMES: usize = 3;
const INSERT: &str = include_str!("../insert.sh");
/// Logs the ID and the uptime of each commit. An attempt that is stuck on a lost host delays the next by 2 s.
const CLIENT: &str = r#"while :; do
    read -t 2 < <(row=$(timeout 15 bash -e /run/insert.sh 2>/dev/null) && read now _ </proc/uptime &&
        echo "${row#committed } $now" >>/run/commits)
    sleep 0.5
done
"#;
const JOURNAL: &str = "cat /proc/drbd; journalctl -q -o short-precise -t hived | tail -n 40";

pub struct Database {
    pub cluster: Cluster,
    acknowledged: Mutex<BTreeSet<String>>,
}

/// The hosts by their role for the database's volume.
#[derive(Debug, Clone, Copy)]
pub struct Roles {
    pub primary: &'static str,
    pub secondary: &'static str,
    pub third: &'static str,
}

impl Database {
    pub fn new(cluster: Cluster) -> Self {
        let acknowledged = Mutex::default();
        let database = Self {
            cluster,
            acknowledged,
        };
        database.query("CREATE TABLE IF NOT EXISTS kept (id bigint)");
        database
    }

    /// Waits until a script succeeds on a host, and returns its output.
    pub fn wait(&self, host: &str, script: &str) -> String {
        self.eventually(script, || self.cluster.try_sh(host, script))
    }

    pub fn eventually<T>(&self, what: &str, check: impl FnMut() -> Result<T, String>) -> T {
        let journal = |host| {
            format!(
                "{host}: {}\n",
                self.cluster.try_sh(host, JOURNAL).unwrap_or_else(|e| e)
            )
        };
        self.cluster
            .eventually_or(what, 300, check, || HOSTS.map(journal).concat())
    }

    /// Waits until the stage's metrics, as `host` exports them, have this line.
    pub fn wait_for_metric(&self, host: &str, line: &str) {
        self.wait(
            host,
            &format!("hived repository metrics | grep -xF '{line}'"),
        );
    }

    pub fn boot_id(&self, host: &str) -> String {
        self.wait(host, "cat /proc/sys/kernel/random/boot_id")
    }

    pub fn wait_for_reboot(&self, host: &str, boot_id: &str) {
        // The kept ssh connection would take minutes to notice.
        let socket = self.cluster.path(&format!(".ssh-{host}"));
        self.eventually("a reboot", || {
            let _ = std::fs::remove_file(&socket);
            let now = self
                .cluster
                .try_sh(host, "cat /proc/sys/kernel/random/boot_id")?;
            (now != boot_id).then_some(()).ok_or(now)
        });
    }

    /// The lease of a volume, as a manager reads it.
    pub fn lease(&self, manager: &str, volume: &str) -> Result<Value, String> {
        let format = r#"'{{index .Spec.Labels "hive.volume.state"}}'"#;
        let script = format!("timeout 20 docker config inspect -f {format} hive.volume.{volume}");
        let state: Value = serde_json::from_str(&self.cluster.try_sh(manager, &script)?).unwrap();
        Ok(state["lease"].clone())
    }

    /// Waits until the volume is in use and has two current replicas.
    pub fn roles(&self) -> Roles {
        self.eventually("two current replicas", || {
            let lease = self.lease(HOSTS[0], VOLUME)?;
            let is_current = |host: &&str| {
                lease["current"]
                    .as_array()
                    .unwrap()
                    .contains(&(*host).into())
            };
            let roles = || {
                let primary = HOSTS
                    .into_iter()
                    .filter(is_current)
                    .find(|h| lease["holder"] == *h)?;
                Some(Roles {
                    primary,
                    secondary: HOSTS
                        .into_iter()
                        .filter(is_current)
                        .find(|h| *h != primary)?,
                    third: HOSTS.into_iter().find(|host| !is_current(host))?,
                })
            };
            roles().ok_or(lease.to_string())
        })
    }

    /// Waits for three managers, a running database, and `hive volumes` to show all volumes with two replicas.
    pub fn wait_until_healthy(&self) {
        self.cluster.whole();
        self.eventually("all volumes with two replicas", || {
            let text = said(&self.cluster.hive(&["volumes"]));
            (text.matches("2 of 2").count() == VOLUMES)
                .then_some(())
                .ok_or(text)
        });
        let third = self.roles().third;
        self.eventually("a commit", || self.insert(third));
    }

    /// Commits a row through the virtual IP.
    fn insert(&self, client: &str) -> Result<(), String> {
        let script = format!("timeout 5 bash -e <<'END'\n{INSERT}END");
        let output = self.cluster.try_sh(client, &script)?;
        self.acknowledge(output.strip_prefix("committed ").unwrap());
        Ok(())
    }

    pub fn acknowledge(&self, id: &str) {
        self.acknowledged.lock().unwrap().insert(id.to_owned());
    }

    /// Runs `fault` while `client` commits rows, and continues until one succeeds afterwards. Returns the longest time
    /// without a commit.
    pub fn under_load(&self, client: &str, fault: impl FnOnce()) -> Duration {
        let start = format!(
            "cat >/run/insert.sh <<'END'\n{INSERT}END\ncat >/run/client.sh <<'END'\n{CLIENT}END
             systemctl stop client 2>/dev/null || :; : >/run/commits
             systemd-run -u client bash /run/client.sh; within 60 test -s /run/commits"
        );
        self.cluster.sh(client, &start);
        fault();
        // An ID is the start time of its attempt.
        let end = self.cluster.sh(client, "echo ${EPOCHREALTIME/./}");
        self.wait(client, &format!("awk '$1 > {end}' /run/commits | grep ."));
        let log = self
            .cluster
            .sh(client, "systemctl stop client; cat /run/commits");
        let mut times = Vec::new();
        for (id, time) in log.lines().map(|line| line.split_once(' ').unwrap()) {
            self.acknowledge(id);
            times.push(Duration::from_secs_f64(time.parse().unwrap()));
        }
        times.sort();
        times.windows(2).map(|t| t[1] - t[0]).max().unwrap()
    }

    pub fn leader(&self) -> String {
        self.wait(
            HOSTS[2],
            "docker node ls | grep Leader | grep -o 'p-hive[0-9]'",
        )
    }

    /// Waits until a command of the CLI prints `text`, and returns the rest of that line up to any backtick.
    pub fn wait_for_output(&self, args: &[&str], text: &str) -> String {
        self.eventually(text, || {
            let output = said(&self.cluster.hive(args));
            let rest = output
                .split_once(text)
                .map(|(_, rest)| rest.split(['`', '\n']));
            rest.and_then(|mut rest| rest.next())
                .map(str::to_owned)
                .ok_or(output)
        })
    }

    pub fn query(&self, sql: &str) -> String {
        let script = format!("inside db psql -Atc '{sql}'");
        self.eventually(sql, || {
            let lease = self.lease(HOSTS[0], VOLUME)?;
            self.cluster
                .try_sh(lease["holder"].as_str().ok_or("no holder")?, &script)
        })
    }

    pub fn check_rows(&self) {
        let rows = BTreeSet::from_iter(self.query("TABLE kept").lines().map(str::to_owned));
        let acknowledged = self.acknowledged.lock().unwrap();
        let lost = Vec::from_iter(acknowledged.difference(&rows));
        assert!(
            lost.is_empty() && !acknowledged.is_empty(),
            "lost rows: {lost:?}"
        );
        println!("all {} acknowledged rows exist", acknowledged.len());
    }
}
