//! Shared by the CLI and its libraries: a stage's private directory, errors with hints and exit
//! codes, and terminal output.

pub mod calendar;
pub mod context_folder;
pub mod error;
pub mod output;
pub mod terminal;
