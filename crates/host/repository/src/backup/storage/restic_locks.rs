//! Runs restic commands on a repository that other machines lock too.
//!
//! restic's `--retry-lock` is not enough: it would keep waiting for a lock that becomes stale meanwhile.

use std::thread;
use std::time::{Duration, Instant};

use hive_system::{Failure, Program};

use crate::error::log;

const TIMEOUT: Duration = Duration::from_secs(2 * 3600);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// restic's exit status since 0.17. Earlier versions have only the message.
const LOCKED: i32 = 11;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "the off-site repository stayed locked for {hours} hours; the next backup run tries again: {0}",
        hours = TIMEOUT.as_secs() / 3600
    )]
    Locked(Failure),
    #[error(transparent)]
    Failed(Failure),
}

/// Removes stale locks, such as those of a killed process.
pub fn remove_stale(restic: &Program) -> Result<(), Failure> {
    restic.clone().arg("unlock").output().map(drop)
}

/// Runs `command` once no conflicting lock remains. `restic` is the same program without a subcommand.
pub fn run(restic: &Program, command: &Program) -> Result<(), Error> {
    repeat(restic, || command.output().map(drop))
}

/// The same without a time limit, and with all of standard error in a failure.
pub fn run_to_end(restic: &Program, command: &Program) -> Result<(), Error> {
    repeat(restic, || {
        let output = command
            .command()
            .output()
            .map_err(|e| command.start_error(e))?;
        output
            .status
            .success()
            .then_some(())
            .ok_or_else(|| Failure::Failed {
                command: command.to_string(),
                status: output.status,
                stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
            })
    })
}

fn repeat(restic: &Program, attempt: impl Fn() -> Result<(), Failure>) -> Result<(), Error> {
    let (start, mut pause) = (Instant::now(), Duration::ZERO);
    loop {
        match attempt() {
            Ok(()) => return Ok(()),
            Err(failure) if !is_locked(&failure) => return Err(Error::Failed(failure)),
            Err(failure) if start.elapsed() > TIMEOUT => return Err(Error::Locked(failure)),
            Err(_) if pause.is_zero() => log("waiting for a lock on the off-site repository"),
            Err(_) => {}
        }
        pause = (pause * 2).clamp(Duration::from_secs(1), MAX_PAUSE);
        // Stages that start at the same time must not keep colliding.
        let jitter = jiff::Timestamp::now().subsec_microsecond() % 1000;
        thread::sleep(pause.mul_f64(1.0 + f64::from(jitter) / 2000.0));
        // The lock's owner may still release it.
        remove_stale(restic).unwrap_or_else(log);
    }
}

fn is_locked(failure: &Failure) -> bool {
    matches!(failure, Failure::Failed { status, stderr, .. }
        if status.code() == Some(LOCKED) || stderr.contains("repository is already locked"))
}
