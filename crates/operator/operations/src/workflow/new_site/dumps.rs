//! Backup commands for the official images of databases. They read their credentials from the container's variables.

use std::collections::BTreeSet;

use hive_compose::project::proposal::Database;

/// An entry of `backup_scripts`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Dump {
    pub extension: &'static str,
    pub backup: String,
    pub restore: String,
}

/// The shell's expansion of the first of `names` that is set, directly or as a file.
fn value(variables: &BTreeSet<String>, names: &[&str]) -> Option<String> {
    names.iter().find_map(|name| {
        let is_direct = variables.contains(*name);
        let is_file = variables.contains(&format!("{name}_FILE"));
        (is_direct.then(|| format!("${name}")))
            .or(is_file.then(|| format!("$(cat \"${name}_FILE\")")))
    })
}

/// `None` if the variables do not name a database and a login.
pub(super) fn dump(database: Database, variables: &BTreeSet<String>) -> Option<Dump> {
    let (dumper, client) = match database {
        Database::PostgreSql => return postgresql(variables),
        Database::MariaDb => ("mariadb-dump", "mariadb"),
        Database::MySql => ("mysqldump", "mysql"),
    };
    let get = |suffix: &str| {
        value(
            variables,
            &[&format!("MARIADB_{suffix}"), &format!("MYSQL_{suffix}")],
        )
    };
    let root = get("ROOT_PASSWORD").map(|password| ("root".to_owned(), password));
    let ((user, password), name) = (root.or(get("USER").zip(get("PASSWORD")))?, get("DATABASE")?);
    let login = |program| format!("MYSQL_PWD=\"{password}\" {program} -u \"{user}\"");
    Some(Dump {
        extension: "sql",
        backup: format!(
            "{} --single-transaction --no-tablespaces --routines --add-drop-database --databases \"{name}\"",
            login(dumper)
        ),
        restore: login(client),
    })
}

/// The restore swaps in a new database, so it works whatever the schema has become, and a damaged dump changes nothing.
fn postgresql(variables: &BTreeSet<String>) -> Option<Dump> {
    // Other images, such as Bitnami's, have other variables and no trusted local login.
    variables
        .iter()
        .find(|name| name.starts_with("POSTGRES_"))?;
    let user = value(variables, &["POSTGRES_USER"]).unwrap_or("postgres".into());
    let name = value(variables, &["POSTGRES_DB"]).unwrap_or(user.clone());
    Some(Dump {
        extension: "dump",
        backup: format!("pg_dump -U \"{user}\" -Fc \"{name}\""),
        restore: format!(
            "export PGUSER=\"{user}\" PGDATABASE=template1; db=\"{name}\";\n\
             dropdb --if-exists restored && createdb restored && pg_restore -1 -d restored &&\n\
             dropdb --maintenance-db=template1 --force --if-exists \"$db\" &&\n\
             psql -c \"ALTER DATABASE restored RENAME TO \\\"$db\\\"\""
        ),
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// A row survives a migration that adds a foreign key, a restore, and a restore of a damaged dump.
    const ROUND_TRIP: &str = r#"
        sql 'CREATE TABLE kept (id int PRIMARY KEY); INSERT INTO kept VALUES (7)'
        sh -c "$BACKUP" >dump
        sql 'CREATE TABLE later (id int, FOREIGN KEY (id) REFERENCES kept (id)); DELETE FROM kept'
        sh -c "$RESTORE" <dump
        if sql 'SELECT * FROM later'; then exit 1; fi
        if echo damaged | sh -c "$RESTORE"; then exit 1; fi
        [ "$(sql 'SELECT id FROM kept')" = 7 ]"#;
    const POSTGRESQL: &str = r#"
        chown postgres .; export PGHOST=$PWD; PATH=$(echo /usr/lib/postgresql/*/bin | tr ' ' :):$PATH
        user=${POSTGRES_USER:-postgres}; db=${POSTGRES_DB:-$user}
        setpriv --reuid postgres sh -ec "initdb -N -U $user db; pg_ctl -D db -l log -o '-F -k $PWD -h \"\"' start"
        [ "$db" = postgres ] || createdb -U $user "$db"
        sql() { psql -U $user -qAtc "$1" "$db"; }"#;
    const MARIADB: &str = r#"
        export MYSQL_UNIX_PORT=$PWD/socket; echo 'pass word$' >password
        printf '[client]\nsocket=%s\n' $MYSQL_UNIX_PORT >.my.cnf; export HOME=$PWD
        mariadb-install-db --no-defaults --datadir=$PWD/db --skip-test-db
        mariadbd --no-defaults --datadir=$PWD/db --user=root --skip-networking &
        until mariadb -e 'CREATE DATABASE shop'; do sleep 0.5; done
        mariadb -e "GRANT ALL ON shop.* TO app@localhost IDENTIFIED BY '$(cat password)'"
        sql() { mariadb -Ne "$1" shop; }"#;

    #[test]
    #[ignore = "suite newcomer"]
    fn the_commands_restore_real_databases() {
        if let Some(reason) = hive_testkit::missing(&["pg_ctlcluster", "mariadbd"]) {
            return hive_testkit::skip(reason);
        }
        let user = [
            ("MYSQL_USER", "app"),
            ("MARIADB_DATABASE", "shop"),
            ("MYSQL_PASSWORD_FILE", "password"),
        ];
        let cases: [(_, _, &[(&str, &str)]); 3] = [
            (
                Database::PostgreSql,
                POSTGRESQL,
                &[("POSTGRES_PASSWORD", "x")],
            ),
            (
                Database::PostgreSql,
                POSTGRESQL,
                &[("POSTGRES_USER", "app"), ("POSTGRES_DB", "My-shop")],
            ),
            (Database::MariaDb, MARIADB, &user),
        ];
        for (database, start, variables) in cases {
            let names = variables.iter().map(|(name, _)| (*name).to_owned());
            let dump = dump(database, &names.collect()).unwrap();
            let directory = tempfile::tempdir().unwrap();
            // The server ends with its PID namespace.
            let output = Command::new("unshare")
                .args([
                    "-npf",
                    "--mount-proc",
                    "sh",
                    "-exc",
                    &[start, ROUND_TRIP].concat(),
                ])
                .envs(variables.iter().copied())
                .envs([
                    ("BACKUP", dump.backup),
                    ("RESTORE", dump.restore.replace('\n', " ")),
                ])
                .current_dir(&directory)
                .output()
                .unwrap();
            assert!(
                output.status.success(),
                "{}",
                String::from_utf8_lossy(&output.stderr)
            );
        }
    }
}
