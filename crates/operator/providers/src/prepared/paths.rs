//! Compares the routes to a host's peers and gateways with those that it will have after a takeover.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use anyhow::{Result, bail};
use ipnet::IpNet;

use super::facts::Facts;
use super::network::Network;

/// Where a packet goes first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hop {
    pub interface: String,
    /// `None` if the destination is on the link.
    pub gateway: Option<IpAddr>,
}

/// A route of the new system.
#[derive(Debug)]
pub struct Entry {
    pub to: IpNet,
    pub metric: u32,
    pub hop: Hop,
}

impl Hop {
    /// Reads a line of `ip route get`.
    fn parse(line: &str) -> Option<Self> {
        let after = |key: &str| {
            let words = line.split_whitespace().filter(|word| *word != "inet6");
            words.skip_while(|word| *word != key).nth(1)
        };
        Some(Self {
            interface: after("dev")?.into(),
            gateway: after("via").and_then(|address| address.parse().ok()),
        })
    }

    /// The way through a gateway to that gateway is the direct one.
    fn toward(mut self, destination: IpAddr) -> Self {
        self.gateway.take_if(|gateway| *gateway == destination);
        self
    }
}

impl fmt::Display for Hop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.gateway {
            Some(gateway) => write!(f, "via {gateway} on {}", self.interface),
            None => write!(f, "directly on {}", self.interface),
        }
    }
}

/// The kernel's choice: the longest prefix, then the lowest metric, then the first.
fn choose(table: &[Entry], destination: IpAddr) -> Option<Hop> {
    let matching = table.iter().filter(|entry| entry.to.contains(&destination));
    let best = matching.min_by_key(|entry| (Reverse(entry.to.prefix_len()), entry.metric))?;
    Some(best.hop.clone().toward(destination))
}

/// Fails if a peer or a gateway would get another route. Adds the others to the network's description.
pub fn compare(network: &mut Network, facts: &Facts) -> Result<()> {
    let path = |line: &str| {
        let (address, route) = line.split_once(' ')?;
        let address = IpAddr::from(address.parse::<Ipv4Addr>().ok()?);
        Some((address, Hop::parse(route)?.toward(address)))
    };
    let paths = BTreeMap::from_iter(facts.text("paths").lines().filter_map(path));
    let (table, mut changes) = (network.table(), Vec::new());
    for (address, before) in paths {
        if network.has(address) || network.is_assigned(address) {
            continue;
        }
        let after = choose(&table, address);
        if after.as_ref() == Some(&before) {
            network.kept_paths.push(format!("{address} {before}"));
            continue;
        }
        let after = after.map_or("not be reached".into(), |hop| format!("be reached {hop}"));
        let change = format!("{address} is reached {before}, and would {after}");
        // The operator may have another way to the host than the one that this login took.
        match facts.client() == Some(address) {
            true => network
                .warnings
                .push(format!("this computer's address {change}")),
            false => changes.push(change),
        }
    }
    if !changes.is_empty() {
        bail!(
            "{}; hive keeps only the main table's routes on Ethernet interfaces, bonds, bridges and VLANs, so add such a route with `ip route replace`, or install from media",
            changes.join("; ")
        );
    }
    Ok(())
}
