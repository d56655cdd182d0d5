//! The `dump` that a new site gets for a database.

use std::collections::BTreeSet;
use std::fmt;

use hive_compose::project::proposal::Database;

/// It is displayed as the line of the inventory.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Dump(&'static str);

impl fmt::Display for Dump {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "dump: {}", self.0)
    }
}

/// `None` if the variables have no login.
pub(super) fn dump(database: Database, variables: &BTreeSet<String>) -> Option<Dump> {
    let engine = match database {
        Database::PostgreSql => return Some(Dump("postgres")),
        Database::MariaDb => "mariadb",
        Database::MySql => "mysql",
    };
    let is_login = |name: &String| {
        let name = name.trim_start_matches("FILE__").trim_end_matches("_FILE");
        let name = (name.trim_start_matches("MARIADB_")).trim_start_matches("MYSQL_");
        ["ROOT_PASSWORD", "PASSWORD"].contains(&name) || name.starts_with("ALLOW_EMPTY_")
    };
    variables.iter().any(is_login).then_some(Dump(engine))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_gets_a_dump_if_hive_can_log_in() {
        let line = |database, variable: &str| {
            dump(database, &[variable.to_owned()].into()).map(|it| it.to_string())
        };
        let postgres = line(Database::PostgreSql, "POSTGRESQL_PASSWORD");
        assert_eq!(postgres.unwrap(), "dump: postgres");
        for variable in [
            "MARIADB_ROOT_PASSWORD_FILE",
            "FILE__MYSQL_PASSWORD",
            "MYSQL_ALLOW_EMPTY_PASSWORD",
        ] {
            assert_eq!(line(Database::MariaDb, variable).unwrap(), "dump: mariadb");
        }
        assert_eq!(line(Database::MySql, "MYSQL_RANDOM_ROOT_PASSWORD"), None);
    }
}
