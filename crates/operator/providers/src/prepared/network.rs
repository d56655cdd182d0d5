//! Translates a running system's network state into systemd-networkd files.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use hive_inventory::syntax::is_interface_name;
use ipnet::IpNet;
use serde::Deserialize;

use super::facts::Facts;
use super::paths::{Entry, Hop};

/// networkd's default for the routes of a lease.
const DHCP_METRIC: u32 = 1024;

/// The settings that a host keeps.
#[derive(Debug)]
pub struct Network {
    links: Vec<Link>,
    routes: Vec<Route>,
    resolver: String,
    /// The subnets that the inventory adds.
    assigned: Vec<IpNet>,
    /// The peers and gateways whose route stays the same.
    pub kept_paths: Vec<String>,
    /// What is not kept, or may change.
    pub warnings: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Link {
    ifname: String,
    link_type: String,
    address: String,
    permaddr: Option<String>,
    mtu: u32,
    master: Option<String>,
    /// The parent of a VLAN.
    link: Option<String>,
    linkinfo: LinkInfo,
    addr_info: Vec<Address>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct LinkInfo {
    info_kind: Kind,
    info_data: BTreeMap<String, serde_json::Value>,
    info_slave_data: Member,
}

#[derive(Debug, Default, Deserialize)]
struct Member {
    perm_hwaddr: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    #[default]
    Physical,
    Bond,
    Bridge,
    Vlan,
    #[serde(other)]
    Other,
}

#[derive(Debug, Deserialize)]
struct Address {
    local: IpAddr,
    #[serde(rename = "address")]
    peer: Option<IpAddr>,
    prefixlen: u8,
    scope: String,
    #[serde(default)]
    dynamic: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Route {
    dst: String,
    dev: String,
    gateway: Option<IpAddr>,
    prefsrc: Option<IpAddr>,
    metric: Option<u32>,
    protocol: Option<String>,
    /// A next hop of the other address family.
    via: Option<Via>,
    /// `unreachable`, `blackhole` and so on; absent for ordinary routes.
    #[serde(rename = "type")]
    kind: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Via {
    host: IpAddr,
}

impl Address {
    /// The destination of the route that the kernel adds with it.
    fn subnet(&self) -> Option<IpNet> {
        let subnet = IpNet::new(self.peer.unwrap_or(self.local), self.prefixlen);
        subnet.ok().map(|subnet| subnet.trunc())
    }
}

impl Link {
    /// A bond overwrites the addresses of its members.
    fn permanent_mac(&self) -> &str {
        let member = self.linkinfo.info_slave_data.perm_hwaddr.as_ref();
        self.permaddr.as_ref().or(member).unwrap_or(&self.address)
    }

    fn is_on(&self, lower: &Self) -> bool {
        match self.linkinfo.info_kind {
            Kind::Vlan => self.link.as_ref() == Some(&lower.ifname),
            Kind::Bond | Kind::Bridge => lower.master.as_ref() == Some(&self.ifname),
            Kind::Physical | Kind::Other => false,
        }
    }

    /// The address from DHCP. An infinite lease looks static, except for its routes.
    fn lease(&self, routes: &[Route]) -> Option<IpAddr> {
        let ipv4 = || {
            self.addr_info
                .iter()
                .filter(|address| address.local.is_ipv4())
        };
        let dynamic = ipv4().find(|address| address.dynamic);
        dynamic.map(|address| address.local).or_else(|| {
            let route = routes
                .iter()
                .find(|route| route.dev == self.ifname && route.is_from_dhcp())?;
            route.prefsrc.or(ipv4().next().map(|address| address.local))
        })
    }

    fn netdev(&self) -> Option<String> {
        // The key of `ip`, that of networkd, and the unit.
        let (section, options): (_, &[_]) = match self.linkinfo.info_kind {
            Kind::Vlan => ("VLAN", &[("id", "Id", ""), ("protocol", "Protocol", "")]),
            Kind::Bridge => ("Bridge", &[("stp_state", "STP", "")]),
            Kind::Bond => (
                "Bond",
                &[
                    ("mode", "Mode", ""),
                    ("xmit_hash_policy", "TransmitHashPolicy", ""),
                    ("ad_lacp_rate", "LACPTransmitRate", ""),
                    ("miimon", "MIIMonitorSec", "ms"),
                    ("updelay", "UpDelaySec", "ms"),
                    ("downdelay", "DownDelaySec", "ms"),
                ],
            ),
            Kind::Physical | Kind::Other => return None,
        };
        let mut text = format!(
            "[NetDev]\nName={}\nKind={}\nMACAddress={}\n\n[{section}]\n",
            self.ifname,
            section.to_lowercase(),
            self.address
        );
        for (from, to, unit) in options {
            if let Some(value) = self.linkinfo.info_data.get(*from) {
                text += &format!("{to}={}{unit}\n", value.to_string().trim_matches('"'));
            }
        }
        Some(text)
    }
}

impl Route {
    fn destination(&self) -> Option<IpNet> {
        let host = || self.dst.parse::<IpAddr>().ok().map(IpNet::from);
        self.dst.parse().ok().or_else(host)
    }

    fn next_hop(&self) -> Option<IpAddr> {
        self.gateway.or(self.via.as_ref().map(|via| via.host))
    }

    fn is_default(&self) -> bool {
        self.dst.ends_with("/0")
    }

    fn is_from_dhcp(&self) -> bool {
        self.protocol.as_deref() == Some("dhcp") && !self.dst.contains(':')
    }

    fn is_advertised(&self) -> bool {
        self.protocol.as_deref() == Some("ra")
    }

    /// Whether it must be configured, because neither an address, DHCP nor a router advertisement restores it.
    fn is_static(&self) -> bool {
        let is_restored = self.is_from_dhcp() || self.is_advertised();
        matches!(self.protocol.as_deref(), None | Some("boot" | "static"))
            || !is_restored && (self.is_default() || self.next_hop().is_some())
    }

    fn section(&self) -> String {
        let mut text = format!("\n[Route]\nDestination={}\n", self.dst);
        text.extend(
            self.next_hop()
                .map(|gateway| format!("Gateway={gateway}\nGatewayOnLink=yes\n")),
        );
        text.extend(
            self.prefsrc
                .map(|source| format!("PreferredSource={source}\n")),
        );
        text.extend(self.metric.map(|metric| format!("Metric={metric}\n")));
        text
    }
}

impl Network {
    /// Keeps the Ethernet interfaces and the bonds, bridges and VLANs on them.
    pub fn read(facts: &Facts) -> Result<Self> {
        let mut all: Vec<Link> = facts.list("links")?;
        ensure!(
            !all.is_empty(),
            "`ip -json address` does not work; install iproute2 4.17 or later"
        );
        all.iter_mut().for_each(|link| {
            link.addr_info
                .retain(|address| matches!(&*address.scope, "global" | "site"))
        });
        let is_ethernet = |link: &Link| {
            link.link_type == "ether" && facts.interfaces().any(|(name, _)| name == link.ifname)
        };
        let (mut links, mut others): (Vec<_>, Vec<_>) = all.into_iter().partition(is_ethernet);
        while let Some(index) = others
            .iter()
            .position(|upper| links.iter().any(|lower| upper.is_on(lower)))
        {
            links.push(others.remove(index));
        }
        for link in &links {
            ensure!(
                is_interface_name(&link.ifname),
                "the interface name {:?} is not supported; rename it",
                link.ifname
            );
        }
        let mut routes = Vec::new();
        for (section, everything) in [("routes", "0.0.0.0/0"), ("routes6", "::/0")] {
            for mut route in facts.list::<Route>(section)? {
                if route.kind.as_deref().is_some_and(|kind| kind != "unicast") {
                    continue;
                }
                if route.dst == "default" {
                    route.dst = everything.into();
                    let is_kept =
                        |link: &Link| link.ifname == route.dev && !link.addr_info.is_empty();
                    ensure!(
                        links.iter().any(is_kept) || route.is_advertised(),
                        "a default route does not use a single Ethernet interface, bond, bridge or VLAN with an address; change that, or install from media"
                    );
                }
                routes.push(route);
            }
        }
        let dropped = others.iter().filter(|link| !link.addr_info.is_empty());
        let mut warnings = Vec::from_iter(
            dropped.map(|link| format!("the addresses of {} are not kept", link.ifname)),
        );
        warnings.extend(links.iter().filter_map(|link| {
            Some(format!(
                "{} is a DHCP lease; reserve it for {}",
                link.lease(&routes)?,
                link.address
            ))
        }));
        if facts.text("rules").lines().count() > 3 {
            warnings.push("policy routing rules are not kept".into());
        }
        Ok(Self {
            links,
            routes,
            assigned: Vec::new(),
            kept_paths: Vec::new(),
            resolver: resolver(facts.text("resolver")),
            warnings,
        })
    }

    /// Accounts for addresses that the inventory assigns. The site layer configures unused interfaces itself.
    pub fn assign(&mut self, interface: &str, addresses: &[IpNet]) -> Result<()> {
        let index = self.links.iter().position(|link| link.ifname == interface || link.permanent_mac() == interface).with_context(|| {
            format!("there is no interface {interface}; correct `hive_internal_net_if` or `hive_auxiliary_networks`")
        })?;
        for address in addresses {
            if !self.has(address.addr()) {
                self.assigned.push(*address);
            }
            if self.is_used(&self.links[index]) && !self.has(address.addr()) {
                self.links[index].addr_info.push(Address {
                    local: address.addr(),
                    peer: None,
                    prefixlen: address.prefix_len(),
                    scope: "global".into(),
                    dynamic: false,
                });
            }
        }
        Ok(())
    }

    /// Whether the address is in a subnet that the inventory adds.
    pub fn is_assigned(&self, ip: IpAddr) -> bool {
        self.assigned.iter().any(|subnet| subnet.contains(&ip))
    }

    /// Whether the subnet of an address is reached through a gateway, as at providers that deliver no other frames.
    /// `ip route` lists the routes to one destination in the order of precedence.
    fn is_routed(&self, link: &Link, address: &Address) -> bool {
        let mut routes = self.routes.iter().filter(|route| route.dev == link.ifname);
        let first = routes.find(|route| route.destination() == address.subnet());
        !address.dynamic
            && first.is_some_and(|route| route.is_static() && route.next_hop().is_some())
    }

    /// The routes that networkd will create from [`Self::files`], in the order of their creation.
    pub fn table(&self) -> Vec<Entry> {
        let (mut direct, mut others) = (Vec::new(), Vec::new());
        for link in self.links.iter().filter(|link| self.is_used(link)) {
            let routes = || self.routes.iter().filter(|route| route.dev == link.ifname);
            let entry = |to: Option<IpNet>, metric, gateway| {
                let interface = link.ifname.clone();
                Some(Entry {
                    to: to?,
                    metric,
                    hop: Hop { interface, gateway },
                })
            };
            let default = routes().find(|route| route.dst == "0.0.0.0/0");
            let leased = default.map_or(DHCP_METRIC, |route| route.metric.unwrap_or(0));
            for address in link.addr_info.iter().filter(|it| !self.is_routed(link, it)) {
                direct.extend(entry(
                    address.subnet(),
                    if address.dynamic { leased } else { 0 },
                    None,
                ));
            }
            for route in routes().filter(|route| route.is_static() || route.is_from_dhcp()) {
                let metric = if route.is_static() {
                    route.metric.unwrap_or(0)
                } else {
                    leased
                };
                others.extend(entry(route.destination(), metric, route.next_hop()));
            }
        }
        direct.append(&mut others);
        direct
    }

    pub fn has(&self, ip: IpAddr) -> bool {
        self.links
            .iter()
            .flat_map(|link| &link.addr_info)
            .any(|address| address.local == ip)
    }

    pub fn macs(&self) -> Vec<String> {
        self.links
            .iter()
            .map(|link| link.permanent_mac().to_owned())
            .collect()
    }

    /// The addresses, for the operator.
    pub fn summary(&self) -> String {
        let addresses = self.links.iter().flat_map(|link| {
            link.addr_info.iter().map(|address| {
                format!("{}/{} on {}", address.local, address.prefixlen, link.ifname)
            })
        });
        Vec::from_iter(addresses).join(", ")
    }

    /// The routes that the host will have, for the operator.
    pub fn routes(&self) -> impl Iterator<Item = String> {
        let kept = self.routes.iter().filter(|route| {
            (route.is_static() || route.is_default())
                && self.links.iter().any(|link| link.ifname == route.dev)
        });
        kept.map(|route| {
            let via = route.next_hop().map(|gateway| format!(" via {gateway}"));
            let origin = match route.is_static() {
                true => "",
                false if route.is_advertised() => ", from router advertisements",
                false => ", from DHCP",
            };
            format!(
                "{}{} on {}{origin}",
                route.dst,
                via.unwrap_or_default(),
                route.dev
            )
        })
    }

    /// Whether the host depends on this physical interface.
    pub fn uses(&self, interface: &str) -> bool {
        self.links
            .iter()
            .any(|link| link.ifname == interface && self.is_used(link))
    }

    fn is_used(&self, link: &Link) -> bool {
        !link.addr_info.is_empty() || self.links.iter().any(|upper| upper.is_on(link))
    }

    /// The files by path below `/etc`.
    pub fn files(&self) -> BTreeMap<String, String> {
        let mut files = BTreeMap::from([(
            "systemd/resolved.conf.d/20-takeover.conf".to_owned(),
            self.resolver.clone(),
        )]);
        for link in &self.links {
            let name = &link.ifname;
            // The site layer's files start with 20, and the DHCP default with 80.
            let (priority, settings) = match self.is_used(link) {
                true => (15, self.settings(link)),
                false => (30, "[Link]\nUnmanaged=yes\n".to_owned()),
            };
            let path =
                |extension: &str| format!("systemd/network/{priority}-takeover-{name}.{extension}");
            let mut matching = format!("[Match]\nPermanentMACAddress={}\n", link.permanent_mac());
            if let Some(netdev) = link.netdev() {
                matching = format!("[Match]\nName={name}\n");
                files.insert(path("netdev"), netdev);
            } else if !name.starts_with("eth") {
                // Renaming to `ethN` would race with the kernel.
                files.insert(path("link"), format!("{matching}\n[Link]\nName={name}\n"));
            }
            files.insert(path("network"), format!("{matching}\n{settings}"));
        }
        files
    }

    fn settings(&self, link: &Link) -> String {
        let routes = || self.routes.iter().filter(|route| route.dev == link.ifname);
        let mut text = format!("[Link]\nMTUBytes={}\n", link.mtu);
        if link.master.is_none() && link.address != link.permanent_mac() {
            text += &format!("MACAddress={}\n", link.address);
        }
        let autoconfigured = routes().any(Route::is_advertised)
            || link
                .addr_info
                .iter()
                .any(|address| address.dynamic && address.local.is_ipv6());
        text += &format!("\n[Network]\nIPv6AcceptRA={autoconfigured}\n");
        for upper in self.links.iter().filter(|upper| upper.is_on(link)) {
            let key = match upper.linkinfo.info_kind {
                Kind::Bond => "Bond",
                Kind::Bridge => "Bridge",
                _ => "VLAN",
            };
            text += &format!("{key}={}\n", upper.ifname);
        }
        if let Some(lease) = link.lease(&self.routes) {
            text +=
                &format!("DHCP=ipv4\n\n[DHCPv4]\nClientIdentifier=mac\nRequestAddress={lease}\n");
            text += &match routes().find(|route| route.dst == "0.0.0.0/0") {
                Some(route) => format!("RouteMetric={}\n", route.metric.unwrap_or(0)),
                None => "UseGateway=no\n".to_owned(),
            };
        }
        for address @ Address {
            local,
            peer,
            prefixlen,
            ..
        } in link.addr_info.iter().filter(|address| !address.dynamic)
        {
            text += &format!("\n[Address]\nAddress={local}/{prefixlen}\n");
            text.extend(peer.map(|peer| format!("Peer={peer}/{prefixlen}\n")));
            if self.is_routed(link, address) {
                // The kernel's direct route would take precedence.
                text += "AddPrefixRoute=no\n";
            }
        }
        text.extend(
            routes()
                .filter(|route| route.is_static())
                .map(Route::section),
        );
        text
    }
}

/// Converts resolv.conf, without local stub resolvers.
fn resolver(text: &str) -> String {
    let mut settings = "[Resolve]\n".to_owned();
    for line in text.lines() {
        match &Vec::from_iter(line.split_whitespace())[..] {
            ["nameserver", server, ..]
                if server.parse::<IpAddr>().is_ok_and(|ip| !ip.is_loopback()) =>
            {
                settings += &format!("DNS={server}\n")
            }
            ["search" | "domain", domains @ ..] if domains != ["."] => {
                settings += &format!("Domains={}\n", domains.join(" "))
            }
            _ => {}
        }
    }
    settings
}
