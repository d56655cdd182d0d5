//! The published ports of all services.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::attributes::Draft;
use super::clashes::{self, Published};
use super::definitions::Definition;
use super::elsewhere::Elsewhere;
use super::model::{Port, Protocol, PublishMode};
use super::surroundings::Surroundings;
use super::{port_numbers, ports};
use crate::yaml::report::{Place, Report};

/// Mirrored volumes replicate at these ports of the hosts, each at 7000 and its own number.
const VOLUMES: RangeInclusive<u16> = 7001..=7255;

/// Gives every port its number, and judges whether they can stand side by side.
pub(crate) fn number<'t>(
    all: &[Definition<'t>],
    drafts: &mut BTreeMap<&'t str, Draft>,
    elsewhere: &Elsewhere,
    around: &Surroundings<'_>,
    report: &mut Report<'_>,
) -> BTreeMap<String, u16> {
    let mut wanted: Vec<(&'t str, ports::Wanted)> = Vec::new();
    let mut seen = BTreeSet::new();
    for (index, definition) in all.iter().enumerate() {
        let ports = match drafts.get(definition.name) {
            // A service that is defined once for each stage asks once only.
            Some(_) if !seen.insert(definition.name) => continue,
            Some(draft) => &draft.ports,
            None => match elsewhere.ports.get(&index) {
                Some(ports) => ports,
                None => continue,
            },
        };
        wanted.extend(ports.iter().map(|port| (definition.name, *port)));
    }
    let asked: Vec<port_numbers::Asked<'_>> = wanted
        .iter()
        .map(|(service, port)| port_numbers::Asked {
            service,
            target: port.target,
            protocol: port.protocol,
            published: port.published,
        })
        .collect();
    let (map, numbers) = port_numbers::allocate(&around.kept.published_ports, &asked);
    let mut published = Vec::new();
    for ((service, port), number) in wanted.iter().zip(numbers) {
        let Some(draft) = drafts.get_mut(service) else {
            continue;
        };
        let Some(number) = number else {
            report.error(
                port.place,
                format!(
                    "there is no port left for service `{service}`: all from {} to {} are assigned",
                    port_numbers::AUTOMATIC.start(),
                    port_numbers::AUTOMATIC.end()
                ),
                "write which port to publish, or remove what is gone from `published_port_map`",
            );
            continue;
        };
        let port_with_number = Port {
            published: number,
            target: port.target,
            protocol: port.protocol,
            mode: port.mode,
        };
        spare_the_hosts(service, &port_with_number, port.place, around, report);
        draft.service.ports.push(port_with_number.clone());
        published.push(Published {
            service,
            port: port_with_number,
            place: port.place,
        });
    }
    clashes::judge(&published, |place| around.place_of(place), report);
    map
}

/// In the swarm's mesh a port is taken from all hosts.
fn spare_the_hosts(
    service: &str,
    port: &Port,
    place: Place,
    around: &Surroundings<'_>,
    report: &mut Report<'_>,
) {
    if port.mode != PublishMode::Ingress {
        return;
    }
    let (number, protocol) = (port.published, Protocol::name(port.protocol));
    let publishes = format!("service `{service}` publishes port {number}/{protocol} on all hosts");
    let another = "publish another port";
    if let Some(need) = around.stage.need_for_port(number, protocol) {
        report.error(
            place,
            format!("{publishes}, which need it for {need}"),
            another,
        );
    } else if protocol == "tcp" && VOLUMES.contains(&number) {
        let message = format!(
            "{publishes}, and the mirrored volume {}, if there is one, needs it",
            number - VOLUMES.start() + 1
        );
        report.warn(place, message, another);
    }
}
