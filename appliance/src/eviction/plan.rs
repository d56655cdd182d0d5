//! The node labels that evict a host. A service that could not run elsewhere is left alone. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use hive_inventory::follow::EVICTION_LABEL;
use hive_volumes::record::document::CONFIG_PREFIX;
use hive_volumes::sets::{Availability, Cluster, Node, Service, eviction};
use hive_volumes::{Module, replicas};

/// A replicated service with a virtual IP and a task on the silent host.
#[derive(Debug, Clone)]
pub(super) struct AddressService {
    pub service: Service,
    /// Whether another host runs a task of it.
    pub has_standby: bool,
}

/// The names of the labels to withdraw from `host`.
pub(super) fn labels(
    cluster: &Cluster,
    host: &str,
    addresses: &[AddressService],
) -> BTreeSet<String> {
    let movable = eviction::movable(cluster, host);
    // DRBD 9 volumes are left to Swarm, and any member can mount them.
    let pairs = (cluster.records.iter()).filter(|(_, record)| {
        record.identity.module == Module::Drbd84 && record.state.part(host).is_some()
    });
    let (moving, staying): (Vec<_>, Vec<_>) = pairs
        .map(|(name, _)| name)
        .partition(|name| movable.contains(*name));
    let can_move = |AddressService {
                        service,
                        has_standby,
                    }: &AddressService| {
        let can_run = |node: &Node| {
            node.host != host
                && node.availability == Availability::Active
                && node.may_satisfy(&service.constraints, &cluster.nodes)
        };
        let is_held_back = staying
            .iter()
            .any(|volume| service.volumes.contains(*volume));
        *has_standby || !is_held_back && cluster.nodes.iter().any(can_run)
    };
    let mut labels =
        BTreeSet::from_iter(moving.iter().map(|name| format!("{CONFIG_PREFIX}{name}")));
    // One label covers all of them. If one has to stay, the others wait for Swarm or move with their volumes.
    if !addresses.is_empty() && addresses.iter().all(can_move) {
        labels.insert(EVICTION_LABEL.into());
    }
    labels
}

/// The volumes that a service will need once `labels` are withdrawn from `host`, by their other replica's host.
pub(super) fn standbys(
    cluster: &Cluster,
    host: &str,
    labels: &BTreeSet<String>,
) -> BTreeMap<String, BTreeSet<String>> {
    let mut standbys = BTreeMap::<_, BTreeSet<_>>::new();
    let services = cluster.services.iter().filter(|s| !s.is_stopped);
    for volume in services.flat_map(|service| &service.volumes) {
        let standby = (cluster.records.get(volume))
            .filter(|_| labels.contains(&format!("{CONFIG_PREFIX}{volume}")))
            .and_then(|record| replicas::peer(&record.state, host));
        if let Some(standby) = standby {
            let volumes = standbys.entry(standby.to_owned()).or_default();
            volumes.insert(volume.clone());
        }
    }
    standbys
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::sample;

    /// Three hosts, and up to three services on `h0`, each with a volume on `h0` and `h1`, an address, or both.
    fn random_stage(random: &mut fastrand::Rng) -> (Cluster, Vec<Service>, Vec<AddressService>) {
        use Availability::{Active, Down, Drained, Paused};
        let node = |host: &str, availability| Node {
            id: host.into(),
            host: host.into(),
            availability,
            ..Node::default()
        };
        let mut cluster = Cluster::default();
        cluster.nodes.push(node("h0", Active));
        for host in ["h1", "h2"] {
            let availability = random.choice([Active, Active, Active, Paused, Drained, Down]);
            cluster.nodes.push(node(host, availability.unwrap()));
        }
        let (mut services, mut addresses) = (Vec::new(), Vec::new());
        for id in 0..random.u8(1..=3) {
            let mut service = Service {
                name: format!("s{id}"),
                ..Service::default()
            };
            let constraint = random.choice(["", "", "node.hostname == h0", "node.hostname != h1"]);
            service
                .constraints
                .extend(constraint.filter(|text| !text.is_empty()).map(String::from));
            let kind = random.u8(..3);
            if kind > 0 {
                let mut record = sample::pair(&service.name, id);
                record.state.lease.holder = Some("h0".into());
                if random.u8(..4) == 0 {
                    record.state.lease.current.remove("h1");
                }
                service.volumes.insert(service.name.clone());
                cluster.records.insert(service.name.clone(), record);
                cluster.services.push(service.clone());
            }
            if kind < 2 {
                let (service, has_standby) = (service.clone(), false);
                addresses.push(AddressService {
                    service,
                    has_standby,
                });
            }
            services.push(service);
        }
        (cluster, services, addresses)
    }

    /// Whether Swarm would find another host, and the volume driver would mount there.
    fn has_other_host(cluster: &Cluster, service: &Service) -> bool {
        cluster.nodes[1..].iter().any(|node| {
            let is_current = |volume: &String| {
                cluster.records[volume]
                    .state
                    .lease
                    .current
                    .contains(&node.host)
            };
            node.availability == Availability::Active
                && service.constraints.iter().all(|text| node.satisfies(text))
                && service.volumes.iter().all(is_current)
        })
    }

    /// The seeds in which `plan` stops a service that has no other host, or leaves one with a volume that has.
    fn wrong_seeds(plan: impl Fn(&Cluster, &[AddressService]) -> BTreeSet<String>) -> Vec<u64> {
        let is_wrong = |seed: &u64| {
            let (cluster, services, addresses) = random_stage(&mut fastrand::Rng::with_seed(*seed));
            let labels = plan(&cluster, &addresses);
            let all_can_move = services
                .iter()
                .all(|service| has_other_host(&cluster, service));
            services.iter().any(|service| {
                let has_address = addresses.iter().any(|other| other.service == *service);
                let is_stopped = labels.contains(&format!("{CONFIG_PREFIX}{}", service.name))
                    || has_address && labels.contains(EVICTION_LABEL);
                match has_other_host(&cluster, service) {
                    true => !is_stopped && (all_can_move || !service.volumes.is_empty()),
                    false => is_stopped,
                }
            })
        };
        (0..500).filter(is_wrong).collect()
    }

    #[test]
    fn only_services_with_another_usable_host_are_evicted() {
        assert_eq!(
            wrong_seeds(|cluster, addresses| labels(cluster, "h0", addresses)),
            [0; 0]
        );
    }

    #[test]
    fn evicting_every_volume_or_every_address_is_detected() {
        let with = |extra: fn(&Cluster) -> Vec<String>| {
            wrong_seeds(|cluster, addresses| {
                labels(cluster, "h0", addresses)
                    .into_iter()
                    .chain(extra(cluster))
                    .collect()
            })
        };
        let volumes = with(|cluster| {
            Vec::from_iter(
                cluster
                    .records
                    .keys()
                    .map(|name| format!("{CONFIG_PREFIX}{name}")),
            )
        });
        assert!(!volumes.is_empty() && !with(|_| vec![EVICTION_LABEL.into()]).is_empty());
    }

    #[test]
    fn a_standby_task_is_another_host() {
        let addresses = |has_standby| {
            [AddressService {
                service: Service::default(),
                has_standby,
            }]
        };
        assert!(labels(&Cluster::default(), "h0", &addresses(false)).is_empty());
        assert!(labels(&Cluster::default(), "h0", &addresses(true)).contains(EVICTION_LABEL));
    }
}
