//! Dumps of all databases of a PostgreSQL, MySQL or MariaDB server.
//!
//! A restore loads the dump beside the live databases, and switches to it only when all of it is there. The scripts run
//! in the server's container and find the login. The modules of the same names write the statements for them.

mod file;
mod mysql;
mod postgres;

use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::process::Stdio;

use ring::rand::SystemRandom;
use serde::{Deserialize, Serialize};

use self::file::Dump;
use super::shell::stream::Sink;
use super::shell::{Shell, tools};
use crate::error::{Context as _, Result, fail, log};

/// The extension of a dump.
pub const EXTENSION: &str = "sql";
/// The database that marks a complete load, and the start of the names of all temporary ones.
const TEMPORARY: &str = "hive_restore";
/// PostgreSQL's limit; MySQL allows one more.
const MAX_NAME_BYTES: usize = 63;

/// A kind of database server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Engine {
    /// PostgreSQL.
    Postgres,
    /// MySQL or MariaDB.
    Mysql,
}

impl Engine {
    fn name(self) -> &'static str {
        match self {
            Self::Postgres => "postgres",
            Self::Mysql => "mysql",
        }
    }

    fn script(self) -> &'static str {
        match self {
            Self::Postgres => concat!(include_str!("common.sh"), include_str!("postgres.sh")),
            Self::Mysql => concat!(include_str!("common.sh"), include_str!("mysql.sh")),
        }
    }
}

/// Asks for one database of a dump under a new name.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Beside {
    /// Its name in the dump; `None` if the dump has only one.
    pub database: Option<String>,
    /// The database to create.
    pub name: String,
}

/// A database of the dump, and what it becomes.
struct Database {
    source: String,
    target: String,
    /// Where it is loaded.
    new: String,
    /// Where the live one goes.
    old: String,
}

/// What a restore does.
struct Plan {
    databases: Vec<Database>,
    /// Whether it only adds a database.
    is_beside: bool,
}

/// Writes the standard input of an action.
type Input<'a> = &'a (dyn Fn(&mut dyn Write) -> Result + Sync);

/// The actions of an engine's script.
struct Server<'a> {
    shell: &'a Shell,
    engine: Engine,
}

impl Server<'_> {
    fn text(&self, args: &[&str]) -> Result<String> {
        tools::text(self.shell, self.engine.script(), args)
    }

    fn bytes(&self, args: &[&str], input: Stdio) -> Result<Vec<u8>> {
        let mut output = Vec::new();
        let mut collect = |bytes: &[u8]| Ok(output.write_all(bytes)?);
        (self.shell).stream(self.engine.script(), args, input, &mut collect)?;
        Ok(output)
    }

    fn feed(&self, args: &[&str], input: Input<'_>) -> Result {
        let (reader, writer) = io::pipe()?;
        let mut written = Ok(());
        let outcome = std::thread::scope(|scope| {
            scope.spawn(|| {
                let mut writer = BufWriter::with_capacity(256 << 10, writer);
                written = input(&mut writer).and_then(|()| Ok(writer.flush()?));
            });
            self.bytes(args, reader.into())
        });
        outcome.and(written)
    }

    fn databases(&self) -> Result<Vec<String>> {
        let names = self.text(&["databases"])?;
        Ok(names.lines().map(str::to_owned).collect())
    }

    /// Decides what becomes of the dump's databases.
    fn plan(&self, names: Vec<String>, beside: Option<&Beside>) -> Result<Plan> {
        let pairs = match beside {
            None => Vec::from_iter(names.into_iter().map(|name| (name.clone(), name))),
            Some(beside) if self.databases()?.contains(&beside.name) => fail!(
                "database {} exists; drop it, or choose another name with --as",
                beside.name
            ),
            Some(beside) => vec![(beside.source(self.engine, names)?, beside.name.clone())],
        };
        let database = |(index, (source, target))| Database {
            source,
            target,
            new: format!("{TEMPORARY}_new_{index}"),
            old: format!("{TEMPORARY}_old_{index}"),
        };
        Ok(Plan {
            databases: pairs.into_iter().enumerate().map(database).collect(),
            is_beside: beside.is_some(),
        })
    }
}

