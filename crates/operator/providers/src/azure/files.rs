//! Azure Files: a storage account per stage, and an NFS share per volume.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use reqwest::{Method, Url};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::Azure;
use super::naming::Item;
use crate::cloud::nfs::{NfsExport, NfsService};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow};
use crate::cloud::tags::fingerprint;

const MIN_SHARE_GIB: u64 = 100;
const MOUNT_OPTIONS: &str = "vers=4,minorversion=1,sec=sys";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Account {
    primary_endpoints: Endpoints,
    network_acls: Acls,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Endpoints {
    file: String,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Acls {
    virtual_network_rules: Vec<SubnetRule>,
    /// The operator's settings, which an update keeps.
    #[serde(flatten)]
    other: Map<String, Value>,
}

#[derive(Clone, Serialize, Deserialize)]
struct SubnetRule {
    id: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Share {
    share_quota: u64,
}

fn missing_rules(azure: &Azure<'_>, acls: &Acls, observed: &Observed) -> Vec<SubnetRule> {
    let id = |name: &str| {
        (observed.id(Kind::Subnet, name))
            .map_or_else(|_| azure.id(Kind::Subnet, name), str::to_owned)
    };
    // Several of the stage's subnets may be parts of one existing subnet.
    let ids = BTreeSet::from_iter(
        azure
            .spec
            .stage
            .subnets
            .iter()
            .map(|subnet| id(&subnet.name)),
    )
    .into_iter();
    ids.filter(|id| {
        !acls
            .virtual_network_rules
            .iter()
            .any(|rule| rule.id.eq_ignore_ascii_case(id))
    })
    .map(|id| SubnetRule { id })
    .collect()
}

/// 3 to 63 lowercase letters, digits and single hyphens. Distinct volumes get distinct shares.
fn share_name(volume: &str) -> String {
    let words = volume
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let name = Vec::from_iter(words).join("-").to_lowercase();
    match name == volume && (3..=63).contains(&name.len()) {
        true => name,
        false => format!(
            "{}-{:.8}",
            format!("{name:.54}").trim_end_matches('-'),
            fingerprint(volume)
        ),
    }
}

fn share_id(account: &str, volume: &str) -> String {
    format!(
        "{account}/fileServices/default/shares/{}",
        share_name(volume)
    )
}

impl NfsService for Azure<'_> {
    fn wanted(&self) -> Vec<Resource> {
        vec![Resource::new(Kind::NfsServer, self.spec.name())]
    }

    fn list(&self, observed: &mut Observed) -> Result<()> {
        for (server, item) in self.owned_items::<Account>(Kind::NfsServer, &[""], observed)? {
            let account = item.properties();
            let url = Url::parse(&account.primary_endpoints.file).ok();
            let is_current = missing_rules(self, &account.network_acls, observed).is_empty();
            observed.resources.push(
                server
                    .ready(is_current)
                    .with(Property::Endpoint, url.as_ref().and_then(Url::host_str)),
            );
        }
        Ok(())
    }

    fn export(&self, endpoint: &str, volume: &str) -> NfsExport {
        NfsExport {
            server: endpoint.to_owned(),
            path: format!("/{}/{}", self.storage_account(), share_name(volume)),
            directory: None,
            options: MOUNT_OPTIONS.into(),
        }
    }

    fn create_share(&self, volume: &str, bytes: Option<u64>) -> Result<()> {
        let account = self.get_owned::<Account>(&self.id(Kind::NfsServer, ""))?;
        let id = share_id(
            &account
                .context("the stage has no NFS server; run `hive build-infra`")?
                .id,
            volume,
        );
        let gib = bytes
            .unwrap_or_default()
            .div_ceil(1 << 30)
            .max(MIN_SHARE_GIB);
        let (method, properties) = match allow(Class::NotFound, self.get::<Item<Share>>(&id))? {
            None => (
                Method::PUT,
                json!({"shareQuota": gib, "enabledProtocols": "NFS", "rootSquash": "NoRootSquash"}),
            ),
            Some(share) if share.properties().share_quota < gib => {
                (Method::PATCH, json!({"shareQuota": gib}))
            }
            Some(_) => return Ok(()),
        };
        self.operate(&method, &id, Some(&json!({"properties": properties})))
            .map(drop)
    }

    fn delete_share(&self, volume: &str) -> Result<()> {
        if let Some(account) = self.get_owned::<Account>(&self.id(Kind::NfsServer, ""))? {
            self.operate(&Method::DELETE, &share_id(&account.id, volume), None)?;
        }
        Ok(())
    }
}

pub fn create(azure: &Azure<'_>, wanted: &Resource, observed: &Observed) -> Result<Resource> {
    let id = azure.id(Kind::NfsServer, "");
    let sku = if azure.spec.stage.not_support_az {
        "Premium_LRS"
    } else {
        "Premium_ZRS"
    };
    let body = json!({
        "kind": "FileStorage",
        "sku": {"name": sku},
        "properties": {
            // The kernel's NFS client connects without TLS.
            "supportsHttpsTrafficOnly": false,
            "networkAcls": {"defaultAction": "Deny", "virtualNetworkRules": missing_rules(azure, &Acls::default(), observed)},
        },
    });
    azure.put(&id, &wanted.name, body)?;
    Ok(wanted.clone().id(&id))
}

/// Admits subnets that were added to the stage.
pub fn allow_subnets(
    azure: &Azure<'_>,
    server: &Resource,
    observed: &Observed,
) -> Result<Resource> {
    let mut acls = azure
        .get::<Item<Account>>(&server.id)?
        .properties()
        .network_acls
        .clone();
    let missing = missing_rules(azure, &acls, observed);
    acls.virtual_network_rules.extend(missing);
    azure.operate(
        &Method::PATCH,
        &server.id,
        Some(&json!({"properties": {"networkAcls": acls}})),
    )?;
    Ok(server.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_names_are_valid_and_distinct() {
        let names = [
            "web-data",
            "web_data",
            "Web-data",
            "web--data",
            "a",
            &"a_".repeat(40),
        ]
        .map(share_name);
        assert_eq!(names[0], "web-data");
        assert_eq!(BTreeSet::from_iter(&names).len(), names.len());
        for name in names {
            assert!(
                (3..=63).contains(&name.len())
                    && !name.contains("--")
                    && !name.contains(['_', 'W']),
                "{name}"
            );
        }
    }
}
