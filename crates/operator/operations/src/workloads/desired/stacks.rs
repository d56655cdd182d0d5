//! Reads the networks, secrets and configs of the site's stacks.

use hive_compose::project;
use hive_deploy::desired::Content;
use hive_deploy::from_site::StackObjects;
use hive_site::Evaluation;
use hive_site::stacks::Stack;

use super::Purpose;
use crate::error::Result;
use crate::site::phase_context::Context;
use crate::site::vault::Vault;
use crate::site::{clear_text, secrets};

pub(super) fn objects(
    context: &Context<'_>,
    stacks: &[Stack],
    evaluation: &Evaluation,
    purpose: Purpose,
) -> Result<Vec<StackObjects>> {
    let (files, mut all) = (evaluation.surroundings().as_ref(), Vec::new());
    for stack in stacks {
        let mut objects = project::objects(stack, files, &[])?;
        let mut materials = objects.secrets.values().chain(objects.configs.values());
        // The stage's key is needed only for names that follow a content.
        if matches!(purpose, Purpose::Look | Purpose::Make)
            && materials.any(|material| material.content != Content::External)
        {
            let vault = Vault::open(
                &context.private,
                secrets::directory(context),
                purpose == Purpose::Make,
            )?;
            objects = project::objects(stack, files, &vault.name_key())?;
        }
        all.push(objects);
    }
    Ok(all)
}

/// A warning for each file with a password that Git has in clear text.
pub(super) fn exposures(
    context: &Context<'_>,
    evaluation: &Evaluation,
    purpose: Purpose,
) -> Result<Vec<String>> {
    if !matches!(purpose, Purpose::Look | Purpose::Make) {
        return Ok(Vec::new());
    }
    let (root, site) = (&context.folder.root, evaluation.surroundings().as_ref());
    let stacks = context.folder.site.declarations(evaluation)?.stacks;
    let found = (stacks.iter())
        .flat_map(|stack| clear_text::exposures(root, context.stage.name, stack, site));
    Ok(found
        .map(|it| format!("warning: {}; {}", it.message, it.help))
        .collect())
}
