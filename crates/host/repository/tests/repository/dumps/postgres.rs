use std::time::Instant;

use hive_repository::backup::Listing;
use serde_json::json;

use super::{
    LATEST, RESTORE, back_up, deploy, refuses_edited, restore_beside, restore_file, send, start,
    survives_kills, undo,
};
use crate::stage::{Stage, assert_fails, stdout};
use crate::volumes::{assert_has, plan};

const DEBIAN: &str = "-e PATH=$(ls -d /usr/lib/postgresql/*/bin | head -1):/usr/bin:/bin";
const ON_VOLUME: &str = "--mount src=a,dst=/data -e PGDATA=/data/db";
const OFFICIAL: &str =
    "-e POSTGRES_PASSWORD_FILE=/site/password -e PGHOST=db box sh /site/postgres.sh official";
const SITE: &str = r#"
CREATE ROLE app LOGIN CREATEDB PASSWORD 'first'; CREATE ROLE "Read er"; GRANT "Read er" TO app; ALTER ROLE app SET work_mem = '5MB';
CREATE DATABASE shop OWNER app; CREATE DATABASE "it's=ü" TEMPLATE template0 ENCODING 'LATIN1' CONNECTION LIMIT 9;
REVOKE CONNECT ON DATABASE shop FROM PUBLIC; GRANT CONNECT ON DATABASE shop TO "Read er"; COMMENT ON DATABASE shop IS 'a\b''s';
ALTER DATABASE shop SET search_path = "$user", public, "A b"; ALTER ROLE app IN DATABASE shop SET DateStyle = 'ISO, DMY';
CREATE TABLE in_default AS SELECT 1 n;
\c "dbname='it\'s=ü'"
CREATE TABLE second AS SELECT 'é' s;
\c shop
SET ROLE app;
CREATE TABLE orders (id serial PRIMARY KEY, note text); INSERT INTO orders (note) SELECT E'\\.\n-- ' || md5(n::text) FROM generate_series(1, 5000) n;
CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'; CREATE VIEW totals AS SELECT count(*), one() FROM orders;
GRANT SELECT ON orders TO "Read er"; SELECT lo_from_bytea(7000, 'large');
"#;
const DATA: &str = r#"
SELECT datname, pg_get_userbyid(datdba), encoding, datconnlimit, datistemplate, shobj_description(oid, 'pg_database'),
    (SELECT array_agg(a ORDER BY a) FROM unnest(datacl::text[]) a) FROM pg_database WHERE datname !~ '^hive_restore|copy' ORDER BY 1;
SELECT pg_get_userbyid(nullif(setrole, 0)), datname, setconfig FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase
    WHERE coalesce(datname, '') !~ '^hive_restore|copy' ORDER BY 1, 2;
SELECT rolcreatedb, pg_has_role('app', 'Read er', 'member') FROM pg_roles WHERE rolname = 'app'; TABLE in_default;
\c "dbname='it\'s=ü'"
TABLE second;
\c shop
SELECT *, lo_get(7000), to_regclass('later') FROM totals; SELECT md5(string_agg(note, '' ORDER BY id)), has_table_privilege('Read er', 'orders', 'select') FROM orders;
"#;
const MIGRATION: &str =
    "ALTER TABLE orders ADD IF NOT EXISTS more int; INSERT INTO orders (note) VALUES ('new');
    CREATE TABLE IF NOT EXISTS later (id int REFERENCES orders)";

#[track_caller]
fn admin(stage: &Stage, statements: &str) -> String {
    let client =
        "env PGCLIENTENCODING=UTF8 PGHOST=/tmp PGUSER=postgres psql -XqAt -v ON_ERROR_STOP=1";
    stdout(send(stage, client, statements))
}

#[track_caller]
fn migrate(stage: &Stage, password: &str) {
    let client =
        format!("env PGPASSWORD={password} psql -v ON_ERROR_STOP=1 -h 127.0.0.1 -U app shop");
    stdout(send(stage, &client, MIGRATION));
}

fn wait(stage: &Stage) {
    stage
        .repository
        .wait_until("dexec db pg_isready -h 127.0.0.1");
}

fn start_site(megabytes: u64) -> Option<Stage> {
    let stage = start(&["a", "b"], megabytes)?;
    deploy(
        &stage,
        "postgres",
        &format!("{DEBIAN} {ON_VOLUME} {OFFICIAL}"),
    );
    wait(&stage);
    admin(&stage, SITE);
    back_up(&stage);
    Some(stage)
}

