//! From a stage's keys to its hosts: how many, which role, which address, which zone.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;

use super::addresses::{self, Exhausted};
use super::host::Role;
use super::network;
use super::provider::Provider;
use super::stage::{StageName, Subnet};
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;
use crate::yaml::tree::Node;

const SUBNET_KEYS: &[&str] = &["cidr", "name", "available_zone"];
const EXAMPLE: &str = "192.168.10.0/26";

/// A host's seat: everything that its position decides.
pub(crate) struct Seat {
    pub roles: BTreeSet<Role>,
    pub address: Ipv4Addr,
    pub subnet: usize,
}

/// The keys of a stage that decide its layout.
pub(crate) struct Layout {
    /// Number of hosts, the repository included.
    pub count: usize,
    /// Whether the repository is a host of its own.
    pub separate: bool,
    /// The parts of the network; empty when none is given.
    pub subnets: Vec<Subnet>,
    /// Explicit addresses; empty when none is given or they are not consulted.
    pub addresses: Vec<Ipv4Addr>,
    /// The position of the repository host.
    pub repository: usize,
    /// Positions whose host has been retired. They keep their names and addresses from being reused.
    pub retired: BTreeSet<usize>,
    /// The position of the witness.
    pub witness: Option<usize>,
}

impl Layout {
    /// Reads and checks the keys. `None` when the number of hosts can't be told.
    pub fn read(fields: &Fields<'_>, stage: StageName, report: &mut Report<'_>) -> Option<Self> {
        let separate = fields.flag("separate_repository", report);
        let number = fields.whole("number_of_hosts", 1..=1000, report);
        let subnets = read_subnets(fields, stage, report);
        let addresses = read_addresses(fields, report);
        let (Some(subnets), Some(mut addresses)) = (subnets, addresses) else {
            return None;
        };
        if let Some(entry) = fields.entry("ip_address_list")
            && !subnets.is_empty()
        {
            report.warn(
                entry.place,
                "`ip_address_list` is ignored because `subnets` is set",
                "remove one of them",
            );
            addresses.clear();
        }
        let entry = fields.entry("number_of_hosts");
        if entry.is_some() && number.is_none() {
            return None;
        }
        let separate = separate.unwrap_or(true);
        let count = match number {
            Some(number) => usize::try_from(number).ok()?,
            None if !addresses.is_empty() => addresses.len(),
            None if separate => 4,
            None => 3,
        };
        if let Some(list) = fields.entry("ip_address_list")
            && !addresses.is_empty()
            && addresses.len() != count
        {
            report.error(
                list.place,
                format!(
                    "`ip_address_list` has {} for {}",
                    counted(addresses.len(), "address", "addresses"),
                    counted(count, "host", "hosts"),
                ),
                "list one address per host, or omit `number_of_hosts`",
            );
            return None;
        }
        if count == 1 && separate && stage != StageName::Private {
            report.error(
                entry.map_or(fields.place, |entry| entry.place),
                "the only host would be the repository, leaving no swarm node",
                "add `separate_repository: False`, or give more hosts",
            );
            return None;
        }
        Some(Self {
            count,
            separate: separate && count > 1,
            subnets,
            addresses,
            repository: count - 1,
            retired: BTreeSet::new(),
            witness: None,
        })
    }

