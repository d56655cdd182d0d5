//! Decides the changes from the output of `ip -json`.

use std::fmt;
use std::net::IpAddr;

use hive_inventory::options::SAME_LAN_GROUP;
use hive_inventory::wireguard;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// Marks a restored address, and ranks it and its default route behind those from DHCP.
pub const FALLBACK_METRIC: u32 = 2378;
/// Marks our routes. iproute2 has no name for this number.
pub const PROTOCOL: &str = "237";

/// The last DHCP lease of the cluster address.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Lease {
    pub address: IpAddr,
    prefix: u8,
    gateway: Option<IpAddr>,
    port: String,
    mac: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Link {
    ifname: String,
    address: String,
    operstate: String,
    group: String,
    master: Option<String>,
    addr_info: Vec<Address>,
}

#[derive(Deserialize)]
struct Address {
    local: IpAddr,
    prefixlen: u8,
    #[serde(default)]
    dynamic: bool,
    metric: Option<u32>,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Route {
    dst: String,
    dev: String,
    gateway: Option<IpAddr>,
    prefsrc: Option<IpAddr>,
    metric: u32,
    protocol: String,
}

/// Each string is the name of a port.
#[derive(Debug, PartialEq)]
pub enum Change {
    AddAddress(String, IpNet),
    RemoveAddress(String, IpNet),
    AddRoute(Route),
    RemoveRoute(Route),
    /// Accept peers on it.
    Trust(String),
    Distrust(String),
}

pub struct Network {
    /// The cluster address.
    pub own: IpAddr,
    pub links: Vec<Link>,
    pub routes: Vec<Route>,
}

impl Address {
    fn is_restored(&self) -> bool {
        !self.dynamic && self.metric == Some(FALLBACK_METRIC)
    }

    fn with_prefix(&self) -> IpNet {
        IpNet::new(self.local, self.prefixlen).unwrap_or(self.local.into())
    }
}

/// The arguments for `ip route`.
impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} dev {} metric {}", self.dst, self.dev, self.metric)?;
        self.gateway
            .iter()
            .try_for_each(|gateway| write!(f, " via {gateway} onlink"))?;
        self.prefsrc
            .iter()
            .try_for_each(|source| write!(f, " src {source}"))
    }
}

impl Network {
    fn addresses(&self) -> impl Iterator<Item = (&Link, &Address)> {
        // Containers must never count as the LAN, even if their subnet equals its.
        let is_port = |link: &&Link| {
            ![wireguard::INTERFACE, "docker", "br-"]
                .iter()
                .any(|prefix| link.ifname.starts_with(prefix))
        };
        self.links
            .iter()
            .filter(is_port)
            .flat_map(|link| link.addr_info.iter().map(move |address| (link, address)))
    }

    /// The port with the cluster address, preferably as networkd has assigned it.
    fn holder(&self) -> Option<(&Link, &Address)> {
        self.addresses()
            .filter(|(_, address)| address.local == self.own)
            .min_by_key(|(_, address)| address.is_restored())
    }

    pub fn has_address(&self) -> bool {
        self.holder().is_some()
    }

    /// The routes of a port, other than ours.
    fn routes_of<'a>(&'a self, port: &'a Link) -> impl Iterator<Item = &'a Route> {
        self.routes
            .iter()
            .filter(|route| route.dev == port.ifname && route.protocol != PROTOCOL)
    }

    /// The lease to remember.
    pub fn lease(&self, last: Option<&Lease>) -> Option<Lease> {
        let Some((port, address)) = self.holder().filter(|(_, address)| !address.is_restored())
        else {
            return last.cloned();
        };
        let default = self.routes_of(port).find(|route| route.dst == "default");
        address.dynamic.then(|| Lease {
            address: self.own,
            prefix: address.prefixlen,
            // An expiring lease loses its routes first.
            gateway: default
                .and_then(|route| route.gateway)
                .or_else(|| last?.gateway),
            port: port.ifname.clone(),
            mac: port.address.clone(),
        })
    }

    pub fn changes(&self, lease: Option<&Lease>) -> Vec<Change> {
        let Some((port, address)) = self.holder() else {
            return Vec::from_iter(lease.and_then(|lease| self.restore(lease)));
        };
        let (mut changes, mut twins) = (Vec::new(), Vec::new());
        for (link, other) in self.addresses() {
            if other.is_restored() && !std::ptr::eq(other, address) {
                changes.push(Change::RemoveAddress(
                    link.ifname.clone(),
                    other.with_prefix(),
                ));
            } else if link.ifname != port.ifname
                && other.with_prefix().trunc() == address.with_prefix().trunc()
            {
                twins.push(link);
            }
        }
        for link in &self.links {
            match (
                twins
                    .iter()
                    .any(|twin| [&twin.ifname, &port.ifname].contains(&&link.ifname)),
                link.group == SAME_LAN_GROUP,
            ) {
                (true, false) => changes.push(Change::Trust(link.ifname.clone())),
                (false, true) => changes.push(Change::Distrust(link.ifname.clone())),
                _ => {}
            }
        }
        let gateway = lease
            .and_then(|lease| lease.gateway)
            .filter(|_| address.is_restored());
        let wanted = self.wanted_routes(port, address.with_prefix().trunc(), &twins, gateway);
        let outdated = self
            .routes
            .iter()
            .filter(|route| route.protocol == PROTOCOL && !wanted.contains(route));
        changes.extend(outdated.cloned().map(Change::RemoveRoute));
        changes.extend(
            wanted
                .into_iter()
                .filter(|route| !self.routes.contains(route))
                .map(Change::AddRoute),
        );
        changes
    }

