//! The inbound rules of a stage's cloud firewall.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use anyhow::{Context, Result, bail, ensure};
use hive_inventory::firewall::PublishedPorts;
use hive_site::service::model::{Port, Protocol};
use hive_site::{Provider, Stage};
use ipnet::{IpNet, Ipv4Net};
use serde::Deserialize;

use super::spec::Variables;

/// Published ports from here on are for use inside the stage.
const FIRST_INTERNAL_PORT: u16 = 10000;
/// The protocol of a rule that matches every protocol.
pub const ALL: &str = "all";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Network(Ipv4Net),
    /// The stage's own EC2 security group.
    Hosts,
    /// Another EC2 security group, by ID.
    Group(String),
}

/// Traffic that is allowed in.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rule {
    /// A name, a number or [`ALL`].
    pub protocol: String,
    /// First and last port; for ICMP, type and code. `None` matches all.
    pub ports: Option<(i32, i32)>,
    pub source: Source,
}

impl Rule {
    /// Normalizes a rule, so that it equals what the cloud reports back.
    pub fn new(protocol: &str, ports: Option<(i32, i32)>, source: Source) -> Self {
        let protocol = match protocol {
            "-1" => ALL,
            "1" => "icmp",
            "6" => "tcp",
            "17" => "udp",
            other => other,
        };
        let has_ports = matches!(protocol, "tcp" | "udp" | "sctp" | "icmp");
        Self {
            protocol: protocol.to_owned(),
            ports: ports.filter(|ports| has_ports && *ports != (-1, -1)),
            source,
        }
    }

    /// `80` or `8000-8010`.
    pub fn port_range(&self) -> Option<String> {
        self.ports.map(|(first, last)| {
            if first == last {
                first.to_string()
            } else {
                format!("{first}-{last}")
            }
        })
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(ports) = self.port_range() {
            write!(f, "{ports}/")?;
        }
        write!(f, "{} from ", self.protocol)?;
        match &self.source {
            Source::Network(network) => write!(f, "{network}"),
            Source::Hosts => f.write_str("the stage's hosts"),
            Source::Group(id) => f.write_str(id),
        }
    }
}

/// Allows everything between hosts, and from outside ssh, published ports below 10000 and `firewall.allow`.
pub fn rules(
    stage: &Stage,
    variables: &Variables<'_>,
    published: &[Port],
    warnings: &mut Vec<String>,
) -> Result<BTreeSet<Rule>> {
    let mut rules = BTreeSet::new();
    for allow in &stage.options.firewall.allow {
        for source in sources(&Vec::from_iter(allow.from.iter().map(IpNet::to_string)))? {
            for ports in &allow.ports {
                let range = (
                    i32::from(*ports.range.start()),
                    i32::from(*ports.range.end()),
                );
                rules.insert(Rule::new(ports.protocol, Some(range), source.clone()));
            }
        }
    }
    let mut ssh =
        sources(&stage.settings.ssh_source_ips).context("reading `hive_ssh_source_ips`")?;
    if stage.provider != Provider::Aws {
        let networks = stage
            .subnets
            .iter()
            .map(|subnet| subnet.cidr)
            .chain([stage.cidr])
            .collect();
        rules.extend(
            Ipv4Net::aggregate(&networks)
                .into_iter()
                .map(|net| Rule::new(ALL, None, Source::Network(net))),
        );
        rules.insert(Rule::new("icmp", None, anywhere()));
        if stage.provider == Provider::Gcp
            && let Some(ranges) = variables.of_stage::<Values>("hive_gcp_ssh_source_range")?
        {
            ssh = sources(&ranges.list()).context("reading `hive_gcp_ssh_source_range`")?;
        }
        rules.extend(default_rules(stage, ssh, published));
        if stage.provider == Provider::Azure && rules.iter().any(|rule| rule.protocol == "sctp") {
            warnings.push(
                "Azure's security groups do not support SCTP, so hive opens no SCTP port".into(),
            );
            rules.retain(|rule| rule.protocol != "sctp");
        }
        return Ok(rules);
    }
    rules.insert(Rule::new(ALL, None, Source::Hosts));
    // "Fragmentation needed", without which path MTU discovery fails.
    rules.insert(Rule::new("icmp", Some((3, 4)), anywhere()));
    if let Some(custom) = variables.of_stage::<Vec<Ec2Rule>>("hive_ec2_group_rules")? {
        for (index, rule) in custom.iter().enumerate() {
            rules.extend(rule.expand().with_context(|| {
                format!("reading rule {} of `hive_ec2_group_rules`", index + 1)
            })?);
        }
    } else {
        rules.extend(default_rules(stage, ssh, published));
    }
    if rules.iter().any(|rule| rule.protocol == "sctp") {
        warnings.push("EC2 cannot filter SCTP by port, so hive opens none; allow protocol 132 in `hive_ec2_group_rules`".into());
        rules.retain(|rule| rule.protocol != "sctp");
    }
    Ok(rules)
}

