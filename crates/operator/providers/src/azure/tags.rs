//! The tags of existing resources, through the one API that all types share.

use anyhow::Result;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use super::Azure;
use super::naming::{DEFINITION, Item};
use crate::cloud::resource::{Kind, Resource};
use crate::cloud::retry::{Class, allow};
use crate::cloud::tagging::{TagMap, TagService};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Properties {
    tags: TagMap,
}

/// The tags of a resource, and those of a gallery's image definition.
fn paths(resource: &Resource) -> Vec<String> {
    let id = resource.id.clone();
    let scopes = match resource.kind {
        Kind::Subnet | Kind::Rule | Kind::Membership => Vec::new(),
        Kind::Gallery => vec![format!("{id}/{DEFINITION}"), id],
        _ => vec![id],
    };
    let path = |scope| format!("{scope}/providers/Microsoft.Resources/tags/default");
    scopes.into_iter().map(path).collect()
}

impl TagService for Azure<'_> {
    /// Returns those of the stage's tags that are set. Azure ignores the case of keys.
    fn read(&self, resource: &Resource) -> Result<Option<TagMap>> {
        let mut present = None;
        for path in paths(resource) {
            if let Some(item) = allow(Class::NotFound, self.get::<Item<Properties>>(&path))? {
                let tags = present.get_or_insert_with(|| self.spec.stage.cloud.tags.clone());
                tags.retain(|key, value| {
                    let mut actual = item.properties().tags.iter();
                    actual.any(|tag| tag.0.to_lowercase() == key.to_lowercase() && *tag.1 == *value)
                });
            }
        }
        Ok(present)
    }

    fn merge(&self, resource: &Resource, tags: &TagMap) -> Result<()> {
        let body = json!({"operation": "Merge", "properties": {"tags": tags}});
        for path in paths(resource) {
            allow(
                Class::NotFound,
                self.operate(&Method::PATCH, &path, Some(&body)),
            )?;
        }
        Ok(())
    }
}
