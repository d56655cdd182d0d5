//! Lists the network interfaces for the console, and reports configured ones that do not exist.

use std::net::IpAddr;
use std::time::Duration;

use hive_firstboot::network_cards::{self, Card};
use hive_inventory::seed::Interface;
use hive_system::Program;
use serde::Deserialize;
use tokio::sync::watch;

use crate::paths::Paths;
use crate::status::observe;

const POLL: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Report {
    /// One per interface.
    pub lines: Vec<String>,
    pub notices: Vec<String>,
}

/// An entry of `ip -json -details address`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Link {
    ifname: String,
    altnames: Vec<String>,
    linkinfo: LinkInfo,
    addr_info: Vec<Address>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct LinkInfo {
    info_kind: String,
}

#[derive(Deserialize)]
struct Address {
    local: IpAddr,
    prefixlen: u8,
    scope: String,
}

/// Starts a thread that keeps the report current.
pub(crate) fn start(paths: Paths) -> watch::Receiver<Report> {
    let (report, receiver) = watch::channel(Report::default());
    let sys = paths.root().join("sys");
    if sys.join("class/net").is_dir() {
        std::thread::spawn(move || {
            loop {
                // Without the alternative names, an existing interface might be reported.
                if let Some(links) = links() {
                    let seed = observe::seed(&paths.seed).ok().flatten();
                    let configured = seed.map_or(Vec::new(), |seed| seed.interfaces);
                    let mut new = describe(network_cards::list(&sys), &links, &configured);
                    new.lines.extend(network_cards::without_driver(&sys));
                    report.send_replace(new);
                }
                std::thread::sleep(POLL);
            }
        });
    }
    receiver
}

fn links() -> Option<Vec<Link>> {
    let ip = Program::new("ip").args(["-json", "-details", "address"]);
    serde_json::from_str(&ip.within(POLL).text().ok()?).ok()
}

fn describe(mut cards: Vec<Card>, links: &[Link], configured: &[Interface]) -> Report {
    let mut lines = Vec::new();
    for link in links {
        let kind = &link.linkinfo.info_kind;
        let mut line = match cards.iter_mut().find(|card| card.name == link.ifname) {
            Some(card) => {
                card.other_names.clone_from(&link.altnames);
                card.to_string()
            }
            None if kind == "bond" || kind == "vlan" => format!("{}: {kind}", link.ifname),
            None => continue,
        };
        for address in link.addr_info.iter().filter(|a| a.scope == "global") {
            line += &format!(", {}/{}", address.local, address.prefixlen);
        }
        lines.push(line);
    }
    let missing = network_cards::missing(configured, &cards).into_iter();
    let notices = missing
        .filter(|id| links.iter().all(|link| link.ifname != *id))
        .map(network_cards::warning)
        .collect();
    Report { lines, notices }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cards_and_vlans_are_listed_and_a_wrong_name_is_reported() {
        let links: Vec<Link> = serde_json::from_str(
            r#"[{"ifname":"lo","addr_info":[{"local":"127.0.0.1","prefixlen":8,"scope":"host"}]},
                {"ifname":"ens3","altnames":["enp0s3"],"addr_info":[{"local":"fe80::1","prefixlen":64,"scope":"link"}]},
                {"ifname":"ens3.30","linkinfo":{"info_kind":"vlan"},"addr_info":[{"local":"192.0.2.4","prefixlen":24,"scope":"global"}]},
                {"ifname":"docker0","linkinfo":{"info_kind":"bridge"}}]"#,
        )
        .unwrap();
        let card = Card {
            name: "ens3".into(),
            other_names: Vec::new(),
            mac: "52:54:00:00:00:01".into(),
            driver: "igb".into(),
            has_link: Some(true),
        };
        let configured = ["enp0s3", "eno9"].map(|name| Interface {
            name: Some(name.into()),
            ..Interface::default()
        });
        let report = describe(vec![card], &links, &configured);
        assert_eq!(
            report.lines,
            [
                "ens3 (enp0s3): 52:54:00:00:00:01, link up, driver igb",
                "ens3.30: vlan, 192.0.2.4/24"
            ]
        );
        assert_eq!(report.notices, [network_cards::warning("eno9")]);
    }
}
