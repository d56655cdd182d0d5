//! Runs scripts outside the caller's cgroup. Each program of such a command replaces itself with the next.

use std::path::Path;

use crate::Program;

/// Whether systemd is this machine's service manager.
pub fn has_systemd() -> bool {
    Path::new("/run/systemd/system").exists()
}

/// A bash script in a scope with these options of systemd-run, below the programs `wrappers`.
pub fn script(options: &[&str], wrappers: &[&str], script: &str) -> Program {
    let program = match has_systemd() {
        true => Program::new("systemd-run")
            .args(["--scope", "--quiet", "--collect"])
            .args(options),
        false => Program::new("env"),
    };
    // Depending on its version, systemd-run expands variables in arguments, so the script is in the environment.
    let bash = ["bash", "-c", r#"eval "`printenv HIVE_SCRIPT`""#, "bash"];
    program.env("HIVE_SCRIPT", script).args(wrappers).args(bash)
}
