//! Database servers that Debian lacks, from conda-forge. They are outside the directories that hosts in namespaces replace.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::python::run;

const DIRECTORY: &str = "/opt/hive-test-databases";

/// The directory of MySQL 9, which is installed on first use.
///
/// # Errors
/// It cannot be installed.
pub fn mysql() -> Result<PathBuf, String> {
    install("mysql-9", &["mysql-server=9", "mysql-client=9"])
}

/// The same for PostgreSQL 18.
///
/// # Errors
/// It cannot be installed.
pub fn postgresql() -> Result<PathBuf, String> {
    install("postgresql-18", &["postgresql=18"])
}

fn install(name: &str, packages: &[&str]) -> Result<PathBuf, String> {
    fs::create_dir_all(DIRECTORY).unwrap();
    let directory = Path::new(DIRECTORY).join(name);
    let lock = File::create(directory.with_extension("lock")).unwrap();
    lock.lock().unwrap();
    let stamp = directory.join("installed");
    if !stamp.exists() {
        run(Command::new("micromamba")
            .args([
                "create",
                "--yes",
                "--quiet",
                "--channel",
                "conda-forge",
                "--prefix",
            ])
            .arg(&directory)
            .args(packages))?;
        fs::write(stamp, "").unwrap();
    }
    Ok(directory)
}
