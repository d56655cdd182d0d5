//! Reads vault passwords from files and scripts.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};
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
        .map(|(label, path)| (label.to_owned(), expand_variables(path)))
        .collect()
}

/// Replaces `$NAME` and `${NAME}`. As in Ansible, a variable that is not set stays as written.
fn expand_variables(path: &str) -> String {
    let mut parts = path.split('$');
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let braced = part.strip_prefix('{').and_then(|rest| rest.split_once('}'));
        let (name, rest) = braced.unwrap_or_else(|| part.split_at(end.unwrap_or(part.len())));
        result += &env::var(name).map_or_else(|_| format!("${part}"), |value| value + rest);
    }
    result
}

/// The label, the path as written and the resolved path of a source.
type Source = (String, String, PathBuf);
type Passwords = Result<Vec<Vec<u8>>, String>;

/// The passwords of the sources that work. As in Ansible, the others are warnings unless none works.
/// Each source is read once per process, since a script may prompt.
pub(crate) fn read_all(sources: Vec<Source>) -> Passwords {
    static READ: Mutex<BTreeMap<Vec<Source>, Passwords>> = Mutex::new(BTreeMap::new());
    let mut cache = READ.lock().unwrap_or_else(PoisonError::into_inner);
    let passwords = cache.entry(sources).or_insert_with_key(|sources| {
        let (mut passwords, mut errors) = (Vec::new(), Vec::new());
        for (label, name, path) in sources {
            match read(label, path) {
                Ok(password) => passwords.push(password),
                Err(error) => {
                    errors.push(format!("the password file {name} cannot be read: {error}"))
                }
            }
        }
        if passwords.is_empty() && !errors.is_empty() {
            return Err(errors.join("; "));
        }
        errors
            .iter()
            .for_each(|error| eprintln!("warning: {error}"));
        Ok(passwords)
    });
    passwords.clone()
}

/// The content of a file or, if it is executable, its output.
fn read(label: &str, path: &Path) -> io::Result<Vec<u8>> {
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
    let output = script
        .stdin(Stdio::inherit())
        .stderr(Stdio::inherit())
        .output();
    let output = output.map_err(|error| {
        io::Error::other(format!("it is executable but does not run ({error}); if it holds the password itself, use `chmod -x`"))
    })?;
    if !output.status.success() {
        return Err(io::Error::other(format!(
            "the script failed ({})",
            output.status
        )));
    }
    let mut password = output.stdout.as_slice();
    while let [b'\r' | b'\n', rest @ ..] | [rest @ .., b'\r' | b'\n'] = password {
        password = rest;
    }
    Ok(password.to_vec())
}
