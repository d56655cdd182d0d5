//! Guards the creation of a stage's first key, since a fresh clone looks like a new stage.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use hive_context::output;

use crate::context_folder::{ContextFolder, write};
use crate::error::{CommandError, Result};
use crate::shared_state;

/// How an encrypted secret begins.
const SECRET_HEADER: &[u8] = b"hive secret 1";
/// In the stage directory: exists if its keys were created here, and every seed so far has listed operators.
const UNSHARED: &str = ".unshared";
/// Any of these shows that the directory belongs to the stage.
const KEYS: [&str; 8] = [
    "id_ed25519",
    "id_ed25519.pub",
    "id_rsa",
    "id_rsa.pub",
    "ca/cakey.pem",
    "ca/cacert.pem",
    "seed-key.pk8",
    "seed-key.pub",
];

/// The first step for an operator whose checkout lacks the keys of `stage`.
pub fn advice(stage: impl std::fmt::Display) -> String {
    format!(
        "if the stage exists, copy `.hive/{stage}` and `.hive/persistents.yml` from another operator"
    )
}

/// Whether the directory has none of the keys that hosts trust.
pub fn are_missing(context: &ContextFolder) -> bool {
    !KEYS.iter().any(|name| context.path(name).exists())
}

/// Whether the stage has run without `operators`, so that people may have copies of its keys.
pub(crate) fn may_be_shared(context: &ContextFolder) -> bool {
    !context.path(UNSHARED).exists()
}

/// See [`may_be_shared`].
pub(crate) fn note_use_without_operators(context: &ContextFolder) -> Result<()> {
    match fs::remove_file(context.path(UNSHARED)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

/// Call before generating a key that hosts trust. Refuses if the stage has keys elsewhere, and announces the first.
pub(crate) fn permit(context: &ContextFolder) -> Result<()> {
    if !are_missing(context) {
        return Ok(());
    }
    crate::git::require_ignored(&context.path(""))?;
    require_new_stage(context)?;
    write(&context.path(UNSHARED), 0o600, b"")
}

fn require_new_stage(context: &ContextFolder) -> Result<()> {
    let Some(secrets) = context.secrets() else {
        return Ok(());
    };
    let stage = secrets.file_name().unwrap_or_default().display();
    // The copy that `hive test` runs has the committed files, and a key for secrets of its own.
    let is_clone = !context.path("secrets.key").exists();
    let shared = secrets
        .ancestors()
        .nth(2)
        .map(|root| shared_state::path(root, &stage));
    if let Some(shared) = shared.filter(|file| is_clone && file.exists()) {
        let error = anyhow!(
            "stage {stage} has its keys in {}; no keys were created",
            shared.display()
        );
        return Err(CommandError::from(error)
            .hint("restore the stage's `operators`, with which hive decrypts them")
            .hint("to start a new stage with new keys, delete that file"));
    }
    if is_clone && let Some(secret) = find_secret(secrets) {
        let error = anyhow!(
            "stage {stage} has keys elsewhere: {} is encrypted with a key that is not in {}; no keys were created",
            secret.display(),
            context.path("").display()
        );
        return Err(CommandError::from(error).hint(advice(&stage)).hint(format!(
            "to start a new stage with new secrets, delete the encrypted files in secrets/{stage}"
        )));
    }
    output::say(&format!(
        "creating the keys of stage {stage}; {} instead",
        advice(&stage)
    ));
    Ok(())
}

fn find_secret(directory: &Path) -> Option<PathBuf> {
    let is_secret = |path: &Path| {
        let mut header = [0; SECRET_HEADER.len()];
        let read = File::open(path).and_then(|mut file| file.read_exact(&mut header));
        read.is_ok() && header == SECRET_HEADER
    };
    fs::read_dir(directory).ok()?.flatten().find_map(|entry| {
        let path = entry.path();
        match entry.file_type().ok()?.is_dir() {
            true => find_secret(&path),
            false => (path.is_file() && is_secret(&path)).then_some(path),
        }
    })
}