    /// Reads `repository_host`, `witness` and `retired_hosts`, given the full host name of each position.
    pub fn read_named(&mut self, fields: &Fields<'_>, names: &[String], report: &mut Report<'_>) {
        let short = |name: &str| name.split('.').next().unwrap_or(name).to_owned();
        let position = |node: &Node, key: &str, report: &mut Report<'_>| {
            let name = fields::text(node, key, report)?;
            let found = (names.iter()).position(|full| *full == name || short(full) == name);
            if found.is_none() {
                let (first, last) = (short(names.first()?), short(names.last()?));
                report.error(
                    node.place,
                    format!("`{key}` names `{name}`, which is not a host"),
                    format!("hosts are {first} to {last}; `number_of_hosts` includes retired ones"),
                );
            }
            found
        };
        if let Some(entry) = fields.entry("repository_host") {
            let named = position(&entry.node, "repository_host", report);
            self.repository = named.unwrap_or(self.repository);
        }
        self.witness = fields
            .entry("witness")
            .and_then(|entry| position(&entry.node, "witness", report));
        for item in fields.list("retired_hosts", report).unwrap_or_default() {
            let Some(index) = position(item, "retired_hosts", report) else {
                continue;
            };
            let name = short(&names[index]);
            if index == self.repository {
                report.error(
                    item.place,
                    format!("{name} is the repository host, and cannot be retired"),
                    "set `repository_host` to another host first; backups and images do not move with that role",
                );
            } else if self.nodes().all(|node| node == index) {
                report.error(
                    item.place,
                    format!("retiring {name} would leave no swarm node"),
                    "raise `number_of_hosts` first",
                );
            } else {
                self.retired.insert(index);
            }
        }
    }

    /// The positions of the swarm nodes.
    pub fn nodes(&self) -> impl Iterator<Item = usize> {
        (0..self.count).filter(|index| {
            !(self.retired.contains(index) || self.separate && *index == self.repository)
        })
    }

    /// Seats every host. `None` when a network is too small; the report says which.
    pub fn seats(
        &self,
        fields: &Fields<'_>,
        cidr: Ipv4Net,
        report: &mut Report<'_>,
    ) -> Option<Vec<Seat>> {
        let nets: Vec<Ipv4Net> = self.subnets.iter().map(|subnet| subnet.cidr).collect();
        let given = if !nets.is_empty() {
            addresses::in_subnets(self.count, &nets)
        } else if !self.addresses.is_empty() {
            Ok(self.addresses.iter().map(|address| (*address, 0)).collect())
        } else {
            addresses::in_cidr(self.count, cidr)
        };
        match given {
            Ok(given) => Some(
                given
                    .into_iter()
                    .enumerate()
                    .map(|(index, (address, subnet))| Seat {
                        roles: self.roles(index),
                        address,
                        subnet,
                    })
                    .collect(),
            ),
            Err(Exhausted { subnet, room }) => {
                let key = if nets.is_empty() { "cidr" } else { "subnets" };
                let net = nets.get(subnet).copied().unwrap_or(cidr);
                report.error(
                    fields
                        .entry(key)
                        .map_or(fields.place, |entry| entry.node.place),
                    format!(
                        "`{net}` has room for {}, too few for the {} of {}",
                        counted(room, "host", "hosts"),
                        counted(self.count, "host", "hosts"),
                        fields.what
                    ),
                    "use a shorter prefix; the first addresses are reserved for routers and cloud services",
                );
                None
            }
        }
    }

    fn roles(&self, index: usize) -> BTreeSet<Role> {
        let is_repository = index == self.repository;
        let mut roles = BTreeSet::new();
        if !(is_repository && self.separate) {
            roles.insert(Role::Hive);
        }
        if self.nodes().find(|node| Some(*node) != self.witness) == Some(index) {
            roles.insert(Role::FirstHive);
        }
        if is_repository {
            roles.insert(Role::Repository);
        }
        roles
    }
}

fn read_subnets(
    fields: &Fields<'_>,
    stage: StageName,
    report: &mut Report<'_>,
) -> Option<Vec<Subnet>> {
    if fields.entry("subnets").is_none() {
        return Some(Vec::new());
    }
    let before = report.errors();
    let items = fields.list("subnets", report).unwrap_or_default();
    let mut subnets = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let what = "an entry of `subnets`";
        let Some(keys) = Fields::open(item, item.place, what, SUBNET_KEYS, report) else {
            continue;
        };
        let name = keys.text("name", report);
        let available_zone = keys.text("available_zone", report);
        let cidr = keys.required("cidr", EXAMPLE, report);
        if let Some(cidr) = cidr.and_then(|e| network::of_node(&e.node, "cidr", EXAMPLE, report)) {
            subnets.push(Subnet {
                name: name.unwrap_or_else(|| format!("{}subnet{index}", stage.prefix())),
                cidr,
                available_zone,
            });
        }
    }
    (report.errors() == before).then_some(subnets)
}

fn read_addresses(fields: &Fields<'_>, report: &mut Report<'_>) -> Option<Vec<Ipv4Addr>> {
    let key = "ip_address_list";
    if fields.entry(key).is_none() {
        return Some(Vec::new());
    }
    let before = report.errors();
    let mut addresses = Vec::new();
    for item in fields.list(key, report).unwrap_or_default() {
        let Some(address) = network::address(item, key, report) else {
            continue;
        };
        if addresses.contains(&address) {
            report.error(
                item.place,
                format!("`{address}` is listed twice in `{key}`"),
                "give every host its own address",
            );
        }
        addresses.push(address);
    }
    (report.errors() == before).then_some(addresses)
}

/// Zones: what a subnet names, else the region's in turn.
pub(crate) struct Zones {
    pub provider: Provider,
    pub region: Option<String>,
    pub suffixes: Vec<String>,
    pub not_supported: bool,
}

impl Zones {
    /// The zone of a host in a subnet that names none itself.
    pub fn of(&self, host: usize, subnet: Option<&Subnet>) -> Option<String> {
        if self.not_supported {
            return None;
        }
        if let Some(zone) = subnet.and_then(|subnet| subnet.available_zone.clone()) {
            return Some(zone);
        }
        let region = self.region.as_deref()?;
        Some(addresses::default_zone(
            host,
            region,
            &self.suffixes,
            self.provider == Provider::Azure,
        ))
    }

    /// Reads the suffixes, `-a, -b, -c` unless `az_suffix_list` says otherwise.
    pub fn suffixes(fields: &Fields<'_>, report: &mut Report<'_>) -> Vec<String> {
        let items = fields.list("az_suffix_list", report).unwrap_or_default();
        items
            .iter()
            .filter_map(|item| fields::text(item, "az_suffix_list", report))
            .collect()
    }
}

fn counted(number: usize, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}
