//! Backups and restores through `hive-backup.sh`.

use hive_repository::backup::notices;
use serde_json::json;

use crate::stage::{Stage, assert_fails, available};

const CONTENT: &str = "dexec app sh -c 'cd /data; find . -exec stat -c \"%N %a %u\" {} + -type f -exec md5sum {} + | sort'";

pub fn directories_and_files_are_restored(stage: &Stage) {
    let host = &stage.repository;
    stage.configure(json!({"scripts": {
        "app": [
            {"name": "data", "ext": "tar.gz", "directory": "/data"},
            {"name": "file", "ext": "txt", "batch_scripts": ["echo \"it's\" >/tmp/batch"],
             "backup_command": "echo progress; cp /tmp/batch '/tmp/a b'", "backup_file": "/tmp/a b",
             "restore_file": "/tmp/in", "restore_command": "mv /tmp/in /tmp/restored"},
        ],
        "undeployed": [{"name": "other", "ext": "tar.gz", "directory": "/data"}],
    }}));
    host.sh("dexec app sh -c 'cd /data; mkdir -m 750 \"a b\"; head -c 900000 /dev/urandom >\"a b/c\"; touch .hidden ./-rf; ln -s gone link; chown 7 .hidden .'");
    let before = host.sh(CONTENT);
    host.sh("hive-backup.sh; cd /home/admin/backup; sha256sum -c *.sha256; readlink backup-data-latest.tar.gz | grep -Ex 'backup-data-[0-9]{14}.tar.gz'");
    host.sh("dexec app sh -c 'rm -r /data/*; touch /data/.new'; hive-backup.sh -r -l app");
    assert_eq!(host.sh(CONTENT), before);
    assert_eq!(host.sh("dexec app cat /tmp/restored"), "it's");
    let stale =
        json!({"name": "file", "ext": "txt", "backup_command": "true", "backup_file": "/tmp/a b"});
    stage.configure(json!({"scripts": {"app": [stale]}}));
    assert_fails(host.output("hive-backup.sh"), "did not write /tmp/a b");
    assert_fails(
        host.output("hive-backup.sh -l typo"),
        "unknown backup target",
    );
}

