//! Keeps the static binary from loading the NSS modules of the machine, which need that machine's C library.

use std::ffi::{c_char, c_int};

/// Restricts lookups to the sources that are built into glibc. Call it before any lookup and any thread.
#[allow(unsafe_code, reason = "no crate wraps this function of <nss.h>")]
pub fn use_built_in_sources() {
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
    }
    for (database, sources) in [
        (c"hosts", c"files dns"),
        (c"passwd", c"files"),
        (c"group", c"files"),
        (c"services", c"files"),
    ] {
        // SAFETY: both strings are static and end with NUL.
        unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
    }
}
