//! A stage after a day, a week, 91 days and 400 days.

use std::collections::BTreeSet;

use jiff::{ToSpan as _, tz::TimeZone};
use serde_json::Value;

use super::stage::Stage;
use super::{Steps, contains, eventually};

const ROOT: &str = "/var/lib/calendar-root.crt";
const PIPELINE: &str = "./weekly-update.sh private";
const UPDATE: &str = "./weekly-update.sh --apply --no-test private";
const PUSH: &str = "hive images push archive/tag.tar tagged:1";
/// What is outdated 91 days after the first lock, unless a full update has changed it.
const FIRST_LOCK: [&str; 3] = [
    "HiveImageOutdated",
    "HiveContainerImageOutdated hive-issuer",
    "HiveContainerImageOutdated hive-proxy",
];
const APP: &str = "HiveContainerImageOutdated app";
const TAGGED: &str = "HiveContainerImageOutdated tagged";

struct Year {
    stage: Stage,
    steps: Steps,
}

fn equal<T: PartialEq + std::fmt::Debug>(found: T, expected: T) -> Result<(), String> {
    (found == expected)
        .then_some(())
        .ok_or(format!("{found:?} instead of {expected:?}"))
}

impl Year {
    /// Moves to the night after so many days, lets the backup and the job run, and moves on to the morning.
    fn go_to(&self, day: i32) {
        let stage = &self.stage;
        let date = stage.created().to_zoned(TimeZone::UTC).date() + (day + 1).days();
        let at = |hour| {
            date.at(hour, 0, 0, 0)
                .to_zoned(TimeZone::UTC)
                .unwrap()
                .timestamp()
        };
        self.steps.run(|| stage.jump_to(at(3)));
        let has = |script: &str, part: String| {
            let (_, text) = stage.run(script);
            text.contains(&part).then_some(()).ok_or(text)
        };
        self.steps.run(|| {
            eventually("the job", || {
                has("hive job logs tagged nightly", format!("{date}T03:00"))
            });
            eventually("the backup", || {
                stage.try_sh("! systemctl is-active hive-backup | grep activating")?;
                has(
                    "hive backup list",
                    format!("backup-volume@data-{}", date.strftime("%Y%m%d")),
                )
            });
        });
        // The skipped nights count as missed runs for an hour.
        self.steps.run(|| stage.jump_to(at(5)));
    }

    fn received(&self) -> String {
        self.stage.sh("cat /var/lib/calendar-received")
    }

    /// Checks that everything works, with these versions of the package and of the tag, and with exactly these alerts.
    fn check(&self, versions: [u32; 2], alerts: &[&str]) {
        self.steps.run(|| self.check_services(versions));
        self.steps.run(|| self.check_alerts(alerts));
        let heartbeats = || self.received().matches("heartbeat").count();
        self.change("hive apply --yes");
        self.steps.run(|| {
            let before = heartbeats();
            eventually("the heartbeat", || equal(heartbeats() > before, true));
        });
    }

    fn check_services(&self, versions: [u32; 2]) {
        let stage = &self.stage;
        for (service, version) in ["app", "tagged"].into_iter().zip(versions) {
            let name = format!("{service}.calendar.example");
            let request = format!(
                "curl -fsS -m 20 --cacert {ROOT} --resolve {name}:443:127.0.0.1 https://{name}/version"
            );
            eventually(&name, || {
                equal(stage.try_sh(&request)?, version.to_string())
            });
        }
        assert_eq!(
            stage.sh("dexec app stat -c %U:%G /data/kept"),
            "calendar:calendar"
        );
    }

    fn check_alerts(&self, alerts: &[&str]) {
        let stage = &self.stage;
        let expected = BTreeSet::from_iter(alerts.iter().map(|it| (*it).to_owned()));
        eventually("the messages", || {
            let mut open = BTreeSet::new();
            for line in self.received().lines() {
                match line.split_once(' ') {
                    Some(("firing", alert)) => open.insert(alert.to_owned()),
                    Some((_, alert)) => open.remove(alert),
                    None => continue,
                };
            }
            equal(&open, &expected)
        });
        let status: Value = serde_json::from_str(&stage.ok("hive status --json")).unwrap();
        let name = |it: &Value| {
            ["alert", "subject"]
                .map(|key| it[key].as_str().unwrap())
                .join(" ")
                .trim()
                .to_owned()
        };
        let open = status["alerts"]["open"]
            .as_array()
            .unwrap()
            .iter()
            .map(name);
        assert_eq!(
            (open.collect(), &status["alerts"]["error"]),
            (expected, &Value::Null)
        );
    }

