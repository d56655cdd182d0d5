//! Reads text that an operator wrote. Editors on Windows may start it with a byte order mark.

use std::path::Path;
use std::{fs, io};

/// The text without a byte order mark.
pub fn without_bom(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// Reads a UTF-8 file, without its byte order mark.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(without_bom(&fs::read_to_string(path)?).to_owned())
}
