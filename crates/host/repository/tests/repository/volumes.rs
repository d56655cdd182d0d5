//! Incremental backups of mirrored volumes and their sets, with the host image's restic.

use std::process::Output;

use hive_repository::backup::{BackupFile, Listing, Location, notices, receive};
use serde_json::{Value, json};

use crate::mock_lvm;
use crate::stage::{Stage, assert_fails, available, stdout, write};

pub const BACKUP: &str = "hive-backup.sh 2>&1";
const PACKS: &str = "/home/admin/backup/volumes/a/data";
const NO_SNAPSHOTS: &str = "! ls /dev/shm/images | grep backup";
const RESTART_AGENT: &str = "setsid hived repository agent </dev/null >/run/agent.log 2>&1 &";
const KILL_AGENT: &str = r"kill -9 $(ss -Hltnp sport = :10053 | grep -oP 'pid=\K[0-9]+')";
pub const OFFSITE: &str = "RESTIC_PASSWORD=p restic --no-cache -r /var/offsite";
/// Everything about the files in the current directory.
const DESCRIBE: &str = r"find . -printf '%p %y %m %U:%G %n %l %T@\n' | sort; find . -type f | sort | xargs sha256sum
    find . | sort | xargs getfattr -hdm-; [ ! -e sparse ] || test $(du -m sparse | cut -f1) -lt 5";

pub fn start(volumes: &[&str]) -> Option<Stage> {
    let stage =
        available(&["restic", "python3", "mkfs.xfs", "setfacl", "getfattr"]).then(Stage::start)?;
    mock_lvm::start(&stage, volumes, 400 << 20);
    Some(stage)
}

pub fn policy(stage: &Stage, policy: Value) {
    stdout(stage.request(json!({"configure_policy": policy})));
}

pub fn fill(stage: &Stage, file: &str, megabytes: u32) {
    stage.worker.sh(&format!(
        "head -c {megabytes}M /dev/urandom >/var/volumes/{file}"
    ));
}

pub fn content(stage: &Stage, volume: &str) -> String {
    stage
        .worker
        .sh(&format!("cd /var/volumes/{volume}; {DESCRIBE}"))
}

pub fn files(stage: &Stage, volume: &str) -> Vec<BackupFile> {
    let json = stdout(stage.request(json!({"list": [format!("volume:{volume}")]})));
    serde_json::from_str::<Vec<Listing>>(&json)
        .unwrap()
        .remove(0)
        .files
}

pub fn plan(stage: &Stage, request: Value) -> Vec<Value> {
    serde_json::from_str(&stdout(stage.request(request))).unwrap()
}

pub fn restore(stage: &Stage, request: Value) -> Output {
    stage.request(json!({"restore": plan(stage, request)}))
}

pub fn latest() -> Value {
    json!({"plan_restore": {"targets": ["volume:a"]}})
}

pub fn used_megabytes(stage: &Stage) -> u32 {
    stage
        .repository
        .sh("du -sm /home/admin/backup | cut -f1")
        .parse()
        .unwrap()
}

pub fn status(stage: &Stage) -> String {
    notices(&stage.repository.path("/")).join("\n")
}

#[track_caller]
pub fn assert_has(text: String, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is not in: {text}");
}

fn corrupt(stage: &Stage) {
    stage.repository.sh(&format!(
        "echo rot | dd of=$(ls -S {PACKS}/*/* | head -1) bs=1k seek=100 conv=notrunc"
    ));
}