    /// Runs a script that leaves nothing uncommitted.
    fn expect(&self, script: &str, status: i32, parts: &[&str]) {
        self.steps.run(|| {
            let (found, text) = self.stage.run(script);
            assert_eq!(found, status, "{text}");
            parts.iter().for_each(|part| contains(&text, part));
            assert_eq!(self.stage.ok("git status --porcelain"), "");
        });
    }

    /// The weekly trim returns a deleted file's blocks to the thin pool, through DRBD.
    fn trim(&self) {
        let stage = &self.stage;
        let used = || {
            let percent = stage.sh("sync; lvs --noheadings -o data_percent -S 'lv_name=~data && pool_lv=drbdpool' | head -n 1");
            percent.parse::<f64>().unwrap()
        };
        stage.sh("dexec app dd if=/dev/urandom of=/data/large bs=1M count=40 conv=fsync && dexec app rm /data/large");
        let before = used();
        // The timer adds a random delay of up to 100 minutes.
        stage.sh("sync; systemctl is-active fstrim.timer && systemctl start fstrim.service");
        let after = used();
        println!("trim: {before}% -> {after}%");
        assert!(
            before - after > 25.0,
            "{}",
            stage.sh("journalctl -u fstrim")
        );
        assert_eq!(
            stage.sh("echo 3 >/proc/sys/vm/drop_caches; dexec app cat /data/kept"),
            "kept"
        );
    }

    /// Runs a script in the site, and commits the result.
    fn change(&self, script: &str) {
        self.steps.run(|| {
            self.stage.ok(script);
            self.stage.commit();
        });
    }
}

#[test]
#[ignore = "suite calendar"]
fn a_stage_works_after_a_day_a_week_91_days_and_400_days() {
    if let Some(reason) = hive_testkit::missing(&["faketime", "gpg", "git", "python3", "busybox"]) {
        return hive_testkit::skip(reason);
    }
    let resume = std::env::var("HIVE_RESUME").ok();
    let (first, stage) = match resume.as_deref().map(|text| text.split_once(':').unwrap()) {
        Some((step, root)) => (step.parse().unwrap(), Stage::attach(root)),
        None => (0, Stage::start()),
    };
    let count = Default::default();
    let year = Year {
        stage,
        steps: Steps { first, count },
    };
    let (stage, steps) = (&year.stage, &year.steps);
    steps.run(|| {
        stage.ok(&format!(
            "python3 publish.py tag 0; {PUSH}; hive apply --yes"
        ))
    });
    steps.run(|| stage.sh("dexec app sh -c 'echo kept >/data/kept; chown calendar: /data/kept'"));
    let root = format!("dexec hive-proxy cat /data/caddy/pki/authorities/local/root.crt >{ROOT}");
    steps.run(|| eventually("the CA", || stage.try_sh(&root)));
    year.check([0, 0], &[]);
    steps.run(|| assert!(!year.received().contains("firing"), "{}", year.received()));

    year.go_to(1);
    year.check([0, 0], &[]);

    year.go_to(7);
    steps.run(|| year.trim());
    // Release 0.4 recorded no accounts, so they are read from the deployed image.
    year.change("grep '^calendar = ' hive.lock; sed -i '/^\\[accounts/,$d' hive.lock");
    year.change(&format!(
        "python3 publish.py archive 7; python3 publish.py tag 7; {PUSH}"
    ));
    let pending = [
        "calendar-data: 0 → 7 [security]",
        "CVE-2000-0001",
        "`hive lock --update tagged`",
    ];
    year.expect(PIPELINE, 100, &pending);
    let boot = || stage.sh("cat /proc/sys/kernel/random/boot_id");
    let first_boot = boot();
    // The tag stays pending, and the host image has no update.
    year.expect(UPDATE, 100, &pending[2..]);
    steps.run(|| assert_eq!(boot(), first_boot));
    year.check([7, 0], &[]);

    year.go_to(91);
    year.check([7, 0], &[&FIRST_LOCK[..], &[TAGGED]].concat());
    year.expect("hive status", 0, &["advice: HiveImageOutdated: "]);
    // An update of one package makes nothing younger.
    year.change("python3 publish.py archive 91; hive lock --update curl tagged; hive apply --yes");
    year.check([7, 7], &FIRST_LOCK);
    let messages = || year.received().matches("firing HiveImageOutdated").count();
    steps.run(|| assert_eq!(messages(), 1));

    year.go_to(400);
    year.check([7, 7], &[&FIRST_LOCK[..], &[APP, TAGGED]].concat());
    steps.run(|| eventually("the reminder", || equal(messages(), 2)));
    year.change(&format!("python3 publish.py archive 400; python3 publish.py tag 400; {PUSH}; hive lock --update tagged"));
    year.expect(UPDATE, 0, &[]);
    steps.run(|| assert_ne!(boot(), first_boot));
    steps.run(|| stage.start_receiver());
    year.check([400, 400], &[]);
}