/// ssh, and the published ports that the `firewall` setting does not restrict.
fn default_rules(stage: &Stage, ssh: Vec<Source>, published: &[Port]) -> Vec<Rule> {
    let (firewall, port) = (&stage.options.firewall, i32::from(stage.ssh_port()));
    let mut rules: Vec<_> = ssh
        .into_iter()
        .map(|source| Rule::new("tcp", Some((port, port)), source))
        .collect();
    if firewall.published_ports == PublishedPorts::Private {
        return rules;
    }
    for (protocol, name) in [
        (Protocol::Tcp, "tcp"),
        (Protocol::Udp, "udp"),
        (Protocol::Sctp, "sctp"),
    ] {
        let ports = published
            .iter()
            .filter(|port| port.protocol == protocol)
            .map(|port| port.published);
        let public =
            ports.filter(|&port| port < FIRST_INTERNAL_PORT && !firewall.names(port, name));
        rules.extend(
            ranges(public.map(i32::from).collect())
                .into_iter()
                .map(|range| Rule::new(name, Some(range), anywhere())),
        );
    }
    rules
}

fn anywhere() -> Source {
    Source::Network(Ipv4Net::default())
}

/// Merges consecutive ports, because clouds limit the number of rules.
fn ranges(ports: BTreeSet<i32>) -> Vec<(i32, i32)> {
    let ports = Vec::from_iter(ports);
    ports
        .chunk_by(|a, b| a + 1 == *b)
        .map(|run| (run[0], run[run.len() - 1]))
        .collect()
}

/// An empty list means everyone. IPv6 sources are dropped, because hosts have no IPv6 address.
fn sources(list: &[String]) -> Result<Vec<Source>> {
    if list.is_empty() {
        return Ok(vec![anywhere()]);
    }
    let mut sources = Vec::new();
    for text in list {
        match text
            .parse()
            .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
        {
            Ok(IpNet::V4(network)) => sources.push(Source::Network(network.trunc())),
            Ok(IpNet::V6(_)) => {}
            Err(_) => bail!("`{text}` is not an address or a network such as 192.0.2.0/24"),
        }
    }
    Ok(sources)
}

/// A number, comma-separated text, or a list of those, as Ansible accepts them.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a number, text or a list")]
enum Values {
    Number(i64),
    Text(String),
    List(Vec<Values>),
}

impl Values {
    fn list(&self) -> Vec<String> {
        match self {
            Self::Number(number) => vec![number.to_string()],
            Self::Text(text) => text.split(',').map(|item| item.trim().to_owned()).collect(),
            Self::List(items) => items.iter().flat_map(Self::list).collect(),
        }
    }
}

/// An entry of `hive_ec2_group_rules`, in the format of Ansible's `ec2_group` module.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Ec2Rule {
    proto: Option<Values>,
    ports: Option<Values>,
    from_port: Option<Values>,
    to_port: Option<Values>,
    cidr_ip: Option<Values>,
    group_name: Option<Values>,
    group_id: Option<Values>,
    #[serde(rename = "rule_desc")]
    _comment: Option<String>,
}

