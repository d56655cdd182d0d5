//! `dump` with real servers, in images that have the variables and logins of the published ones.

mod mysql;
mod postgres;

use std::process::Output;

use serde_json::{Value, json};

use crate::mock_lvm;
use crate::stage::{Stage, assert_fails, available, stdout, write};
use crate::volumes::{assert_has, plan};

const RESTORE: &str = "hive-backup.sh -r -l db 2>&1";
const LATEST: &str = "/home/admin/backup/backup-db-latest.sql";

fn start(volumes: &[&str], megabytes: u64) -> Option<Stage> {
    let programs = ["restic", "python3", "mkfs.xfs", "pg_ctlcluster", "mariadbd"];
    let stage = available(&programs).then(Stage::start)?;
    mock_lvm::start(&stage, volumes, megabytes << 20);
    let put = |name: &str, text| write(&stage.worker.path(&format!("/run/site/{name}")), text);
    put("postgres.sh", include_str!("postgres.sh"));
    put("mysql.sh", include_str!("mysql.sh"));
    put("password", "pass word$\n");
    stage.worker.sh(
        "mkdir /run/site/bash; ln -s /usr/bin/bash /run/site/bash/sh; chown nobody /var/volumes/*/",
    );
    write(
        &stage.repository.path("/run/shim/docker"),
        include_str!("../interrupt.sh"),
    );
    Some(stage)
}

/// Replaces the service `db` of the stack `shop`, and does not wait for its server.
fn deploy(stage: &Stage, engine: &str, arguments: &str) {
    stage.manager.sh("docker service rm db 2>&1 || true");
    stage
        .worker
        .wait_until("! docker ps -aq -f name=db | grep .");
    stage.service(
        "db",
        &format!(
            "--user nobody -l com.docker.stack.namespace=shop --mount type=bind,src=/usr,dst=/usr,ro \
             --mount type=bind,src=/opt,dst=/opt,ro --mount type=bind,src=/run/site,dst=/site,ro {arguments}"
        ),
    );
    let dump = json!({"name": "db", "ext": "sql", "dump": engine});
    stdout(stage.request(json!({"configure_dumps": {"scripts": {"db": [dump]}}})));
}

/// Runs a client in the task, with `statements` as its input.
fn send(stage: &Stage, client: &str, statements: &str) -> Output {
    write(&stage.worker.path("/run/statements"), statements);
    (stage.worker).output(&format!(
        "docker exec -i $(docker ps -q -f name=db) {client} </run/statements"
    ))
}

fn back_up(stage: &Stage) {
    stage
        .repository
        .sh("rm -f /home/admin/backup/backup-db-*; hive-backup.sh -l db");
}

/// Runs the first command that `text` advises for undoing a restore.
fn undo(stage: &Stage, text: &str) {
    let (_, rest) = text.split_once("`hive backup restore --undo -l ").unwrap();
    let steps = plan(stage, json!({"plan_undo": [rest.split('`').next()]}));
    stdout(stage.request(json!({"restore": steps})));
}

fn restore_beside(stage: &Stage, database: Option<&str>, name: &str) -> Output {
    let steps = plan(stage, json!({"plan_restore": {"targets": ["db"]}}));
    stage.request(json!({"restore_beside": [steps, {"database": database, "name": name}]}))
}

fn restore_file(stage: &Stage, file: &str) -> Output {
    let steps: Vec<Value> = plan(
        stage,
        json!({"plan_restore": {"targets": [], "file": file}}),
    );
    stage.request(json!({"restore": steps}))
}

/// Restores the latest dump after `sed` has edited it, which must fail with `message`.
fn refuses_edited(stage: &Stage, edit: &str, message: &str) {
    let host = &stage.repository;
    host.sh(&format!(
        "rm -f /home/admin/backup/backup-db-*.sha256; cp {LATEST} /var/good; LC_ALL=C sed -i --follow-symlinks '{edit}' {LATEST}; ! cmp -s {LATEST} /var/good"
    ));
    let output = host.output("hive-backup.sh -r -l db");
    assert_has(
        String::from_utf8_lossy(&output.stderr).into(),
        "nothing was restored",
    );
    assert_fails(output, message);
    host.sh(&format!("cat /var/good >{LATEST}"));
}

/// Kills a restore at each of these actions. `data` is then as before or as in the dump, and the restore resumes.
fn survives_kills(stage: &Stage, actions: &[&str], damage: &dyn Fn(), data: &dyn Fn() -> String) {
    let (host, saved) = (&stage.repository, data());
    for action in actions {
        println!("killed at {action}");
        damage();
        let damaged = data();
        let (count, action) = action.split_once(' ').unwrap();
        write(
            &host.path("/run/interrupt"),
            &format!("{count} * sh {action}\n"),
        );
        host.output("export REAL_DOCKER=$(command -v docker) PATH=/run/shim:$PATH; echo $$ >/run/restore.pid; exec hive-backup.sh -r -l db >/dev/null 2>&1");
        host.wait_until("rm /run/interrupted");
        let left = data();
        assert!(left == damaged || left == saved, "{left}");
        host.sh(RESTORE);
        assert_eq!(data(), saved);
    }
}
