//! The faults of each round, from a seed.

use fastrand::Rng;

use crate::fault::Kind;

/// A fault on a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    pub kind: Kind,
    pub host: String,
    /// The other end of a broken link.
    pub peer: Option<String>,
    /// The arguments of `hive`.
    pub arguments: Vec<String>,
    /// Seconds to wait before it.
    pub delay: u8,
}

/// The faults that are in effect together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Draw {
    pub kinds: Vec<Kind>,
    seed: u64,
}

/// Who does what at the start of a round. Faults follow roles, since the hosts that have them differ between runs.
#[derive(Debug, Default)]
pub struct Roles {
    /// At least three.
    pub managers: Vec<String>,
    pub leader: Option<String>,
    /// For each mounted volume, the primary and then the other replicas.
    pub replicas: Vec<Vec<String>>,
}

/// Deals shuffled decks of `kinds`. Without a count, it deals one.
pub fn draw(seed: u32, count: Option<u16>, kinds: &[Kind]) -> Vec<Draw> {
    let (mut random, mut deck, mut draws) = (Rng::with_seed(seed.into()), Vec::new(), Vec::new());
    while count.map_or(draws.is_empty() || !deck.is_empty(), |count| {
        draws.len() < count.into()
    }) {
        if deck.is_empty() {
            deck = kinds.to_vec();
            random.shuffle(&mut deck);
        }
        let size = if draws.len() % 3 == 2 { 2 } else { 1 };
        draws.push(Draw {
            kinds: deck.split_off(deck.len().saturating_sub(size)),
            seed: random.u64(..),
        });
    }
    draws
}

impl Draw {
    /// The first fault hits a primary, or else the leader. The second hits another replica or a manager.
    pub fn steps(&self, roles: &Roles) -> Vec<Step> {
        let (mut random, mut steps, mut kinds) = (
            Rng::with_seed(self.seed),
            Vec::<Step>::new(),
            self.kinds.clone(),
        );
        // Only a primary has a file system.
        kinds.sort_by_key(|kind| *kind != Kind::KillFilesystem);
        let replicas = random
            .choice(&roles.replicas)
            .map_or(&[][..], Vec::as_slice);
        let managers = || roles.leader.iter().chain(&roles.managers);
        for kind in kinds {
            let is_free = |host: &&String| steps.iter().all(|step| step.host != **host);
            let hits_replica = random.bool()
                || steps.is_empty()
                || matches!(kind, Kind::FailDisk | Kind::HangDisk | Kind::FillPool);
            let Some(host) = replicas
                .iter()
                .filter(|_| hits_replica)
                .chain(managers())
                .find(is_free)
                .cloned()
            else {
                continue;
            };
            let peer = managers()
                .find(|peer| kind == Kind::BreakLink && **peer != host)
                .cloned();
            let mut arguments = vec!["fault".into(), kind.to_string(), host.clone()];
            arguments.extend(peer.iter().map(|peer| format!("--peer={peer}")));
            match (kind, random.bool()) {
                (Kind::BreakLink, true) => arguments.push("--one-way".into()),
                (Kind::JumpClock, true) => arguments.push("--seconds=-600".into()),
                _ => {}
            }
            let delay = if steps.is_empty() { 0 } else { random.u8(..20) };
            steps.push(Step {
                kind,
                host,
                peer,
                arguments,
                delay,
            });
        }
        steps
    }
}

/// Whether services have to return before the restore. Lasting faults on two hosts may cost the quorum or both replicas.
pub fn must_recover(steps: &[&Step]) -> bool {
    let heals = |kind| {
        matches!(
            kind,
            Kind::KillDocker
                | Kind::KillHived
                | Kind::HangHived
                | Kind::KillFilesystem
                | Kind::HogMemory
                | Kind::HogCpu
        )
    };
    match steps {
        [_] => true,
        _ => steps.iter().all(|step| heals(step.kind)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_covers_each_fault_once_and_spares_a_manager() {
        let hosts = ["a", "b", "c"].map(str::to_owned);
        let roles = Roles {
            managers: hosts.to_vec(),
            leader: Some("a".into()),
            replicas: vec![hosts[1..].to_vec()],
        };
        for seed in 0..200 {
            let draws = draw(seed, None, &Kind::ALL);
            assert_eq!(draws, draw(seed, Some(99), &Kind::ALL)[..draws.len()]);
            assert_ne!(draws, draw(seed + 1, None, &Kind::ALL));
            let mut kinds = Vec::new();
            for steps in draws.iter().map(|draw| draw.steps(&roles)) {
                assert_eq!(steps[0].host, "b");
                assert!(steps.len() <= 2 && steps[1..].iter().all(|step| step.host != "b"));
                assert!(
                    steps
                        .iter()
                        .all(|step| step.peer.as_ref() != Some(&step.host))
                );
                kinds.extend(steps.iter().map(|step| step.kind));
            }
            kinds.sort();
            assert_eq!(kinds, Kind::ALL);
        }
    }
}
