//! `hive volumes import` and `export`. The data passes through this machine, so the two sides need no access to
//! each other.

mod archive;
mod compression;
mod endpoint;
mod export;
mod import;
mod members;

use std::process::{Child, Stdio};

use hive_system::Program;

use crate::error::Result;

pub use export::Export;
pub use import::Import;

/// Stands for a volume's name.
const PLACEHOLDER: &str = "{}";
/// The data is encrypted twice on its way. With hardware support, AES takes far less CPU time than ssh's default.
const PREFER_AES: &str = "-oCiphers=^aes128-gcm@openssh.com";

/// Starts a program whose messages are shown. This process keeps no copy of the two descriptors.
fn spawn(program: &Program, input: impl Into<Stdio>, output: impl Into<Stdio>) -> Result<Child> {
    let child = program.command().stdin(input).stdout(output).spawn();
    Ok(child.map_err(|error| program.start_error(error))?)
}

/// Quotes a word for a POSIX shell, if it needs that.
pub(super) fn quote(word: &str) -> String {
    // Only a NUL could make it fail.
    let quoted = shlex::Quoter::new().allow_nul(true).quote(word);
    quoted.unwrap_or_default().into_owned()
}
