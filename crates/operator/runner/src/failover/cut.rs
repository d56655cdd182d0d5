//! Chooses the host of each power cut. Pure.

use super::snapshot::Snapshot;

/// The host to cut, by role or name.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cut {
    /// The leader at that time.
    Leader,
    /// The other swarm node with the most tasks of replicated services, preferably one that was not cut yet.
    Follower,
    /// The first host that was not cut yet.
    Next,
    /// The host with this short name.
    Host(String),
}

impl From<&str> for Cut {
    fn from(text: &str) -> Self {
        match text {
            "leader" => Self::Leader,
            "follower" => Self::Follower,
            name => Self::Host(name.into()),
        }
    }
}

impl Cut {
    /// One cut per host. The leader is the slowest case, and an earlier cut would move services to it.
    pub(crate) fn each_of(hosts: usize) -> Vec<Self> {
        let rest = std::iter::repeat(Self::Next);
        let all = [Self::Leader, Self::Follower].into_iter().chain(rest);
        all.take(hosts).collect()
    }

    /// If `swarm` does not show who has the role, the result is that of [`Self::Next`].
    pub(crate) fn choose(&self, swarm: &Snapshot, hosts: &[&str], done: &[String]) -> String {
        let is_done = |host: &str| done.iter().any(|cut| cut == host);
        let tasks = |host: &str| {
            let services = swarm.services.values();
            let replicated = services.filter(|service| service.replicas.is_some());
            let tasks = replicated.flat_map(|service| &service.tasks);
            tasks.filter(|t| t.host.as_deref() == Some(host)).count()
        };
        let chosen = match self {
            Self::Host(name) => Some(name),
            Self::Leader => swarm.leader.as_ref(),
            Self::Follower => {
                let nodes = swarm.nodes.keys().rev();
                let followers = nodes.filter(|host| swarm.leader.as_ref() != Some(host));
                followers.max_by_key(|host| (!is_done(host), tasks(host)))
            }
            Self::Next => None,
        };
        let next = || hosts.iter().copied().min_by_key(|host| is_done(host));
        let host = chosen.map(String::as_str).or_else(next);
        host.unwrap_or_default().to_owned()
    }
}
