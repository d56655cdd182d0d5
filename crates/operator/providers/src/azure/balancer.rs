//! The Standard Load Balancer. Its ports are part of it, and interfaces name its backend pool.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use hive_inventory::cloud::HEALTH_PORT;
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::naming::Item;
use super::{Azure, network};
use crate::cloud::balancer::{BalancerService, Forwarded, HEALTH_INTERVAL, HEALTH_THRESHOLD};
use crate::cloud::resource::{Kind, Observed, Property, Resource};

/// The name of the frontend, the pool and the probe, and the start of the names of hive's rules.
const NAME: &str = "hive";
const POOLS: &str = "loadBalancerBackendAddressPools";
const RULES: &str = "loadBalancingRules";
const IDLE_TIMEOUT: &str = "idleTimeoutInMinutes";
const AZURE_IDLE_MINUTES: u64 = 4;
const IDLE_MINUTES: u64 = 30;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Fields {
    ip_address: Option<String>,
    load_balancing_rules: Vec<Item<Fields>>,
    enable_tcp_reset: bool,
    ip_configurations: Vec<Item<Fields>>,
    load_balancer_backend_address_pools: Vec<Item>,
}

fn child(azure: &Azure<'_>, collection: &str) -> String {
    format!("{}/{collection}/{NAME}", azure.id(Kind::Balancer, ""))
}

fn pool(azure: &Azure<'_>) -> String {
    child(azure, "backendAddressPools")
}

fn rule_name(port: &Forwarded) -> String {
    format!("{NAME}-{}-{}", port.protocol, port.port)
}

fn is_own_rule(name: &str) -> bool {
    ["tcp", "udp"]
        .iter()
        .any(|protocol| name.starts_with(&format!("{NAME}-{protocol}-")))
}

/// The stage's rules. Those that are `present` keep what the operator has changed.
fn rules(azure: &Azure<'_>, present: &Value) -> Vec<Value> {
    let rule = |port: &Forwarded| {
        let name = rule_name(port);
        let mut present = present.as_array().into_iter().flatten();
        let old = present.find(|rule| rule["name"] == *name && rule["properties"].is_object());
        let mut rule = old.cloned().unwrap_or_else(|| {
            json!({"name": name, "properties": {
                "protocol": if port.protocol == "tcp" { "Tcp" } else { "Udp" },
                "frontendPort": port.port,
                "backendPort": port.port,
                "frontendIPConfiguration": {"id": child(azure, "frontendIPConfigurations")},
                "backendAddressPool": {"id": pool(azure)},
                "probe": {"id": child(azure, "probes")},
            }})
        });
        // By default, Azure drops an idle connection without telling either end.
        let properties = &mut rule["properties"];
        if port.protocol == "tcp" && properties["enableTcpReset"] != true {
            properties["enableTcpReset"] = true.into();
            if properties[IDLE_TIMEOUT].as_u64() <= Some(AZURE_IDLE_MINUTES) {
                properties[IDLE_TIMEOUT] = IDLE_MINUTES.into();
            }
        }
        rule
    };
    azure.spec.forwarded.iter().map(rule).collect()
}

/// Replaces the members of a list for which `is_own` holds.
fn replace(
    list: &mut Value,
    is_own: impl Fn(&Value) -> bool,
    own: impl IntoIterator<Item = Value>,
) {
    let others = list
        .as_array()
        .into_iter()
        .flatten()
        .filter(|member| !is_own(member));
    *list = others.cloned().chain(own).collect();
}

/// The hosts whose interfaces are in the pool.
fn members(azure: &Azure<'_>) -> Result<BTreeSet<String>> {
    let pool = pool(azure);
    let is_member = |item: &Item<Fields>| {
        (item.properties().ip_configurations.iter().take(1))
            .flat_map(|configuration| {
                &configuration
                    .properties()
                    .load_balancer_backend_address_pools
            })
            .any(|other| other.id.eq_ignore_ascii_case(&pool))
    };
    let interfaces = azure.owned_items::<Fields>(Kind::Interface, &[], &mut Observed::default())?;
    let members = interfaces.into_iter().filter(|(_, item)| is_member(item));
    Ok(members.map(|(interface, _)| interface.name).collect())
}

fn nodes(azure: &Azure<'_>) -> BTreeSet<String> {
    (azure.spec.nodes().map(|host| host.short_name().to_owned())).collect()
}

