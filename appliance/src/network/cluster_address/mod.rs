//! Keeps the cluster address usable without its DHCP lease, and beside a second port on the same LAN.

mod plan;

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use hive_inventory::options::SAME_LAN_GROUP;
use hive_inventory::seed::Seed;
use hive_system::Program;
use tracing::{info, warn};

use crate::docker::network::ip;
use crate::durable;
use crate::error::Result;
use crate::paths::Paths;
use plan::{Change, FALLBACK_METRIC, Lease, Network, PROTOCOL};

const LEASE: &str = "var/lib/hive/cluster-address.json";
/// Between reads of the routing table, which changes with every address. Peers evict a host after 5 s of silence.
const POLL: Duration = Duration::from_millis(500);
const RETRY: Duration = Duration::from_secs(2);
/// A lease also brings the MTU and name servers, so it gets a head start at boot.
const FIRST_LEASE: Duration = Duration::from_secs(15);

/// Starts the thread.
pub(crate) fn start(paths: &Paths, seed: &Seed) {
    let Some(own) = seed.me().map(|me| me.address).filter(IpAddr::is_ipv4) else {
        return;
    };
    let path = paths.root().join(LEASE);
    let stored = fs::read(&path)
        .ok()
        .and_then(|text| serde_json::from_slice::<Lease>(&text).ok());
    // The inventory's own networks have static addresses.
    let mut lease = stored.filter(|lease| lease.address == own && seed.interfaces.is_empty());
    thread::spawn(move || {
        let (start, mut settled, mut last_error) = (Instant::now(), None, String::new());
        loop {
            thread::sleep(POLL);
            let routes = Some(fs::read("/proc/net/route").unwrap_or_default());
            if routes == settled {
                continue;
            }
            match reconcile(own, &mut lease, &path, start.elapsed() >= FIRST_LEASE) {
                Ok(true) => settled = routes,
                result => {
                    if let Some(error) = result
                        .err()
                        .map(String::from)
                        .filter(|error| *error != last_error)
                    {
                        warn!("maintaining the cluster address: {error}");
                        last_error = error;
                    }
                    settled = None;
                    thread::sleep(RETRY);
                }
            }
        }
    });
}

/// Returns whether the host has its address and needed no change.
fn reconcile(
    own: IpAddr,
    lease: &mut Option<Lease>,
    path: &Path,
    may_restore: bool,
) -> Result<bool> {
    let network = Network {
        own,
        links: ip("address")?,
        routes: ip("route")?,
    };
    let current = network.lease(lease.as_ref());
    if current != *lease {
        *lease = current;
        durable::store(path, &serde_json::to_vec(lease).map_err(io::Error::from)?)?;
    }
    let changes = network.changes(
        lease
            .as_ref()
            .filter(|_| may_restore || network.has_address()),
    );
    changes.iter().try_for_each(apply)?;
    if let [Change::AddAddress(..)] = changes[..] {
        // Its routes must not wait.
        return reconcile(own, lease, path, false);
    }
    Ok(changes.is_empty() && network.has_address())
}

fn apply(change: &Change) -> Result<()> {
    let arguments = match change {
        Change::AddAddress(port, address) => {
            format!("address add {address} broadcast + dev {port} metric {FALLBACK_METRIC}")
        }
        Change::RemoveAddress(port, address) => format!("address delete {address} dev {port}"),
        Change::AddRoute(route) => format!("route prepend {route} protocol {PROTOCOL}"),
        Change::RemoveRoute(route) => format!("route delete {route} protocol {PROTOCOL}"),
        Change::Distrust(port) => format!("link set dev {port} group default"),
        Change::Trust(port) => {
            // Otherwise it also responds to ARP requests for the other port's addresses.
            for (setting, value) in [("arp_ignore", "1"), ("arp_announce", "2")] {
                fs::write(format!("/proc/sys/net/ipv4/conf/{port}/{setting}"), value)?;
            }
            format!("link set dev {port} group {SAME_LAN_GROUP}")
        }
    };
    Program::new("ip").args(arguments.split(' ')).output()?;
    info!("cluster address: ip {arguments}");
    Ok(())
}
