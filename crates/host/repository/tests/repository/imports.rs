//! `hive volumes import` from the manager's engine into mock volumes on the worker. Undo and export need a VM.

use std::process::{Child, Output, Stdio};

use hive_repository::backup::notices;
use serde_json::{Value, json};

use crate::mock_volumes;
use crate::site::Site;
use crate::stage::{Stage, assert_fails, available, stdout, write};

const SOURCE: &str = "cd $(docker volume inspect -f '{{.Mountpoint}}' shop_data)";
const TREE: &str = "head -c 3000000 /dev/urandom >file; ln file link; ln -s gone symlink; mkfifo fifo
    truncate -s 100M sparse; echo end >>sparse; mkdir sub; echo x >'sub/a b'; touch doomed; chown -R 65534:7 .
    setfacl -m u:1234:rw file; setfattr -n trusted.b -v 2 file .; chmod 2750 .; setfacl -d -m g:4321:rx . sub";
const FINGERPRINT: &str = "find . -printf '%p %y %m %U:%G %n %T@ %l\\n' -type f -exec cksum {} + | sort
    find . -print0 | sort -z | xargs -0 getfattr -h -d -m- -e hex; test $(stat -c %b sparse) -lt 1000";
const DATA: &str = "data --from p-hive0:shop_data";
const SERVICES: &str = "plugin: hive_services
services:
  app:
    image: box
    volumes:
    - {source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 300M}}
    - {source: log, target: /log, type: volume, drbd: {fstype: xfs, size: 300M}}
";

struct Fixture {
    stage: Stage,
    site: Site,
}

impl Fixture {
    fn spawn(&self, args: &str) -> Child {
        println!("import {args}");
        let line =
            format!("volumes import {args} --ssh-config .hive/private/ssh_config --no-undo -y");
        let mut command = self.site.command(&line);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().unwrap()
    }

    fn import(&self, args: &str) -> Output {
        self.spawn(args).wait_with_output().unwrap()
    }

    fn in_source(&self, script: &str) -> String {
        self.stage.manager.sh(&format!("{SOURCE}; {script}"))
    }

    /// Runs `work` while the source's rsync is a script, which finds the real one in `/var`.
    fn with_sender<T>(&self, script: &str, work: impl FnOnce() -> T) -> T {
        let old = &self.stage.manager;
        old.sh("rm -f /var/sender /var/rsync; cp /usr/bin/rsync /var");
        write(&old.path("/var/sender"), &format!("#!/bin/sh\n{script}\n"));
        old.sh("mount --bind /var/sender /usr/bin/rsync");
        let result = work();
        old.sh("umount --lazy /usr/bin/rsync");
        result
    }

    /// Starts a final pass, and returns while it is copying a new file.
    fn start_slow_import(&self, file: &str) -> Child {
        self.in_source(&format!("head -c 20000000 /dev/urandom >{file}"));
        self.with_sender(r#"exec /var/rsync "$@" --bwlimit=100"#, || {
            let child = self.spawn(&format!("{DATA} --final"));
            self.stage
                .worker
                .wait_until(&format!("test -s /var/volumes/data/{file}"));
            child
        })
    }

    fn status(&self) -> String {
        notices(&self.stage.repository.path("/")).join("\n")
    }

    /// Runs the command in the status that contains `part`.
    fn follow_advice(&self, part: &str) {
        let status = self.status();
        let mut commands = status
            .split('`')
            .filter_map(|text| text.strip_prefix("hive "));
        let command = commands.find(|text| text.contains(part)).expect(&status);
        self.site.hive(&format!("{command} --yes"));
    }

    #[track_caller]
    fn assert_held(&self) {
        self.stage
            .manager
            .sh("docker service ls -f name=app | grep 0/0");
        self.stage
            .worker
            .sh("test -e /var/volumes/data/.hive-restoring");
    }

    #[track_caller]
    fn assert_imported(&self) {
        let worker = &self.stage.worker;
        let imported = worker.sh(&format!("cd /var/volumes/data; {FINGERPRINT}"));
        assert_eq!(imported, self.in_source(FINGERPRINT));
        self.stage.repository.sh("dexec app test -e /data/file");
        assert_eq!(worker.sh("docker ps -aq -f name=hive-import"), "");
        assert!(!self.status().contains("unfinished"), "{}", self.status());
    }
}

