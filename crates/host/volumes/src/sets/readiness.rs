//! Whether each service with mirrored volumes has a second host to fail over to.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::node::is_mark;
use super::{Availability, Cluster, Set};

/// The file beside a node's status in which the leader publishes each service's [`Readiness`].
pub const FILE_NAME: &str = "failover.json";

/// The service label whose value `false` says that the service is not expected to fail over.
pub const LABEL: &str = "HIVE_FAILOVER";

/// Parses the value of [`LABEL`]. An empty value means the default, as for hive's other labels.
pub fn expects_failover(value: &str) -> Option<bool> {
    match value.trim().to_ascii_lowercase().as_str() {
        "true" | "" | "null" => Some(true),
        "false" => Some(false),
        _ => None,
    }
}

/// Whether Docker finds `image` among the IDs, tags and digests of a host's images. A digest outranks the tag.
pub fn has_image(image: &str, local: &[String]) -> bool {
    if let Some((_, digest)) = image.split_once('@') {
        return local.iter().any(|reference| reference.ends_with(digest));
    }
    let name = hive_inventory::image_name::familiar(image);
    let is_id = |reference: &str| {
        (reference.strip_prefix("sha256:"))
            .is_some_and(|id| name.len() >= 12 && id.starts_with(name))
    };
    (local.iter()).any(|own| own == name || own.strip_suffix(":latest") == Some(name) || is_id(own))
}

/// Why a host cannot run a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "cause", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Obstacle {
    /// It has only a part of the service's set.
    SplitSet {
        /// A volume that it lacks.
        volume: String,
    },
    /// A constraint of the service, or of one that shares its set, excludes it.
    Constraint {
        /// The service with the constraint.
        service: String,
        /// The constraint.
        constraint: String,
    },
    /// Its node is down.
    Down,
    /// Its node is drained or paused.
    Drain,
    /// One of its replicas is not known to have every acknowledged write.
    StaleReplica {
        /// That volume.
        volume: String,
    },
    /// It would have to pull the image first, which fails while the registry is unavailable.
    MissingImage,
}

impl Obstacle {
    /// The name of the variant in JSON and metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Self::SplitSet { .. } => "split_set",
            Self::Constraint { .. } => "constraint",
            Self::Down => "down",
            Self::Drain => "drain",
            Self::StaleReplica { .. } => "stale_replica",
            Self::MissingImage => "missing_image",
        }
    }
}

impl fmt::Display for Obstacle {
    /// The text follows the host's name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SplitSet { volume } => write!(f, "has no replica of {volume} (split set)"),
            Self::Constraint {
                service,
                constraint,
            } => write!(f, "does not satisfy `{constraint}` of {service}"),
            Self::Down => f.write_str("is down"),
            Self::Drain => f.write_str("is drained or paused"),
            Self::StaleReplica { volume } => write!(f, "has a stale replica of {volume}"),
            Self::MissingImage => f.write_str("lacks the image"),
        }
    }
}

/// The hosts of one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readiness {
    /// The service's name.
    pub service: String,
    /// Its image reference.
    pub image: String,
    /// The hosts that can run it now.
    pub usable: BTreeSet<String>,
    /// Why each other member of its set cannot.
    pub obstacles: BTreeMap<String, Obstacle>,
}

impl Readiness {
    /// Whether it has at least two usable hosts.
    pub fn can_fail_over(&self) -> bool {
        self.usable.len() > 1
    }

    /// Takes out the usable hosts for which `lacks_image` is true of the host and the image reference.
    pub fn check_images(&mut self, lacks_image: impl Fn(&str, &str) -> bool) {
        let hosts = (self.usable).extract_if(.., |host| lacks_image(host, &self.image));
        (self.obstacles).extend(hosts.map(|host| (host, Obstacle::MissingImage)));
    }
}

impl fmt::Display for Readiness {
    /// The text follows the service's name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.usable.first() {
            _ if self.can_fail_over() => return f.write_str("can fail over"),
            Some(host) if self.obstacles.is_empty() => {
                write!(
                    f,
                    "cannot fail over from {host}: no other host has a replica"
                )?;
            }
            Some(host) => write!(f, "cannot fail over from {host}")?,
            None => f.write_str("has no usable host")?,
        }
        for (index, (host, obstacle)) in self.obstacles.iter().enumerate() {
            let separator = if index == 0 { ':' } else { ',' };
            write!(f, "{separator} {host} {obstacle}")?;
        }
        Ok(())
    }
}

