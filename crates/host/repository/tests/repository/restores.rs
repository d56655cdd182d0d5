//! Restores of data that outlives its tasks, complete and interrupted.

use hive_repository::backup::notices;
use serde_json::json;

use crate::backups::{ROWS, start_postgresql};
use crate::stage::{Stage, assert_fails, available, stdout, write};

const DATA: &str = "cd $(docker volume inspect -f '{{.Mountpoint}}' data)";
const TREE: &str = "head -c 300000 /dev/urandom >file; ln file link; ln -s gone symlink; mkfifo fifo
    truncate -s 100M sparse; echo end >>sparse; mkdir -p sealed/sub; echo x >sealed/sub/file; chown -R 65534:7 .
    setfacl -m u:1234:rw file; setfattr -n user.a -v 1 file . sealed; setfattr -n trusted.b -v 2 file .
    setfattr -n security.NTACL -v 3 file; chmod 555 sealed; chmod 2750 .; setfacl -d -m g:4321:rx . sealed";

fn fingerprint(stage: &Stage) -> String {
    stage.worker.sh(&format!(
        "{DATA}; find . -printf '%p %y %m %U:%G %n %T@ %l\\n' -type f -exec md5sum {{}} + | sort
        find . | sort | xargs getfattr -h -d -m- -e hex; test $(stat -c %b sparse) -lt 1000"
    ))
}

/// A service without privileges, whose image has one program and so no `tar`.
fn start_app(stage: &Stage) {
    stage.worker.sh("mkdir /run/bare; cp /bin/busybox /run/bare/sleep; ln -s /data /run/bare/alias; tar -C /run/bare -c . | docker import - bare");
    stage.manager.sh("docker service create -d --no-resolve-image --network host --stop-signal KILL --constraint node.role==worker \
        --name app --user 65534 --mount src=data,dst=/data bare /sleep 1d");
    stage.worker.wait_until("docker ps -q -f name=app | grep .");
    stage.worker.sh(&format!("{DATA}; {TREE}"));
}

