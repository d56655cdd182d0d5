//! Reads vault passwords from files and scripts.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs, io};

/// The labels and paths of all password sources. As in Ansible, the environment overrides `configured`.
pub(crate) fn sources(configured: Option<&str>) -> Vec<(String, String)> {
    let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
    let file = variable("ANSIBLE_VAULT_PASSWORD_FILE");
    let file = file.as_deref().or(configured).map(|path| ("default", path));
    let identities = variable("ANSIBLE_VAULT_IDENTITY_LIST");
    let identities = identities
        .iter()
        .flat_map(|list| list.split(','))
        .map(str::trim);
    let identities =
        identities.map(|identity| identity.split_once('@').unwrap_or(("default", identity)));
    identities
        .chain(file)
        .map(|(label, path)| (label.to_owned(), path.to_owned()))
        .collect()
}

/// The content of a file or, if it is executable, its output.
pub(crate) fn read(label: &str, path: &Path) -> io::Result<Vec<u8>> {
    if path.metadata()?.permissions().mode() & 0o111 == 0 {
        return Ok(fs::read(path)?.trim_ascii().to_vec());
    }
    let mut script = Command::new(path);
    if path
        .file_stem()
        .is_some_and(|stem| stem.as_encoded_bytes().ends_with(b"-client"))
    {
        script.args(["--vault-id", label]);
    }
    let mut output = script.stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err(io::Error::other(format!(
            "the script failed ({})",
            output.status
        )));
    }
    while output
        .stdout
        .pop_if(|byte| b"\r\n".contains(byte))
        .is_some()
    {}
    Ok(output.stdout)
}
