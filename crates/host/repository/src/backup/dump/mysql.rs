//! Restores MySQL and MariaDB, which cannot rename a database.
//!
//! The tables are loaded into temporary databases, and one statement exchanges all of them with the live ones. Views,
//! triggers, routines and events cannot move, so they are created afterwards.

use std::io::{self, BufRead, Write};
use std::process::Stdio;

use super::file::Dump;
use super::{Beside, Database, Plan, Server, TEMPORARY};
use crate::error::{Result, fail};

/// Makes a later restore wait until this session has ended.
const LOCK: &str = "DO GET_LOCK('hive_restore', 86400);";
const LAST_LINE: &str = "-- hive: end of the input";

/// A statement of `mysqldump`.
#[derive(Debug, PartialEq, Eq)]
enum Kind {
    /// It creates this database, with these options.
    Create(String, String),
    Use(String),
    /// A variable of the session.
    Setting,
    /// It creates or fills a table or a sequence.
    Table,
    Object,
    /// It would change the server's replication state, drop a database, or lock a table without its sequence.
    Unwanted,
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

fn hex(name: &str) -> String {
    name.bytes().map(|byte| format!("{byte:02X}")).collect()
}

/// The first quoted name, and what follows it.
fn first_name(text: &str) -> Option<(String, &str)> {
    let (mut name, mut rest) = (String::new(), text.split_once('`')?.1);
    loop {
        let (part, after) = rest.split_once('`')?;
        name += part;
        match after.strip_prefix('`') {
            Some(more) => (name, rest) = (name + "`", more),
            None => return Some((name, after)),
        }
    }
}

fn kind(statement: &[u8]) -> Kind {
    let start = String::from_utf8_lossy(&statement[..statement.len().min(1024)]);
    // Most statements are in comments that name the version which they need.
    let bare = start.trim_start_matches(|c: char| "/*M! ".contains(c) || c.is_ascii_digit());
    let is = |starts: &[&str]| {
        let has = |it: &&str| {
            bare.get(..it.len())
                .is_some_and(|own| own.eq_ignore_ascii_case(it))
        };
        starts.iter().any(has)
    };
    let replication = ["SET @@GLOBAL.GTID_PURGED", "SET @@SESSION.SQL_LOG_BIN"];
    match first_name(&start) {
        _ if is(&replication) || is(&["DROP DATABASE", "LOCK TABLES", "UNLOCK TABLES"]) => {
            Kind::Unwanted
        }
        Some((name, rest)) if is(&["CREATE DATABASE"]) => {
            Kind::Create(name, rest.trim_end().trim_end_matches(';').into())
        }
        Some((name, _)) if is(&["USE "]) => Kind::Use(name),
        _ if is(&["SET ", "\\-"]) => Kind::Setting,
        // The stand-in for a view is a table in old releases.
        _ if start.starts_with("/*!50001") => Kind::Object,
        _ if is(&["DELIMITER", "ALTER DATABASE", "DROP EVENT", "DROP TRIGGER"]) => Kind::Object,
        _ if is(&["DROP FUNCTION", "DROP PROCEDURE", "DROP PACKAGE"]) => Kind::Object,
        _ => Kind::Table,
    }
}

/// Passes on each statement. Line breaks in data are escaped, and code with its own semicolons is in a `DELIMITER` block.
fn each_statement(mut input: impl BufRead, mut each: impl FnMut(Kind, &[u8]) -> Result) -> Result {
    let mut statement = Vec::new();
    loop {
        let start = statement.len();
        if input.read_until(b'\n', &mut statement)? == 0 {
            return match statement.is_empty() {
                true => Ok(()),
                false => fail!("the dump ends within a statement"),
            };
        }
        let line = statement[start..].trim_ascii_end();
        if start == 0 && (line.is_empty() || line.starts_with(b"--")) {
            statement.clear();
            continue;
        }
        let is_complete = match statement.starts_with(b"DELIMITER ") {
            true => line == b"DELIMITER ;",
            false => line.ends_with(b";") || start == 0 && line.ends_with(b"sandbox mode */"),
        };
        if is_complete {
            each(kind(&statement), &statement)?;
            statement.clear();
        }
    }
}

fn names(input: impl BufRead) -> Result<Vec<String>> {
    let mut names = Vec::new();
    each_statement(input, |kind, _| {
        match kind {
            Kind::Create(name, _) if !names.contains(&name) => names.push(name),
            _ => {}
        }
        Ok(())
    })?;
    Ok(names)
}

impl Plan {
    fn find(&self, source: &str) -> Option<&Database> {
        self.databases.iter().find(|it| it.source == source)
    }

