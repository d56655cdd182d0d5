//! Fits Docker's networks to the host's: the MTU, and the address pool of overlays.

use std::fs;
use std::net::IpAddr;
use std::path::Path;

use hive_inventory::options::{ETC_NETWORK, NetworkOptions};
use hive_inventory::seed::Seed;
use hive_inventory::wireguard;
use hive_system::Program;
use ipnet::IpNet;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::durable;
use crate::error::{Error, Result};
use crate::paths::Paths;
use crate::status::observe;

/// The network option for the MTU of the underlying link. The overlay driver subtracts its own headers.
pub(crate) const MTU_OPTION: &str = "com.docker.network.driver.mtu";
/// Docker's default. Larger values are not used, because paths to the internet do not carry them.
const DEFAULT_MTU: u32 = 1500;
const DAEMON_CONFIG: &str = "docker/daemon.json";
/// Overlay pools in order of preference. Docker's own starts at 10.0.0.0, where many LANs are.
const POOLS: [&str; 4] = [
    "10.216.0.0/14",
    "10.116.0.0/14",
    "198.18.0.0/15",
    "100.124.0.0/14",
];

/// An entry of `ip -json address`.
#[derive(Deserialize)]
struct Link {
    ifname: String,
    mtu: u32,
    addr_info: Vec<Address>,
}

#[derive(Deserialize)]
struct Address {
    local: IpAddr,
}

/// An entry of `ip -json route`.
#[derive(Deserialize)]
struct Route {
    dst: String,
}

/// `hived docker-mtu`: makes an MTU below 1500 the default of every network on this host. The swarm's network
/// definitions do not change.
///
/// # Errors
/// The interfaces cannot be listed, the configuration cannot be updated, or Docker is older than version 24.
pub fn configure_mtu(paths: &Paths) -> Result<(), String> {
    Ok(write_mtu(paths)?)
}

fn write_mtu(paths: &Paths) -> Result<()> {
    let own = observe::read_seed(&paths.seed)?.and_then(|seed| Some(seed.me()?.address));
    let is_hardware = |name: &str| {
        Path::new("/sys/class/net")
            .join(name)
            .join("device")
            .exists()
    };
    let options = options(paths);
    let mut mtu = mtu(&links()?, own, options.mtu, is_hardware);
    if options.wireguard {
        mtu = Some(mtu.unwrap_or(DEFAULT_MTU) - wireguard::OVERHEAD);
    }
    let Some(mtu) = mtu else {
        return Ok(());
    };
    // dockerd refuses to start with a key that it does not know.
    let help = Program::new("dockerd").arg("--help").text()?;
    if !help.contains("default-network-opt") {
        return Err(Error::MtuUnsupported(mtu));
    }
    let path = paths.etc(DAEMON_CONFIG);
    let parsed = fs::read(&path).and_then(|text| Ok(serde_json::from_slice(&text)?));
    let mut config: Map<String, Value> = parsed.map_err(Error::file("reading", &path))?;
    let option = json!({ MTU_OPTION: mtu.to_string() });
    // Values from a site's addon take precedence.
    config.entry("mtu").or_insert(mtu.into());
    config
        .entry("default-network-opts")
        .or_insert(json!({"bridge": option, "overlay": option}));
    durable::replace(&path, format!("{:#}\n", Value::Object(config)).as_bytes())?;
    Ok(())
}

/// All links but the WireGuard tunnel, which has the host's private address too.
fn links() -> Result<Vec<Link>> {
    let mut links: Vec<Link> = ip("address")?;
    links.retain(|link| link.ifname != wireguard::INTERFACE);
    Ok(links)
}

/// The MTU for the WireGuard tunnel; `None` until the host has its private address.
pub(crate) fn tunnel_mtu(paths: &Paths, seed: &Seed) -> Result<Option<u32>> {
    let own = seed.me().map(|me| me.address);
    let has_own = |link: &Link| {
        link.addr_info
            .iter()
            .any(|address| Some(address.local) == own)
    };
    let limit = options(paths).mtu.map_or(u32::MAX, u32::from);
    let link = links()?.into_iter().find(has_own);
    Ok(link.map(|link| link.mtu.min(limit).saturating_sub(wireguard::OVERHEAD)))
}

/// The MTU of the link with the host's private address, or of the smallest hardware link until there is one.
fn mtu(
    links: &[Link],
    own: Option<IpAddr>,
    limit: Option<u16>,
    is_hardware: impl Fn(&str) -> bool,
) -> Option<u32> {
    let private = links.iter().find(|link| {
        link.addr_info
            .iter()
            .any(|address| Some(address.local) == own)
    });
    let link = private.or_else(|| {
        links
            .iter()
            .filter(|link| is_hardware(&link.ifname))
            .min_by_key(|link| link.mtu)
    });
    link.map(|link| link.mtu)
        .into_iter()
        .chain(limit.map(u32::from))
        .min()
        .filter(|mtu| *mtu < DEFAULT_MTU)
}

/// The MTU in Docker's configuration.
pub(crate) fn configured_mtu(paths: &Paths) -> Option<u64> {
    read::<Value>(&paths.etc(DAEMON_CONFIG))?["mtu"].as_u64()
}

/// A pool that overlaps neither the stage's networks nor this host's routes.
pub(crate) fn address_pool(paths: &Paths) -> &'static str {
    let mut used = options(paths).reserved;
    used.extend(
        ip::<Route>("route")
            .into_iter()
            .flatten()
            .map(|route| route.dst),
    );
    free_pool(&used)
}

fn free_pool(used: &[String]) -> &'static str {
    let parse = |text: &str| {
        text.parse()
            .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
            .ok()
    };
    let overlaps = |a: &str, b: &str| {
        parse(a)
            .zip(parse(b))
            .is_some_and(|(a, b)| a.contains(&b) || b.contains(&a))
    };
    POOLS
        .into_iter()
        .find(|pool| !used.iter().any(|used| overlaps(pool, used)))
        .unwrap_or(POOLS[0])
}

fn options(paths: &Paths) -> NetworkOptions {
    read(&paths.etc(ETC_NETWORK)).unwrap_or_default()
}

fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

pub(crate) fn ip<T: DeserializeOwned>(object: &'static str) -> Result<Vec<T>> {
    let text = Program::new("ip").args(["-json", object]).text()?;
    serde_json::from_str(&text).map_err(|source| Error::InvalidIpOutput { object, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mtu_follows_the_private_link_and_never_exceeds_the_default() {
        let links: Vec<Link> = serde_json::from_str(
            r#"[{"ifname":"eth0","mtu":9001,"addr_info":[{"local":"192.0.2.1"}]},
                {"ifname":"eth1","mtu":1460,"addr_info":[{"local":"192.0.2.2"}]},
                {"ifname":"wg0","mtu":1280,"addr_info":[]}]"#,
        )
        .unwrap();
        let of = |own: &str, limit| mtu(&links, own.parse().ok(), limit, |name| name != "wg0");
        assert_eq!(of("192.0.2.1", None), None);
        assert_eq!(of("192.0.2.1", Some(1400)), Some(1400));
        assert_eq!(of("192.0.2.2", Some(1500)), Some(1460));
        assert_eq!(of("192.0.2.3", None), Some(1460));
    }

    #[test]
    fn the_pool_avoids_networks_in_use() {
        let beside = |used: &str| free_pool(&["default".into(), used.into()]);
        assert_eq!(beside("10.0.0.0/24"), "10.216.0.0/14");
        assert_eq!(beside("10.217.3.4"), "10.116.0.0/14");
        assert_eq!(beside("10.0.0.0/8"), "198.18.0.0/15");
    }
}
