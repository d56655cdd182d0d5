//! The crate's integration tests, in one binary to save link time.

mod machine;
mod qmp;
mod switch;
