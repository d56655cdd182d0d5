//! Values that the operator supplies for the `external` secrets of services and stacks.

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use hive_deploy::desired::{Content, Desired, DesiredMaterial};
use hive_site::StageName;
use serde::Serialize;

use crate::error::{CommandError, Result, Usage};
use crate::site::encrypted;
use crate::site::phase_context::Context;
use crate::site::vault::{SUPPLIED, Vault, stored_names};

/// The swarm's limit, in bytes.
const MAX_SIZE: u64 = 500 * 1024 - 1;
/// The swarm's limit, in characters.
const MAX_NAME: usize = 64;

/// Where a stored value came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// `hive secret set`.
    Supplied,
    /// `generate` in the inventory.
    Generated,
    /// An encrypted file of the site.
    File,
}

/// A secret in the store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// Its name.
    pub name: String,
    /// Where its value came from.
    pub source: Source,
}

/// The store of the context's stage.
pub fn directory(context: &Context<'_>) -> PathBuf {
    directory_of(&context.folder.root, context.stage.name)
}

pub(super) fn directory_of(site: &Path, stage: StageName) -> PathBuf {
    site.join("secrets").join(stage.name())
}

/// Refuses a name that the swarm would refuse. Such a name may be a value typed in its place, so it is not quoted.
pub fn check_name(name: &str) -> Result<()> {
    let inner = ['-', '_', '.'];
    let is_valid = (1..=MAX_NAME).contains(&name.len())
        && name.trim_matches(inner) == name
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || inner.contains(&c));
    match is_valid {
        true => Ok(()),
        false => Err(Usage(format!(
            "invalid secret name; use up to {MAX_NAME} letters and digits, with `-`, `_` or `.` between them"
        ))
        .into()),
    }
}

/// Stores all of `input` under `name`, replacing an earlier value.
pub fn set(context: &Context<'_>, name: &str, input: impl Read) -> Result<()> {
    check_name(name)?;
    let mut value = Vec::new();
    input
        .take(MAX_SIZE + 1)
        .read_to_end(&mut value)
        .context("reading standard input")?;
    if !(1..=MAX_SIZE).contains(&(value.len() as u64)) {
        let size = if value.is_empty() {
            "empty"
        } else {
            "too large"
        };
        let error = anyhow!("the value of secret {name} is {size}; nothing was stored");
        return Err(
            CommandError::from(error).hint(format!("pass 1 to {MAX_SIZE} bytes on standard input"))
        );
    }
    Vault::open(&context.private, directory(context), true)?.store(SUPPLIED, name, &value)
}

/// The stored secrets. This needs no key.
pub fn list(context: &Context<'_>) -> Result<Vec<Entry>> {
    let store = directory(context);
    let mut entries = Vec::new();
    for (directory, source) in [
        (store.join(SUPPLIED), Source::Supplied),
        (store, Source::Generated),
    ] {
        entries.extend(
            stored_names(&directory)?
                .into_iter()
                .map(|name| Entry { name, source }),
        );
    }
    let (root, source) = (&context.folder.root, Source::File);
    let files = encrypted::listed(root)?.into_iter();
    let files = files.filter(|path| {
        root.join(encrypted::location(context.stage.name, path))
            .exists()
    });
    entries.extend(files.map(|name| Entry { name, source }));
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(entries)
}

/// Deletes a supplied value, if `confirm` succeeds.
pub fn remove(
    context: &Context<'_>,
    name: &str,
    confirm: impl FnOnce() -> Result<()>,
) -> Result<()> {
    check_name(name)?;
    let path = directory(context).join(SUPPLIED).join(name);
    if !path.exists() {
        let error = Usage(format!(
            "stage {} has no supplied secret `{name}`",
            context.stage.name
        ));
        return Err(CommandError::from(error).hint("`hive secret list` shows the stored secrets; generated ones cannot be removed this way"));
    }
    confirm()?;
    Ok(fs::remove_file(&path).with_context(|| format!("removing {}", path.display()))?)
}

/// Gives each external secret the value that is stored under its name, if there is one. Its name in the swarm then
/// starts with `prefix` and follows the value, so that a new value updates the services.
pub fn supply(context: &Context<'_>, desired: &mut Desired, prefix: &str) -> Result<()> {
    let external = desired
        .secrets
        .iter()
        .filter(|secret| secret.content == Content::External);
    let external: Vec<_> = external
        .map(|secret| (secret.name.clone(), secret.source.clone()))
        .collect();
    if external.is_empty() {
        return Ok(());
    }
    let stored = stored_names(&directory(context).join(SUPPLIED))?;
    for (name, source) in external.iter().filter(|(name, _)| stored.contains(name)) {
        let vault = Vault::open(&context.private, directory(context), false)?;
        if let Some(value) = vault.read(SUPPLIED, name)? {
            let secret =
                DesiredMaterial::hashed(&format!("{prefix}{source}"), value, &vault.name_key());
            desired.replace_external_secret(name, secret);
        }
    }
    Ok(())
}

/// The value that was supplied under `name`.
pub(crate) fn value(context: &Context<'_>, name: &str) -> Result<Vec<u8>> {
    check_name(name)?;
    let value = Vault::open(&context.private, directory(context), false)?.read(SUPPLIED, name)?;
    value.ok_or_else(|| {
        CommandError::from(anyhow!(
            "stage {} has no supplied secret `{name}`",
            context.stage.name
        ))
        .hint(format!("store it with `hive secret set {name} < FILE`"))
    })
}

/// Gives a test copy the value `test-NAME` for each secret supplied to the site in `original`, unless it has one.
pub fn supply_placeholders(copy: &Context<'_>, original: &Path) -> Result<()> {
    let vault = Vault::open(&copy.private, directory(copy), false)?;
    for name in stored_names(&directory_of(original, copy.stage.name).join(SUPPLIED))? {
        if vault.read(SUPPLIED, &name)?.is_none() {
            vault.store(SUPPLIED, &name, format!("test-{name}").as_bytes())?;
        }
    }
    Ok(())
}
