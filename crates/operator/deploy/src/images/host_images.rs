//! The images that the hosts have and run at one moment.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bollard::Docker;
use futures_util::future::join_all;

use super::{Pull, Stock, TagConflict, conflicts, current, judge, stock};
use crate::desired::DesiredService;
use crate::error::Error;
use crate::managers::{Managers, Swarm};
use crate::plan::Images;
use crate::shape::split_image;

/// What an image says about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metadata {
    /// Its labels.
    pub labels: HashMap<String, String>,
    /// When it was built, in Unix time.
    pub created: i64,
}

/// The images of the hosts that responded.
#[derive(Debug, Clone, Default)]
pub struct HostImages(BTreeMap<String, Stock>);

/// `REPOSITORY@DIGEST` of a reference that has a digest.
pub(super) fn key(reference: &str) -> Option<String> {
    let (name, digest) = split_image(reference);
    Some(format!("{}@{}", name.rsplit_once(':')?.0, digest?))
}

impl HostImages {
    /// Sends two requests to each host, and one to the swarm.
    pub async fn read<M: Managers>(
        swarm: &mut Swarm<M>,
        hosts: &BTreeMap<String, Docker>,
    ) -> Result<Self, Error> {
        let current = &current(swarm).await?;
        let stocks = hosts.iter().map(|(host, docker)| async move {
            let stock = stock(host, docker, current).await;
            stock.map(|stock| (host.clone(), stock))
        });
        let stocks = join_all(stocks).await.into_iter();
        Ok(Self(stocks.collect::<Result<_, _>>()?))
    }

    /// What the tags of these services stand for. Hosts that have just pulled a tag take precedence.
    pub fn resolve(&self, services: &[DesiredService], pulls: &[Pull]) -> Images {
        judge(&self.0, services, pulls)
    }

    /// The tags of these services whose image differs between hosts.
    pub fn conflicts(&self, services: &[DesiredService]) -> Vec<TagConflict> {
        conflicts(&self.0, services)
    }

    /// Whether a host has `NAME:TAG` from `docker load` rather than from a registry.
    pub fn is_loaded(&self, name: &str) -> bool {
        (self.0.values()).any(|it| it.ids.contains_key(name) && !it.digests.contains_key(name))
    }

    /// The digest that `NAME:TAG` has on any host.
    pub fn digest(&self, name: &str) -> Option<&str> {
        (self.0.values()).find_map(|stock| Some(stock.digests.get(name)?.as_str()))
    }

    /// Whether every host has the image that a reference pins.
    pub fn is_everywhere(&self, reference: &str) -> bool {
        key(reference).is_some_and(|key| self.0.values().all(|it| it.by_digest.contains_key(&key)))
    }

    /// The metadata of the image that a reference pins, if a host has it.
    pub fn metadata(&self, reference: &str) -> Option<&Metadata> {
        let key = key(reference)?;
        self.0.values().find_map(|stock| stock.by_digest.get(&key))
    }

    /// The hosts that run a container of a service.
    pub fn running(&self, service: &str) -> BTreeSet<&str> {
        let runs = |stock: &Stock| stock.running.iter().any(|it| it.service == service);
        let hosts = self.0.iter().filter(|(_, stock)| runs(stock));
        hosts.map(|(host, _)| host.as_str()).collect()
    }
}
