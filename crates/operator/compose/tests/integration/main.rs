//! The crate's integration tests, in one binary to save link time.

mod files;
mod inputs;
mod oracle;
mod read_back;
mod surroundings;
