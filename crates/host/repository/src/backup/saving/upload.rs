//! Runs `restic backup` on a thin snapshot of this host.

use std::collections::BTreeMap;
use std::process::{Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};

use super::scope;
use crate::backup::storage::incremental;
use crate::error::{Context as _, Result, fail};

const SCRIPT: &str = concat!(
    include_str!("../shell/prelude.sh"),
    include_str!("../shell/restic.sh"),
    include_str!("mount.sh"),
    include_str!("upload.sh")
);
/// Without it, every directory would change with the device number of the snapshot.
const IGNORE_DEVICE: &str = "device-id-for-hardlinks";
const INTERVAL: Duration = Duration::from_secs(1);
/// One large volume must not delay all other backups for days.
const MAX_HOURS: u64 = 12;
/// Ends the message of an upload whose data must not be pruned.
pub const UNFINISHED: &str = "the next run continues it";

#[derive(Serialize, Deserialize)]
pub struct Upload {
    pub volume: String,
    /// The repository host, which owns the snapshot.
    pub owner: String,
    pub environment: BTreeMap<String, String>,
    /// Files whose metadata is the same as in this snapshot are not read.
    pub parent: Option<String>,
    pub dry_run: bool,
}

/// Part of restic's last message.
#[derive(Serialize, Deserialize)]
pub struct Summary {
    #[serde(default)]
    pub snapshot_id: String,
    pub total_bytes_processed: u64,
    pub data_added_packed: u64,
    /// The agents of earlier releases omit the counts.
    total_files_processed: Option<u64>,
    dirs_new: Option<u64>,
    dirs_changed: Option<u64>,
    dirs_unmodified: Option<u64>,
}

impl Summary {
    /// The number of files and directories.
    pub fn entries(&self) -> Option<u64> {
        let counts = [
            self.total_files_processed,
            self.dirs_new,
            self.dirs_changed,
            self.dirs_unmodified,
        ];
        counts
            .into_iter()
            .try_fold(0_u64, |sum, count| sum.checked_add(count?))
    }
}

/// Calls `watch` every second, and kills restic if it fails. The inner result is restic's.
pub fn run(
    upload: &Upload,
    mount: &[String],
    mut watch: impl FnMut() -> Result,
) -> Result<Result<Summary>> {
    let tags = format!("{},volume={}", incremental::TAG, upload.volume);
    let parent = upload.parent.as_ref();
    let mut restic = scope::batch(SCRIPT)
        .args(mount)
        .args([
            "backup",
            "--quiet",
            "--json",
            "--no-scan",
            "--retry-lock=1h",
        ])
        .args(["--host", &upload.owner, "--tag", &tags])
        .arg(parent.map_or("--force".into(), |id| format!("--parent={id}")))
        .args(upload.dry_run.then_some("--dry-run"))
        .env("HOME", "/root")
        .env("TMPDIR", "/var/tmp");
    if incremental::features().is_some_and(|features| features.contains(IGNORE_DEVICE)) {
        restic = restic.env("RESTIC_FEATURES", IGNORE_DEVICE);
    }
    let mut command = restic.command();
    command.envs(&upload.environment).stdin(Stdio::null());
    let child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let child = child.map_err(|error| restic.start_error(error))?;
    let process = pidfd_open(Pid::from_child(&child), PidfdFlags::empty()).context("restic")?;
    let (sender, ended) = mpsc::channel();
    thread::spawn(move || sender.send(child.wait_with_output()));
    let start = Instant::now();
    let mut wait = || loop {
        if let Ok(output) = ended.recv_timeout(INTERVAL) {
            return Ok(summary(&output?));
        }
        watch()?;
        if start.elapsed().as_secs() > MAX_HOURS * 3600 {
            fail!("the upload was stopped after {MAX_HOURS} hours; {UNFINISHED}");
        }
    };
    let outcome = wait();
    if outcome.is_err() && pidfd_send_signal(process, Signal::KILL).is_ok() {
        // The snapshot cannot be removed while it is mounted.
        drop(ended.recv_timeout(INTERVAL * 60));
    }
    outcome
}

fn summary(output: &Output) -> Result<Summary> {
    #[derive(Deserialize)]
    struct Fatal {
        message: String,
    }
    let (stdout, stderr) = (&output.stdout, String::from_utf8_lossy(&output.stderr));
    if output.status.success() {
        let last = stdout.trim_ascii().rsplit(|byte| *byte == b'\n').next();
        return serde_json::from_slice(last.unwrap_or_default()).context("restic's summary");
    }
    let text = |line: &str| serde_json::from_str(line).map_or(line.into(), |e: Fatal| e.message);
    let mut lines = Vec::from_iter(stderr.lines().rev().take(2).map(text));
    lines.reverse();
    fail!(
        "restic failed ({}): {:.600}",
        output.status,
        lines.join("; ")
    );
}
