//! Adds the Compose files of the site's stacks to the desired state.

use hive_compose::project;
use hive_deploy::desired::{Content, Desired};
use hive_site::Evaluation;
use hive_site::stacks::Stack;

use super::Purpose;
use crate::error::Result;
use crate::site::phase_context::Context;
use crate::site::vault::Vault;
use crate::site::{clear_text, secrets};

pub(super) fn add(
    context: &Context<'_>,
    desired: &mut Desired,
    stacks: &[Stack],
    evaluation: &Evaluation,
    purpose: Purpose,
) -> Result<()> {
    let files = evaluation.surroundings().as_ref();
    for stack in stacks {
        let mut base = project::desired(stack, files, &[])?;
        let mut materials = base.secrets.iter().chain(&base.configs);
        // The stage's key is needed only for names that follow a content.
        if matches!(purpose, Purpose::Look | Purpose::Make)
            && materials.any(|material| material.content != Content::External)
        {
            let vault = Vault::open(
                &context.private,
                secrets::directory(context),
                purpose == Purpose::Make,
            )?;
            base = project::desired(stack, files, &vault.name_key())?;
        }
        project::overlay(desired, stack, base);
    }
    Ok(())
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