#[test]
#[ignore = "suite repository"]
fn a_tree_comes_back_identical_while_its_services_are_stopped() {
    if !available(&["setfacl", "getfattr"]) {
        return;
    }
    let stage = Stage::start();
    let (host, worker) = (&stage.repository, &stage.worker);
    start_app(&stage);
    stage.service(
        "reader",
        "--mode global --mount src=data,dst=/mnt,ro box sh -c 'exec 3</mnt/file; exec sleep 1d'",
    );
    stage.service("other", "--mount src=cache,dst=/cache box sleep 1d");
    stage.configure(json!({"scripts": {"app": [{"name": "data", "ext": "tar.gz", "directory": "/alias", "keep_days": 0}]}}));
    let specs = || {
        stage
            .manager
            .sh("docker service inspect -f '{{json .Spec}}' app reader other")
    };
    let other = || worker.sh("docker ps -q -f name=other");
    let (before, specs_before, other_before) = (fingerprint(&stage), specs(), other());
    host.sh("hive-backup.sh");
    let status = || notices(&host.path("/")).join("\n");
    assert!(
        status().contains("no off-site copy") && status().contains("cache"),
        "{}",
        status()
    );

    // An emptied directory becomes the latest backup only when it is accepted.
    worker.sh(&format!(
        "{DATA}; rm -r *; setfacl -d -m u:99:rwx .; chmod 777 ."
    ));
    host.sh("hive-backup.sh; hive-backup.sh");
    assert!(status().contains("is empty or far smaller"), "{}", status());
    host.sh("hive-backup.sh -r");
    assert_eq!(fingerprint(&stage), before);
    assert_eq!(host.sh("dexec reader readlink /proc/1/fd/3"), "/mnt/file");
    assert_eq!((specs(), other()), (specs_before, other_before));
    stage
        .manager
        .sh("docker service inspect -f '{{json .PreviousSpec.Mode}}' app | grep :1");
    stdout(stage.request(json!({"accept": ["app"]})));
    assert!(!status().contains("smaller"), "{}", status());

    // A service that keeps failing has no task to restore in.
    host.sh("hive-backup.sh");
    stage.configure(
        json!({"scripts": {"app": [{"name": "data", "ext": "tar.gz", "directory": "/data"}]}}),
    );
    worker.sh(&format!("{DATA}; rm file"));
    stage.manager.sh("docker service update -d --no-resolve-image --image box --args \"sh -c 'test -e /data/file && exec sleep 1d'\" app");
    stage
        .manager
        .wait_until("docker service ps app | grep Failed");
    host.sh("hive-backup.sh -r");
    assert_eq!(fingerprint(&stage), before);

    worker.sh(&format!("{DATA}; head -c 30000000 /dev/urandom >busy; touch /run/busy
        setsid sh -c 'while [ -e /run/busy ]; do echo >>busy; sleep 0.05; done' </dev/null >/dev/null 2>&1 &"));
    host.sh("hive-backup.sh");
    worker.sh("rm /run/busy");
    assert!(
        status().contains("files changed while they were read"),
        "{}",
        status()
    );
}

#[test]
#[ignore = "suite repository"]
fn a_restore_that_is_killed_at_any_step_resumes_with_the_original_data() {
    if !available(&["setfacl", "getfattr", "pg_ctlcluster", "restic"]) {
        return;
    }
    let stage = Stage::start();
    let (host, worker) = (&stage.repository, &stage.worker);
    start_app(&stage);
    let dump = start_postgresql(&stage);
    stage.configure(json!({
        "scripts": {"app": [{"name": "data", "ext": "tar.gz", "directory": "/data", "keep_days": 0}], "db": [dump]},
        "restic": {"repository": "/var/offsite", "password": "secret", "keep_daily": 1},
    }));
    let data = || (fingerprint(&stage), host.sh(ROWS));
    let original = data();
    host.sh("hive-backup.sh");
    // The damage is too small to make a backup look suspicious.
    let damage = || {
        worker.sh(&format!("{DATA}; echo damaged >sealed/sub/file"));
        host.sh("dexec db psql -c 'DELETE FROM t WHERE n < 10'");
    };
    let status = || notices(&host.path("/")).join("\n");
    write(&host.path("/run/shim/docker"), include_str!("interrupt.sh"));
    write(&worker.path("/run/kill"), "#!/bin/sh\nkill -KILL $PPID\n");
    for step in [
        "1 *container inspect*",
        "after: stopping the service",
        "1 *staged*",
        "between removing the old files and moving the new ones",
        "after: starting the service",
        "1 *pg_restore*",
    ] {
        println!("{step}");
        damage();
        if step.starts_with("between") {
            worker.sh("mount --bind /run/kill /usr/bin/mv");
            assert_fails(host.output("hive-backup.sh -r"), "is unfinished");
            worker.sh(&format!(
                "umount /usr/bin/mv; {DATA}; test \"$(ls -A)\" = .hive-restore"
            ));
        } else if let Some(line) = step.strip_prefix("after: ") {
            host.kill_after("hive-backup.sh -r", line);
        } else {
            write(&host.path("/run/interrupt"), &format!("{step}\n"));
            host.output("export REAL_DOCKER=$(command -v docker) PATH=/run/shim:$PATH; echo $$ >/run/restore.pid; exec hive-backup.sh -r >/dev/null 2>&1");
            host.wait_until("rm /run/interrupted");
        }
        assert!(
            status().contains("the restore of db from backup-db-"),
            "{}",
            status()
        );
        assert_fails(host.output("hive-backup.sh"), "is unfinished");
        host.sh("hive-backup.sh -r");
        assert_eq!(data(), original);
    }
    host.sh("hive-backup.sh");
    assert!(!status().contains("unfinished"), "{}", status());

    // The way out of a restore that cannot succeed.
    worker.sh("mount --bind /run/kill /usr/bin/mv");
    assert_fails(host.output("hive-backup.sh -r -l app"), "--abort -l app");
    stdout(stage.request(json!({"abort_restore": ["app"]})));
    worker.wait_until("docker ps -q -f name=app | grep .");
    assert_fails(
        host.output("hive-backup.sh -l app"),
        "contains .hive-restore",
    );
    worker.sh("umount /usr/bin/mv");
    host.sh("hive-backup.sh -r -l app");
    assert_eq!(data(), original);
}
