//! What secrets and configs hold.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context as _, anyhow};
use hive_deploy::from_site::Contents;
use hive_site::service::Reading;
use hive_site::service::model::Material;

use super::Purpose;
use super::generated::Unstored;
use crate::error::{CommandError, Result};
use crate::site::phase_context::Context;
use crate::site::vault::Vault;

/// Even encrypted by ansible-vault, which quadruples the size, no valid content is larger.
const MAX_FILE_BYTES: u64 = 8 << 20;

/// Reads or makes them all.
///
/// # Errors
/// One that can't be had; the error names its definition.
pub fn of(
    context: &Context<'_>,
    reading: &Reading,
    purpose: Purpose,
    unstored: &mut Unstored,
) -> Result<Contents> {
    let services = &reading.services;
    let (secrets, configs) = (&services.secrets, &services.configs);
    if secrets.is_empty() && configs.is_empty() {
        return Ok(Contents::default());
    }
    if matches!(purpose, Purpose::WithoutContents | Purpose::Numbers) {
        let empty = |materials: &BTreeMap<String, Material>| {
            let names = materials.keys();
            names.map(|name| (name.clone(), Vec::new())).collect()
        };
        return Ok(Contents {
            key: Vec::new(),
            secrets: empty(secrets),
            configs: empty(configs),
        });
    }
    let vault = Vault::open(
        &context.private,
        crate::site::secrets::directory(context),
        purpose == Purpose::Make,
    )?;
    let mut all = |kind: &'static str, materials: &BTreeMap<String, Material>| {
        let mut contents = BTreeMap::new();
        for (name, material) in materials {
            let what = match reading.materials.get(&format!("{kind} {name}")) {
                Some((file, line)) => format!("{kind} `{name}` ({file}:{line})"),
                None => format!("{kind} `{name}`"),
            };
            let bytes = match material {
                Material::External(_) => continue,
                Material::Content(text) => text.clone().into_bytes(),
                Material::File(path) => decrypt(context, &what, read_file(context, &what, path)?)?,
                Material::Environment(variable) => from_environment(&what, variable)?,
                Material::Generated { length } => {
                    let value = unstored.value(&vault, kind, name, *length);
                    value.map_err(|error| error.about(&what))?
                }
            };
            check_size(kind, &what, &bytes)?;
            contents.insert(name.clone(), bytes);
        }
        Ok::<_, CommandError>(contents)
    };
    Ok(Contents {
        key: vault.name_key(),
        secrets: all("secret", secrets)?,
        configs: all("config", configs)?,
    })
}

/// Fails if the swarm would refuse this content of a secret or config.
pub fn check_size(kind: &str, what: &str, bytes: &[u8]) -> Result<()> {
    let (size, largest) = (
        bytes.len(),
        if kind == "secret" { 500 } else { 1000 } * 1024 - 1,
    );
    match (1..=largest).contains(&size) {
        true => Ok(()),
        false => Err(anyhow!("{what} has {size} bytes; the swarm accepts 1 to {largest}").into()),
    }
}

/// Reads the `file` of a secret or config.
pub fn read_file(context: &Context<'_>, what: &str, path: &str) -> Result<Vec<u8>> {
    let site = crate::site::outside::of(&context.variables)?.surroundings;
    if site.is_encrypted(path) {
        return Ok((site.read_file(path))
            .with_context(|| format!("reading the file of {what}: {path}"))?);
    }
    let path = context.folder.root.join(path);
    let read = match path
        .metadata()
        .is_ok_and(|file| file.len() > MAX_FILE_BYTES)
    {
        true => Err(std::io::Error::other("it is larger than the swarm accepts")),
        false => fs::read(&path),
    };
    Ok(read.with_context(|| format!("reading the file of {what}: {}", path.display()))?)
}

/// Decrypts the content of such a file, if ansible-vault encrypted it.
pub fn decrypt(context: &Context<'_>, what: &str, bytes: Vec<u8>) -> Result<Vec<u8>> {
    let surroundings = crate::site::outside::of(&context.variables)?.surroundings;
    hive_site::ansible_vault::content(&format!("the file of {what}"), bytes, surroundings.as_ref())
        .map_err(|error| {
            CommandError::from(anyhow!("{}", error.message()))
                .hint(error.next_step().unwrap_or_default())
        })
}

fn from_environment(what: &str, variable: &str) -> Result<Vec<u8>> {
    let value = std::env::var_os(variable).ok_or_else(|| {
        let unset = anyhow!("{what} comes from the environment, where {variable} is not set");
        CommandError::from(unset).hint(format!(
            "set it for this command: `{variable}=... hive ...`"
        ))
    });
    Ok(value?.into_encoded_bytes())
}