/// The readiness of each service that should be running, by name. Images are not checked.
pub fn of(cluster: &Cluster) -> Vec<Readiness> {
    let mut all = Vec::new();
    for set in cluster.sets() {
        let members = cluster.records_of(&set).flat_map(|r| r.state.present());
        let (mut usable, mut obstacles) = (BTreeSet::new(), BTreeMap::new());
        for host in members.map(|(host, _)| host).collect::<BTreeSet<_>>() {
            match obstacle(cluster, &set, host) {
                Some(obstacle) => drop(obstacles.insert(host.to_owned(), obstacle)),
                None => drop(usable.insert(host.to_owned())),
            }
        }
        let services = set.services.iter().filter(|service| !service.is_stopped);
        all.extend(services.map(|service| Readiness {
            service: service.name.clone(),
            image: service.image.clone(),
            usable: usable.clone(),
            obstacles: obstacles.clone(),
        }));
    }
    all.sort_by(|a, b| a.service.cmp(&b.service));
    all
}

/// Like [`of`], but leaves out the services that are not expected to fail over, while they have a usable host: those in
/// `single_host`, and on a swarm of one host those whose volumes never had a peer.
pub fn reported(cluster: &Cluster, single_host: &BTreeSet<String>) -> Vec<Readiness> {
    let mut all = of(cluster);
    let is_one_host = (cluster.nodes.windows(2)).all(|pair| pair[0].host == pair[1].host);
    // A former peer shows as an obstacle, since it keeps its place until another host takes it.
    let is_single =
        |one: &Readiness| is_one_host && one.obstacles.is_empty() && one.usable.len() == 1;
    all.retain(|one| {
        one.usable.is_empty() || !(single_host.contains(&one.service) || is_single(one))
    });
    all
}

/// The services of a set move together, so a host is usable only for all of them. Lasting causes come first.
fn obstacle(cluster: &Cluster, set: &Set, host: &str) -> Option<Obstacle> {
    if let Some(record) = (cluster.records_of(set)).find(|r| r.state.part(host).is_none()) {
        let volume = record.identity.name.to_string();
        return Some(Obstacle::SplitSet { volume });
    }
    let Some(node) = cluster.node(host) else {
        return Some(Obstacle::Down);
    };
    // A mark that is on a member now moves on with its service when that host fails.
    let follows = |constraint: &str| {
        let members = cluster.records_of(set).flat_map(|r| r.state.present());
        let mut nodes = members.filter_map(|(host, _)| cluster.node(host));
        is_mark(constraint, &cluster.nodes) && nodes.any(|node| node.satisfies(constraint))
    };
    for service in set.services.iter().filter(|service| !service.is_stopped) {
        let mut constraints = service.constraints.iter();
        if let Some(constraint) = constraints.find(|c| !node.satisfies(c) && !follows(c)) {
            return Some(Obstacle::Constraint {
                service: service.name.clone(),
                constraint: constraint.clone(),
            });
        }
    }
    match node.availability {
        Availability::Down => return Some(Obstacle::Down),
        Availability::Drained | Availability::Paused => return Some(Obstacle::Drain),
        Availability::Active => {}
    }
    let stale = cluster.records_of(set).find(|record| {
        let is_unconfirmed = crate::replicas::require_pair(record).is_ok()
            && record.state.lease.epoch != cluster.epoch;
        is_unconfirmed || cluster.is_stale(record, host)
    })?;
    let volume = stale.identity.name.to_string();
    Some(Obstacle::StaleReplica { volume })
}

#[cfg(test)]
mod tests {
    use super::has_image;

    #[test]
    fn images_are_found_as_docker_finds_them() {
        let local = [
            "web:latest",
            "r:5000/db:1",
            "r:5000/db@sha256:aa",
            "sha256:0123456789abcdef",
        ]
        .map(String::from);
        for image in [
            "web",
            "docker.io/library/web:latest",
            "r:5000/db:2@sha256:aa",
            "0123456789ab",
        ] {
            assert!(has_image(image, &local), "{image}");
        }
        for image in ["web:1", "db:1", "r:5000/db", "r:5000/db:1@sha256:bb", "0"] {
            assert!(!has_image(image, &local), "{image}");
        }
    }
}
