//! Network interfaces as files of systemd-networkd (systemd.network(5), systemd.netdev(5)).
//!
//! Entries of the seed that mean the same interface are put together first ([`plan`]): networkd
//! takes only one file for an interface.

mod check;
pub(super) mod options;
mod plan;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;
use std::net::IpAddr;

use hive_inventory::seed::{Interface, LinkOptions};
use hive_inventory::syntax::is_mac;

use ipnet::IpNet;

use super::render::{EtcFile, RenderError};
use plan::{Base, Device};

/// Wired interfaces that are no bridge, veth or the like ask for an address.
const DHCP_EVERYWHERE: &str = "[Match]\nType=ether\nKind=!*\n\n[Network]\nDHCP=yes\n";
/// A router keeps an address for a hardware address. By itself networkd names the host by its machine id, which is a new one
/// with each disk, and some servers go by that alone.
const BY_HARDWARE_ADDRESS: &str = "\n[DHCPv4]\nClientIdentifier=mac\n";
/// As the predecessor of hive set up its bonds (systemd.netdev(5), section Bond).
const BOND: &str = "[Bond]\nMode=802.3ad\nMIIMonitorSec=100ms\nUpDelaySec=600ms\nDownDelaySec=600ms\nTransmitHashPolicy=layer2+3\n";

/// Fails if a host would reject these interfaces of its seed. `options` are in their order.
pub fn check_interfaces(
    interfaces: &[Interface],
    options: &[LinkOptions],
) -> Result<(), RenderError> {
    options::drop_ins(interfaces, options).map(drop)
}

/// The files for these interfaces; for none, one that asks by DHCP everywhere.
pub(super) fn files(
    interfaces: &[Interface],
    options: &[LinkOptions],
) -> Result<Vec<EtcFile>, RenderError> {
    if interfaces.is_empty() {
        let everywhere = format!("{DHCP_EVERYWHERE}{BY_HARDWARE_ADDRESS}");
        return Ok(vec![file("80-hive-dhcp.network", everywhere)]);
    }
    let routes = options.iter().flat_map(|options| &options.routes);
    let routed = routes.filter(|route| route.via.is_some());
    let routed =
        Vec::from_iter(routed.filter_map(|route| IpNet::new(route.to.into(), route.prefix).ok()));
    let mut out = Vec::new();
    for (index, base) in plan::bases(interfaces)?.iter().enumerate() {
        of_base(index, base, &routed, &mut out);
    }
    Ok(out)
}

fn of_base(index: usize, base: &Base<'_>, routed: &[IpNet], out: &mut Vec<EtcFile>) {
    let vlans: Vec<&str> = base.vlans.iter().map(|v| v.name.as_str()).collect();
    let matching = match &base.device {
        // Bridges and VLANs on top of it inherit the address.
        Device::Mac(mac) => format!("MACAddress={mac}\nType=ether\nKind=!*\n"),
        Device::Name(name) => format!("Name={name}\n"),
        Device::Bond(name, parts) => {
            // networkd and udev would each derive an address from the machine ID, which a provider's switch does not
            // know. Without one, the kernel takes that of the part that joins first.
            let address = parts.first().filter(|part| is_mac(part));
            let address = address.map_or("none", String::as_str);
            out.push(file(
                format!("10-hive-{index}.netdev"),
                format!("[NetDev]\nName={name}\nKind=bond\nMACAddress={address}\n\n{BOND}"),
            ));
            out.push(file(
                format!("10-hive-{index}.link"),
                format!(
                    "[Match]\nOriginalName={name}\nKind=bond\n\n[Link]\nMACAddressPolicy=none\n"
                ),
            ));
            // The keys of one section must all match, so each kind of part needs its own file.
            let (macs, names): (Vec<_>, Vec<_>) = parts
                .iter()
                .map(String::as_str)
                .partition(|part| is_mac(part));
            for (kind, key, parts) in [
                ("parts", "Name", names),
                ("macs", "PermanentMACAddress", macs),
            ] {
                if !parts.is_empty() {
                    out.push(file(
                        format!("10-hive-{index}-{kind}.network"),
                        format!(
                            "[Match]\n{key}={}\n\n[Network]\nBond={name}\n",
                            parts.join(" ")
                        ),
                    ));
                }
            }
            format!("Name={name}\nKind=bond\n")
        }
    };
    out.push(file(
        format!("10-hive-{index}.network"),
        network(&matching, &base.entries, &vlans, routed),
    ));
    for vlan in &base.vlans {
        let stem = format!("10-hive-{index}-vlan{}", vlan.id);
        out.push(file(
            format!("{stem}.netdev"),
            format!(
                "[NetDev]\nName={}\nKind=vlan\n\n[VLAN]\nId={}\n",
                vlan.name, vlan.id
            ),
        ));
        let matching = format!("Name={}\nKind=vlan\n", vlan.name);
        out.push(file(
            format!("{stem}.network"),
            network(&matching, &vlan.entries, &[], routed),
        ));
    }
}

