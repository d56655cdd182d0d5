//! Benchmarks. They print tables and judge nothing: times belong to the machine that they were taken on.

pub mod backup;
pub mod bake;
pub mod boot;
pub mod bundle;
pub mod cross;
pub mod deploy;
pub mod import;
pub mod join;
mod lock;
pub mod plan;
pub mod proxy;
pub mod publish;
mod release;
mod site;
mod stock;
pub mod upgrade;
pub mod vip;
pub mod volumes;

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;
use std::time::Duration;

use crate::step::{Result, program, read};

/// An empty folder that the users of mmdebstrap's namespace may enter and write to; a home folder
/// is often closed to them.
fn room(name: &str) -> Result<PathBuf> {
    let user = read(&mut program("id", &["-u"]))?;
    let mine = PathBuf::from(format!("/var/tmp/hive-bench-{}", user.trim()));
    let folder = mine.join(name);
    let doing = |e: std::io::Error| format!("making {}: {e}", folder.display());
    if folder.exists() {
        fs::remove_dir_all(&folder).map_err(doing)?;
    }
    fs::create_dir_all(&folder).map_err(doing)?;
    // Programs lie there that root may run: nobody else may put others in their place.
    let owner = fs::metadata(&mine).map_err(doing)?.uid().to_string();
    if owner != user.trim() {
        return Err(format!("{} is somebody else's; remove it", mine.display()));
    }
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o1777)).map_err(doing)?;
    Ok(folder)
}

/// A line of a table: what, and how long.
fn row(what: &str, took: Duration) {
    println!("{what:<58} {:>8.1} s", took.as_secs_f64());
}

/// A line of a table: what, and how large.
fn size(what: &str, bytes: u64) {
    println!("{what:<58} {:>8.1} MiB", bytes as f64 / (1 << 20) as f64);
}
