//! The checks of `hive retire`.

use hive_volumes::relocation;
use hive_volumes::sets::Availability;
use hive_volumes::sets::moves::{self, Refusal};

use crate::{Error, Observation};

/// A swarm node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Node {
    /// Its host's short name.
    pub host: String,
    /// Whether it is a member of Raft.
    pub is_manager: bool,
    /// Whether it is ready and, as a manager, reachable.
    pub is_up: bool,
}

/// Whether the managers keep their quorum while `host` is off and still counted.
pub fn can_spare(nodes: &[Node], host: &str) -> bool {
    let managers = nodes.iter().filter(|node| node.is_manager);
    let left = managers.clone().filter(|n| n.is_up && n.host != host);
    left.count() * 2 > managers.count()
}

/// The DRBD 8.4 volumes with a replica on `host`, each of which can move once the host is drained.
pub fn volumes(observation: &Observation, host: &str) -> Result<Vec<String>, Error> {
    let mut drained = observation.cluster();
    for record in drained.records.values_mut() {
        record.state.lease.holder.take_if(|holder| holder == host);
    }
    for node in drained.nodes.iter_mut().filter(|node| node.host == host) {
        node.availability = Availability::Drained;
    }
    let mut volumes = Vec::new();
    for set in drained.sets() {
        let batch = moves::evacuate(&drained, &set, host, None, &observation.inspections);
        let batch = batch.map_err(|refusal| {
            let next = match refusal {
                Refusal::NoPair(_) | Refusal::Volume(_, relocation::Refusal::NoTarget(_)) => {
                    "add a host or free space first"
                }
                _ => "see `hive doctor volumes`",
            };
            let (volume, cause) = match refusal {
                Refusal::Volume(volume, refusal) => (volume, format!("{refusal}; {next}")),
                _ => (set.names(), format!("{refusal}; {next}")),
            };
            Error::Refused { volume, cause }
        })?;
        volumes.extend(batch.into_keys());
    }
    Ok(volumes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_spared_only_if_the_other_managers_are_a_majority() {
        // Managers are in upper case, and `-` marks a node that is down.
        let spares = |nodes: &str, host| {
            let node = |text: &str| Node {
                host: text[..1].to_owned(),
                is_manager: text.starts_with(char::is_uppercase),
                is_up: !text.ends_with('-'),
            };
            can_spare(&nodes.split(' ').map(node).collect::<Vec<_>>(), host)
        };
        assert!(spares("A B C", "A") && spares("A- B C", "A") && spares("A b", "b"));
        assert!(!spares("A B- C", "A") && !spares("A b", "A") && !spares("A B", "A"));
    }
}
