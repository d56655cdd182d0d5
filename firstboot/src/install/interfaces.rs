//! Shows the network cards, and finds the names that they will have on the installed system.

use std::path::Path;

use super::network::busybox;
use crate::network_cards::{self, Card};
use crate::root_program::RootPrograms;

const SYS: &str = "/sys";

/// Sets the links up, without addresses, so that their carrier is known.
pub fn bring_up() {
    for card in network_cards::list(Path::new(SYS)) {
        // A card that stays down is listed as not in use.
        drop(busybox(&["ip", "link", "set", &card.name, "up"]).output());
    }
}

/// The cards with the kernel's names, since the installer has no udev.
pub fn current() -> Vec<Card> {
    network_cards::list(Path::new(SYS))
}

/// The cards as the udev of the installed root names them.
pub fn installed(programs: &RootPrograms, cmdline: &str) -> Vec<Card> {
    let mut cards = current();
    for card in &mut cards {
        let device = format!("{SYS}/class/net/{}", card.name);
        let output = programs.run("/usr/bin/udevadm", &["test-builtin", "net_id", &device]);
        let text = output.map_or(Vec::new(), |output| output.stdout);
        rename(card, &String::from_utf8_lossy(&text), cmdline);
    }
    cards
}

/// Applies systemd's default `NamePolicy=` to the output of `net_id`.
fn rename(card: &mut Card, properties: &str, cmdline: &str) {
    let property = |policy| crate::cmdline::value(properties, &format!("ID_NET_NAME_{policy}"));
    let names = ["ONBOARD", "SLOT", "PATH"].into_iter().filter_map(property);
    card.other_names = names.map(str::to_owned).collect();
    if !card.other_names.is_empty() && crate::cmdline::value(cmdline, "net.ifnames") != Some("0") {
        card.name = card.other_names.remove(0);
    }
}

/// One line per card, including those without a driver.
pub fn table(cards: &[Card]) -> String {
    let mut lines = Vec::from_iter(cards.iter().map(Card::to_string));
    lines.extend(network_cards::without_driver(Path::new(SYS)));
    match lines.is_empty() {
        true => "no network card was found".into(),
        false => format!("network cards:\n  {}", lines.join("\n  ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_the_default_policy() {
        let named = |properties, cmdline| {
            let mut card = Card {
                name: "eth0".into(),
                other_names: Vec::new(),
                mac: String::new(),
                driver: String::new(),
                has_link: None,
            };
            rename(&mut card, properties, cmdline);
            [vec![card.name], card.other_names].concat()
        };
        let properties = "ID_NET_NAME_PATH=enp0s3\nID_NET_NAME_ONBOARD=eno1\n";
        assert_eq!(named(properties, ""), ["eno1", "enp0s3"]);
        assert_eq!(
            named(properties, "net.ifnames=0"),
            ["eth0", "eno1", "enp0s3"]
        );
        assert_eq!(named("", ""), ["eth0"]);
    }
}
