//! Reports failed WireGuard tunnels, and fits the tunnel's MTU to the network below it.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use hive_inventory::seed::Seed;
use hive_inventory::wireguard::{INTERFACE, PORT};
use hive_system::Program;
use tokio::sync::watch;

use crate::paths::Paths;
use crate::{docker_network, observe};

const POLL: Duration = Duration::from_secs(15);
/// WireGuard rejects a session of this age, in seconds.
const SESSION_LIFETIME: u64 = 180;

/// Starts a thread, if the host has a tunnel. A new seed restarts hived.
pub(crate) fn start(paths: Paths) -> watch::Receiver<Vec<String>> {
    let (notices, receiver) = watch::channel(Vec::new());
    if let Ok(Some(seed)) = observe::seed(&paths.seed)
        && seed.key_policy().wireguard.is_some()
    {
        std::thread::spawn(move || {
            loop {
                let mtu = fit_mtu(&paths, &seed).err();
                // Before the first check, this gives the tunnels time to come up.
                sleep(POLL);
                let mut found = problems(&seed);
                if found.is_empty() {
                    found.extend(mtu.and_then(|_| fit_mtu(&paths, &seed).err()));
                }
                notices.send_replace(found);
            }
        });
    }
    receiver
}

/// `hived wireguard-wait`: waits up to a minute for all tunnels, and returns the problems that remain.
///
/// # Errors
/// The host has no usable seed.
pub fn wait(paths: &Paths) -> Result<String, String> {
    let seed = observe::seed(&paths.seed)?.ok_or("the host has no seed")?;
    let deadline = Instant::now() + Duration::from_secs(60);
    while !problems(&seed).is_empty() && Instant::now() < deadline {
        sleep(Duration::from_secs(2));
    }
    Ok(problems(&seed)
        .into_iter()
        .map(|line| line + "\n")
        .collect())
}

fn fit_mtu(paths: &Paths, seed: &Seed) -> Result<(), String> {
    let Some(mtu) = docker_network::tunnel_mtu(paths, seed)?.map(|mtu| mtu.to_string()) else {
        return Ok(());
    };
    let path = format!("/sys/class/net/{INTERFACE}/mtu");
    match fs::read_to_string(&path).is_ok_and(|current| current.trim() == mtu) {
        true => Ok(()),
        false => {
            fs::write(path, mtu).map_err(|e| format!("cannot set the MTU of {INTERFACE}: {e}"))
        }
    }
}

fn problems(seed: &Seed) -> Vec<String> {
    let show = Program::new("wg").args(["show", INTERFACE, "latest-handshakes"]);
    let now = SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_secs();
    match show.within(POLL).text() {
        Ok(handshakes) => failed_peers(seed, &handshakes, now),
        Err(hive_system::Failure::Missing { .. }) => vec![
            "the seed has WireGuard tunnels, but the image was baked without `encryption.network`; run `hive apply`".into(),
        ],
        Err(_) => vec![format!(
            "the WireGuard interface {INTERFACE} is missing; run `systemctl restart systemd-networkd`"
        )],
    }
}

/// `handshakes` has a public key and a Unix time per line.
fn failed_peers(seed: &Seed, handshakes: &str, now: u64) -> Vec<String> {
    let has_session = |key: &str| {
        let time = handshakes
            .lines()
            .find_map(|line| line.strip_prefix(key)?.trim().parse().ok());
        time.is_some_and(|time: u64| time > 0 && now.saturating_sub(time) < SESSION_LIFETIME)
    };
    let peers = seed
        .key_policy()
        .wireguard
        .into_iter()
        .flat_map(|tunnel| tunnel.peers);
    peers
        .filter(|(_, peer)| !has_session(&peer.public_key))
        .map(|(host, _)| {
            format!(
                "the WireGuard tunnel to {host} is down; if that host is running, allow UDP port {PORT} between the hosts and run `hive setup-hosts`"
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use hive_inventory::wireguard::{Step, Tunnel, TunnelPeer};

    use super::*;

    #[test]
    fn a_peer_without_a_recent_handshake_is_reported() {
        let text = r#"{"version":2,"site":"s","stage":"private","host":"h",
            "identity":{"certificate":"","key":"","authority":""}}"#;
        let mut seed = Seed::from_json(text).unwrap();
        let peer = |name: &str| {
            let keys = TunnelPeer {
                public_key: format!("{name}="),
                preshared_key: String::new(),
            };
            (name.to_owned(), keys)
        };
        let mut policy = seed.key_policy();
        policy.wireguard = Some(Tunnel {
            step: Step::Require,
            private_key: String::new(),
            peers: ["absent", "fresh", "never", "stale"].map(peer).into(),
        });
        seed.identity.as_mut().unwrap().set_policy(&policy);
        let failed = failed_peers(&seed, "fresh=\t900\nnever=\t0\nstale=\t800\n", 1000);
        let hosts = failed.iter().map(|line| line.split(' ').nth(4).unwrap());
        assert_eq!(Vec::from_iter(hosts), ["absent", "never", "stale"]);
    }
}
