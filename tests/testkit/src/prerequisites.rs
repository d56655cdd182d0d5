//! Checks whether a test can run on this machine.

use std::fmt::Display;
use std::path::PathBuf;
use std::process::Command;

/// Reports that the calling test is skipped. `cargo xtask` lists these reports at the end of a run.
pub fn skip(reason: impl Display) {
    println!("SKIPPED: {reason}");
}

/// Finds a program in `PATH` or `/usr/sbin`.
pub fn which(program: &str) -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?)
        .chain([PathBuf::from("/usr/sbin")])
        .map(|directory| directory.join(program))
        .find(|file| file.exists())
}

/// The reason, if any, why `programs` cannot be run as root in namespaces.
pub fn missing(programs: &[&str]) -> Option<String> {
    if !rustix::process::geteuid().is_root() {
        return Some("not root".into());
    }
    let mut needed = ["ip", "unshare", "nsenter", "setpriv"]
        .iter()
        .chain(programs);
    if let Some(program) = needed.find(|program| which(program).is_none()) {
        return Some(format!("{program} is not installed"));
    }
    let probe = Command::new("unshare")
        .args(["-m", "-n", "-u", "-p", "-f", "--mount-proc", "true"])
        .output();
    match probe {
        Ok(output) if output.status.success() => None,
        Ok(output) => Some(String::from_utf8_lossy(&output.stderr).into_owned()),
        Err(error) => Some(error.to_string()),
    }
}
