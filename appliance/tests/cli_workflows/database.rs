//! The recipes for PostgreSQL, with real servers in images that have the official ones' layouts.

use std::fs;

use hive_testkit::{databases, missing, skip};

use crate::team::desk::{Team, assert_has};

const GUIDE: &str = include_str!("../../../docs/guide/deploy/update-an-application.md");
const ENTRYPOINT: &str =
    include_str!("../../../crates/host/repository/tests/repository/dumps/postgres.sh");
const IMAGE: &str = "p-hive2.test:5000/postgres";
const SERVICES: &str =
    "stacks: {trac: {file: app.yml, services: {db: {dump: postgres}, web: {replicas: 1}}}}";
const COMPOSE: &str = "services:
  db:
    image: IMAGE:15
    user: nobody
    command: [sh, /entrypoint.sh, official]
    environment: {POSTGRES_USER: app, POSTGRES_PASSWORD: first}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1s}
    volumes: ['db:/var/lib/postgresql/data', '/usr:/usr:ro', '/opt:/opt:ro']
    deploy: {endpoint_mode: dnsrr}
  web: {image: 'p-hive2.test:5000/box:1', deploy: {endpoint_mode: dnsrr}}
volumes: {db: {}}
";

/// Runs SQL as the application does.
fn query(team: &Team, password: &str, statement: &str) -> String {
    let client = format!("env PGPASSWORD={password} psql -Ath 127.0.0.1 -U app postgres");
    team.ok(
        "alice",
        &format!("hive exec trac_db -- {client} -c '{statement}'"),
    )
}

#[test]
#[ignore = "suite dumps"]
fn a_password_is_changed_as_advised_and_the_major_version_as_in_the_guide() {
    let later = match missing(&["pg_ctlcluster"]).map_or_else(databases::postgresql, Err) {
        Ok(directory) => directory,
        Err(reason) => return skip(reason),
    };
    let Some(team) = crate::jobs::start("number_of_managers: 1", SERVICES) else {
        return;
    };
    fs::write(team.stage.path("entrypoint.sh"), ENTRYPOINT).unwrap();
    team.stage.sh(2, &format!(
        r#"set -e; mkdir /run/postgres; cp entrypoint.sh /run/postgres; cd /run/postgres
         mkdir -p etc var/lib/postgresql/data; mkdir -m 1777 tmp; chown -R nobody var/lib/postgresql
         cp /etc/passwd /etc/group etc; for name in bin lib lib64; do ln -s usr/$name $name; done
         publish() {{ tar -c . | docker import -c "ENV PATH=$2:/bin PGHOST=/tmp PGDATA=$3" -c "VOLUME $4" - {IMAGE}:$1; docker push {IMAGE}:$1; }}
         publish 15 $(ls -d /usr/lib/postgresql/*/bin | head -1) /var/lib/postgresql/data /var/lib/postgresql/data
         publish 18 {}/bin /var/lib/postgresql/18/docker /var/lib/postgresql"#,
        later.display()
    ));
    fs::write(
        team.site("alice").join("app.yml"),
        COMPOSE.replace("IMAGE", IMAGE),
    )
    .unwrap();
    team.ok("alice", "hive apply --yes");
    query(&team, "first", "CREATE TABLE rows AS SELECT 41 n");

    let refusal = team.fails(
        "alice",
        "sed -i s/first/second/ app.yml; hive apply --yes",
        "would keep the old password",
    );
    let advice = refusal
        .lines()
        .map(str::trim)
        .filter(|line| line.starts_with("hive "));
    fs::write(
        team.stage.path("alice/advice"),
        Vec::from_iter(advice).join("\n"),
    )
    .unwrap();
    team.ok("alice", "answer() { until grep -qse \"$1\" -e 'Script done' ~/screen; do sleep 0.2; done; echo second; }
        { answer 'new password'; answer again; until grep -q 'Script done' ~/screen; do sleep 0.2; done; } | script -fec 'sh -e ~/advice' ~/screen
        hive apply --yes");
    assert_has(&query(&team, "second", "TABLE rows"), &["41"]);

    let (_, section) = GUIDE.split_once("## Upgrade PostgreSQL").unwrap();
    let blocks = Vec::from_iter(
        section
            .split("```")
            .filter_map(|it| it.strip_prefix("sh\n")),
    );
    let edits = [
        "sed -i 's/replicas: 1/replicas: 0/' inventory/services.yml",
        "sed -i 's/postgres:15/postgres:18/; s|db:/var/lib/postgresql/data|db18:/var/lib/postgresql|; s/{db: {}}/{db18: {}}/' app.yml",
        "sed -i 's/replicas: 0/replicas: 1/' inventory/services.yml",
    ];
    assert_eq!(blocks.len(), edits.len());
    for (block, edit) in blocks.into_iter().zip(edits) {
        team.ok("alice", edit);
        // That command is for images from packages.
        for line in block.lines().filter(|line| !line.starts_with("hive lock")) {
            let line = line
                .replace("hive apply", "hive apply --yes")
                .replace("restore -l", "restore --yes -l");
            println!("{}", team.ok("alice", &line));
        }
    }
    team.ok("alice", "hive build-volumes -D -l trac_db --yes");
    let migration = "ALTER TABLE rows ADD more int; SELECT n + 1, version() FROM rows";
    assert_has(&query(&team, "second", migration), &["42|PostgreSQL 18"]);
}
