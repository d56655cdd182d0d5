//! Notices Docker's request to stop.

use std::sync::atomic::{AtomicBool, Ordering};

static IS_STOPPING: AtomicBool = AtomicBool::new(false);

extern "C" fn handle(_: libc::c_int) {
    IS_STOPPING.store(true, Ordering::Relaxed);
}

/// From now on, SIGTERM no longer ends the process.
#[allow(unsafe_code, reason = "the standard library has no signal handlers")]
pub(crate) fn catch() {
    let handler: extern "C" fn(libc::c_int) = handle;
    // SAFETY: the handler only stores to an atomic variable.
    unsafe { libc::signal(libc::SIGTERM, handler as libc::sighandler_t) };
}

pub(crate) fn is_stopping() -> bool {
    IS_STOPPING.load(Ordering::Relaxed)
}
