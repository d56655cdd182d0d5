//! Reports and resets failed WireGuard tunnels, and fits the tunnel's MTU to the network below it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use hive_firstboot::etc_layer::wireguard::CONFIG;
use hive_inventory::seed::Seed;
use hive_inventory::wireguard::{INTERFACE, PORT};
use hive_system::Program;
use tokio::sync::watch;

use crate::docker::network;
use crate::error::Error;
use crate::paths::Paths;
use crate::status::observe;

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
            let (mut handshakes, started) = (Handshakes::default(), Instant::now());
            loop {
                let mtu = fit_mtu(&paths, &seed).err();
                // Before the first check, this gives the tunnels time to come up.
                sleep(POLL);
                let config = paths.root().join("etc").join(CONFIG);
                let reset = handshakes.reset_stalled(&seed, started.elapsed(), &config, &wg);
                let mut found = problems(&seed);
                // Without the interface, the error would repeat what has been found.
                if let Err(error) = reset
                    && Path::new("/sys/class/net").join(INTERFACE).exists()
                {
                    found.push(format!("cannot reset a WireGuard tunnel: {error}"));
                }
                if found.is_empty() {
                    let error = mtu.and_then(|_| fit_mtu(&paths, &seed).err());
                    found.extend(error.map(String::from));
                }
                notices.send_replace(found);
            }
        });
    }
    receiver
}

/// `hived wireguard-wait`: waits up to a minute for all tunnels, and returns the problems that remain.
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

fn fit_mtu(paths: &Paths, seed: &Seed) -> Result<(), Error> {
    let Some(mtu) = network::tunnel_mtu(paths, seed)?.map(|mtu| mtu.to_string()) else {
        return Ok(());
    };
    let path = format!("/sys/class/net/{INTERFACE}/mtu");
    match fs::read_to_string(&path).is_ok_and(|current| current.trim() == mtu) {
        true => Ok(()),
        false => fs::write(&path, mtu).map_err(Error::file("writing", Path::new(&path))),
    }
}

fn wg(arguments: &[&str]) -> Result<String, hive_system::Failure> {
    Program::new("wg").args(arguments).within(POLL).text()
}

/// `handshakes` has a public key and a Unix time per line. The time is zero before the first handshake.
fn latest(handshakes: &str, key: &str) -> u64 {
    let mut lines = handshakes.lines();
    let time = lines.find_map(|line| line.strip_prefix(key)?.trim().parse().ok());
    time.unwrap_or_default()
}

/// Each peer's latest handshake by public key, and when it was first seen on the monotonic clock.
#[derive(Default)]
struct Handshakes(BTreeMap<String, (u64, Duration)>);

impl Handshakes {
    /// Removes and adds the peers that have had no handshake for [`SESSION_LIFETIME`].
    ///
    /// WireGuard rejects a handshake with an earlier timestamp than the peer's last, and forgets that only with the peer.
    /// Two hosts whose clocks were both set back would otherwise stay apart until the clocks catch up.
    fn reset_stalled<E>(
        &mut self,
        seed: &Seed,
        now: Duration,
        config: &Path,
        wg: &dyn Fn(&[&str]) -> Result<String, E>,
    ) -> Result<(), E> {
        let handshakes = wg(&["show", INTERFACE, "latest-handshakes"])?;
        let tunnel = seed.key_policy().wireguard;
        let mut is_incomplete = false;
        for peer in tunnel.iter().flat_map(|tunnel| tunnel.peers.values()) {
            let (key, time) = (&peer.public_key, latest(&handshakes, &peer.public_key));
            let seen = self.0.entry(key.clone()).or_insert((time, now));
            if seen.0 != time {
                *seen = (time, now);
            } else if now.saturating_sub(seen.1).as_secs() >= SESSION_LIFETIME {
                wg(&["set", INTERFACE, "peer", key, "remove"])?;
                (*seen, is_incomplete) = ((0, now), true);
            }
            // After an interrupted reset.
            is_incomplete |= !handshakes.contains(key);
        }
        if is_incomplete {
            // This keeps the sessions of the other peers.
            wg(&["syncconf", INTERFACE, &config.to_string_lossy()])?;
        }
        Ok(())
    }
}

fn problems(seed: &Seed) -> Vec<String> {
    let now = SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_secs();
    match wg(&["show", INTERFACE, "latest-handshakes"]) {
        Ok(handshakes) => failed_peers(seed, &handshakes, now),
        Err(hive_system::Failure::Missing { .. }) => vec![
            "the seed has WireGuard tunnels, but the image was baked without `encryption.network`; run `hive apply`".into(),
        ],
        Err(_) => vec![format!(
            "the WireGuard interface {INTERFACE} is missing; run `systemctl restart systemd-networkd`"
        )],
    }
}

/// A handshake in the future is from before the clock was set back, and may be stale too.
fn failed_peers(seed: &Seed, handshakes: &str, now: u64) -> Vec<String> {
    let has_session = |key: &str| {
        let time = latest(handshakes, key);
        time > 0 && now.abs_diff(time) < SESSION_LIFETIME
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
    use std::cell::RefCell;

    use hive_inventory::wireguard::{Step, Tunnel, TunnelPeer};

    use super::*;

    fn seed(peers: &[&str]) -> Seed {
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
            peers: peers.iter().copied().map(peer).collect(),
        });
        seed.identity.as_mut().unwrap().set_policy(&policy);
        seed
    }

    #[test]
    fn a_peer_without_a_recent_handshake_is_reported() {
        let seed = seed(&["absent", "fresh", "future", "never", "stale"]);
        let handshakes = "fresh=\t900\nfuture=\t4600\nnever=\t0\nstale=\t800\n";
        let failed = failed_peers(&seed, handshakes, 1000);
        let hosts = failed.iter().map(|line| line.split(' ').nth(4).unwrap());
        assert_eq!(
            Vec::from_iter(hosts),
            ["absent", "future", "never", "stale"]
        );
    }

    #[test]
    fn only_a_peer_without_new_handshakes_is_reset_whatever_the_clock_says() {
        let (seed, mut handshakes) = (seed(&["stalled", "working"]), Handshakes::default());
        let mut poll = |seconds, shown: &str| {
            let changes = RefCell::new(Vec::new());
            let wg = |arguments: &[&str]| {
                if arguments != ["show", INTERFACE, "latest-handshakes"] {
                    changes.borrow_mut().push(arguments.join(" "));
                }
                Ok::<_, ()>(shown.to_owned())
            };
            let now = Duration::from_secs(seconds);
            handshakes
                .reset_stalled(&seed, now, "file".as_ref(), &wg)
                .unwrap();
            changes.into_inner()
        };
        let reset = ["set hive-wg peer stalled= remove", "syncconf hive-wg file"];
        assert_eq!(poll(15, "stalled=\t9000\nworking=\t9000\n"), [""; 0]);
        assert_eq!(poll(180, "stalled=\t9000\nworking=\t120\n"), [""; 0]);
        assert_eq!(poll(195, "stalled=\t9000\nworking=\t120\n"), reset);
        assert_eq!(poll(210, "working=\t120\n"), reset[1..]);
        assert_eq!(poll(360, "stalled=\t0\nworking=\t360\n"), [""; 0]);
        assert_eq!(poll(375, "stalled=\t0\nworking=\t360\n"), reset);
    }
}
