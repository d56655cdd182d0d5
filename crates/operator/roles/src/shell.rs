//! Quoting for POSIX shells and Python's `shlex`.

/// `text` as one argument. Hosts store a digest of the script that has it, so the form must stay: with the crate `shlex`,
/// every host with settings would restart Docker.
pub(crate) fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
