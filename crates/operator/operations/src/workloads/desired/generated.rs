//! Secrets and configs with `generate`. A new value is stored only once the swarm is known to have no earlier one.

use anyhow::anyhow;
use hive_deploy::actual::Actual;
use hive_deploy::desired::SOURCE_LABEL;
use hive_site::service::model::Material;

use super::Purpose;
use crate::error::{CommandError, Result, Usage};
use crate::site::phase_context::Context;
use crate::site::vault::Vault;
use crate::site::{random, secrets};

struct Value {
    kind: &'static str,
    name: String,
    bytes: Vec<u8>,
}

/// The values that were generated because the store lacks them.
#[derive(Default)]
pub struct Unstored(Vec<Value>);

impl Unstored {
    /// The stored value, or else a new one.
    pub(super) fn value(
        &mut self,
        vault: &Vault,
        kind: &'static str,
        name: &str,
        length: usize,
    ) -> Result<Vec<u8>> {
        if let Some(bytes) = vault.read(kind, name)? {
            return Ok(bytes);
        }
        let (name, bytes) = (name.to_owned(), random::letters(length)?);
        self.0.push(Value {
            kind,
            name,
            bytes: bytes.clone(),
        });
        Ok(bytes)
    }

    /// Fails if one of them would replace a value that the swarm has.
    pub fn refuse_replacement(&self, context: &Context<'_>, actual: &Actual) -> Result<()> {
        let secrets = actual
            .secrets
            .values()
            .map(|it| ("secret", &it.spec.labels));
        let all = secrets.chain(
            actual
                .configs
                .values()
                .map(|it| ("config", &it.spec.labels)),
        );
        let sources = Vec::from_iter(
            all.filter_map(|(kind, labels)| Some((kind, labels.as_ref()?.get(SOURCE_LABEL)?))),
        );
        let mut replacing = self
            .0
            .iter()
            .filter(|it| sources.contains(&(it.kind, &it.name)));
        let Some(Value { kind, name, .. }) = replacing.next() else {
            return Ok(());
        };
        let stage = context.stage.name;
        let error = anyhow!(
            "the swarm has the generated {kind} `{name}`, but its file is missing from secrets/{stage}; nothing was deployed"
        );
        Err(CommandError::from(error)
            .hint(format!("restore secrets/{stage} from version control, from another operator or from the site's backup"))
            .hint(format!("to replace the value, run `hive -s {stage} secret rotate {name}`")))
    }

    /// Writes them to the store.
    pub fn store(&self, context: &Context<'_>) -> Result<()> {
        for Value { kind, name, bytes } in &self.0 {
            let vault = Vault::open(&context.private, secrets::directory(context), true)?;
            if vault.read(kind, name)?.is_some() {
                let error = anyhow!(
                    "another command has just generated {kind} `{name}`; nothing was deployed"
                );
                return Err(CommandError::from(error).hint("run the command again"));
            }
            vault.store(kind, name, bytes)?;
        }
        Ok(())
    }
}

/// Gives the generated secret or config `name` a new value, if `confirm` succeeds.
pub fn rotate(
    context: &Context<'_>,
    name: &str,
    confirm: impl FnOnce() -> Result<()>,
) -> Result<()> {
    secrets::check_name(name)?;
    let services = super::reading(context, Purpose::WithoutContents)?
        .0
        .services;
    let kinds = [("secret", &services.secrets), ("config", &services.configs)];
    let found = Vec::from_iter(
        kinds
            .into_iter()
            .filter_map(|(kind, all)| match all.get(name)? {
                Material::Generated { length } => Some((kind, *length)),
                _ => None,
            }),
    );
    if found.is_empty() {
        let error = Usage(format!(
            "stage {} has no secret `{name}` with `generate`",
            context.stage.name
        ));
        return Err(CommandError::from(error).hint("replace a supplied value with `hive secret set`, and one in a file with `hive secret edit`"));
    }
    confirm()?;
    let vault = Vault::open(&context.private, secrets::directory(context), true)?;
    (found.into_iter())
        .try_for_each(|(kind, length)| vault.store(kind, name, &random::letters(length)?))
}
