//! The part of `build-images` that needs no Docker engine.

use std::collections::BTreeSet;

use hive_registry::Name;
use hive_site::service::model::Services;

use super::{accounts, built_name, complete_spec, imported, mirrored, registry};
use crate::error::Result;
use crate::output;
use crate::site::pending::Pending;
use crate::site::phase_context::Context;

/// Pushes the images of an imported bundle and those that consist only of locked packages.
/// Returns the services that need no further build.
pub fn publish(context: &Context<'_>, services: &Services) -> Result<BTreeSet<String>> {
    let (imported, address) = (imported(context)?, registry::address(context)?);
    let limit = &context.options.limit;
    let all = services.services.iter();
    let selected: Vec<_> = all
        .filter(|(name, _)| limit.is_empty() || limit.contains(name))
        .collect();
    let (mut done, mut specs, mut images) = (BTreeSet::new(), Vec::new(), Vec::new());
    for (name, service) in &selected {
        let Some(build) = service.build_on(context.stage.name) else {
            continue;
        };
        let reference = format!("{address}/{}", built_name(name));
        if imported.references().any(|imported| *imported == reference) {
            output::say(&format!("{name}: using the image from the imported bundle"));
        } else if let Some(spec) = complete_spec(name, build) {
            specs.push(spec);
        } else {
            continue;
        }
        done.insert((*name).clone());
    }
    for reference in imported.references() {
        let target = mirrored(reference, &address)?;
        if limit.is_empty()
            || selected.iter().any(|(_, service)| {
                [reference.as_str(), &target].contains(&service.image.reference())
            })
        {
            images.push((Name::parse(&target)?.short(), imported.image(reference)?));
        }
    }
    if context.options.check {
        let built = specs.iter().map(|spec| built_name(&spec.name));
        for name in built.chain(images.into_iter().map(|(name, _)| name)) {
            output::say(&format!(
                "{address}/{name}: would be pushed if it has changed"
            ));
        }
    } else if !images.is_empty() || !specs.is_empty() {
        super::garbage::collect_if_due(context);
        let registry = registry::connect(context)?;
        for spec in &specs {
            images.push((built_name(&spec.name), accounts::build(context, spec)?));
        }
        // A new repository can then mount the layers that the others have.
        if images.len() > 1 {
            images.sort_by_cached_key(|(name, _)| !matches!(registry.digest(name), Ok(Some(_))));
        }
        for (name, image) in &images {
            if registry::push(&registry, image, name)? {
                let users = selected.iter().filter(|(_, service)| {
                    let target = mirrored(service.image.reference(), &address);
                    target.is_ok_and(|target| target == format!("{address}/{name}"))
                        || *name == built_name(&service.name)
                });
                let users = users.map(|(service, _)| (*service).clone());
                Pending::update(&context.private, |pending| pending.deploy.extend(users))?;
            }
        }
    }
    Ok(done)
}
