//! `HIVE_DEBUG_TESTS=1` prints each command and pauses a failing test, so that its VMs can be inspected.

use std::sync::Once;

use rustix::process::{Signal, getpid, kill_process};

fn is_enabled() -> bool {
    std::env::var_os("HIVE_DEBUG_TESTS").is_some()
}

/// Prints the arguments of a CLI invocation.
pub(crate) fn trace(args: &[&str]) {
    if is_enabled() {
        println!("+ hive {:.160}", args.join(" "));
    }
}

/// Stops the process after a panic, before unwinding removes the site and its VMs.
pub(crate) fn pause_on_panic() {
    static INSTALL: Once = Once::new();
    if !is_enabled() {
        return;
    }
    INSTALL.call_once(|| {
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            report(panic);
            eprintln!("PAUSED: clean up with `kill -CONT {}`", std::process::id());
            let _ = kill_process(getpid(), Signal::STOP);
            // Another thread may receive the signal, a moment later.
            std::thread::sleep(std::time::Duration::from_millis(200));
        }));
    });
}