/// The file for what `matching` says, with the addresses of all `entries`. The `routed` subnets are reached through a
/// gateway, also from an address in them.
fn network(matching: &str, entries: &[&Interface], vlans: &[&str], routed: &[IpNet]) -> String {
    let dhcp = entries.iter().any(|e| e.dhcp);
    let addresses: Vec<&str> = unique(
        entries
            .iter()
            .flat_map(|e| &e.addresses)
            .map(String::as_str),
    );
    let gateways: Vec<IpAddr> = unique(entries.iter().filter_map(|e| e.gateway));
    let servers: Vec<IpAddr> = unique(entries.iter().flat_map(|e| e.nameservers.iter().copied()));
    let mut out = format!("[Match]\n{matching}");
    if !dhcp && addresses.is_empty() {
        // It never gets an address that the machine could wait for at its start.
        out.push_str("\n[Link]\nRequiredForOnline=carrier\n");
    }
    out.push_str("\n[Network]\n");
    out.push_str(if dhcp { "DHCP=yes\n" } else { "DHCP=no\n" });
    if entries.is_empty() {
        // Only there to carry VLANs.
        out.push_str("LinkLocalAddressing=no\nIPv6AcceptRA=no\n");
    }
    let is_routed = |address: &&str| {
        address
            .parse()
            .is_ok_and(|net: IpNet| routed.contains(&net.trunc()))
    };
    // Writing to a String can't fail.
    for address in addresses.iter().filter(|address| !is_routed(address)) {
        let _ = writeln!(out, "Address={address}");
    }
    let (gateways, on_link): (Vec<_>, Vec<_>) = gateways.into_iter().partition(|gateway| {
        addresses.is_empty()
            || addresses
                .iter()
                .any(|address| is_in_subnet(*gateway, address) && !is_routed(address))
    });
    for gateway in gateways {
        let _ = writeln!(out, "Gateway={gateway}");
    }
    for server in servers {
        let _ = writeln!(out, "DNS={server}");
    }
    for vlan in vlans {
        let _ = writeln!(out, "VLAN={vlan}");
    }
    // The kernel's direct route to the subnet would take precedence.
    for address in addresses.iter().filter(|address| is_routed(address)) {
        let _ = writeln!(out, "\n[Address]\nAddress={address}\nAddPrefixRoute=no");
    }
    // Hosting providers prescribe a gateway outside the subnet, which the kernel otherwise refuses.
    for gateway in on_link {
        let _ = writeln!(out, "\n[Route]\nGateway={gateway}\nGatewayOnLink=yes");
    }
    if dhcp {
        out.push_str(BY_HARDWARE_ADDRESS);
    }
    out
}

fn is_in_subnet(gateway: IpAddr, address: &str) -> bool {
    address
        .parse::<IpNet>()
        .is_ok_and(|subnet| subnet.contains(&gateway))
}

fn unique<T: PartialEq>(values: impl Iterator<Item = T>) -> Vec<T> {
    let mut out = Vec::new();
    for value in values {
        if !out.contains(&value) {
            out.push(value);
        }
    }
    out
}

fn file(name: impl std::fmt::Display, content: String) -> EtcFile {
    EtcFile::text(format!("systemd/network/{name}"), content)
}
