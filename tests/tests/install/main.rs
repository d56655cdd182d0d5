//! Install media and the installer, one VM at a time. All tests share one cached root, and only
//! one boots the installed system.

#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

mod fixture;
mod machines;
mod media;