pub fn failures_keep_the_last_good_backup(stage: &Stage) {
    let host = &stage.repository;
    let set_command = |command: &str| {
        stage.configure(json!({"scripts": {"app": [{"name": "db", "ext": "sql", "keep_days": 0, "backup_command": command}]}}))
    };
    let snapshot = || host.sh("cd /home/admin/backup; md5sum *");
    let status = || notices(&host.path("/")).concat();
    host.sh("mount -t tmpfs -o size=2m tmpfs /home/admin/backup; cd /home/admin/backup
        echo good >backup-db-20200101010000.sql; ln -s backup-db-20200101010000.sql backup-db-latest.sql");
    let before = snapshot();
    for (command, message) in [
        ("echo half; echo broken >&2; exit 3", "broken"),
        ("true | gzip", "no data"),
        ("(seq 9999; echo cut >&2; false) | gzip", "cut"),
        ("head -c 9000000 /dev/zero", "no space left"),
    ] {
        set_command(command);
        assert_fails(host.output("hive-backup.sh"), message);
        assert_eq!(snapshot(), before);
        assert!(status().contains(message), "{}", status());
    }

    set_command("seq 1000; sleep 1000");
    host.sh("hive-backup.sh >/dev/null 2>&1 & echo $! >/run/backup.pid");
    host.wait_until("test -s /home/admin/backup/.backup-db-*.partial");
    assert_fails(host.output("hive-backup.sh"), "in progress");
    host.sh("kill -KILL $(cat /run/backup.pid)");
    hive_testkit::wait("the notice", || {
        status().contains("interrupted").then_some(())
    });
    assert_eq!(snapshot(), before);

    set_command("echo new");
    assert_eq!(
        host.sh("hive-backup.sh; cd /home/admin/backup; cat *latest.sql; ls -A | wc -l"),
        "new\n3"
    );
    assert!(!status().contains("backup db"), "{}", status());
    host.sh("umount /home/admin/backup");
}

pub fn failed_restores_leave_the_data(stage: &Stage) {
    let host = &stage.repository;
    stage.configure(
        json!({"scripts": {"app": [{"name": "data", "ext": "tar.gz", "directory": "/data"}]}}),
    );
    let restore_after = |change: &str| {
        host.output(&format!(
            "cd /home/admin/backup; file=backup-data-latest.tar.gz; {change}; hive-backup.sh -r"
        ))
    };
    let before = host.sh(CONTENT);
    for (damage, message) in [
        ("truncate -s -5 $file", "SHA-256 differs"),
        ("rm *.sha256", "not a complete tar.gz"),
        ("echo text | gzip >$file", "not a complete tar.gz"),
        (
            "truncate -s 8M large; tar -czf $file large",
            "the data is unchanged",
        ),
    ] {
        assert_fails(restore_after(damage), message);
        assert_eq!(host.sh(CONTENT), before, "{damage}");
    }
    // A file from hive-builder has no checksum, and scp turns its link into a regular file.
    crate::stage::stdout(restore_after(
        "rm $file; touch migrated; tar -czf $file migrated",
    ));
    assert_eq!(
        host.sh("dexec app sh -c 'ls -A /data; stat -c %u /data'"),
        "migrated\n7"
    );
}

pub fn a_shared_name_keeps_earlier_files(stage: &Stage) {
    let script = json!([{"name": "shared", "ext": "txt", "backup_command": "echo kept", "restore_command": "cat >/tmp/shared"}]);
    stage.configure(json!({"scripts": {"app": script}}));
    stage.repository.sh("hive-backup.sh");
    for scripts in [
        json!({"app": script, "other": script}),
        json!({"app": script}),
    ] {
        stage.configure(json!({ "scripts": scripts }));
        let restore = "hive-backup.sh -r -l app; dexec app sh -c 'cat /tmp/shared; rm /tmp/shared'";
        assert_eq!(stage.repository.sh(restore), "kept");
    }
}

/// Prints the count and a digest of the rows.
pub const ROWS: &str =
    r#"dexec db psql -Atc "SELECT count(*), md5(string_agg(t::text, '' ORDER BY n)) FROM t""#;

/// Starts the service `db` with a table, and returns its item of `backup_scripts`.
pub fn start_postgresql(stage: &Stage) -> serde_json::Value {
    stage.service("db", "--user nobody --mount type=bind,src=/usr,dst=/usr,ro -e PGHOST=/tmp -e PGDATA=/tmp/db -e PGDATABASE=postgres \
        -e PATH=$(ls -d /usr/lib/postgresql/*/bin | tail -1):/usr/bin:/bin box sh -c 'initdb -N -E UTF8 && exec postgres -k /tmp -h \"\"'");
    stage.repository.wait_until("dexec db pg_isready");
    stage.repository.sh(r#"dexec db psql -c "CREATE TABLE t AS SELECT n, sha256(n::text::bytea), '日本語' AS text FROM generate_series(1, 50000) n""#);
    json!({"name": "db", "ext": "dump", "keep_days": 0, "backup_command": "pg_dump -Fc", "restore_command": "pg_restore -1 -c -d postgres"})
}

#[test]
#[ignore = "suite repository"]
fn postgresql_is_restored_equal_from_the_offsite_copy() {
    if !available(&["pg_ctlcluster", "restic"]) {
        return;
    }
    let stage = Stage::start();
    let host = &stage.repository;
    let dump = start_postgresql(&stage);
    let digest = || host.sh(ROWS);
    let before = digest();
    stage.configure(json!({
        "scripts": {"db": [dump]},
        "restic": {"repository": "/var/offsite", "password": "secret", "keep_daily": 2},
    }));
    host.sh("hive-backup.sh");
    host.sh("dexec db psql -c 'TRUNCATE t'");
    assert_eq!(digest(), "0|");
    host.sh("cd /home/admin; rm -r backup; RESTIC_PASSWORD=secret restic --no-cache -r /var/offsite restore latest --target backup");
    host.sh("hive-backup.sh -r -l db");
    assert_eq!(digest(), before);
}
