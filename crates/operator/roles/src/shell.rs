//! Quoting for POSIX shells and Python's `shlex`.

/// `text` as one argument.
pub(crate) fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
