//! Finds the dump commands that release 0.5.0 proposed, which report success but lose data.

use hive_site::service::model::{BackupScript, Service};

use super::Finding;
use super::services::Stage;

/// What the commands lose, and the `dump` that replaces them.
fn loss(script: &BackupScript) -> Option<(&'static str, &'static str)> {
    let words = |text: &String| Vec::from_iter(text.split_whitespace()).join(" ");
    let backup = words(script.backup_command.as_ref()?);
    let restore = words(script.restore_command.as_ref()?);
    if backup.starts_with("pg_dump ") && restore.contains("createdb restored && pg_restore -1") {
        let loss = "saves one database and no roles, and its restore drops the database's owner, grants and settings";
        return Some((loss, "postgres"));
    }
    let options =
        "--single-transaction --no-tablespaces --routines --add-drop-database --databases";
    match backup.contains(options) && !backup.contains("--events") {
        false => None,
        true if backup.contains("mariadb-dump") => Some((
            "saves one database and no accounts, and its restore drops the database's events",
            "mariadb",
        )),
        true => Some((
            "saves one database without its events, and MySQL 9.5 and later refuse to restore it",
            "mysql",
        )),
    }
}

impl Stage<'_> {
    /// These errors stop no deployment, so that the commands keep running until they are replaced.
    pub(super) fn lossy_dumps(&self, service: &Service) -> Vec<Finding> {
        let finding = |script: &BackupScript| {
            let (loss, engine) = loss(script)?;
            let (path, line) = &service.defined;
            let message = format!("backup `{}` of `{}` {loss}", script.name, service.name);
            let help = format!(
                "replace this item of `backup_scripts` by `dump: {engine}` in the service, once the hosts are upgraded"
            );
            let finding = Finding::error(message).help(help).at(path, *line);
            Some(finding.located(self.locate(service, &["backup_scripts"])))
        };
        service.backup_scripts.iter().filter_map(finding).collect()
    }
}
