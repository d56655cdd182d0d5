//! The machine's wired network cards, for the installer and the console.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use hive_inventory::seed::Interface;

use crate::hardware::{ETHERNET, text};

/// The PCI class and subclass of Ethernet controllers.
const PCI_ETHERNET: &str = "0x0200";

/// A network card that has a driver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Card {
    /// The interface's current name.
    pub name: String,
    /// Other names that systemd-networkd matches.
    pub other_names: Vec<String>,
    /// Its own address, also while it is part of a bond.
    pub mac: String,
    /// The driver's name.
    pub driver: String,
    /// Whether it has a carrier, which is unknown while the interface is down.
    pub has_link: Option<bool>,
}

impl fmt::Display for Card {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let link = match self.has_link {
            Some(true) => "link up",
            Some(false) => "no link",
            None => "not in use",
        };
        write!(f, "{}", self.name)?;
        if !self.other_names.is_empty() {
            write!(f, " ({})", self.other_names.join(", "))?;
        }
        write!(f, ": {}, {link}, driver {}", self.mac, self.driver)
    }
}

fn entries(directory: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

fn base_name(path: &Path) -> Option<String> {
    Some(path.file_name()?.to_string_lossy().into_owned())
}

/// The cards in the sysfs that is mounted at `sys`.
pub fn list(sys: &Path) -> Vec<Card> {
    let card = |path: PathBuf| {
        let read = |file: &str| text(&path.join(file));
        read("type").filter(|kind| kind == ETHERNET)?;
        Some(Card {
            name: base_name(&path)?,
            other_names: Vec::new(),
            mac: read("bonding_slave/perm_hwaddr").or_else(|| read("address"))?,
            driver: base_name(&fs::read_link(path.join("device/driver")).ok()?)?,
            has_link: read("carrier").map(|carrier| carrier == "1"),
        })
    };
    let interfaces = entries(&sys.join("class/net")).into_iter();
    interfaces.filter_map(card).collect()
}

/// Describes each PCI card that has no driver.
pub fn without_driver(sys: &Path) -> Vec<String> {
    let describe = |path: PathBuf| {
        let read = |file: &str| text(&path.join(file));
        read("class").filter(|class| class.starts_with(PCI_ETHERNET))?;
        let id = format!("{}:{}", read("vendor")?, read("device")?).replace("0x", "");
        let slot = base_name(&path)?;
        (!path.join("driver").exists()).then(|| format!("PCI {slot} ({id}): no driver"))
    };
    let devices = entries(&sys.join("bus/pci/devices")).into_iter();
    devices.filter_map(describe).collect()
}

/// The names and MAC addresses in a seed's `interfaces` that no card has.
pub fn missing<'a>(interfaces: &'a [Interface], cards: &[Card]) -> BTreeSet<&'a str> {
    let is_bond = |name: &String| {
        let mut bonds = interfaces.iter().filter(|other| other.bond.is_some());
        bonds.any(|bond| bond.name.as_ref() == Some(name))
    };
    let exists = |id: &String| {
        cards.iter().any(|card| {
            card.mac.eq_ignore_ascii_case(id) || card.name == *id || card.other_names.contains(id)
        })
    };
    let ids = interfaces.iter().flat_map(|interface| {
        let parts = interface.bond.iter().flat_map(|bond| &bond.interfaces);
        parts.chain(interface.mac.as_ref().or(interface.name.as_ref()))
    });
    ids.filter(|id| !is_bond(id) && !exists(id))
        .map(String::as_str)
        .collect()
}

/// The warning about one of [`missing`].
pub fn warning(id: &str) -> String {
    format!(
        "the configured network interface {id} does not exist; correct `kickstart_config` or the host's \
         `interfaces` in `machines`, and give the host its new seed"
    )
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use hive_inventory::seed::Bond;

    use super::*;

    #[test]
    fn cards_are_listed_and_compared_with_the_seed() {
        let sys = tempfile::tempdir().unwrap();
        for (path, content) in [
            ("class/net/eno1/type", "1"),
            ("class/net/eno1/address", "52:54:00:00:00:99"),
            (
                "class/net/eno1/bonding_slave/perm_hwaddr",
                "52:54:00:00:00:0a",
            ),
            ("class/net/eno1/carrier", "1"),
            ("class/net/eno1/device/vendor", "0x8086"),
            ("class/net/bond0/type", "1"),
            ("class/net/bond0/address", "52:54:00:00:00:99"),
            ("bus/pci/devices/0000:01:00.0/class", "0x020000"),
            ("bus/pci/devices/0000:01:00.0/vendor", "0x14e4"),
            ("bus/pci/devices/0000:01:00.0/device", "0x168e"),
        ] {
            let path = sys.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{content}\n")).unwrap();
        }
        let driver = sys.path().join("class/net/eno1/device/driver");
        symlink("../../bus/pci/drivers/ice", driver).unwrap();
        let mut cards = list(sys.path());
        cards[0].other_names.push("enp1s0".into());
        assert_eq!(
            Vec::from_iter(cards.iter().map(Card::to_string)),
            ["eno1 (enp1s0): 52:54:00:00:00:0a, link up, driver ice"]
        );
        assert_eq!(
            without_driver(sys.path()),
            ["PCI 0000:01:00.0 (14e4:168e): no driver"]
        );

        let named = |name: &str, mac: Option<&str>| Interface {
            name: Some(name.into()),
            mac: mac.map(str::to_owned),
            ..Interface::default()
        };
        let mut bond = named("bond0", None);
        bond.bond = Some(Bond {
            interfaces: vec!["52:54:00:00:00:0A".into(), "eno2".into()],
        });
        let interfaces = [
            bond,
            named("bond0", None),
            named("enp1s0", None),
            named("lan", Some("52:54:00:00:00:0a")),
            named("eno1", Some("52:54:00:00:00:0b")),
        ];
        assert_eq!(
            missing(&interfaces, &cards),
            ["52:54:00:00:00:0b", "eno2"].into()
        );
    }
}
