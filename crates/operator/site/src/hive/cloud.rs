//! The keys of a stage that only clouds have.

use std::collections::BTreeMap;

use super::host::Host;
use super::provider::Provider;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;

/// Clouds allow 50 tags, and hive needs some.
const MAX_TAGS: usize = 40;
const FILESTORE_TIERS: [&str; 2] = ["ENTERPRISE", "REGIONAL"];
const BASIC_FILESTORE_TIERS: [&str; 2] = ["BASIC_HDD", "BASIC_SSD"];

/// What a stage requests from its cloud besides hosts and address ranges.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CloudSettings {
    /// `disk_type`, in the cloud's own terms.
    pub disk_type: Option<String>,
    /// `load_balancer`.
    pub load_balancer: bool,
    /// `load_balancer_subnets`: IDs of subnets of the existing network.
    pub load_balancer_subnets: Vec<String>,
    /// `tags`.
    pub tags: BTreeMap<String, String>,
    /// `existing_network`.
    pub existing_network: Option<String>,
    /// The negation of `public_addresses`.
    pub is_private: bool,
    /// `jump_host`: `[USER@]HOST[:PORT]`.
    pub jump_host: Option<String>,
    /// `filestore_tier`.
    pub filestore_tier: Option<String>,
    /// hive-builder's `hive_available_zone` by host name, where it is not the host's zone.
    pub(crate) zone_labels: BTreeMap<String, String>,
}

impl CloudSettings {
    /// Whether Filestore has a zonal basic tier.
    pub fn has_basic_filestore(&self) -> bool {
        (self.filestore_tier.as_deref()).is_some_and(|tier| BASIC_FILESTORE_TIERS.contains(&tier))
    }

    /// The zone that the host would have in a subnet of its own.
    pub fn preferred_zone<'a>(&'a self, host: &'a Host) -> Option<&'a str> {
        let label = self.zone_labels.get(&host.name);
        label.or(host.zone.as_ref()).map(String::as_str)
    }

    pub(super) fn read(fields: &Fields<'_>, provider: Provider, report: &mut Report<'_>) -> Self {
        let settings = Self {
            disk_type: fields.text("disk_type", report),
            load_balancer: fields.flag("load_balancer", report).unwrap_or(false),
            load_balancer_subnets: (fields.texts("load_balancer_subnets", report))
                .unwrap_or_default(),
            tags: tags(fields, provider, report).unwrap_or_default(),
            existing_network: fields.text("existing_network", report),
            is_private: fields.flag("public_addresses", report) == Some(false),
            jump_host: fields.text("jump_host", report),
            filestore_tier: fields.text("filestore_tier", report),
            zone_labels: BTreeMap::new(),
        };
        settings.check(fields, provider, report);
        settings
    }

    fn check(&self, fields: &Fields<'_>, provider: Provider, report: &mut Report<'_>) {
        let mut refuse = |is_invalid: bool, key: &str, problem: &str, advice: &str| {
            if let Some(entry) = fields.entry(key).filter(|_| is_invalid) {
                report.error(entry.node.place, format!("`{key}` {problem}"), advice);
            }
        };
        let is_name = |text: &str, also: &str| {
            text.starts_with(|c: char| c.is_ascii_alphanumeric())
                && (text.chars()).all(|c| c.is_ascii_alphanumeric() || also.contains(c))
        };
        let is_borrowed = self.existing_network.is_some();
        let (is_network, example) = match (provider, self.existing_network.as_deref()) {
            (_, None) => (true, ""),
            (Provider::Aws, Some(id)) => (id.starts_with("vpc-"), "write the VPC's ID"),
            (Provider::Azure, Some(path)) => (
                path.split('/').count() == 2 && path.split('/').all(|name| is_name(name, "._-()")),
                "write RESOURCE_GROUP/NETWORK",
            ),
            (Provider::Gcp, Some(name)) => (
                is_name(name, "-"),
                "write the name of a network in the stage's project",
            ),
            (_, Some(name)) => (!name.is_empty(), "write the network's name or ID"),
        };
        refuse(!is_network, "existing_network", "is not a network", example);
        refuse(
            self.disk_type.as_deref().is_some_and(|name| {
                name.is_empty() || (provider != Provider::Openstack && !is_name(name, "_-"))
            }),
            "disk_type",
            "is not the name of a disk type",
            "write one such as gp3, pd-ssd or Premium_LRS",
        );
        refuse(
            self.is_private && !is_borrowed,
            "public_addresses",
            "can be false only with `existing_network`",
            "a network that hive creates has no other way in or out; name one that has a jump host or a VPN",
        );
        refuse(
            (self.jump_host.as_deref()).is_some_and(|host| !is_ssh_destination(host)),
            "jump_host",
            "is not an ssh destination",
            "write [USER@]HOST[:PORT], with an IPv6 address in brackets; HOST may be an entry of ~/.ssh/config",
        );
        let has_subnets = !self.load_balancer_subnets.is_empty();
        refuse(
            has_subnets && !(self.load_balancer && is_borrowed),
            "load_balancer_subnets",
            "needs `load_balancer: true` and `existing_network`",
            "add them, or remove this key",
        );
        refuse(
            provider == Provider::Aws && self.load_balancer && self.is_private && !has_subnets,
            "load_balancer",
            "needs `load_balancer_subnets` for hosts without public addresses",
            "list the ID of one public subnet for each zone of the hosts",
        );
        let tiers = [FILESTORE_TIERS, BASIC_FILESTORE_TIERS].concat();
        refuse(
            (self.filestore_tier.as_deref()).is_some_and(|tier| !tiers.contains(&tier)),
            "filestore_tier",
            "is not a supported tier",
            &format!("write one of: {}", tiers.join(", ")),
        );
    }