    /// Writes the statements that load the tables into the temporary databases.
    fn tables(&self, input: impl BufRead, out: &mut dyn Write) -> Result {
        let (mut current, mut sequences) = (None, Vec::new());
        for Database { new, old, .. } in &self.databases {
            writeln!(out, "CREATE DATABASE {new}; CREATE DATABASE {old};")?;
        }
        each_statement(input, |kind, statement| {
            match (kind, current) {
                (Kind::Use(name), _) => {
                    current = self.find(&name);
                    current.map_or(Ok(()), |it| writeln!(out, "USE {};", it.new))?;
                }
                (Kind::Setting, _) => out.write_all(statement)?,
                (Kind::Table, Some(database)) if statement.starts_with(b"CREATE ") => {
                    let Ok(text) = str::from_utf8(statement) else {
                        return Ok(out.write_all(statement)?);
                    };
                    let sequence = text.strip_prefix("CREATE SEQUENCE ").and_then(first_name);
                    if let Some((name, _)) = sequence {
                        // A column's default names the sequence with its final database.
                        let (target, name) = (quoted(&database.target), quoted(&name));
                        writeln!(out, "CREATE DATABASE IF NOT EXISTS {target};")?;
                        writeln!(out, "CREATE SEQUENCE IF NOT EXISTS {target}.{name};")?;
                        sequences.push(name);
                    }
                    out.write_all(self.definition(database, &sequences, text).as_bytes())?;
                }
                (Kind::Table, Some(_)) => out.write_all(statement)?,
                _ => {}
            }
            Ok(())
        })?;
        Ok(writeln!(out, "COMMIT; CREATE DATABASE {TEMPORARY};")?)
    }

    /// A table's definition, with its references to other databases. A foreign key follows its parent when that moves.
    fn definition(&self, database: &Database, sequences: &[String], text: &str) -> String {
        let mut text = text.to_owned();
        for Database { source, new, .. } in &self.databases {
            let from = format!(") REFERENCES {}.", quoted(source));
            text = text.replace(&from, &format!(") REFERENCES {new}."));
        }
        let (source, target) = (quoted(&database.source), quoted(&database.target));
        for name in sequences {
            for from in [name.clone(), format!("{source}.{name}")] {
                let to = format!("nextval({target}.{name})");
                text = text.replace(&format!("nextval({from})"), &to);
            }
        }
        text
    }