#[test]
#[ignore = "suite repository"]
fn a_volume_that_fits_once_keeps_several_backups() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    policy(
        &stage,
        json!({"max_megabytes": 50, "retention": {"last": 3}}),
    );
    for _ in 0..4 {
        worker.sh("cd /var/volumes/a; [ -e large ] || head -c 30M /dev/urandom >large");
        fill(&stage, "a/small", 1);
        host.sh(BACKUP);
    }
    assert_eq!(files(&stage, "a").len(), 3);
    assert!(used_megabytes(&stage) < 38);
    assert!(!status(&stage).contains("may not fit"));
    worker.sh(NO_SNAPSHOTS);

    // All data changes, so the new backup replaces the others.
    fill(&stage, "a/large", 42);
    assert_has(host.sh(BACKUP), "to make space");
    assert!(used_megabytes(&stage) <= 50);
    assert_has(status(&stage), "mirrored volumes may not fit");
    let kept = files(&stage, "a");
    for megabytes in [20, 70] {
        fill(&stage, "a/more", megabytes);
        assert_fails(host.output("hive-backup.sh"), "no space left");
        assert_eq!(files(&stage, "a"), kept);
        assert!(used_megabytes(&stage) <= 50);
    }
    policy(&stage, json!({"max_megabytes": 200}));
    host.sh(BACKUP);

    worker.sh("rm /var/volumes/a/more /var/volumes/a/large");
    assert_has(host.sh(BACKUP), "hive backup accept -l volume:a");
    assert!(!files(&stage, "a").pop().unwrap().latest);
    stdout(stage.request(json!({"accept": ["volume:a"]})));
    assert!(files(&stage, "a").pop().unwrap().latest);

    // Now the disk is the limit, so old backups go before the new one is written.
    host.sh("mount -t tmpfs -o size=60m none /home/admin/backup");
    for _ in 0..3 {
        fill(&stage, "a/large", 22);
        host.sh(BACKUP);
    }
    assert_eq!(files(&stage, "a").len(), 2);
    worker.sh("echo 96 >/run/pool-percent; truncate -s 10G /var/volumes/a/slow");
    assert_fails(host.output("hive-backup.sh"), "the snapshot was given up");
    worker.wait_until(NO_SNAPSHOTS);
}

#[test]
#[ignore = "suite repository"]
fn restores_are_exact_and_damage_is_found_and_repaired() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    fill(&stage, "a/file", 3);
    worker.sh("cd /var/volumes/a; mkdir dir; ln file dir/hard; ln -s /nowhere soft; mkfifo fifo; truncate -s 50M sparse; echo end >>sparse
        chown -h 70:71 . file soft; chmod 700 .; chmod 4750 file; setfacl -m u:5:r file; setfacl -dm g:6:rx dir; setfattr -n trusted.a -v b file");
    let original = content(&stage, "a");
    host.sh(BACKUP);
    let change = || {
        worker.sh("cd /var/volumes/a; rm -r dir; echo new >new; chown 0:0 .; chmod 755 .; setfacl -dm u:9:rwx .")
    };
    let restores_exactly = || {
        change();
        stdout(restore(&stage, latest()));
        assert_eq!(content(&stage, "a"), original);
    };
    restores_exactly();

    let file = files(&stage, "a").remove(0);
    let archive = stage.request(json!({"fetch": file.name})).stdout;
    assert!(
        receive(
            &file,
            &mut &archive[..archive.len() - 1],
            &worker.path("/var/tmp")
        )
        .is_err()
    );
    receive(&file, &mut &archive[..], &worker.path("/var/tmp")).unwrap();
    let extract =
        "mkdir /var/out; cd /var/out; tar --xattrs --xattrs-include='*' -xpf /var/tmp/backup-*.gz";
    assert_eq!(worker.sh(&format!("{extract}; {DESCRIBE}")), original);
    // Without space to extract it.
    host.sh(&format!(
        "sed -i.saved 's/\"stored\":/&99999999/' /home/admin/backup/{}.json",
        file.name
    ));
    let streamed = stage.request(json!({"fetch": file.name}));
    assert_has(
        String::from_utf8(streamed.stderr).unwrap(),
        "hard links as copies",
    );
    receive(&file, &mut &streamed.stdout[..], &worker.path("/var/tmp")).unwrap();
    worker.sh("cd /var/tmp; tar --acls -xf backup-*.gz; cmp dir/hard /var/out/file; getfacl -n file | grep user:5:r");
    host.sh("cd /home/admin/backup; mv *.saved *.json");

    corrupt(&stage);
    assert_fails(restore(&stage, latest()), "it is damaged");
    assert_eq!(content(&stage, "a"), original);
    assert_has(host.sh(BACKUP), "repaired, with the loss of 0");
    corrupt(&stage);
    fill(&stage, "a/file", 3);
    let a_week_later =
        format!("sed -i 's/checked\":\"20../checked\":\"2001/' {PACKS}/../hive.json");
    host.sh(&a_week_later);
    assert_has(host.sh(BACKUP), "repaired, with the loss of 2");
    assert_has(status(&stage), "check the repository host's disk");

    let error = host.sh(&format!("{a_week_later}; rm {PACKS}/../keys/*; ! {BACKUP}"));
    host.sh(error
        .split('`')
        .find(|part| part.starts_with("sudo mv"))
        .unwrap());
    assert!(!host.sh(BACKUP).contains("warning"));

    // A host without restic gets and sends archives.
    let original = content(&stage, "a");
    worker.sh(&format!(
        "{KILL_AGENT}; mount --bind /bin/false $(command -v restic); sleep 1; {RESTART_AGENT}"
    ));
    host.wait_until("hived repository check-peers h2.test");
    change();
    stdout(restore(&stage, latest()));
    assert_eq!(content(&stage, "a"), original);
    assert!(!host.sh(BACKUP).contains("warning"));
    assert!(files(&stage, "a").pop().unwrap().sha256.is_some());
}