    /// An EC2 subnet has one zone: that of its first host.
    pub(super) fn take_zones_from_subnets(&mut self, hosts: &mut [Host]) {
        let mut zones = BTreeMap::new();
        for host in hosts {
            let zone = (zones.entry(host.subnet.clone())).or_insert_with(|| host.zone.clone());
            if host.zone != *zone {
                let label = std::mem::replace(&mut host.zone, zone.clone());
                self.zone_labels
                    .extend(label.map(|label| (host.name.clone(), label)));
            }
        }
    }
}

/// Whether ssh accepts the text after `ssh://`.
pub fn is_ssh_destination(text: &str) -> bool {
    let is_name = |name: &str, more: &str| {
        name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || more.contains(c))
    };
    let (user, address) = text.rsplit_once('@').unwrap_or(("user", text));
    let (host, port) = address
        .rsplit_once(':')
        .filter(|_| !address.ends_with(']'))
        .unwrap_or((address, "22"));
    let bracketed = host
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    is_name(user, "._-@")
        && port.parse::<std::num::NonZeroU16>().is_ok()
        && bracketed.map_or(is_name(host, "._-"), |address| {
            address.parse::<std::net::Ipv6Addr>().is_ok()
        })
}

fn tags(
    fields: &Fields<'_>,
    provider: Provider,
    report: &mut Report<'_>,
) -> Option<BTreeMap<String, String>> {
    let entry = fields.entry("tags")?;
    let entries = Fields::open_any(&entry.node, entry.place, "`tags`", report)?.entries();
    if entries.len() > MAX_TAGS {
        report.error(
            entry.place,
            format!("`tags` has more than {MAX_TAGS} entries"),
            "remove some",
        );
        return None;
    }
    let mut tags = BTreeMap::new();
    for entry in entries {
        let Some(value) = fields::text(&entry.node, &entry.key, report) else {
            continue;
        };
        if let Some(rule) = violated_rule(provider, &entry.key, &value) {
            let problem = format!("`{}` is not a valid tag", entry.key);
            report.error(entry.place, problem, rule);
        }
        tags.insert(entry.key.clone(), value);
    }
    Some(tags)
}

