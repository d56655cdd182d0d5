//! The command line and the terminal: options, variables, prompts and progress.

pub mod args;
pub mod confirmation;
pub mod moment;
pub mod names;
pub mod phase_options;
pub mod progress;
pub mod variables;
