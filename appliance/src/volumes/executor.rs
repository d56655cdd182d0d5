//! Runs programs and system calls that may block in the kernel.
//!
//! Each has a timeout. One that is still blocked on a device is never started a second time.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hive_system::Program;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::locks::locked;

/// How long a program may take to exit after it was killed.
const KILL_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    /// Only the redacted message is kept, since the command line may hold DRBD's secret.
    #[error("{0}")]
    Program(String),
    #[error("{0} of an earlier attempt is still blocked on a device; check `dmesg`")]
    StillBlocked(String),
    #[error("{operation}: {cause}")]
    Panicked { operation: String, cause: String },
    #[error("{operation} did not end within {} s", .limit.as_secs())]
    Timeout { operation: String, limit: Duration },
}

/// The operations in progress.
#[derive(Debug, Clone, Default)]
pub(super) struct Executor(Arc<Mutex<BTreeSet<String>>>);

/// Removes an operation from the executor when it ends, even after its timeout.
struct InProgress(Executor, String);

impl Drop for InProgress {
    fn drop(&mut self) {
        locked(&self.0.0).remove(&self.1);
    }
}

impl Executor {
    /// Runs a program and returns its standard output.
    pub async fn run(&self, program: Program, limit: Duration) -> Result<String, Error> {
        let operation = format!("`{program}`");
        let program = program.within(limit);
        let run = move || (program.text()).map_err(|e| Error::Program(redact(&e.to_string())));
        self.blocking(operation, limit + KILL_TIMEOUT, run).await
    }

    /// Runs a program that must not be killed. It continues in the background after the timeout.
    pub async fn run_to_end(&self, program: Program, limit: Duration) -> Result<String, Error> {
        let operation = format!("`{program}`");
        let run = move || (program.text()).map_err(|e| Error::Program(redact(&e.to_string())));
        self.blocking(operation, limit, run).await
    }

    /// Calls a blocking function. `operation` identifies it, and is the subject of the error messages.
    pub async fn blocking<T: Send + 'static, E: From<Error> + Send + 'static>(
        &self,
        operation: String,
        limit: Duration,
        function: impl FnOnce() -> Result<T, E> + Send + 'static,
    ) -> Result<T, E> {
        if !locked(&self.0).insert(operation.clone()) {
            return Err(Error::StillBlocked(operation).into());
        }
        let guard = InProgress(self.clone(), operation.clone());
        let task = spawn_blocking(move || {
            let _guard = guard;
            function()
        });
        match timeout(limit, task).await {
            Ok(Ok(result)) => result,
            Ok(Err(cause)) => {
                let cause = cause.to_string();
                Err(Error::Panicked { operation, cause }.into())
            }
            Err(_) => Err(Error::Timeout { operation, limit }.into()),
        }
    }
}

/// `drbdadm` prints the whole `drbdsetup` command that failed, including the shared secret.
fn redact(text: &str) -> String {
    const OPTION: &str = "--shared-secret=";
    let mut parts = text.split(OPTION);
    let mut redacted = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(char::is_whitespace).unwrap_or(part.len());
        redacted.extend([OPTION, "...", &part[end..]]);
    }
    redacted
}

/// An error's message, followed by those of its sources.
pub(super) fn with_causes(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    let messages: Vec<_> = chain.map(ToString::to_string).collect();
    messages.join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn the_shared_secret_is_redacted() {
        let message = redact(
            "`drbdadm adjust web` failed: Command 'drbdsetup new-peer web 1 --shared-secret=s3cret --protocol=C' terminated",
        );
        assert!(
            !message.contains("s3cret") && message.ends_with("--protocol=C' terminated"),
            "{message}"
        );
        assert_eq!(redact("no such device"), "no such device");
    }

    #[tokio::test]
    async fn output_and_standard_error_are_returned() {
        let executor = Executor::default();
        let failing = Program::new("sh").args(["-c", "echo 'no such thing' >&2; exit 1"]);
        let error = executor.run(failing, LONG).await.unwrap_err();
        assert!(error.to_string().ends_with("no such thing"), "{error}");
        let echo = Program::new("echo").arg("hello");
        assert_eq!(executor.run(echo, LONG).await.unwrap(), "hello\n");
    }

    #[tokio::test]
    async fn a_program_that_must_not_be_killed_outlives_its_timeout() {
        let dir = tempfile::tempdir().unwrap();
        let script = "until [ -e go ]; do sleep 0.01; done; touch done";
        let program = Program::new("sh").args(["-c", script]).dir(dir.path());
        let short = Duration::from_millis(20);
        let result = Executor::default().run_to_end(program, short).await;
        assert!(matches!(result, Err(Error::Timeout { .. })));
        std::fs::write(dir.path().join("go"), "").unwrap();
        let done = async {
            while !dir.path().join("done").exists() {
                tokio::time::sleep(short).await;
            }
        };
        timeout(LONG, done).await.unwrap();
    }

    #[tokio::test]
    async fn a_blocked_operation_times_out_and_is_not_started_twice() {
        let executor = Executor::default();
        let (release, released) = mpsc::channel::<()>();
        let short = Duration::from_millis(20);
        let blocked = move || {
            let _ = released.recv();
            Ok(())
        };
        let first = executor.blocking("mounting x".into(), short, blocked).await;
        assert!(matches!(first, Err(Error::Timeout { .. })));
        let attempt = |name: &str| executor.blocking(name.into(), LONG, || Ok::<_, Error>(()));
        let second = attempt("mounting x").await;
        assert!(matches!(second, Err(Error::StillBlocked(_))));
        assert_eq!(attempt("mounting y").await, Ok(()));
        drop(release);
        while attempt("mounting x").await.is_err() {
            tokio::time::sleep(short).await;
        }
    }
}