#[test]
#[ignore = "suite dumps"]
fn a_restore_is_complete_or_changes_nothing_and_can_be_undone() {
    let Some(stage) = start_site(400) else { return };
    let (host, data) = (&stage.repository, || admin(&stage, DATA));
    let leftovers = || {
        admin(
            &stage,
            "SELECT datname FROM pg_database WHERE datname ~ 'hive'",
        )
    };
    let saved = data();

    // The password has changed since the dump, and a client reconnects at once.
    admin(
        &stage,
        "ALTER ROLE app PASSWORD 'second' NOCREATEDB; ALTER DATABASE shop RESET ALL; DELETE FROM in_default",
    );
    migrate(&stage, "second");
    let damaged = data();
    stage.worker.sh("docker exec -d $(docker ps -q -f name=db) sh -c 'while :; do psql -h /tmp -U postgres shop -c \"SELECT pg_sleep(99)\"; done'");
    let messages = host.sh(RESTORE);
    assert_eq!((data(), leftovers()), (saved.clone(), String::new()));
    migrate(&stage, "second");
    undo(&stage, &messages);
    wait(&stage);
    assert_eq!(data(), damaged);

    refuses_edited(&stage, "$d", "truncated");
    refuses_edited(&stage, "s/^CREATE VIEW/CREATE VEIW/", "syntax error");
    refuses_edited(&stage, "s/^ALTER ROLE app SET work_mem/&x/", "work_memx");
    stage.worker.sh("fallocate -l $(($(df -k --output=avail /var/volumes/a/ | tail -1) - 36000))K /var/volumes/a/filler");
    assert_fails(
        host.output("hive-backup.sh -r -l db"),
        "no space for a second copy",
    );
    stage.worker.sh("rm /var/volumes/a/filler");
    assert_eq!((data(), leftovers()), (damaged.clone(), String::new()));

    assert_fails(
        restore_beside(&stage, None, "copy"),
        "--database: it's=ü, postgres, shop",
    );
    assert_fails(restore_beside(&stage, Some("shop"), "shop"), "exists");
    stdout(restore_beside(&stage, Some("shop"), "copy"));
    assert_eq!(admin(&stage, "\\c copy\nTABLE totals"), "5000|1");
    assert_eq!(data(), damaged);

    host.sh(RESTORE);
    let actions = ["1 clean", "1 load", "1 switch", "2 clean"];
    survives_kills(&stage, &actions, &|| migrate(&stage, "second"), &data);
    assert_eq!((data(), leftovers()), (saved, String::new()));

    admin(&stage, "ALTER DATABASE copy ALLOW_CONNECTIONS false");
    assert_fails(
        host.output("hive-backup.sh -l db"),
        "database copy could not be saved",
    );
}

#[test]
#[ignore = "suite dumps"]
fn dumps_go_into_new_servers_of_each_image_and_a_later_version() {
    let Some(stage) = start_site(400) else { return };
    let later = match hive_testkit::databases::postgresql() {
        Ok(directory) => format!("-e PATH={}/bin:/bin", directory.display()),
        Err(reason) => return hive_testkit::skip(reason),
    };
    let (host, saved) = (&stage.repository, admin(&stage, DATA));

    // What the command of release 0.5.0 wrote.
    let old = "backup-db-20260101000000.dump";
    host.sh(&format!(
        "dexec db pg_dump -h /tmp -U postgres -Fc shop >/home/admin/backup/{old}"
    ));
    migrate(&stage, "first");
    stdout(restore_file(&stage, old));
    assert_eq!(admin(&stage, DATA), saved);
    migrate(&stage, "first");
    host.sh(&format!("truncate -s -2000 /home/admin/backup/{old}"));
    let before = admin(&stage, DATA);
    assert_fails(restore_file(&stage, old), "nothing was restored");
    assert_eq!(admin(&stage, DATA), before);

    // The guide's upgrade: a new volume in the layout of version 18, and a restore that does not wait for the server.
    let layout = "--mount src=b,dst=/var/lib/postgresql -e PGDATA=/var/lib/postgresql/18/docker";
    deploy(
        &stage,
        "postgres",
        &format!("{later} {layout} -e POSTGRES_DB=shop {OFFICIAL}"),
    );
    host.sh(RESTORE);
    assert_eq!(admin(&stage, DATA), saved);
    back_up(&stage);
    migrate(&stage, "first");

    // The file needs only psql.
    deploy(
        &stage,
        "postgres",
        &format!("{later} -e PGDATA=/tmp/db {OFFICIAL}"),
    );
    wait(&stage);
    std::fs::copy(host.path(LATEST), stage.worker.path("/run/dump")).unwrap();
    stage
        .worker
        .sh("docker exec -i -e PGHOST=/tmp $(docker ps -q -f name=db) psql -U postgres </run/dump");
    assert_eq!(admin(&stage, DATA), saved);

    let bitnami = "-e POSTGRESQL_USERNAME=app -e POSTGRESQL_PASSWORD=own";
    for (variables, image, password) in [
        (
            "-e POSTGRES_USER=boss -e POSTGRES_PASSWORD=x",
            "official",
            "first",
        ),
        ("-e POSTGRESQL_PASSWORD=x", "bitnami", "first"),
        (
            &format!("{bitnami} -e POSTGRESQL_POSTGRES_PASSWORD=x"),
            "bitnami",
            "own",
        ),
    ] {
        let command = format!("box sh /site/postgres.sh {image}");
        deploy(
            &stage,
            "postgres",
            &format!("{later} -e PGDATA=/tmp/db {variables} {command}"),
        );
        host.sh(RESTORE);
        host.sh("hive-backup.sh -l db");
        migrate(&stage, password);
    }
    stage.manager.sh("docker service update -d --no-resolve-image --env-rm POSTGRESQL_POSTGRES_PASSWORD --env-add POSTGRESQL_PORT_NUMBER=5433 \
        --args \"sh -c 'POSTGRESQL_POSTGRES_PASSWORD=x exec sh /site/postgres.sh bitnami'\" db");
    host.wait_until("dexec db pg_isready -h 127.0.0.1 -p 5433");
    assert_fails(
        host.output("hive-backup.sh -l db"),
        "login of a PostgreSQL superuser",
    );
}