impl Ec2Rule {
    fn expand(&self) -> Result<Vec<Rule>> {
        let list = |values: &Option<Values>| values.as_ref().map(Values::list).unwrap_or_default();
        let protocol = self.proto.as_ref().map_or_else(
            || "tcp".to_owned(),
            |proto| proto.list().join(",").to_lowercase(),
        );
        ensure!(
            ["tcp", "udp", "icmp", ALL, "-1"].contains(&protocol.as_str())
                || protocol.parse::<u8>().is_ok(),
            "`proto` is `{protocol}`; use tcp, udp, icmp, all or a protocol number"
        );
        let mut from: Vec<_> = list(&self.group_id)
            .into_iter()
            .map(Source::Group)
            .collect();
        for network in list(&self.cidr_ip) {
            from.extend(sources(&[network])?);
        }
        for name in list(&self.group_name) {
            ensure!(
                name == "default",
                "`group_name` is `{name}`; use `default` for the stage's hosts, or `group_id`"
            );
            from.push(Source::Hosts);
        }
        ensure!(
            !from.is_empty(),
            "it needs an IPv4 `cidr_ip`, `group_name` or `group_id`"
        );
        let port = |text: &str| {
            let number = text
                .trim()
                .parse()
                .ok()
                .filter(|port| (-1..=65535).contains(port));
            number.with_context(|| format!("`{text}` is not a port number"))
        };
        let mut ranges = Vec::new();
        for text in list(&self.ports) {
            let (first, last) = text
                .split_once('-')
                .filter(|_| text != "-1")
                .unwrap_or((&text, &text));
            ranges.push(Some((port(first)?, port(last)?)));
        }
        match (&list(&self.from_port)[..], &list(&self.to_port)[..]) {
            ([first], [last]) => ranges.push(Some((port(first)?, port(last)?))),
            ([], []) if ranges.is_empty() => ranges.push(None),
            ([], []) => {}
            _ => bail!("it needs one `from_port` and one `to_port`"),
        }
        let mut rules = Vec::new();
        for ports in ranges {
            rules.extend(
                from.iter()
                    .map(|source| Rule::new(&protocol, ports, source.clone())),
            );
        }
        for rule in rules
            .iter()
            .filter(|rule| matches!(rule.protocol.as_str(), "tcp" | "udp"))
        {
            ensure!(
                rule.ports
                    .is_some_and(|(first, last)| (0..=last).contains(&first)),
                "it needs `ports`, or `from_port` and `to_port`, in ascending order"
            );
        }
        Ok(rules)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn expand(rule: Value) -> Result<Vec<String>> {
        Ok(serde_json::from_value::<Ec2Rule>(rule)?
            .expand()?
            .iter()
            .map(Rule::to_string)
            .collect())
    }

    #[test]
    fn ansible_rules_are_normalized() {
        for (rule, expected) in [
            (
                json!({"proto": -1, "from_port": 0, "to_port": 0, "group_name": "default"}),
                "all from the stage's hosts",
            ),
            (
                json!({"proto": "UDP", "from_port": "53", "to_port": 53, "cidr_ip": "192.0.2.7/24"}),
                "53/udp from 192.0.2.0/24",
            ),
            (
                json!({"proto": 1, "ports": -1, "cidr_ip": ["192.0.2.7"]}),
                "icmp from 192.0.2.7/32",
            ),
            (
                json!({"ports": [80, "90-99"], "group_id": "sg-1"}),
                "80/tcp from sg-1; 90-99/tcp from sg-1",
            ),
        ] {
            assert_eq!(expand(rule).unwrap().join("; "), expected);
        }
    }

    #[test]
    fn incomplete_rules_open_nothing() {
        for (rule, expected) in [
            (json!({"ports": 22, "cidr_ip": []}), "`cidr_ip`"),
            (json!({"ports": [], "cidr_ip": "0.0.0.0/0"}), "`ports`"),
            (
                json!({"ports": "90-80", "cidr_ip": "0.0.0.0/0"}),
                "ascending",
            ),
            (json!({"ports": 70000, "cidr_ip": "0.0.0.0/0"}), "`70000`"),
            (
                json!({"from_port": 22, "cidr_ip": "0.0.0.0/0"}),
                "`to_port`",
            ),
            (json!({"ports": 22, "cidr_ip": "office"}), "`office`"),
            (json!({"port": 22}), "unknown field `port`"),
        ] {
            let error = expand(rule).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
