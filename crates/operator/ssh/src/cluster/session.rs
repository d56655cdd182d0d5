//! Runs the work of a command that talks to the swarm, and ends it in good order: after Ctrl-C or
//! SIGTERM, too, connections are closed and sockets removed.

use std::future::Future;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::error::{Interrupted, Result};
use crate::output;

/// Runs the work until it is done or a signal ends it.
pub fn run(work: impl Future<Output = Result<ExitCode>>) -> Result<ExitCode> {
    run_with(work, || Some("interrupted".into()))
}

/// The same; when a signal ends the work, says what `words` knows then.
pub fn run_with(
    work: impl Future<Output = Result<ExitCode>>,
    words: impl FnOnce() -> Option<String>,
) -> Result<ExitCode> {
    match until_signal(work)? {
        Ended::Done(code) => Ok(code),
        Ended::Signal(signal) => {
            if let Some(words) = words() {
                output::say(&words);
            }
            // As a shell counts.
            Ok(ExitCode::from(128 + signal))
        }
    }
}

/// The same for a part of a command, whose caller has to know that a signal ended it.
///
/// # Errors
/// Those of the work, and [`Interrupted`] with what `words` knows then.
pub fn run_part<T>(
    work: impl Future<Output = Result<T>>,
    words: impl FnOnce() -> String,
) -> Result<T> {
    match until_signal(work)? {
        Ended::Done(done) => Ok(done),
        Ended::Signal(signal) => {
            let words = words();
            Err(Interrupted { signal, words }.into())
        }
    }
}

/// Whether a session handles signals, or has been ended by one.
static HANDLES_SIGNALS: AtomicBool = AtomicBool::new(false);

/// Makes signals end the process between sessions, after printing `message`. Without this they are ignored there,
/// because the first session replaces their default action for good.
pub fn exit_on_signal_between_parts(message: &'static str) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut signals = runtime.block_on(async { Signals::install() })?;
    std::thread::spawn(move || {
        loop {
            let number = runtime.block_on(signals.next());
            if !HANDLES_SIGNALS.load(Ordering::SeqCst) {
                output::say(message);
                std::process::exit(128 + i32::from(number));
            }
        }
    });
    Ok(())
}

/// SIGINT, SIGTERM and SIGHUP.
struct Signals([Signal; 3]);

impl Signals {
    fn install() -> std::io::Result<Self> {
        Ok(Self([
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
            signal(SignalKind::hangup())?,
        ]))
    }

    /// Waits for one, and returns its number.
    async fn next(&mut self) -> u8 {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => 2,
            _ = terminate.recv() => 15,
            _ = hangup.recv() => 1,
        }
    }
}

/// How work ended.
enum Ended<T> {
    Done(T),
    Signal(u8),
}

fn until_signal<T>(work: impl Future<Output = Result<T>>) -> Result<Ended<T>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("preparing to connect to the hosts")?;
    let outcome = runtime.block_on(async {
        let mut signals = Signals::install()?;
        HANDLES_SIGNALS.store(true, Ordering::SeqCst);
        // Whichever comes first; the work, and all that it holds, is dropped with this block.
        tokio::select! {
            done = work => done.map(Ended::Done),
            number = signals.next() => Ok(Ended::Signal(number)),
        }
    });
    if !matches!(outcome, Ok(Ended::Signal(_))) {
        HANDLES_SIGNALS.store(false, Ordering::SeqCst);
    }
    // A thread that still waits for the person's next key stops nobody.
    runtime.shutdown_background();
    outcome
}