    /// The statements that create everything but the tables in the live databases.
    fn objects(&self, input: impl BufRead) -> Result<Vec<u8>> {
        let (mut current, mut out) = (None, Vec::new());
        each_statement(input, |kind, statement| {
            match (kind, current) {
                (Kind::Create(name, options), _) if !options.trim().is_empty() => {
                    let alter = |it: &Database| format!("ALTER DATABASE {}", quoted(&it.target));
                    (self.find(&name))
                        .map_or(Ok(()), |it| writeln!(out, "{}{options};", alter(it)))?;
                }
                (Kind::Use(name), _) => {
                    current = self.find(&name);
                    current.map_or(Ok(()), |it| writeln!(out, "USE {};", quoted(&it.target)))?;
                }
                (Kind::Setting, _) => out.write_all(statement)?,
                (Kind::Object, Some(database)) if self.is_beside => {
                    let text = String::from_utf8_lossy(statement);
                    match text.strip_prefix("ALTER DATABASE ").and_then(first_name) {
                        Some((_, rest)) => {
                            write!(out, "ALTER DATABASE {}{rest}", quoted(&database.target))?
                        }
                        // These may name the live database, and would change it by themselves.
                        None if text.contains("/*!50106 EVENT ")
                            || text.contains("/*!50003 TRIGGER ") => {}
                        // The definer of a view has no rights on the copy.
                        None if text.starts_with("/*!50001")
                            && str::from_utf8(statement).is_ok() =>
                        {
                            let invoker = text.replacen(
                                "SQL SECURITY DEFINER */",
                                "SQL SECURITY INVOKER */",
                                1,
                            );
                            out.write_all(invoker.as_bytes())?
                        }
                        None => out.write_all(statement)?,
                    }
                }
                (Kind::Object, Some(_)) => out.write_all(statement)?,
                _ => {}
            }
            Ok(())
        })?;
        Ok(out)
    }

    /// The names of the databases that are replaced, one in each line.
    fn replaced(&self, server: &Server<'_>) -> Result<String> {
        let mut names = server.databases()?;
        names.retain(|name| self.databases.iter().any(|it| it.target == *name));
        Ok(names.join("\n"))
    }

