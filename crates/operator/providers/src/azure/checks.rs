//! What Azure would refuse: VM sizes, permissions and quotas.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use hive_inventory::architecture::Architecture;
use serde::Deserialize;

use super::Azure;
use crate::cloud::doctor::{Permissions, Quota, listed_permissions};
use crate::cloud::resource::{Kind, Resource};
use crate::cloud::spec::Machine;

const GUIDE: &str = include_str!("../../../../../docs/guide/provision/azure.md");

/// A resource SKU.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Size {
    name: String,
    resource_type: String,
    family: String,
    capabilities: Vec<Capability>,
    location_info: Vec<Zones>,
    restrictions: Vec<Restriction>,
}

#[derive(Deserialize)]
struct Capability {
    name: String,
    value: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Zones {
    zones: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Restriction {
    r#type: String,
    restriction_info: Zones,
}

impl Size {
    pub fn value(&self, name: &str) -> Option<&str> {
        let found = self
            .capabilities
            .iter()
            .find(|capability| capability.name == name);
        found.map(|capability| capability.value.as_str())
    }

    pub fn has(&self, name: &str, value: &str) -> bool {
        self.capabilities
            .iter()
            .any(|capability| capability.name == name && capability.value.contains(value))
    }
}

pub fn size<'s>(azure: &'s Azure<'_>, name: &str) -> Result<&'s Size> {
    let sizes = match azure.sizes.get() {
        Some(sizes) => sizes,
        None => {
            let mut url = azure.url(&format!(
                "{}/providers/Microsoft.Compute/skus",
                azure.subscription
            ));
            url.query_pairs_mut()
                .append_pair("$filter", &format!("location eq '{}'", azure.location));
            let sizes = azure.pages(&url)?;
            azure.sizes.get_or_init(|| sizes)
        }
    };
    let size = sizes.iter().find(|size| {
        size.resource_type == "virtualMachines" && size.name.eq_ignore_ascii_case(name)
    });
    size.with_context(|| {
        format!(
            "region {} has no VM size {name}; check `instance_type` and `region`",
            azure.location
        )
    })
}

pub fn check(azure: &Azure<'_>, machine: &Machine<'_>) -> Result<()> {
    let (name, zone) = (machine.instance_type, machine.host.zone.as_ref());
    let size = size(azure, name)?;
    let architecture = size
        .value("CpuArchitectureType")
        .and_then(Architecture::parse)
        .unwrap_or_default();
    azure.spec.require_architecture(
        architecture == azure.spec.architecture(),
        format!("VM size {name}"),
        ["Standard_D2s_v5", "Standard_D2ps_v5"],
    )?;
    ensure!(
        size.has("HyperVGenerations", "V2"),
        "VM size {name} does not support UEFI; choose one such as Standard_D2s_v5"
    );
    ensure!(
        size.restrictions
            .iter()
            .all(|restriction| restriction.r#type != "Location"),
        "VM size {name} is not available to this subscription in {}; choose another",
        azure.location
    );
    if let Some(zone) = zone {
        ensure!(
            size.location_info
                .iter()
                .any(|info| info.zones.contains(zone))
                && !size
                    .restrictions
                    .iter()
                    .any(|restriction| restriction.restriction_info.zones.contains(zone)),
            "VM size {name} is not available in zone {zone} of {}; set `available_zone` in the subnets, or `not_support_az: true`",
            azure.location
        );
    }
    Ok(())
}

/// Matches an action against a role's pattern, in which `*` stands for anything.
fn matches(pattern: &str, action: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern.eq_ignore_ascii_case(action),
        Some((start, rest)) => action
            .split_at_checked(start.len())
            .is_some_and(|(head, tail)| {
                head.eq_ignore_ascii_case(start)
                    && (0..=tail.len())
                        .any(|skip| tail.get(skip..).is_some_and(|tail| matches(rest, tail)))
            }),
    }
}

pub fn permissions(azure: &Azure<'_>) -> Result<Permissions> {
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "camelCase")]
    struct Role {
        actions: Vec<String>,
        not_actions: Vec<String>,
    }
    let scope = match azure.spec.stage.prepared_resource_group {
        true => azure.group_id(&azure.group_name()),
        false => azure.subscription.clone(),
    };
    let url = azure.url(&format!(
        "{scope}/providers/Microsoft.Authorization/permissions"
    ));
    let roles: Vec<Role> = azure.pages(&url)?;
    let mut missing = listed_permissions(GUIDE, azure.spec);
    let tested = format!("all {} are granted on {scope}", missing.len());
    missing.retain(|action| {
        let has = |patterns: &[String]| patterns.iter().any(|pattern| matches(pattern, action));
        !(roles.iter()).any(|role| has(&role.actions) && !has(&role.not_actions))
    });
    Ok(Permissions { tested, missing })
}

pub fn quotas(azure: &Azure<'_>, new: &[Resource]) -> Result<Vec<Quota>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Usage {
        name: Name,
        current_value: f64,
        limit: f64,
    }
    #[derive(Deserialize)]
    struct Name {
        value: String,
    }
    let mut needed = BTreeMap::new();
    let mut add =
        |name: &str, amount: u64| *needed.entry(name.to_lowercase()).or_default() += amount;
    for resource in new {
        match resource.kind {
            Kind::Address | Kind::BalancerAddress => add("PublicIPAddresses", 1),
            Kind::Instance => {
                let size = size(azure, azure.spec.machine(&resource.name)?.instance_type)?;
                let cpus = size.value("vCPUs").and_then(|cpus| cpus.parse().ok());
                let cpus =
                    cpus.with_context(|| format!("Azure lists no vCPUs for {}", size.name))?;
                add("cores", cpus);
                add(&size.family, cpus);
            }
            _ => {}
        }
    }
    let mut quotas = Vec::new();
    for provider in ["Compute", "Network"] {
        let path = format!(
            "{}/providers/Microsoft.{provider}/locations/{}/usages",
            azure.subscription, azure.location
        );
        quotas.extend(
            azure
                .pages::<Usage>(&azure.url(&path))?
                .into_iter()
                .map(|usage| Quota {
                    needed: needed
                        .remove(&usage.name.value.to_lowercase())
                        .unwrap_or_default(),
                    name: usage.name.value,
                    used: usage.current_value as u64,
                    limit: usage.limit as u64,
                }),
        );
    }
    Ok(quotas)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_patterns_have_wildcards_and_ignore_case() {
        let action = "Microsoft.Network/virtualNetworks/subnets/read";
        for pattern in [
            "*",
            "*/read",
            "microsoft.network/*",
            "Microsoft.*/subnets/*",
            action,
        ] {
            assert!(matches(pattern, action), "{pattern}");
        }
        for pattern in [
            "",
            "*/write",
            "Microsoft.Compute/*",
            "Microsoft.Network/virtualNetworks",
        ] {
            assert!(!matches(pattern, action), "{pattern}");
        }
    }
}