#[test]
#[ignore = "suite repository"]
fn services_start_only_on_verified_data() {
    if !available(&["sshd", "rsync", "python3", "setfacl", "getfattr", "zstd"]) {
        return;
    }
    let site = Site::new();
    write(&site.path("inventory/services.yml"), SERVICES);
    let stage = site.start();
    mock_volumes::start(&stage, &["data", "log"], 60 << 20);
    stage.service(
        "app",
        "--mount src=data,dst=/data --mount src=log,dst=/log box sleep 1d",
    );
    stage.service("other", "box sleep 1d");
    stage.configure(
        json!({"scripts": {"other": [{"name": "etc", "ext": "tar.gz", "directory": "/etc"}]}}),
    );
    // Like a volume of hive-builder, `shop_log` is mounted only while a container uses it.
    stage.manager.sh("mkdir /var/device; docker volume create -o type=none -o o=bind -o device=/var/device shop_log
        docker run -d --name shop --network none -v shop_data:/data -v shop_log:/log box sleep 1d");
    let fixture = Fixture { stage, site };
    fixture.in_source(TREE);
    refusals_change_nothing(&fixture);
    the_final_pass_finds_every_change(&fixture);
    interrupted_imports_resume_or_abort(&fixture);
    archives_must_be_complete(&fixture);
    empty_and_nested_archives_are_noticed(&fixture);
}

fn refusals_change_nothing(f: &Fixture) {
    let (old, worker) = (&f.stage.manager, &f.stage.worker);
    old.sh(r#"mkdir -p /var/hollow/sub "/var/it's"; fallocate -l 70M "/var/it's/large""#);
    let tasks = worker.sh("docker ps -q");
    for (args, message) in [
        ("typo --from p-hive0:shop_data", "no mirrored volume"),
        ("data --from p-hive0:typo", "p-hive0: Error"),
        ("data --from p-hive0:/typo", "no such directory"),
        ("data --from p-hive0:shop_log", "it is empty"),
        ("data --from p-hive0:/var/hollow", "it is empty"),
        (
            "data --from p-hive0:/var --strip-components 1",
            "is for archives",
        ),
        ("data --from p-hive0:/var/it's", "has 60 MiB, but"),
        (
            "data --from p-hive0:shop_data --final",
            "stop container shop",
        ),
        ("data log --from p-hive0:shop_data", "must contain {}"),
    ] {
        assert_fails(f.import(args), message);
    }
    assert!(stdout(f.import(&format!("{DATA} --plan"))).contains("MiB"));
    worker.sh("mount --bind /dev/null /usr/bin/rsync");
    assert_fails(f.import(DATA), "lacks rsync");
    worker.sh("umount /usr/bin/rsync");
    let repository = &f.stage.repository;
    let outdated = "#!/bin/sh\nsed s/transfer/unknown/ | hived-repository / request\n";
    write(&repository.path("/run/old"), outdated);
    repository.sh("mount --bind /run/old /usr/bin/hived");
    assert_fails(f.import(DATA), "predates this feature");
    repository.sh("umount /usr/bin/hived");
    assert_eq!(worker.sh("docker ps -q"), tasks);

    // The snapshot fails after the service has stopped.
    let line = format!("volumes import {DATA} --ssh-config .hive/private/ssh_config -y");
    assert_fails(
        f.site.command(&line).output().unwrap(),
        "nothing was copied",
    );
    repository.wait_until("dexec app touch /data/previous");
}

fn the_final_pass_finds_every_change(f: &Fixture) {
    f.stage.manager.sh("echo 1 >/var/device/wal");
    stdout(f.import("--all --from p-hive0:shop_{}"));
    for line in [
        "backup restore -y",
        "backup restore --abort -y",
        "volumes export data --to out",
    ] {
        assert_fails(f.site.command(line).output().unwrap(), "complete it with");
    }
    assert!(!f.site.path("out").exists());
    f.assert_held();
    // The last two changes leave sizes and times as they are.
    f.in_source("docker rm -f shop; echo 2 >/var/device/wal; rm doomed; echo new >new
        cp -a link copy; mv copy link; touch -r sub/a* /run/time; echo y >'sub/a b'; touch -r /run/time sub/a*");
    stdout(f.import("log --from p-hive0:shop_log --final"));
    f.assert_held();
    f.follow_advice("volumes import data");
    f.assert_imported();
    assert_eq!(f.stage.repository.sh("dexec app cat /log/wal"), "2");
}

fn interrupted_imports_resume_or_abort(f: &Fixture) {
    let last = format!("{DATA} --final");
    for (sender, message) in [
        (r#"echo >>new; exec /var/rsync "$@""#, "still differ"),
        ("exit 0", "repeat the command"),
    ] {
        assert_fails(f.with_sender(sender, || f.import(&last)), message);
        f.assert_held();
    }
    let begin = json!({"sources": {"data": {"options": "", "bytes": 1}}, "no_undo": true});
    let receivers = stdout(f.stage.request(json!({"transfer": {"begin": begin}})));
    let receivers: Value = serde_json::from_str(&receivers).unwrap();
    assert_fails(
        f.stage.request(json!({"transfer": {"finish": receivers}})),
        "is not verified",
    );

    // The transfer outlives a killed CLI, until the next command takes over.
    let mut killed = f.start_slow_import("first");
    f.stage.repository.sh("hive-backup.sh -l other");
    killed.kill().unwrap();
    killed.wait().unwrap();
    f.assert_held();
    let backup = std::fs::File::open(f.stage.repository.path("/run/hive/backup.lock")).unwrap();
    backup.lock().unwrap();
    stdout(f.import(&last));
    drop(backup);
    f.assert_imported();

    let aborted = f.start_slow_import("second");
    f.follow_advice("--abort");
    assert_fails(aborted.wait_with_output().unwrap(), "the transfer failed");
    f.stage.repository.wait_until("dexec app true");
    f.in_source("rm first second");

    f.stage
        .worker
        .sh("mount -t tmpfs -o size=1m none /var/volumes/data");
    assert_fails(f.import(&last), "No space left");
    f.assert_held();
    f.stage.worker.sh("umount /var/volumes/data");
}

fn archives_must_be_complete(f: &Fixture) {
    f.in_source(&format!(
        "site={}; tar --xattrs --sparse -cf $site/a.tar .; tar -c new | head -c 1024 >$site/cut.tar
        cd $site; gzip -k a.tar; zstd -q a.tar; cp a.tar.gz padded.tgz; truncate -s %10240 padded.tgz
        head -c -4 a.tar.gz >cut.tar.gz; touch empty",
        f.site.path("").display()
    ));
    for file in ["cut.tar", "cut.tar.gz", "empty", "inventory/hive.yml"] {
        assert_fails(
            f.import(&format!("data --from {file}")),
            "not a complete tar",
        );
    }
    for file in ["a.tar", "a.tar.gz", "padded.tgz", "a.tar.zst"] {
        stdout(f.import(&format!("data --from {file}")));
        f.assert_imported();
    }
}

fn empty_and_nested_archives_are_noticed(f: &Fixture) {
    f.in_source(&format!(
        "site={}; tar -C /var/hollow/sub -czf $site/empty.tgz .; echo nested >new
        tar -C .. --xattrs --sparse -czf $site/nested.tgz _data",
        f.site.path("").display()
    ));
    assert_fails(f.import("data --from empty.tgz"), "only erase the volume");
    let warning = |file: &str| {
        let plan = f.import(&format!("data --from {file} --plan"));
        let warning = String::from_utf8_lossy(&plan.stderr).into_owned();
        (warning, stdout(plan))
    };
    assert_eq!(warning("a.tar").0, "");
    let (advice, plan) = warning("nested.tgz");
    assert!(plan.ends_with("will contain: _data/"), "{plan}");
    let import = format!(
        "data --from nested.tgz {}",
        advice.split('`').nth(3).unwrap()
    );

    stdout(f.import(&import));
    f.assert_imported();
}
