//! How this computer reaches a stage's services: through a bridge, or through forwarded ports.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use anyhow::{anyhow, ensure};
use hive_inventory::syntax::is_interface_name;
use hive_qemu::{Switch, Vm};
use hive_site::Host;
use hive_site::service::model::{Port, Protocol};
use serde_json::{Value, json};

use super::Qemu;
use crate::error::{CommandError, Result};
use crate::output;

/// The switch's network backend that leads to the bridge.
const UPLINK: &str = "uplink";
/// QMP has no commands for port forwarding.
const MONITOR: &str = "human-monitor-command";

/// `tcp` or `udp`, and a port of the guest.
type GuestPort = (&'static str, u16);

impl Qemu<'_> {
    fn bridge(&self) -> Option<&str> {
        self.stage.dev.as_deref().or(self.stage.bridge.as_deref())
    }

    /// Connects the stage's switch to its bridge, if it has one.
    pub(super) fn connect_bridge(&self, switch: &Switch) -> Result<()> {
        let Some(bridge) = self.bridge() else {
            return Ok(());
        };
        let links = switch.execute(MONITOR, json!({"command-line": "info network"}))?;
        if links
            .as_str()
            .is_some_and(|links| links.contains(&format!(" {UPLINK}:")))
        {
            return Ok(());
        }
        // QEMU may pass the name to its helper through a shell.
        if !is_interface_name(bridge) {
            return Err(anyhow!("`{bridge}` is not the name of a Linux bridge; correct `bridge` or `dev` in the stage").into());
        }
        switch.execute("netdev_add", json!({"type": "bridge", "id": UPLINK, "br": bridge})).map_err(|error| {
            CommandError::from(error)
                .about(&format!("cannot connect to bridge {bridge}"))
                .hint(format!("create it (`ip link add {bridge} up type bridge`), add `allow {bridge}` to /etc/qemu/bridge.conf, and give qemu-bridge-helper CAP_NET_ADMIN"))
                .hint("or remove `bridge` and `dev` from the stage, to forward published ports instead")
        })?;
        switch.execute(
            "netdev_add",
            json!({"type": "hubport", "id": "to-bridge", "hubid": 0, "netdev": UPLINK}),
        )?;
        Ok(())
    }

    /// Makes a running host's published ports reachable from this computer, and prints where.
    ///
    /// # Errors
    /// The bridge cannot be connected, or QEMU refuses a port.
    pub fn expose(&self, host: &Host, vm: &Vm, published: &[Port]) -> Result<()> {
        let name = host.short_name();
        if let Some(bridge) = self.bridge() {
            self.connect_bridge(&Switch::attach(&self.context.switch())?)?;
            output::say(&format!(
                "{name} is at {} on bridge {bridge}",
                host.private_ip
            ));
            return Ok(());
        }
        let mut wanted = BTreeSet::new();
        for port in published.iter().filter(|_| host.is_hive()) {
            let protocol = match port.protocol {
                Protocol::Tcp => "tcp",
                Protocol::Udp => "udp",
                Protocol::Sctp => {
                    output::warn(&format!(
                        "{name} port {}/sctp cannot be forwarded; set `bridge` in the stage",
                        port.published
                    ));
                    continue;
                }
            };
            wanted.insert((protocol, port.published));
        }
        let ssh = Vec::from_iter(vm.config().forwards().map(|forward| ("tcp", forward.guest)));
        for ((protocol, guest), local) in
            forward(|arguments| vm.execute(MONITOR, arguments), &wanted, &ssh)?
        {
            output::say(&format!(
                "{name} port {guest}/{protocol} is at 127.0.0.1:{local}"
            ));
        }
        Ok(())
    }
}

/// Forwards `wanted`, removes other forwards except `keep`, and returns the local ports.
fn forward(
    execute: impl Fn(Value) -> hive_qemu::Result<Value>,
    wanted: &BTreeSet<GuestPort>,
    keep: &[GuestPort],
) -> anyhow::Result<BTreeMap<GuestPort, u16>> {
    let monitor = |line: &str| {
        execute(json!({"command-line": line}))
            .map(|reply| reply.as_str().unwrap_or_default().trim().to_owned())
    };
    let mut active = BTreeMap::new();
    for (port, local) in monitor("info usernet")?.lines().filter_map(parse_forward) {
        if wanted.contains(&port) {
            active.insert(port, local);
        } else if !keep.contains(&port) {
            monitor(&format!("hostfwd_remove net0 {}:127.0.0.1:{local}", port.0))?;
        }
    }
    for &(protocol, guest) in wanted {
        if active.contains_key(&(protocol, guest)) {
            continue;
        }
        let local = free_port(protocol, guest).or_else(|_| free_port(protocol, 0))?;
        let error = monitor(&format!(
            "hostfwd_add net0 {protocol}:127.0.0.1:{local}-:{guest}"
        ))?;
        ensure!(
            error.is_empty(),
            "cannot forward port {guest}/{protocol}: {error}"
        );
        active.insert((protocol, guest), local);
    }
    Ok(active)
}

fn parse_forward(line: &str) -> Option<(GuestPort, u16)> {
    let (protocol, local, guest) = match Vec::from_iter(line.split_whitespace())[..] {
        ["TCP[HOST_FORWARD]", _, _, local, _, guest, ..] => ("tcp", local, guest),
        ["UDP[HOST_FORWARD]", _, _, local, _, guest, ..] => ("udp", local, guest),
        _ => return None,
    };
    Some(((protocol, guest.parse().ok()?), local.parse().ok()?))
}

fn free_port(protocol: &str, port: u16) -> io::Result<u16> {
    let address = (Ipv4Addr::LOCALHOST, port);
    let bound = match protocol {
        "udp" => UdpSocket::bind(address)?.local_addr(),
        _ => TcpListener::bind(address)?.local_addr(),
    };
    Ok(bound?.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwards_avoid_used_ports_and_follow_the_services() {
        let directory = tempfile::tempdir().unwrap();
        let qemu = Switch::start(directory.path(), hive_qemu::Lifetime::Tied).unwrap();
        qemu.execute(
            "netdev_add",
            json!({"type": "user", "id": "net0", "restrict": true}),
        )
        .unwrap();
        let execute = |arguments| qemu.execute(MONITOR, arguments);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (tcp, udp) = (("tcp", port), ("udp", port));

        let first = forward(execute, &[tcp, udp].into(), &[]).unwrap();
        assert_ne!(first[&tcp], port);
        assert!(free_port("tcp", first[&tcp]).is_err() && free_port("udp", first[&udp]).is_err());
        assert_eq!(forward(execute, &[tcp, udp].into(), &[]).unwrap(), first);

        forward(execute, &[].into(), &[tcp]).unwrap();
        assert!(free_port("tcp", first[&tcp]).is_err() && free_port("udp", first[&udp]).is_ok());
    }
}
