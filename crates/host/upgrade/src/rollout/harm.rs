//! Whether a rollout has harmed the services, and which hosts to repair first.

use std::collections::{BTreeMap, BTreeSet};

use super::{Goal, Observation};
use crate::swarm::{Record, Swarm};

impl Goal {
    fn images(&self) -> impl Iterator<Item = &String> {
        let images = self
            .targets
            .values()
            .filter_map(|target| target.image.as_ref());
        images.map(|image| &image.version)
    }

    /// Records the replicas to preserve, and takes over those of an unfinished rollout. Call it once the targets are set.
    pub fn watch(&mut self, swarm: &Swarm, ignored_services: &[String]) {
        let services = swarm.services.iter().flatten();
        let mut replicas: BTreeMap<_, _> = services
            .map(|(name, now)| (name.clone(), now.running))
            .collect();
        for (name, before) in &swarm.record.replicas {
            replicas
                .entry(name.clone())
                .and_modify(|now| *now = (*now).max(*before));
        }
        replicas.retain(|name, count| *count > 0 && !ignored_services.contains(name));
        self.replicas = replicas;
        self.suspects = &swarm.record.images - &self.images().cloned().collect();
    }

    /// What the next run needs to know if this one stops.
    pub fn record(&self, seen: &Observation) -> Record {
        let mut images: BTreeSet<_> = self
            .images()
            .filter(|_| !self.is_rollback())
            .cloned()
            .collect();
        let running = self
            .hosts_to_repair(seen)
            .filter_map(|name| seen.host(name));
        images.extend(running.map(|state| state.image.clone()));
        Record {
            replicas: self.replicas.clone(),
            images,
        }
    }

    fn is_rollback(&self) -> bool {
        let mut images = self
            .targets
            .values()
            .filter_map(|target| target.image.as_ref());
        images.any(|image| image.is_rollback)
    }

    /// Whether the host is to leave an image that may be broken, so that it need not be healthy first.
    pub(super) fn repairs(&self, seen: &Observation, name: &str) -> bool {
        let image = self
            .targets
            .get(name)
            .and_then(|target| target.image.as_ref());
        image.zip(seen.host(name)).is_some_and(|(image, state)| {
            image.version != state.image
                && (image.is_rollback || self.suspects.contains(&state.image))
        })
    }

    pub(super) fn hosts_to_repair<'a>(
        &'a self,
        seen: &'a Observation,
    ) -> impl Iterator<Item = &'a String> {
        self.targets.keys().filter(|name| self.repairs(seen, name))
    }

    /// Describes a service that has fewer replicas than before. While a host is drained, tasks that can run only there
    /// do not count. Nothing counts while a host remains to be repaired, since it may be the cause.
    pub(crate) fn missing_replicas(&self, seen: &Observation, is_draining: bool) -> Option<String> {
        if self.is_rollback() || self.hosts_to_repair(seen).next().is_some() {
            return None;
        }
        let services = seen.swarm.as_ref()?.services.as_ref()?;
        self.replicas.iter().find_map(|(name, before)| {
            let now = services.get(name)?;
            let expected = now.desired.min(*before);
            let excused = if is_draining { now.unplaceable } else { 0 };
            (now.running + excused < expected).then(|| {
                let error = now
                    .error
                    .as_ref()
                    .map(|error| format!(" (last error: {error})"));
                format!(
                    "service {name} has {} of its {expected} replicas{}",
                    now.running,
                    error.unwrap_or_default()
                )
            })
        })
    }
}

/// The image that a rollback returns each host to. Unless `is_explicit`, hosts are left out that have not got the
/// newest image.
pub fn rollback_images(
    seen: &Observation,
    selected: &[String],
    is_explicit: bool,
) -> BTreeMap<String, String> {
    let previous = |name: &str| {
        let state = seen.host(name)?;
        match state.is_accepted() {
            true => state.selection.previous.clone(),
            false => state.selection.accepted.clone(),
        }
    };
    let mut superseded: BTreeSet<_> = seen
        .hosts
        .keys()
        .filter_map(|name| previous(name))
        .collect();
    // Two hosts may each have left the other's image.
    let is_superseded = |name: &String| {
        seen.host(name)
            .is_none_or(|state| superseded.contains(&state.image))
    };
    if is_explicit || seen.hosts.keys().all(is_superseded) {
        superseded.clear();
    }
    let unfinished = seen.swarm.iter().flat_map(|swarm| &swarm.record.images);
    let unfinished = Vec::from_iter(unfinished.filter(|_| !is_explicit));
    selected
        .iter()
        .filter_map(|name| {
            let image = &seen.host(name)?.image;
            let is_newest = match unfinished.is_empty() {
                true => !superseded.contains(image),
                false => unfinished.contains(&image),
            };
            Some((name.clone(), previous(name).filter(|_| is_newest)?))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::HostState;

    /// Hosts as their running and previous image, and the result for each.
    fn rollback(hosts: &[(&str, &str)], is_explicit: bool) -> Vec<String> {
        let mut seen = Observation::default();
        for (index, (image, previous)) in hosts.iter().enumerate() {
            let mut state = HostState {
                image: (*image).into(),
                ..HostState::default()
            };
            state.selection.previous =
                Some((*previous).to_owned()).filter(|image| !image.is_empty());
            seen.hosts.insert(index.to_string(), Ok(state));
        }
        let all = Vec::from_iter(seen.hosts.keys().cloned());
        let mut images = rollback_images(&seen, &all, is_explicit);
        all.iter()
            .map(|name| images.remove(name).unwrap_or_default())
            .collect()
    }

    #[test]
    fn a_rollback_returns_only_the_hosts_with_the_newest_image() {
        let one_ahead = [("v2", "v1"), ("v1", "v0"), ("v1", "v0")];
        assert_eq!(rollback(&one_ahead, false), ["v1", "", ""]);
        assert_eq!(rollback(&one_ahead, true), ["v1", "v0", "v0"]);
        assert_eq!(rollback(&[("v2", "v1"), ("v2", "v1")], false), ["v1", "v1"]);
        assert_eq!(rollback(&[("v1", ""), ("v2", "v1")], false), ["", "v1"]);
    }
}