#[test]
#[ignore = "suite dumps"]
fn a_stack_is_one_target_also_after_its_removal() {
    let Some(stage) = start_site(400) else { return };
    let (host, worker) = (&stage.repository, &stage.worker);
    stage.service(
        "web",
        "-l com.docker.stack.namespace=shop --mount src=b,dst=/uploads box sleep 1d",
    );
    let data = || admin(&stage, DATA) + &worker.sh("cat /var/volumes/b/upload");
    worker.sh("echo saved >/var/volumes/b/upload");
    let saved = data();
    host.sh("hive-backup.sh -l shop");
    migrate(&stage, "first");
    worker.sh("echo later >/var/volumes/b/upload");
    let later = data();

    let notes = stage
        .request(json!({"plan_restore": {"targets": []}}))
        .stderr;
    assert_has(
        String::from_utf8(notes).unwrap(),
        "volume:b: `-l shop` restores it",
    );
    host.sh("hive-backup.sh -r -l shop");
    wait(&stage);
    assert_eq!(data(), saved);
    undo(&stage, "`hive backup restore --undo -l shop`");
    wait(&stage);
    assert_eq!(data(), later);

    // The snapshot of the uploads is from an earlier restore, and stays out of this undo.
    host.sh(RESTORE);
    assert_eq!(plan(&stage, json!({"plan_undo": ["shop"]})).len(), 1);

    // A service with two volumes is stopped for their snapshots.
    stage
        .manager
        .sh("docker service update -d --no-resolve-image --mount-add src=b,dst=/more db");
    host.wait_until("dexec db test -e /more/upload");
    wait(&stage);
    migrate(&stage, "first");
    let before = data();
    let messages = host.sh(RESTORE);
    assert_has(messages.clone(), "web: stopping the service");
    worker.sh("echo last >/var/volumes/b/upload");
    undo(&stage, &messages);
    wait(&stage);
    assert_eq!(data(), before);

    stage.manager.sh("docker service rm db web");
    stage.configure(json!({}));
    for (targets, expected) in [
        (json!([]), "volume:a volume:b db"),
        (json!(["shop"]), "volume:a volume:b db"),
        (json!(["db"]), "db"),
    ] {
        let listed: Vec<Listing> =
            serde_json::from_str(&stdout(stage.request(json!({"list": targets})))).unwrap();
        assert_eq!(
            Vec::from_iter(listed.iter().map(|it| it.target.as_str())).join(" "),
            expected
        );
        let file = listed
            .last()
            .unwrap()
            .files
            .iter()
            .find(|it| it.latest)
            .unwrap();
        assert_has(
            stdout(stage.request(json!({"fetch": file.name}))),
            "CREATE VIEW",
        );
    }
}

#[test]
#[ignore = "suite dumps"]
fn a_dump_of_two_gigabytes_needs_little_memory() {
    let Some(stage) = start_site(4000) else {
        return;
    };
    let host = &stage.repository;
    admin(
        &stage,
        "CREATE UNLOGGED TABLE large AS SELECT n, repeat(md5(n::text), 31) FROM generate_series(1, 2000000) n; VACUUM large",
    );
    let seconds = |script: &str| {
        let start = Instant::now();
        host.sh(script);
        start.elapsed().as_secs_f64()
    };
    for _ in 0..2 {
        let own = seconds("dexec db pg_dumpall -h /tmp -U postgres >/var/own; sync /var/own");
        host.sh("rm /var/own /home/admin/backup/backup-db-*");
        let hive = seconds(
            "python3 -c 'import os, resource as r; assert os.system(\"hive-backup.sh -l db\") == 0; \
            assert r.getrusage(r.RUSAGE_CHILDREN).ru_maxrss < 100_000'",
        );
        println!("pg_dumpall: {own:.1} s; hive: {hive:.1} s");
        host.sh(&format!("test $(stat -Lc %s {LATEST}) -gt 2000000000"));
    }
}
