//! The resource group.

use anyhow::{Result, bail};
use reqwest::Method;
use serde_json::json;

use super::Azure;
use super::naming::Item;
use crate::cloud::resource::{Kind, Observed, Resource};
use crate::cloud::retry::{ApiError, Class, allow, retry};
use crate::output;

fn get(azure: &Azure<'_>) -> Result<Option<Item>> {
    allow(
        Class::NotFound,
        azure.get(&azure.group_id(&azure.group_name())),
    )
}

/// The group, if hive may delete it.
pub fn find(azure: &Azure<'_>) -> Result<Option<Resource>> {
    let group = get(azure)?
        .filter(|group| azure.owned(group).is_some() && !azure.spec.stage.prepared_resource_group);
    Ok(group.map(|group| group.resource(Kind::Group, &group.name)))
}

pub fn ensure(azure: &Azure<'_>) -> Result<()> {
    let name = azure.group_name();
    match (get(azure)?, azure.spec.stage.prepared_resource_group) {
        (None, false) => azure.put(&azure.group_id(&name), &name, json!({})),
        (None, true) => bail!(
            "resource group {name} does not exist; create it, or remove `prepared_resource_group`"
        ),
        (Some(group), false) if azure.owned(&group).is_none() => bail!(
            "resource group {name} exists, but hive did not create it for this stage; set `prepared_resource_group: true` and `hive_azure_resource_group` to use it"
        ),
        (Some(_), _) => Ok(()),
    }
}

/// Deleting a group deletes its contents, so only an empty one is deleted.
pub fn delete(azure: &Azure<'_>, group: &Resource) -> Result<()> {
    let mut contents: Vec<Item> = Vec::new();
    // Deleted resources stay in this list for a while.
    let listed = retry(&[Class::Exists], || {
        contents = azure.pages(&azure.url(&format!("{}/resources", group.id)))?;
        match contents.iter().find(|item| azure.owned(item).is_some()) {
            Some(item) => Err(ApiError {
                operation: item.id.clone(),
                class: Class::Exists,
                message: "still listed".into(),
            }
            .into()),
            None => Ok(()),
        }
    });
    allow(Class::Exists, listed)?;
    if contents.is_empty() {
        return azure.operate(&Method::DELETE, &group.id, None).map(drop);
    }
    let names: Vec<_> = contents.into_iter().map(|item| item.name).collect();
    output::warn(&format!(
        "{group} is kept, because it contains {}",
        names.join(", ")
    ));
    Ok(())
}

/// hive-builder has all stages in a group with the site's name. The credentials need no access to it.
pub fn observe_legacy(azure: &Azure<'_>, observed: &mut Observed) -> Result<()> {
    let site = &azure.spec.stage.site;
    let url = azure.url(&format!("{}/resources", azure.group_id(site)));
    let items = allow(Class::Denied, azure.pages::<Item>(&url))?.unwrap_or_default();
    for item in items.iter().filter(|item| azure.owned(item).is_none()) {
        let is_host =
            item.id.contains("/virtualMachines/") && azure.spec.stage.host(&item.name).is_some();
        if is_host && azure.group_name() != *site {
            observed.foreign(Kind::Instance, &item.name);
        } else if item.name == azure.spec.legacy_network() {
            observed.legacy_network(&item.name);
        }
    }
    Ok(())
}
