//! Who wrote the committed file. The stage's seed key signs it, and that key and its successors identify the stage.

use std::path::Path;

use anyhow::anyhow;
use hive_access::key_list::{lineage, verifies};
use hive_builder::cache::sha256_hex;
use hive_site::Stage;
use serde::{Deserialize, Serialize};

use super::Document;
use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result};
use crate::rotation;
use crate::site_keys::seed_key;

/// The next step for a file that an administrator did not write.
pub(super) const RESTORE: &str = "restore the file from a commit that an administrator made; after a merge conflict, take either side whole";

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Signature {
    stage: String,
    /// The public seed key.
    signer: String,
    /// Lead from each earlier seed key to the signer.
    successors: Vec<String>,
    value: String,
}

/// What a stage directory makes of a committed file of its own stage.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The holder of the directory's seed key, or of a later one, wrote it.
    Signed,
    /// Release 0.3.0 wrote it, or anybody.
    Unsigned,
    /// Its seed key has been replaced since, so a former administrator could have written it.
    Outdated,
}

impl Document {
    fn message(&self, stage: &str) -> Result<String> {
        let content = serde_json::to_vec(&(&self.public, &self.private))?;
        Ok(format!(
            "# hive-shared-state {stage} {}",
            sha256_hex(&content)
        ))
    }

    /// Signs it, unless the stage has no seed key yet.
    pub(super) fn sign(&mut self, context: &ContextFolder, stage: &Stage) -> Result<()> {
        if let Some(key) = seed_key::private(context)? {
            self.signature = Some(Signature {
                stage: stage.name.to_string(),
                signer: key.verifying_key().to_text(),
                successors: rotation::seed_key_successors(context)?,
                value: key.sign_manifest(&self.message(stage.name.name())?),
            });
        }
        Ok(())
    }

    /// Fails if it was altered, or belongs to another stage. A directory without keys trusts the seed key in the file.
    pub(super) fn origin(
        &self,
        context: &ContextFolder,
        stage: &Stage,
        file: &Path,
    ) -> Result<Origin> {
        let file = file.display();
        let own_key = self.text(seed_key::PUBLIC).map(str::trim);
        let (key, successors, origin) = match &self.signature {
            Some(signature) => {
                let message = self.message(&signature.stage)?;
                if !verifies(&signature.signer, &message, &signature.value) {
                    let error = anyhow!("{file} was changed after it was signed");
                    return Err(CommandError::from(error).hint(RESTORE));
                } else if signature.stage != stage.name.name() {
                    let error = anyhow!("{file} belongs to stage {:?}", signature.stage);
                    return Err(CommandError::from(error)
                        .hint("each stage has its own keys; delete the file, or restore it"));
                }
                let successors = signature.successors.clone();
                (Some(&*signature.signer), successors, Origin::Signed)
            }
            None => {
                let words = self.text(rotation::SEED_KEY_SUCCESSORS).unwrap_or_default();
                let successors = words.split_whitespace().map(str::to_owned).collect();
                (own_key, successors, Origin::Unsigned)
            }
        };
        let trusted = seed_key::trusted(context);
        let Some((key, trusted)) = key.zip(trusted.as_deref().or(own_key)) else {
            return Ok(origin);
        };
        if lineage(trusted, &successors).contains(&key) {
            return Ok(origin);
        } else if lineage(key, &rotation::seed_key_successors(context)?).contains(&trusted) {
            return Ok(Origin::Outdated);
        }
        let directory = context.path("");
        let error = anyhow!(
            "{file} was not written with the keys of the stage in {}",
            directory.display()
        );
        Err(CommandError::from(error).hint(RESTORE).hint(format!(
            "if an administrator has created the stage again or replaced a lost seed key, move {} away",
            directory.display()
        )))
    }
}