#[test]
#[ignore = "suite repository"]
fn a_restore_writes_only_what_differs_and_empties_a_volume_that_fills_up() {
    let Some(stage) = start(&["a"]) else { return };
    let in_volume = |script| stage.worker.sh(&format!("cd /var/volumes/a; {script}"));
    for file in ["kept", "damaged", "deleted"] {
        fill(&stage, &format!("a/{file}"), 20);
    }
    in_volume(
        "echo same | tee one >two; mkdir directory; touch file; setfattr -n user.a -v 1 kept",
    );
    let original = content(&stage, "a");
    stage.repository.sh(BACKUP);
    let blocks = || in_volume("filefrag -sv kept | grep '^ *0:'; stat -c %w kept");
    let before = blocks();
    in_volume("touch -r damaged /run/time; echo rot | dd of=damaged conv=notrunc; touch -r /run/time damaged; ln -f one two
        rmdir directory; rm file; touch directory; mkdir -p file/sub new; setfattr -n user.b -v 2 kept .; setfacl -m u:9:r kept");
    stdout(restore(&stage, latest()));
    assert_eq!((content(&stage, "a"), blocks()), (original.clone(), before));

    in_volume("rm deleted; fallocate -l $(($(df -k --output=avail . | tail -1) - 2000))K filler");
    stdout(restore(&stage, latest()));
    assert_eq!(content(&stage, "a"), original);
}

#[test]
#[ignore = "suite repository"]
fn a_set_is_saved_at_one_instant_and_restored_together() {
    let Some(stage) = start(&["a", "b"]) else {
        return;
    };
    let (worker, host) = (&stage.worker, &stage.repository);
    worker.sh("docker volume inspect a b");
    // It writes only to empty volumes, so a restore stays as it is.
    stage.service("db", "--mount src=a,dst=/a --mount src=b,dst=/b box sh -c \
        '[ ! -e /a/log ] || exec sleep 1d; while :; do echo $((n += 1)) >>/a/log; echo $((n += 1)) >>/b/log; usleep 5000; done'");
    let records = || -> u64 {
        let count = "sort -n /var/volumes/[ab]/log | awk '$1 != NR {exit 1} END {print NR}'";
        worker.sh(count).parse().unwrap()
    };
    let hook = |script: &str| write(&worker.path("/run/before-snapshot"), script);
    hook(&format!(
        "timeout 1 sh -c 'touch /var/volumes/a/probe & wait' >/dev/null 2>&1 || {KILL_AGENT}"
    ));
    assert_fails(host.output("hive-backup.sh"), "volume@a, volume@b");
    worker.sh(&format!(
        "touch /var/volumes/a/probe /var/volumes/b/probe; {RESTART_AGENT}"
    ));
    worker.wait_until(NO_SNAPSHOTS);
    host.wait_until("hived repository check-peers h2.test");
    assert_eq!(files(&stage, "a"), []);

    // Each of the two attempts to freeze lasts until the limit.
    hook("touch /var/volumes/a/probe");
    assert_has(host.sh(BACKUP), "were not saved at one instant");
    hook("sleep 0.5");
    for archives in [true, false] {
        policy(&stage, json!({"volume_archives": archives}));
        assert_has(
            host.sh("hive-backup.sh -l volume:b 2>&1"),
            "volume:a: saved",
        );
    }
    assert!(!status(&stage).contains("instant"));
    stdout(restore(&stage, latest()));
    let newest = records();
    let archive = files(&stage, "b").remove(1);
    assert_eq!(archive.snapshot, None);
    let earlier = json!({"plan_restore": {"targets": [], "file": archive.name}});
    stdout(restore(&stage, earlier.clone()));
    assert!((1..newest).contains(&records()));
    stdout(restore(&stage, json!({"plan_undo": ["volume:a"]})));
    assert_eq!(records(), newest);
    stdout(restore(&stage, earlier.clone()));

    worker.sh("mount --bind /bin/false /usr/bin/find");
    assert_fails(restore(&stage, latest()), "is unfinished");
    worker.sh("umount /usr/bin/find");
    assert_fails(host.output("hive-backup.sh"), "is unfinished");
    stdout(restore(&stage, latest()));
    assert_eq!(records(), newest);

    host.sh(&format!(
        "rm /home/admin/backup/{}",
        files(&stage, "a")[1].name
    ));
    assert_fails(stage.request(earlier.clone()), "pass --only");
    assert_eq!(plan(&stage, json!({"only": earlier})).len(), 1);
}

#[test]
#[ignore = "suite repository"]
fn volumes_of_any_size_are_restored_from_off_site() {
    let Some(stage) = start(&["a", "large"]) else {
        return;
    };
    let (worker, host) = (&stage.worker, &stage.repository);
    stage.configure(
        json!({"restic": {"repository": "/var/offsite", "password": "p", "keep_daily": 1}}),
    );
    policy(
        &stage,
        json!({"max_megabytes": 20, "retention": {"last": 1}}),
    );
    fill(&stage, "large/file", 30);
    for added in [33, 3] {
        fill(&stage, "a/file", 2);
        fill(&stage, "large/new", 2);
        assert_has(
            host.sh(BACKUP),
            &format!("large: added {added} MiB off site"),
        );
    }
    assert_eq!(files(&stage, "a")[0].snapshot, Some(Location::Local));
    assert_eq!(files(&stage, "large")[0].snapshot, Some(Location::Offsite));
    assert_eq!(host.sh(&format!("{OFFSITE} list snapshots | wc -l")), "3");
    host.sh(&format!(
        "{OFFSITE} forget --prune --tag hive-volume --group-by host,tags --keep-within 31d"
    ));
    let contents = || ["a", "large"].map(|volume| content(&stage, volume));
    let original = contents();

    corrupt(&stage);
    worker.sh("rm /var/volumes/a/*");
    stdout(restore(&stage, latest()));
    assert_eq!(contents(), original);

    // The repository host is reinstalled, and a scheduled run comes before the restore.
    host.sh("rm -r /home/admin/backup /run/hive/backups.json /var/lib/hive/repository/[bor]*");
    worker.sh("rm /var/volumes/a/* /var/volumes/large/new");
    assert_fails(host.output("hive-backup.sh"), "volume@large, hive-offsite");
    let steps = plan(&stage, json!({"plan_offsite": [[], null]}));
    stdout(stage.request(json!({"restore_with": [steps, {"make_latest": true, "no_undo": true}]})));
    assert_eq!(contents(), original);
    stdout(stage.request(json!("accept_offsite")));
    assert_has(host.sh(BACKUP), "large: added 1 MiB off site");
}

#[test]
#[ignore = "suite repository"]
fn a_killed_backup_leaves_nothing_behind() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    fill(&stage, "a/file", 1);
    host.sh(BACKUP);
    let kept = files(&stage, "a");
    worker.sh("truncate -s 1T /var/volumes/a/slow");
    let restart = format!("{KILL_AGENT}; sleep 1; {RESTART_AGENT}");
    for (victim, kill) in [(host, "kill -9 $(cat /run/pid)"), (worker, &restart)] {
        host.sh("hived repository backup </dev/null >/dev/null 2>&1 & echo $! >/run/pid");
        worker.wait_until("ls -l /proc/$(pidof restic)/fd | grep slow");
        // Another host has no access meanwhile.
        let get = "cd /etc/hive/tls; curl -f --cacert authority.pem --cert certificate.pem --key key.pem https://10.77.0.3:10053/restic/config";
        worker.sh(get);
        assert!(!stage.manager.output(get).status.success());
        victim.sh(kill);
        worker.wait_until(&format!("! pidof restic && {NO_SNAPSHOTS}"));
        host.wait_until("flock -n /run/hive/backup.lock hived repository check-peers h2.test");
        assert_has(status(&stage), "backup volume@a failed");
        assert_eq!(files(&stage, "a"), kept);
    }
    worker.sh("rm /var/volumes/a/slow");
    assert!(!host.sh(BACKUP).contains("warning"));
}
