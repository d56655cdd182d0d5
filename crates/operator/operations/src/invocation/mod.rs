//! The command line and the terminal: options, variables and progress.

pub mod args;
pub mod dry_run;
pub mod moment;
pub mod phase;
pub mod progress;
pub mod variables;
