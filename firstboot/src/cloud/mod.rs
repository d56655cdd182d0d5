//! Booting on a cloud: platform detection, and the seed from instance metadata.
//!
//! The network is configured only for the request. systemd-networkd obtains its own lease later.

mod config_drive;
mod dhcp;
mod files;
mod link;
mod metadata;
mod report_ready;

use std::net::{Ipv4Addr, SocketAddrV4};
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{fs, io};

use hive_inventory::cloud::{ARG_METADATA, Platform};

use crate::cmdline;
use crate::console::Console;
use crate::modules::Drivers;
use crate::seed_source::{self, Class, Document, Source};
pub use files::health_rules;
use link::Link;

/// The metadata service of every platform.
const METADATA: Ipv4Addr = Ipv4Addr::new(169, 254, 169, 254);
/// Azure's host agent, which also serves DHCP and DNS.
const WIRE_SERVER: Ipv4Addr = Ipv4Addr::new(168, 63, 129, 16);
const CONFIG_DRIVE: &str = "OpenStack config drive";
const HTTP_PORT: u16 = 80;
/// How long to retry when there is no other seed. A new instance's network can take minutes.
const TIMEOUT: Duration = Duration::from_secs(240);
/// How long to retry when another seed is available.
const TIMEOUT_WITH_SEED: Duration = Duration::from_secs(20);

/// The cloud that this machine runs on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cloud {
    platform: Platform,
    /// The metadata service, or why its override is invalid. A typing error must not select the default.
    endpoint: Result<SocketAddrV4, String>,
}

impl Cloud {
    /// Like [`Self::detect`], after loading the driver that a config drive needs.
    pub(crate) fn probe(cmdline: &str, drivers: &mut Drivers, console: &Console) -> Option<Self> {
        while drivers.load_for_devices(console) {}
        if config_drive::is_iso() {
            drivers.load_alias("fs-iso9660", console);
        }
        Self::detect(cmdline)
    }

    /// Detects the cloud from the firmware tables, or from a config drive with a seed, without using the network.
    pub fn detect(cmdline: &str) -> Option<Self> {
        let dmi = |name: &str| {
            fs::read_to_string(format!("/sys/class/dmi/id/{name}")).unwrap_or_default()
        };
        let platform = Platform::from_dmi(&dmi("sys_vendor"), &dmi("product_name"))
            .or_else(|| Platform::from_asset_tag(&dmi("chassis_asset_tag")))
            .or_else(|| {
                metadata::is_seed(&config_drive::user_data()?).then_some(Platform::Openstack)
            })?;
        let firmware = seed_source::oem_values(ARG_METADATA).pop();
        let address = cmdline::value(cmdline, ARG_METADATA).or(firmware.as_deref());
        Some(Self::new(platform, address))
    }

    fn new(platform: Platform, address: Option<&str>) -> Self {
        let http = |ip| SocketAddrV4::new(ip, HTTP_PORT);
        let endpoint = address.map_or(Ok(http(METADATA)), |text| {
            let parsed = text.parse().or_else(|_| text.parse().map(http));
            parsed.map_err(|_| {
                format!("{ARG_METADATA}={text} is not an IPv4 address with an optional port")
            })
        });
        Self { platform, endpoint }
    }

    /// Fetches the seed, retrying until a timeout. `None`: the instance has none.
    pub(crate) fn seed(
        &self,
        has_other_seed: bool,
        drivers: &mut Drivers,
        console: &Console,
    ) -> Result<Option<Source>, String> {
        let endpoint = self.endpoint.clone()?;
        let mut name = source_name(self.platform);
        let deadline = Instant::now()
            + if has_other_seed {
                TIMEOUT_WITH_SEED
            } else {
                TIMEOUT
            };
        let text = loop {
            while drivers.load_for_devices(console) {}
            if self.platform == Platform::Openstack {
                drivers.load_alias("fs-iso9660", console);
                if let Some(text) = config_drive::user_data().filter(|text| metadata::is_seed(text))
                {
                    // The lease sets the MTU, which Docker needs before it starts.
                    if let Err(error) = with_lease(|_, _| Ok(())) {
                        console.warn(&format!("cannot determine the network's MTU: {error}"));
                    }
                    name = CONFIG_DRIVE.to_owned();
                    break Some(text);
                }
            }
            match self.fetch(endpoint, console) {
                Ok(text) => break text,
                Err(error) if Instant::now() >= deadline => {
                    return Err(format!(
                        "cannot read the {name} at {endpoint}: {error}; check the instance's network and metadata options, then reboot it"
                    ));
                }
                Err(error) => console.say(&format!("waiting for the {name}: {error}")),
            }
            sleep(Duration::from_secs(1));
        };
        Ok(text.map(|text| Source {
            class: Class::FwCfg,
            name,
            documents: vec![Document {
                file: None,
                text: Ok(text),
            }],
        }))
    }

    fn fetch(&self, endpoint: SocketAddrV4, console: &Console) -> io::Result<Option<String>> {
        with_lease(|link, lease| {
            let route = |to: SocketAddrV4| link.route(*to.ip(), lease.gateway_to(*to.ip()));
            route(endpoint)?;
            let seed = metadata::seed(self.platform, endpoint)?;
            if self.platform == Platform::Azure {
                let server = wire_server(endpoint);
                let report = || route(server).and_then(|()| report_ready::send(server));
                if let Err(error) = report().or_else(|_| report()) {
                    console.warn(&format!("cannot report readiness to Azure: {error}"));
                }
            }
            Ok(seed)
        })
    }
}

/// An override of the metadata service replaces the wire server too.
fn wire_server(metadata: SocketAddrV4) -> SocketAddrV4 {
    match *metadata.ip() {
        METADATA => SocketAddrV4::new(WIRE_SERVER, HTTP_PORT),
        _ => metadata,
    }
}

/// Configures one interface after another until `work` succeeds.
fn with_lease<T>(work: impl Fn(&Link, &dhcp::Lease) -> io::Result<T>) -> io::Result<T> {
    let mut result = Err(io::Error::other("there is no network interface"));
    for name in link::names() {
        result = Link::up(&name).and_then(|link| {
            let lease = dhcp::lease(&link)?;
            link.configure(lease.address, lease.mtu)?;
            work(&link, &lease)
        });
        if result.is_ok() {
            break;
        }
    }
    result
}

fn source_name(platform: Platform) -> String {
    format!("{platform} instance metadata")
}

/// Whether a seed found at `place` came from a metadata service or config drive.
pub(crate) fn is_source(place: &str) -> bool {
    place == CONFIG_DRIVE
        || Platform::ALL
            .into_iter()
            .any(|platform| source_name(platform) == place)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_override_replaces_the_wire_server() {
        let server = |text| wire_server(Cloud::new(Platform::Azure, text).endpoint.unwrap());
        assert_eq!(server(Some("192.0.2.1:81")).to_string(), "192.0.2.1:81");
        assert_eq!(*server(None).ip(), WIRE_SERVER);
    }

    #[test]
    fn an_invalid_override_does_not_select_the_default() {
        let endpoint = |text| Cloud::new(Platform::Aws, Some(text)).endpoint;
        assert_eq!(endpoint("192.0.2.1").unwrap().to_string(), "192.0.2.1:80");
        assert_eq!(endpoint("192.0.2.1:81").unwrap().port(), 81);
        for text in ["", "192.0.2", "mock", "192.0.2.1:x"] {
            assert!(endpoint(text).unwrap_err().contains("hive.metadata="));
        }
    }
}
