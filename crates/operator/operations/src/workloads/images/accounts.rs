//! Keeps the user and group IDs of a service's image the same from one deployment to the next.

use hive_builder::cache::Cache;
use hive_builder::lock::accounts::Accounts;
use hive_builder::oci::{self, Image, ImageSpec};

use super::{built_name, from_lock, registry};
use crate::error::Result;
use crate::output;
use crate::site::phase_context::Context;

/// Builds an image for the site registry, and records its IDs in `hive.lock`.
///
/// Only such a build records them. Any other could not see the IDs that a stage already uses.
pub(crate) fn build(context: &Context<'_>, spec: &ImageSpec) -> Result<Image> {
    if context.options.check || context.folder.test_copy()?.is_some() {
        return from_lock(context, spec);
    }
    let site = &context.folder.root;
    let set = oci::set_name(context.stage.name.name(), &spec.name);
    let mut has_changed = false;
    if Accounts::load(site, &set)?.is_none() {
        let what = format!(
            "reading the user IDs of the deployed image of {}",
            spec.name
        );
        if let Some(deployed) = deployed(context, spec).map_err(|error| error.about(&what))? {
            has_changed = deployed.record(site, &set)?;
        }
    }
    let image = from_lock(context, spec)?;
    if image.accounts()?.record(site, &set)? || has_changed {
        output::say(&format!(
            "{}: recorded its user and group IDs in hive.lock; keep it in version control",
            spec.name
        ));
    }
    Ok(image)
}

/// The accounts of the image in the registry, which an earlier release or another checkout pushed.
fn deployed(context: &Context<'_>, spec: &ImageSpec) -> Result<Option<Accounts>> {
    let (registry, name) = (registry::connect(context)?, built_name(&spec.name));
    if registry.digest(&name)?.is_none() {
        return Ok(None);
    }
    let scratch = Cache::open(context.global.cache.as_deref())?.scratch("images")?;
    let architecture = context.stage.image.architecture;
    let pulled = registry.pull_for(architecture, &registry.name(&name)?, scratch.path())?;
    Ok(Some(pulled.image.accounts()?))
}