fn set_members(azure: &Azure<'_>, wanted: &BTreeSet<String>, observed: &Observed) -> Result<()> {
    let (present, pool) = (members(azure)?, pool(azure));
    for interface in observed.all(Kind::Interface) {
        let is_wanted = wanted.contains(&interface.name);
        if is_wanted != present.contains(&interface.name) {
            azure.modify(&interface.id, |body| {
                let is_own = |other: &Value| {
                    other["id"]
                        .as_str()
                        .is_some_and(|id| id.eq_ignore_ascii_case(&pool))
                };
                replace(
                    &mut network::configuration(body)?[POOLS],
                    is_own,
                    is_wanted.then(|| json!({"id": pool})),
                );
                Ok(())
            })?;
        }
    }
    Ok(())
}

impl BalancerService for Azure<'_> {
    fn parts(&self, _: &Observed) -> Vec<Resource> {
        let kinds = [Kind::BalancerAddress, Kind::Balancer, Kind::Membership];
        kinds
            .map(|kind| Resource::new(kind, self.spec.name()))
            .into()
    }

    fn list_parts(&self, observed: &mut Observed) -> Result<()> {
        let name = self.spec.name();
        let wanted = self.spec.stage.cloud.load_balancer.then_some("");
        for (address, item) in
            self.owned_items::<Fields>(Kind::BalancerAddress, wanted.as_slice(), observed)?
        {
            if address.name == name {
                (observed.resources)
                    .push(address.with(Property::PublicIp, item.properties().ip_address.as_ref()));
            }
        }
        // The address is created first and deleted last.
        if observed.all(Kind::BalancerAddress).next().is_none() && wanted.is_none() {
            return Ok(());
        }
        for (mut balancer, item) in
            self.owned_items::<Fields>(Kind::Balancer, wanted.as_slice(), observed)?
        {
            let names = item
                .properties()
                .load_balancing_rules
                .iter()
                .map(|rule| rule.name.clone());
            let (own, others): (BTreeSet<_>, BTreeSet<_>) =
                names.partition(|name| is_own_rule(name));
            balancer.ready &= own == self.spec.forwarded.iter().map(rule_name).collect();
            balancer.ready &= item.properties().load_balancing_rules.iter().all(|rule| {
                !rule.name.starts_with(&format!("{NAME}-tcp-"))
                    || rule.properties().enable_tcp_reset
            });
            observed.resources.push(balancer);
            (observed.dependents).extend(
                others
                    .iter()
                    .map(|rule| (Kind::Balancer, format!("rule {rule}"))),
            );
            let members = members(self)?;
            if !members.is_empty() {
                let membership = Resource::new(Kind::Membership, &name).id(&pool(self));
                observed
                    .resources
                    .push(membership.ready(members == nodes(self)));
            }
        }
        Ok(())
    }

    fn apply(&self, part: &Resource, observed: &Observed) -> Result<Resource> {
        let id = self.id(Kind::Balancer, "");
        match part.kind {
            Kind::BalancerAddress => return network::create(self, part, observed),
            Kind::Membership => {
                set_members(self, &nodes(self), observed)?;
                return Ok(part.clone().id(&pool(self)));
            }
            Kind::Balancer if part.id.is_empty() => {
                let address = observed.id(Kind::BalancerAddress, &part.name)?;
                let properties = json!({
                    "frontendIPConfigurations": [{"name": NAME, "properties": {"publicIPAddress": {"id": address}}}],
                    "backendAddressPools": [{"name": NAME}],
                    "probes": [{"name": NAME, "properties": {
                        "protocol": "Http",
                        "port": HEALTH_PORT,
                        "requestPath": "/",
                        "intervalInSeconds": HEALTH_INTERVAL,
                        "probeThreshold": HEALTH_THRESHOLD,
                    }}],
                    RULES: rules(self, &Value::Null),
                });
                self.put(
                    &id,
                    &part.name,
                    json!({"sku": {"name": "Standard"}, "properties": properties}),
                )?;
            }
            Kind::Balancer => self.modify(&id, |body| {
                let is_own = |rule: &Value| rule["name"].as_str().is_some_and(is_own_rule);
                let list = &mut body["properties"][RULES];
                let own = rules(self, list);
                replace(list, is_own, own);
                Ok(())
            })?,
            kind => bail!("an Azure load balancer has no {kind}"),
        }
        Ok(part.clone().id(&id))
    }

    fn remove(&self, part: &Resource, observed: &Observed) -> Result<()> {
        match part.kind {
            Kind::Membership => set_members(self, &BTreeSet::new(), observed),
            _ => self.operate(&Method::DELETE, &part.id, None).map(drop),
        }
    }
}