    fn restore(&self, lease: &Lease) -> Option<Change> {
        // Names can change, and a VLAN has the MAC address of its parent.
        let ports = self
            .links
            .iter()
            .filter(|link| link.address == lease.mac && link.master.is_none());
        let port = ports
            .min_by_key(|link| link.ifname != lease.port)
            .filter(|link| link.operstate != "DOWN")?;
        Some(Change::AddAddress(
            port.ifname.clone(),
            IpNet::new(self.own, lease.prefix).ok()?,
        ))
    }

    /// The routes of a lost lease, and a better copy of each route into the LAN that has another source address. Peers
    /// accept only the cluster address.
    fn wanted_routes(
        &self,
        port: &Link,
        subnet: IpNet,
        twins: &[&Link],
        gateway: Option<IpAddr>,
    ) -> Vec<Route> {
        let ours = |dst: &str, gateway, metric| Route {
            dst: dst.into(),
            dev: port.ifname.clone(),
            gateway,
            prefsrc: Some(self.own),
            metric,
            protocol: PROTOCOL.into(),
        };
        let (mut wanted, prefix) = (Vec::new(), subnet.to_string());
        wanted.extend(gateway.map(|_| ours("default", gateway, FALLBACK_METRIC)));
        // A virtual IP may have become the primary address meanwhile, and a secondary one gets no route.
        let has_sibling = port
            .addr_info
            .iter()
            .any(|other| other.local != self.own && other.with_prefix().trunc() == subnet);
        if has_sibling && self.routes_of(port).all(|route| route.dst != prefix) {
            wanted.push(ours(&prefix, None, FALLBACK_METRIC));
        }
        for route in twins
            .iter()
            .chain([&port])
            .flat_map(|link| self.routes_of(link))
        {
            let competes = ["kernel", "dhcp"].contains(&route.protocol.as_str())
                && route
                    .prefsrc
                    .is_some_and(|source| source != self.own && subnet.contains(&source));
            let copy = ours(&route.dst, route.gateway, route.metric.saturating_sub(1));
            if competes && !wanted.contains(&copy) {
                wanted.push(copy);
            }
        }
        wanted
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    /// Ports `a` and `b`, and for each address its port, last byte and metric.
    fn network(addresses: &[(&str, u8, u32)]) -> Network {
        let mut links = ["a", "b"].map(|name| Link {
            ifname: name.into(),
            address: name.into(),
            ..Link::default()
        });
        let mut routes = Vec::new();
        for &(port, byte, metric) in addresses {
            let local = IpAddr::from([10, 0, 0, byte]);
            links[usize::from(port == "b")].addr_info.push(Address {
                local,
                prefixlen: 24,
                dynamic: metric == 1024,
                metric: Some(metric),
            });
            routes.push(
                from_value(
                    json!({"dst": "10.0.0.0/24", "dev": port, "prefsrc": local, "metric": metric, "protocol": "kernel"}),
                )
                .unwrap(),
            );
        }
        Network {
            own: [10, 0, 0, 4].into(),
            links: links.into(),
            routes,
        }
    }

    #[test]
    fn a_leased_address_is_restored_until_networkd_assigns_it_again() {
        let lease = network(&[("b", 4, 1024)]).lease(None);
        let changes = |addresses| network(addresses).changes(lease.as_ref());
        let address = "10.0.0.4/24".parse().unwrap();
        assert_eq!(changes(&[("b", 4, 1024)]), []);
        assert_eq!(changes(&[]), [Change::AddAddress("b".into(), address)]);
        assert_eq!(changes(&[("b", 4, FALLBACK_METRIC)]), []);
        assert_eq!(
            changes(&[("a", 4, 1024), ("b", 4, FALLBACK_METRIC)]),
            [Change::RemoveAddress("b".into(), address)]
        );
        assert_eq!(network(&[("a", 4, 0)]).lease(lease.as_ref()), None);
    }

    #[test]
    fn the_cluster_address_gets_the_best_route_while_another_address_competes() {
        for addresses in [
            [("a", 9, 1024), ("b", 4, 1024)],
            [("b", 9, 1024), ("b", 4, FALLBACK_METRIC)],
        ] {
            let Some(Change::AddRoute(route)) = network(&addresses).changes(None).pop() else {
                panic!("no route")
            };
            assert_eq!(
                route.to_string(),
                "10.0.0.0/24 dev b metric 1023 src 10.0.0.4"
            );
            let mut alone = network(&addresses[1..]);
            alone.routes.push(route.clone());
            assert_eq!(alone.changes(None), [Change::RemoveRoute(route)]);
        }
    }
}
