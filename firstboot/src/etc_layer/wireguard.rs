//! The tunnel between hosts: networkd's files, and the firewall rules that keep clear text out.
//!
//! A routing table sends the peers' addresses into the tunnel. Packets with a mark skip that table: the tunnel's own,
//! and replies to a peer that connected to a virtual IP, which it reaches like any client.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_inventory::options::SAME_LAN_GROUP;
use hive_inventory::seed::Seed;
use hive_inventory::wireguard::{INTERFACE, PORT, Step, TABLE};

use super::render::{EtcFile, RenderError};

/// Below `/etc`. It has keys, and needs the group [`GROUP`].
pub const NETDEV: &str = "systemd/network/05-hive-wg.netdev";
/// Below `/etc`.
pub const NETWORK: &str = "systemd/network/05-hive-wg.network";
/// Below `/etc`: the same keys for `wg syncconf`, which unlike networkd keeps running sessions.
pub const CONFIG: &str = "hive/wireguard.conf";
/// networkd's group.
pub const GROUP: &str = "systemd-network";

fn checked(key: &str) -> Result<&str, RenderError> {
    match STANDARD.decode(key).is_ok_and(|bytes| bytes.len() == 32) {
        true => Ok(key),
        false => Err(RenderError::Value {
            what: "WireGuard key",
            value: "(hidden)".into(),
            wanted: "32 bytes in base64",
        }),
    }
}

pub(super) fn files(seed: &Seed) -> Result<Vec<EtcFile>, RenderError> {
    let Some((tunnel, own)) = seed
        .key_policy()
        .wireguard
        .zip(seed.me().map(|me| me.address))
    else {
        return Ok(Vec::new());
    };
    let keys = format!(
        "PrivateKey={}\nListenPort={PORT}\n",
        checked(&tunnel.private_key)?
    );
    let mut netdev = format!(
        "[NetDev]\nName={INTERFACE}\nKind=wireguard\n\n[WireGuard]\n{keys}FirewallMark={TABLE}\n"
    );
    let mut config = format!("[Interface]\n{keys}FwMark={TABLE}\n");
    // With the address on the tunnel too, routes need no preferred source, which would vanish with the link's carrier.
    let mut network = format!(
        "[Match]\nName={INTERFACE}\n\n[Link]\nRequiredForOnline=no\n\n[Network]\nAddress={own}/32\nLinkLocalAddressing=no\n\n\
         [RoutingPolicyRule]\nFirewallMark={TABLE}\nInvertRule=yes\nTable={TABLE}\nPriority={TABLE}\n"
    );
    for peer in &seed.peers {
        let address = peer.address;
        if address.is_ipv6() {
            return Err(RenderError::Value {
                what: "WireGuard peer",
                value: address.to_string(),
                wanted: "an IPv4 address",
            });
        }
        let Some(keys) = tunnel.peers.get(&peer.host) else {
            continue;
        };
        // Keepalives renew idle sessions, so an old handshake means a failed tunnel.
        let section = format!(
            "PublicKey={}\nPresharedKey={}\nEndpoint={address}:{PORT}\nAllowedIPs={address}/32\nPersistentKeepalive=25\n",
            checked(&keys.public_key)?,
            checked(&keys.preshared_key)?
        );
        netdev += &format!("\n[WireGuardPeer]\n{section}");
        config += &format!("\n[Peer]\n{section}");
        if tunnel.step >= Step::Send {
            network += &format!("\n[Route]\nDestination={address}/32\nScope=link\nTable={TABLE}\n");
        }
    }
    let private = |path, mode, text: String| EtcFile {
        mode,
        ..EtcFile::text(path, text)
    };
    Ok(vec![
        private(NETDEV, 0o640, netdev),
        private(CONFIG, 0o600, config),
        EtcFile::text(NETWORK, network),
        EtcFile::text(
            "systemd/system/systemd-networkd.service.d/20-wireguard.conf",
            format!("[Service]\nExecStartPre=-+/usr/bin/chgrp {GROUP} /etc/{NETDEV}\n"),
        ),
        EtcFile::text("hive/firewall.d/21-wireguard.nft", rules(own, tunnel.step)),
    ])
}

fn rules(own: IpAddr, step: Step) -> String {
    let clear_text = if step == Step::Require {
        "drop"
    } else {
        "accept"
    };
    // Clear text to another address of this host, such as a virtual IP, is that of any client.
    let unproven = match step {
        Step::Require => format!("add element inet hive unproven {{ {TABLE} }}\n"),
        _ => String::new(),
    };
    let replies = format!(
        "ct direction reply ct original ip saddr @peers4 ct original ip saddr != {own} ct original ip daddr != {own} meta mark set {TABLE}"
    );
    format!(
        r#"table inet hive {{
	# Before NAT changes the destination.
	chain tunnel_in {{
		type filter hook prerouting priority mangle; policy accept;
		iifname {{ "lo", "{INTERFACE}" }} accept
		{replies}
		ip saddr @peers4 jump beside_tunnel
	}}
	chain beside_tunnel {{
		meta mark set {TABLE}
		iifgroup != {SAME_LAN_GROUP} fib saddr . mark . iif oif missing drop
		ip daddr {own} udp dport {PORT} accept
		ip daddr {own} counter {clear_text}
	}}
	chain tunnel_replies {{
		type route hook output priority mangle; policy accept;
		{replies}
	}}
	chain tunnel_out {{
		type filter hook postrouting priority filter; policy accept;
		ip daddr @peers4 oifname != {{ "lo", "{INTERFACE}" }} meta mark != {TABLE} counter {clear_text}
	}}
}}
# These have passed a reverse path check, in WireGuard or above.
insert rule inet hive prerouting iifname "{INTERFACE}" accept
insert rule inet hive prerouting meta mark {TABLE} accept
add rule inet hive peers udp dport {PORT} accept
{unproven}"#
    )
}

#[cfg(test)]
mod tests {
    use hive_inventory::seed::Identity;
    use hive_inventory::wireguard::{Tunnel, TunnelPeer};

    use super::super::render::tests::{seed, text};
    use super::*;

    fn render(step: Step, key: &str) -> Result<Vec<EtcFile>, RenderError> {
        let mut identity = Identity {
            certificate: String::new(),
            key: String::new(),
            authority: String::new(),
        };
        let peer = TunnelPeer {
            public_key: STANDARD.encode([1; 32]),
            preshared_key: key.into(),
        };
        let mut policy = identity.policy();
        policy.wireguard = Some(Tunnel {
            step,
            private_key: key.into(),
            peers: [("p-hive1.example.com".into(), peer)].into(),
        });
        identity.set_policy(&policy);
        files(&Seed {
            identity: Some(identity),
            ..seed()
        })
    }

    #[test]
    fn each_step_adds_its_part_and_keys_stay_private() {
        assert_eq!(files(&seed()), Ok(Vec::new()));
        let key = STANDARD.encode([7; 32]);
        for (step, routes, drops) in [
            (Step::Accept, 0, 0),
            (Step::Send, 1, 0),
            (Step::Require, 1, 2),
        ] {
            let files = render(step, &key).unwrap();
            assert_eq!(text(&files, NETWORK).matches("[Route]").count(), routes);
            let rules = text(&files, "hive/firewall.d/21-wireguard.nft");
            assert_eq!(rules.matches("counter drop").count(), drops);
            for file in files.iter().filter(|file| file.mode & 0o004 != 0) {
                assert!(!text(&files, &file.path).contains(&key), "{}", file.path);
            }
        }
        let error = render(Step::Send, "secret\n[Peer]").unwrap_err();
        assert!(!error.to_string().contains("secret"));
    }
}
