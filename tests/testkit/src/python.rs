//! Python virtual environments, cached across runs and checkouts.

use std::env;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

/// Returns the directory of a virtual environment with these pip requirements, creating it on first use.
///
/// # Errors
/// The environment cannot be created; the message is the last line of the installer's output.
pub fn venv(requirements: &[&str]) -> Result<PathBuf, String> {
    let cache = env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .or_else(|| Some(env::home_dir()?.join(".cache")))
        .ok_or("neither XDG_CACHE_HOME nor HOME is set")?
        .join("hive-tests");
    fs::create_dir_all(&cache).unwrap();
    let list = requirements.join("\n");
    let directory = cache.join(format!("venv-{:08x}", crc32fast::hash(list.as_bytes())));
    let lock = File::create(directory.with_extension("lock")).unwrap();
    lock.lock().unwrap();
    let stamp = directory.join("installed");
    if fs::read_to_string(&stamp).ok().as_ref() != Some(&list) {
        run(Command::new("python3")
            .args(["-m", "venv", "--clear"])
            .arg(&directory))?;
        run(Command::new(directory.join("bin/python"))
            .args(["-m", "pip", "install", "--quiet", "--no-compile"])
            .arg("--disable-pip-version-check")
            .args(requirements))?;
        fs::write(stamp, list).unwrap();
    }
    Ok(directory)
}

pub(crate) fn run(command: &mut Command) -> Result<(), String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command
        .output()
        .map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    let last = text.lines().rfind(|line| !line.trim().is_empty());
    Err(format!("{program}: {}", last.unwrap_or("failed")))
}
