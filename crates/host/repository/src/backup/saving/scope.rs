//! Makes backups give way to services.

use std::path::Path;

use hive_system::{Program, scope};

use crate::error::{Context as _, Result};

const BATCH_SLICE: &str = "containers-batch.slice";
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
    if root != "/" || !scope::has_systemd() {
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

/// A script that gives way to services, ends with the calling thread, and has its own mounts. The host's unmounts
/// must reach it: its copies of the mounted volumes would otherwise keep them from moving to another host.
pub fn batch(script: &str) -> Program {
    let wrappers = "setpriv --pdeathsig=KILL nice unshare --mount --propagation=slave";
    scope::script(
        &["--slice", BATCH_SLICE, "--unit", &batch_unit()],
        &Vec::from_iter(wrappers.split(' ')),
        script,
    )
}