    /// The statements that exchange the tables, and those that reverse it.
    fn exchange(&self, server: &Server<'_>) -> Result<[String; 2]> {
        let start = format!("{LOCK} SET foreign_key_checks = 0, lock_wait_timeout = 60;\n");
        // That database exists only if everything was loaded.
        let (mut forward, mut back) = (format!("{start}USE {TEMPORARY};\n"), start);
        let (mut outgoing, mut incoming) = (Vec::new(), Vec::new());
        for Database {
            target, new, old, ..
        } in &self.databases
        {
            let live = quoted(target);
            forward += &format!("CREATE DATABASE IF NOT EXISTS {live};\n");
            for table in server.text(&["tables", &hex(target)])?.lines() {
                outgoing.push([format!("{live}.{table}"), format!("{old}.{table}")]);
            }
            for table in server.text(&["tables", &hex(new)])?.lines() {
                incoming.push([format!("{new}.{table}"), format!("{live}.{table}")]);
            }
        }
        let moves = [outgoing, incoming].concat();
        if !moves.is_empty() {
            let there = moves.iter().map(|[from, to]| format!("{from} TO {to}"));
            let again = moves
                .iter()
                .rev()
                .map(|[from, to]| format!("{to} TO {from}"));
            forward += &format!("RENAME TABLE {};\n", Vec::from_iter(there).join(", "));
            back += &format!("RENAME TABLE {};\n", Vec::from_iter(again).join(", "));
        }
        for database in self.databases.iter().filter(|_| self.is_beside) {
            back += &format!("DROP DATABASE {};\n", quoted(&database.target));
        }
        Ok([forward, back])
    }
}

/// Writes the assignment of a shell variable.
fn assign(out: &mut dyn Write, name: &str, value: &[u8]) -> Result {
    let parts = Vec::from_iter(value.split(|byte| *byte == b'\''));
    write!(out, "{name}='")?;
    out.write_all(&parts.join(&br"'\''"[..]))?;
    Ok(writeln!(out, "'")?)
}

/// The restore of an ordinary user, who has no database to load the dump beside the live one.
fn replace(server: &Server<'_>, dump: &Dump, plan: &Plan) -> Result {
    server.feed(&["replace", LAST_LINE, &plan.replaced(server)?], &|out| {
        writeln!(out, "{LOCK}")?;
        each_statement(dump.read("databases")?, |kind, statement| {
            match kind {
                Kind::Unwanted => return Ok(()),
                Kind::Create(name, _) => {
                    writeln!(out, "DROP DATABASE IF EXISTS {};", quoted(&name))?
                }
                _ => {}
            }
            Ok(out.write_all(statement)?)
        })?;
        Ok(writeln!(out, "{LAST_LINE}")?)
    })
}

pub fn restore(
    server: &Server<'_>,
    dump: &Dump,
    beside: Option<&Beside>,
    before_switch: &mut dyn FnMut() -> Result,
) -> Result {
    let content = || dump.read("databases");
    let plan = server.plan(names(content()?)?, beside)?;
    if plan.databases.is_empty() {
        fail!("the dump creates no database");
    }
    if server.text(&["login_kind"])? != "root" {
        if plan.is_beside {
            fail!("only root can create a database, and MYSQL_ROOT_PASSWORD lacks its password");
        }
        before_switch()?;
        return replace(server, dump, &plan);
    }
    server.feed(&["load"], &|out| plan.tables(content()?, out))?;
    let live = server.bytes(&["definitions", &plan.replaced(server)?], Stdio::null())?;
    let schemas = (plan.databases.iter()).map(|it| format!("'{}'", hex(&it.target)));
    let [forward, back] = plan.exchange(server)?;
    let mut accounts = Vec::new();
    if !plan.is_beside {
        io::copy(&mut dump.read("accounts")?, &mut accounts)?;
    }
    let variables = [
        ("schemas", Vec::from_iter(schemas).join(", ").into_bytes()),
        ("forward", forward.into_bytes()),
        ("back", back.into_bytes()),
        ("new_accounts", accounts),
        ("new_objects", plan.objects(content()?)?),
        ("old_objects", plan.objects(&live[..])?),
        ("is_complete", b"yes".to_vec()),
    ];
    before_switch()?;
    server.feed(&["switch"], &|out| {
        (variables.iter()).try_for_each(|(name, value)| assign(out, name, value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DUMP: &str = "-- MySQL dump
/*!40101 SET NAMES utf8mb4 */;
SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ 'a:1-5,
b:1';
/*!40000 DROP DATABASE IF EXISTS `a``b`*/;
CREATE DATABASE /*!32312 IF NOT EXISTS*/ `a``b` /*!40100 DEFAULT CHARACTER SET latin1 */;
USE `a``b`;
INSERT INTO `t` VALUES
('USE `x`;');
DELIMITER ;;
CREATE PROCEDURE `p`()
BEGIN
INSERT INTO `t` VALUES (1);
END ;;
DELIMITER ;
CREATE DATABASE `other`;
USE `other`;
INSERT INTO `u` VALUES (2);
";

    #[test]
    fn tables_and_objects_go_their_own_ways_and_other_databases_are_left_out() {
        assert_eq!(names(DUMP.as_bytes()).unwrap(), ["a`b", "other"]);
        let plan = Plan {
            databases: vec![Database {
                source: "a`b".into(),
                target: "copy".into(),
                new: "new".into(),
                old: "old".into(),
            }],
            is_beside: true,
        };
        let mut tables = Vec::new();
        plan.tables(DUMP.as_bytes(), &mut tables).unwrap();
        assert_eq!(
            String::from_utf8(tables).unwrap(),
            "CREATE DATABASE new; CREATE DATABASE old;\n/*!40101 SET NAMES utf8mb4 */;\nUSE new;\n\
             INSERT INTO `t` VALUES\n('USE `x`;');\nCOMMIT; CREATE DATABASE hive_restore;\n"
        );
        assert_eq!(
            String::from_utf8(plan.objects(DUMP.as_bytes()).unwrap()).unwrap(),
            "/*!40101 SET NAMES utf8mb4 */;\nALTER DATABASE `copy` /*!40100 DEFAULT CHARACTER SET latin1 */;\n\
             USE `copy`;\nDELIMITER ;;\nCREATE PROCEDURE `p`()\nBEGIN\nINSERT INTO `t` VALUES (1);\nEND ;;\nDELIMITER ;\n"
        );
    }
}
