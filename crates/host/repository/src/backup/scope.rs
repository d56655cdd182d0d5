//! Runs shell scripts outside the caller's cgroup. Each program of such a command replaces itself with the next.

use std::path::Path;

use hive_system::Program;

/// Depending on its version, systemd-run expands variables in arguments, so the script is in the environment.
fn scope(options: &[&str], wrappers: &[&str], script: &str) -> Program {
    let program = match Path::new("/run/systemd/system").exists() {
        true => Program::new("systemd-run")
            .args(["--scope", "--quiet", "--collect"])
            .args(options),
        false => Program::new("env"),
    };
    let bash = ["bash", "-c", r#"eval "`printenv HIVE_SCRIPT`""#, "bash"];
    program.env("HIVE_SCRIPT", script).args(wrappers).args(bash)
}

/// A script that survives the caller's unit and process group.
pub fn independent(script: &str) -> Program {
    scope(&[], &["setsid"], script)
}

/// A script that gives way to services, ends with the calling thread, and has its own mounts. The host's unmounts
/// must reach it: its copies of the mounted volumes would otherwise keep them from moving to another host.
pub fn batch(script: &str) -> Program {
    let now = jiff::Timestamp::now().as_millisecond();
    // The guard reports it under the name before `-run-`.
    let unit = format!("--unit=hive-backup-run-{now}");
    let wrappers = "setpriv --pdeathsig=KILL nice unshare --mount --propagation=slave";
    scope(
        &["--slice=containers-batch.slice", &unit],
        &Vec::from_iter(wrappers.split(' ')),
        script,
    )
}
