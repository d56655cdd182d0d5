//! Runs work outside the caller's cgroup. Each program of such a command replaces itself with the next.

use std::path::Path;

use hive_system::Program;

use crate::error::{Context as _, Result};

const BATCH_SLICE: &str = "containers-batch.slice";
const SYSTEMD: &str = "/run/systemd/system";
/// As in `hive-backup.service`.
const NICENESS: i32 = 10;

/// The guard reports the scope under the name before `-run-`.
fn batch_unit() -> String {
    format!(
        "hive-backup-run-{}.scope",
        jiff::Timestamp::now().as_millisecond()
    )
}

/// Makes this process and its future children give way to services, as the scheduled backup does.
pub fn join_batch(root: &Path) -> Result {
    if root != "/" || !Path::new(SYSTEMD).exists() {
        return Ok(());
    }
    rustix::process::setpriority_process(None, NICENESS).context("lowering the priority")?;
    Program::new("busctl")
        .args([
            "call",
            "org.freedesktop.systemd1",
            "/org/freedesktop/systemd1",
        ])
        .args(["org.freedesktop.systemd1.Manager", "StartTransientUnit"])
        .args(["ssa(sv)a(sa(sv))", &batch_unit(), "fail", "3"])
        .args(["PIDs", "au", "1", &std::process::id().to_string()])
        .args(["Slice", "s", BATCH_SLICE])
        .args(["CollectMode", "s", "inactive-or-failed", "0"])
        .output()
        .map(drop)
        .context(format_args!("warning: cannot join {BATCH_SLICE}"))
}

/// Depending on its version, systemd-run expands variables in arguments, so the script is in the environment.
fn scope(options: &[&str], wrappers: &[&str], script: &str) -> Program {
    let program = match Path::new(SYSTEMD).exists() {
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
    let wrappers = "setpriv --pdeathsig=KILL nice unshare --mount --propagation=slave";
    scope(
        &["--slice", BATCH_SLICE, "--unit", &batch_unit()],
        &Vec::from_iter(wrappers.split(' ')),
        script,
    )
}
