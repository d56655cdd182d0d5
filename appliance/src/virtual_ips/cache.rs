//! What Docker reported last, in `/run`, so that a daemon that restarts while Docker is slow keeps its addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hive_lease::Candidate;
use serde::{Deserialize, Serialize};

use super::observation::{Answer, Container, Containers, Observation};
use super::processes::{Process, Processes};
use super::view::SwarmView;

/// Below `/run`.
pub(super) const FILE: &str = "hive/follow-cache.json";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cache {
    node: Option<String>,
    view: Option<SwarmView>,
    /// The process and the gateway addresses of each container, by task ID.
    containers: BTreeMap<String, (Process, Option<Vec<IpAddr>>)>,
}

impl Cache {
    pub fn of(observed: &Observation, processes: &Processes) -> Self {
        let running = observed.engine.iter().flat_map(|list| &list.running);
        let containers = running.filter_map(|(task, container)| {
            Some((
                task.clone(),
                (*processes.get(task)?, container.addresses.clone()),
            ))
        });
        Self {
            node: observed.me.clone(),
            view: (observed.swarm.as_ref()).map(|answer| SwarmView::clone(&answer.view)),
            containers: containers.collect(),
        }
    }

    /// Fills in `observed` with results that count as infinitely old, and returns the processes.
    pub fn restore(self, observed: &mut Observation, candidate: &Candidate) -> Processes {
        // The proof covers the view's managers, so the leases must use the same ones.
        let Some(view) = self
            .view
            .filter(|view| view.managers() == candidate.voters())
        else {
            return Processes::new();
        };
        let (mut list, mut processes) = (Containers::default(), Processes::new());
        for (task, (process, addresses)) in self.containers {
            list.running.insert(task.clone(), Container { addresses });
            processes.insert(task, process);
        }
        observed.me = self.node;
        observed.engine = Some(list);
        observed.swarm = Some(Answer {
            asked: Duration::ZERO,
            came: Duration::ZERO,
            view: Arc::new(view),
        });
        processes
    }
}