impl Beside {
    fn validate(&self) -> Result {
        let name = &self.name;
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
        if !(1..=MAX_NAME_BYTES).contains(&name.len()) || !name.chars().all(is_allowed) {
            fail!("--as {name:?}: use up to {MAX_NAME_BYTES} letters, digits, `_` and `-`");
        }
        let system = ["information_schema", "mysql", "performance_schema", "sys"];
        if name.starts_with(TEMPORARY) || system.contains(&name.to_lowercase().as_str()) {
            fail!("--as {name}: that name is reserved; choose another");
        }
        Ok(())
    }

    fn source(&self, engine: Engine, names: Vec<String>) -> Result<String> {
        let is_default = |name: &str| {
            engine == Engine::Postgres
                && (name.starts_with("template") || name == "postgres" && names.len() > 2)
        };
        let mut matching = names.iter().filter(|name| match &self.database {
            Some(wanted) => *name == wanted,
            None => !is_default(name),
        });
        match (matching.next(), matching.next()) {
            (Some(name), None) => Ok(name.clone()),
            _ => fail!(
                "choose one of the dump's databases with --database: {}",
                names.join(", ")
            ),
        }
    }
}

/// Passes on a dump of the server in which `shell` runs.
pub(crate) fn save(shell: &Shell, engine: Engine, sink: Sink<'_>) -> Result {
    let random = ring::rand::generate(&SystemRandom::new()).context("naming the dump's parts")?;
    let boundary = format!("{:032x}", u128::from_be_bytes(random.expose()));
    sink(file::header(engine, &boundary).as_bytes())?;
    shell.stream(engine.script(), &["save", &boundary], Stdio::null(), sink)?;
    sink(file::trailer(&boundary).as_bytes())
}

/// Fails unless the file is a complete dump of this engine. Returns its size.
pub(crate) fn verify(engine: Engine, path: &Path) -> Result<u64> {
    Dump::open(engine, path)?;
    Ok(path.metadata()?.len())
}

/// Restores all databases of a dump, or one `beside` the live ones. No data changes before `before_switch` has succeeded.
pub(crate) fn restore(
    shell: &Shell,
    engine: Engine,
    path: &Path,
    beside: Option<&Beside>,
    before_switch: &mut dyn FnMut() -> Result,
) -> Result {
    beside.map_or(Ok(()), Beside::validate)?;
    let (dump, server) = (Dump::open(engine, path)?, Server { shell, engine });
    server.text(&["clean"])?;
    let mut has_switched = false;
    let switch = &mut || before_switch().inspect(|()| has_switched = true);
    let outcome = match engine {
        Engine::Postgres => postgres::restore(&server, &dump, beside, switch),
        Engine::Mysql => mysql::restore(&server, &dump, beside, switch),
    };
    // After any other failure, a temporary database may have the only copy of the old data.
    let is_unchanged = |error: &crate::Error| error.to_string().contains(tools::UNCHANGED);
    if (!has_switched || outcome.as_ref().err().is_none_or(is_unchanged))
        && let Err(error) = server.text(&["clean"])
    {
        log(format_args!(
            "warning: the databases {TEMPORARY}* remain until the next restore: {error}"
        ));
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    fn beside(database: Option<&str>, name: &str) -> Beside {
        Beside {
            database: database.map(str::to_owned),
            name: name.into(),
        }
    }

    #[test]
    fn the_database_to_copy_needs_a_name_only_if_there_are_several() {
        let source = |database, names: &str| {
            let names = names.split(' ').map(str::to_owned).collect();
            let source = beside(database, "copy").source(Engine::Postgres, names);
            source.unwrap_or_else(|error| error.to_string())
        };
        assert_eq!(source(None, "postgres template1"), "postgres");
        assert_eq!(source(None, "postgres shop template1"), "shop");
        assert_eq!(source(Some("b"), "a b postgres template1"), "b");
        for database in [None, Some("c")] {
            assert!(source(database, "a b postgres").ends_with("--database: a, b, postgres"));
        }
    }

    #[test]
    fn a_new_name_is_plain_and_not_reserved() {
        assert!(beside(None, "Shop-2_old").validate().is_ok());
        for name in ["", "a b", "host=x", "a'", "hive_restore_new_0", "mysql"] {
            assert!(beside(None, name).validate().is_err(), "{name}");
        }
    }
}