fn violated_rule(provider: Provider, key: &str, value: &str) -> Option<&'static str> {
    let is_label = |text: &str| {
        text.len() <= 63
            && (text.chars())
                .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "_-".contains(c))
    };
    let is_plain =
        |text: &str, also: &str| (text.chars()).all(|c| c.is_alphanumeric() || also.contains(c));
    let lowercase = key.to_lowercase();
    Some(match provider {
        _ if lowercase.starts_with("hive-") => "keys that start with `hive-` are reserved",
        Provider::Gcp
            if !(is_label(key)
                && is_label(value)
                && key.starts_with(|c: char| c.is_ascii_lowercase())) =>
        {
            "use at most 63 lowercase letters, digits, `_` and `-`, and start the key with a letter"
        }
        _ if !(1..=128).contains(&key.chars().count()) || value.chars().count() > 255 => {
            "a key has 1 to 128 characters, and a value at most 255"
        }
        Provider::Aws if key == "Name" || lowercase.starts_with("aws:") => {
            "`Name` and keys that start with `aws:` are reserved"
        }
        Provider::Aws if !is_plain(&format!("{key}{value}"), " _.:/=+-@") => {
            "use letters, digits, spaces and `_.:/=+-@`"
        }
        Provider::Azure if key.contains(['<', '>', '%', '&', '\\', '?', '/']) => {
            "a key cannot contain any of `<>%&\\?/`"
        }
        Provider::Openstack if !(key.is_ascii() && is_plain(key, " _.:-")) => {
            "in a key, use ASCII letters, digits, spaces and `_.:-`"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use crate::{SourceFile, Stage, StageName};

    fn stage(provider: &str, more: &str) -> Result<Stage, String> {
        let text = format!(
            "plugin: hive_inventory\nname: example.com\nstages:\n  private: {{provider: {provider}, region: r-1, \
             instance_type: t, separate_repository: false, cidr: 10.0.0.0/24, {more}}}\n"
        );
        let path = "inventory/hive.yml".into();
        let parsed = crate::parse(&[SourceFile { path, text }]).map_err(|e| e.to_string())?;
        Ok(parsed.site.stages[&StageName::Private].clone())
    }

    #[test]
    fn hosts_of_one_ec2_subnet_have_one_zone() {
        let zones = |provider| {
            let stage = stage(
                provider,
                "subnets: [{cidr: 10.0.0.0/25}, {cidr: 10.0.0.128/25}]",
            );
            Vec::from_iter(stage.unwrap().hosts.into_iter().flat_map(|host| host.zone))
        };
        assert_eq!(zones("aws"), ["r-1-a", "r-1-b", "r-1-a"]);
        assert_eq!(zones("gcp"), ["r-1-a", "r-1-b", "r-1-c"]);
    }

    #[test]
    fn invalid_settings_are_refused() {
        for (provider, more, expected) in [
            ("aws", "tags: {Name: x}", "are reserved"),
            ("aws", "tags: {a: 'x;y'}", "letters, digits"),
            ("azure", "tags: {Hive-Site: x}", "are reserved"),
            ("azure", "tags: {a/b: x}", "cannot contain"),
            ("gcp", "tags: {team: Web}", "lowercase"),
            ("openstack", "tags: {'a=b': x}", "ASCII"),
            ("aws", "existing_network: main", "the VPC's ID"),
            ("azure", "existing_network: main", "RESOURCE_GROUP/NETWORK"),
            ("gcp", "existing_network: a/b", "the stage's project"),
            (
                "gcp",
                "public_addresses: false",
                "only with `existing_network`",
            ),
            ("gcp", "jump_host: 'a; b'", "not an ssh destination"),
            ("gcp", "jump_host: '2001:db8::1'", "in brackets"),
            ("gcp", "jump_host: 'a:99999'", "not an ssh destination"),
            ("gcp", "jump_host: -oX", "not an ssh destination"),
            ("gcp", "disk_type: ../x", "not the name of a disk type"),
            ("gcp", "filestore_tier: fast", "BASIC_HDD"),
            (
                "openstack",
                "load_balancer: true",
                "not supported by provider",
            ),
            (
                "aws",
                "load_balancer_subnets: [subnet-1]",
                "needs `load_balancer: true`",
            ),
            (
                "aws",
                "existing_network: vpc-1, public_addresses: false, load_balancer: true",
                "needs `load_balancer_subnets`",
            ),
        ] {
            let error = stage(provider, more).unwrap_err();
            assert!(error.contains(expected), "{more}: {error}");
        }
    }

    #[test]
    fn a_jump_host_may_be_an_ipv6_address() {
        for host in [
            "[2001:db8::1]",
            "ann@[2001:db8::1]:2222",
            "ann@gate.example.com:22",
        ] {
            stage("gcp", &format!("jump_host: '{host}'")).unwrap();
        }
    }
}
