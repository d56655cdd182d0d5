//! Restores PostgreSQL: each database is loaded under a temporary name, and one transaction renames all of them.

use std::fs::File;
use std::io::{self, Write};

use super::file::Dump;
use super::{Beside, Database, Plan, Server, TEMPORARY};
use crate::error::{Result, fail};

/// A client can connect between the two statements, in which case the server gives up after five seconds.
const RENAME: &str =
    "CREATE FUNCTION pg_temp.rename(source text, target text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    FOR attempt IN 1..12 LOOP
        BEGIN
            PERFORM pg_stat_clear_snapshot();
            PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = source;
            EXECUTE format('ALTER DATABASE %I RENAME TO %I', source, target);
            RETURN;
        EXCEPTION WHEN object_in_use THEN
            IF attempt = 12 THEN RAISE; END IF;
        END;
    END LOOP;
END $$;";

fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}

/// The output of `pg_dumpall --roles-only`.
struct Roles(String);

impl Roles {
    /// The grantor of a membership may lack the right to grant it in a later major version.
    fn lines(&self) -> impl Iterator<Item = String> {
        (self.0.lines()).map(|line| match line.rsplit_once(" GRANTED BY ") {
            Some((grant, _)) if line.starts_with("GRANT ") => format!("{grant};"),
            _ => line.to_owned(),
        })
    }

    /// Creates the roles that the server lacks, since they own what is loaded. Existing ones keep their attributes.
    fn create(&self, plan: &Plan, out: &mut dyn Write) -> Result {
        writeln!(out, "SET client_encoding = UTF8;")?;
        let mut lines = self.lines();
        while let Some(line) = lines.next() {
            let role = line.strip_prefix("CREATE ROLE ");
            if let Some(role) = role.and_then(|role| role.strip_suffix(';')) {
                let mut attributes = lines.next().unwrap_or_default();
                if plan.is_beside {
                    attributes += &format!(" ALTER ROLE {role} NOLOGIN;");
                }
                let block =
                    format!("BEGIN {line} {attributes} EXCEPTION WHEN duplicate_object THEN END");
                writeln!(out, "DO {};", literal(&block))?;
            } else if line.starts_with("GRANT ") && !plan.is_beside {
                // A materialized view is filled with the rights of its owner.
                writeln!(out, "{line}")?;
            }
        }
        Ok(())
    }

    /// Gives all roles their attributes and settings. Passwords stay, because the services have the current ones.
    fn update(&self, out: &mut dyn Write) -> Result {
        writeln!(
            out,
            "CREATE TEMP TABLE passwords AS SELECT rolname, rolpassword FROM pg_authid WHERE rolpassword IS NOT NULL;"
        )?;
        for line in self.lines().filter(|it| !it.starts_with("CREATE ROLE ")) {
            writeln!(out, "{line}")?;
        }
        let keep =
            "SELECT format('ALTER ROLE %I PASSWORD %L', rolname, rolpassword) FROM passwords";
        Ok(writeln!(out, "{keep} \\gexec")?)
    }
}

fn before(database: &Database) -> String {
    let name = &database.new;
    format!("\\set hive_database {name}\n\\set hive_connection dbname={name}")
}

/// Missing statistics would make the application slow, but are no reason to fail.
const AFTER: &str = "\\unset ON_ERROR_STOP\nANALYZE;\n\\set ON_ERROR_STOP 1\n\\connect template1";

fn switch(plan: &Plan, roles: &Roles, out: &mut dyn Write) -> Result {
    writeln!(out, "SET client_encoding = UTF8;\nBEGIN;\n{RENAME}")?;
    if !plan.is_beside {
        roles.update(out)?;
    }
    for database in &plan.databases {
        let [live, new, old] =
            [&database.target, &database.new, &database.old].map(|it| literal(it));
        if !plan.is_beside {
            let exists = format!("FROM pg_database WHERE datname = {live}");
            writeln!(out, "SELECT pg_temp.rename({live}, {old}) {exists};")?;
        }
        writeln!(out, "SELECT pg_temp.rename({new}, {live});")?;
    }
    Ok(writeln!(out, "COMMIT;")?)
}

pub fn restore(
    server: &Server<'_>,
    dump: &Dump,
    beside: Option<&Beside>,
    before_switch: &mut dyn FnMut() -> Result,
) -> Result {
    let roles = Roles(io::read_to_string(dump.read("roles")?)?);
    let mark = format!("CREATE DATABASE {TEMPORARY} TEMPLATE template0;");
    let names = match dump.is_archive {
        true => {
            let name = server.bytes(&["archive_name"], File::open(&dump.path)?.into())?;
            Vec::from_iter(String::from_utf8_lossy(&name).lines().map(str::to_owned))
        }
        false => {
            let names = dump
                .part_names()
                .filter_map(|it| it.strip_prefix("database "));
            names.map(str::to_owned).collect()
        }
    };
    let plan = server.plan(names, beside)?;
    match plan.databases.first() {
        None => fail!("the dump has no database that pg_restore can read"),
        Some(database) if dump.is_archive => {
            let (before, after) = (before(database), format!("{AFTER}\n{mark}"));
            let args = ["load_archive", &database.source, &before, &after];
            server.bytes(&args, File::open(&dump.path)?.into())?;
        }
        Some(_) => server.feed(&["load"], &|out| {
            roles.create(&plan, out)?;
            for database in &plan.databases {
                let mut content = dump.read(&format!("database {}", database.source))?;
                writeln!(out, "{}", before(database))?;
                io::copy(&mut content, out)?;
                writeln!(out, "{AFTER}")?;
            }
            Ok(writeln!(out, "{mark}")?)
        })?,
    }
    if !server.databases()?.iter().any(|name| name == TEMPORARY) {
        fail!("the dump was not loaded to its end");
    }
    before_switch()?;
    server.feed(&["switch"], &|out| switch(&plan, &roles, out))
}
