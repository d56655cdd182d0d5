//! Checks that a name leads to this issuer, as the CA's request would.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

use crate::network;

/// The proxies forward it like a challenge.
pub(super) const PATH: &str = "/.well-known/acme-challenge/hive-probe";
const TIMEOUT: Duration = Duration::from_secs(4);
const AT_ONCE: usize = 32;

/// Why the CA would not reach the issuer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Obstacle {
    NoAddress,
    /// The CA tries only one address, so a single one of these can fail a validation.
    Addresses(Vec<IpAddr>),
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAddress => f.write_str("DNS has no address for it"),
            Self::Addresses(all) => write!(
                f,
                "port 80 of {} does not lead to the proxy, as every address of the name must",
                Vec::from_iter(all.iter().map(IpAddr::to_string)).join(", ")
            ),
        }
    }
}

/// The result for each probed name.
pub(super) type Probes = BTreeMap<String, Option<Obstacle>>;

/// The `own` addresses are not probed, because a node does not forward its virtual IP for its own containers.
pub(super) fn run(names: &[String], token: &str, own: &[IpAddr]) -> Probes {
    let mut probes = Probes::new();
    for names in names.chunks(AT_ONCE) {
        std::thread::scope(|scope| {
            let start = |name| scope.spawn(move || (String::clone(name), probe(name, token, own)));
            let threads = Vec::from_iter(names.iter().map(start));
            probes.extend(threads.into_iter().filter_map(|thread| thread.join().ok()));
        });
    }
    probes
}

fn probe(name: &str, token: &str, own: &[IpAddr]) -> Option<Obstacle> {
    let (mut wrong, mut is_reached) = (Vec::new(), false);
    let addresses = network::resolve(name);
    if addresses.is_empty() {
        return Some(Obstacle::NoAddress);
    }
    for &address in &addresses {
        let get = || network::get((address, 80).into(), name, PATH, TIMEOUT);
        match (!own.contains(&address)).then(get) {
            None => is_reached = true,
            Some(Ok((200, body))) if body == token.as_bytes() => is_reached = true,
            // Most containers have no IPv6.
            Some(Err(error))
                if address.is_ipv6()
                    && matches!(
                        error.kind(),
                        ErrorKind::NetworkUnreachable | ErrorKind::AddrNotAvailable
                    ) => {}
            Some(_) => wrong.push(address),
        }
    }
    match is_reached {
        true => (!wrong.is_empty()).then_some(Obstacle::Addresses(wrong)),
        false => Some(Obstacle::Addresses(addresses.into_iter().collect())),
    }
}
