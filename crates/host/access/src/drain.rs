//! Keeps a drain from starting services elsewhere without their local volumes.

use crate::local_data::Swarm;
use hive_docker::{Engine, Result};

/// The services whose data is on the hosts that are about to be drained.
#[derive(Debug, Default)]
pub struct Drain {
    /// A line for each, which says that it stops.
    pub effects: Vec<String>,
    /// Those that an earlier release, or a stage of one node, has deployed without a pin; with their host.
    unpinned: Vec<(String, String)>,
}

impl Drain {
    /// Fails if the data of a service needs a decision. Changes nothing.
    pub fn plan(engine: &Engine, hosts: &[String]) -> Result<Self> {
        let (swarm, mut drain) = (Swarm::read(engine)?, Self::default());
        for service in swarm.services().filter(|it| it.is_managed()) {
            let name = &service.name;
            // Every service counts, since a rollout may replace tasks on other hosts too.
            let unpinned = swarm.check(name, None)?;
            drain
                .unpinned
                .extend(unpinned.clone().map(|host| (name.clone(), host)));
            let host = unpinned.or(service.data_host.clone());
            if let Some(host) = host.filter(|it| hosts.contains(it) && service.replicas != Some(0))
            {
                drain.effects.push(format!(
                    "service {name} stops while {host} is away, since its local data is there"
                ));
            }
        }
        Ok(drain)
    }

    /// Pins the services that lack a pin. No task restarts.
    pub fn prepare(&self, engine: &Engine) -> Result<()> {
        let swarm = Swarm::read(engine)?;
        (self.unpinned.iter()).try_for_each(|(name, host)| swarm.pin(name, host))
    }
}
