//! Chooses the host for each service that has one task and local volumes. Pure.
//!
//! Services that share a volume get the same host. A service stays where its data is; a new one goes where few others are.

use std::collections::{BTreeMap, BTreeSet};

use hive_access::local_data::Service;
use hive_volumes::sets::{Availability, Node};

/// A service that needs a host.
pub(super) struct Member<'a> {
    pub service: &'a Service,
    /// Its local volumes, and the paths of its directories.
    pub volumes: BTreeSet<&'a str>,
    /// Whether its constraints allow several hosts.
    pub can_move: bool,
}

/// What is known about the swarm.
#[derive(Default)]
pub(super) struct Facts {
    /// The nodes that run services.
    pub nodes: Vec<Node>,
    /// The short names of the stage's hosts.
    pub hosts: BTreeSet<String>,
    /// Those whose volumes could not be listed.
    pub unreachable: Vec<String>,
    /// The services in the swarm that have a data host.
    pub deployed: Vec<(Service, String)>,
    /// By volume, the hosts on which it has files. `None` until the hosts have been queried, which takes long.
    pub filled: Option<BTreeMap<String, BTreeSet<String>>>,
}

/// The result for one service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Choice {
    Host(String),
    /// It has no data yet, and no node satisfies its constraints. Swarm reports that.
    None,
    /// [`Facts::filled`] is needed.
    Unknown,
    /// The cause and the remedy.
    Blocked(String, String),
}

/// Joins the members that share a volume, directly or through others.
fn groups<'m, 'a>(members: &'m [Member<'a>]) -> Vec<Vec<&'m Member<'a>>> {
    let mut groups = Vec::<Vec<&Member<'_>>>::new();
    for member in members {
        let shares = |group: &mut Vec<&Member<'_>>| {
            group
                .iter()
                .any(|it| !it.volumes.is_disjoint(&member.volumes))
        };
        let mut joined = Vec::from_iter(groups.extract_if(.., shares).flatten());
        joined.push(member);
        groups.push(joined);
    }
    groups
}

fn list<'t>(names: impl IntoIterator<Item = &'t str>) -> String {
    Vec::from_iter(names).join(" and ")
}

fn mounts_any(service: &Service, volumes: &BTreeSet<&str>) -> bool {
    let mut mounts = service.mounts.iter();
    mounts.any(|it| it.is_on_node() && volumes.contains(it.source.as_str()))
}

impl Facts {
    /// The choice for each member, by name.
    pub fn choose<'a>(&self, members: &[Member<'a>]) -> BTreeMap<&'a str, Choice> {
        let mut load = BTreeMap::<String, usize>::new();
        for (_, host) in &self.deployed {
            *load.entry(host.clone()).or_default() += 1;
        }
        let mut choices = BTreeMap::new();
        for group in groups(members) {
            let common = self.common(&group, &load);
            for member in group {
                let own = self
                    .own(member)
                    .filter(|(old, _)| mounts_any(old, &member.volumes));
                let choice =
                    match own.map_or(common.clone(), |(_, host)| Choice::Host(host.clone())) {
                        Choice::Host(host) if !self.allows(member, &host) => {
                            self.moved(member, &host, &load)
                        }
                        choice => choice,
                    };
                if let (Choice::Host(host), None) = (&choice, self.own(member)) {
                    *load.entry(host.clone()).or_default() += 1;
                }
                choices.insert(member.service.name.as_str(), choice);
            }
        }
        choices
    }

    fn own(&self, member: &Member<'_>) -> Option<&(Service, String)> {
        (self.deployed.iter()).find(|(old, _)| old.name == member.service.name)
    }

    /// A host of the stage that is not in the swarm is about to join it.
    fn allows(&self, member: &Member<'_>, host: &str) -> bool {
        let mut nodes = self.nodes.iter().filter(|it| it.host == host).peekable();
        let satisfies = |node: &Node| {
            member
                .service
                .constraints
                .iter()
                .all(|it| node.satisfies(it))
        };
        self.hosts.contains(host) && (nodes.peek().is_none() || nodes.any(satisfies))
    }

    /// The host of the members that do not have their volumes yet.
    fn common(&self, group: &[&Member<'_>], load: &BTreeMap<String, usize>) -> Choice {
        let volumes = BTreeSet::from_iter(group.iter().flat_map(|it| &it.volumes).copied());
        let mut users = self
            .deployed
            .iter()
            .filter(|(old, _)| mounts_any(old, &volumes));
        if let Some((_, host)) = users.next() {
            return Choice::Host(host.clone());
        }
        let Some(filled) = &self.filled else {
            return Choice::Unknown;
        };
        let filled = volumes.iter().filter_map(|name| filled.get(*name));
        let filled = BTreeSet::from_iter(filled.flatten().map(String::as_str));
        let is_allowed = |host: &str| group.iter().all(|member| self.allows(member, host));
        let allowed = Vec::from_iter(filled.iter().copied().filter(|host| is_allowed(host)));
        let names = list(volumes);
        let constrain = |cause| {
            let remedy = "name the host of its data with the placement constraint `node.hostname == HOST`; \
                if any host will do, add the label `hive.local-data: true`";
            Choice::Blocked(cause, remedy.into())
        };
        match (&allowed[..], filled.first()) {
            ([host], _) | ([], Some(host)) => return Choice::Host((*host).to_owned()),
            ([_, ..], _) => {
                return constrain(format!(
                    "the local volume {names} has files on {}",
                    list(allowed)
                ));
            }
            ([], None) => {}
        }
        if !self.unreachable.is_empty() && group.iter().all(|it| it.can_move) {
            let hosts = list(self.unreachable.iter().map(String::as_str));
            return constrain(format!(
                "the local volume {names} may have files on {hosts}, which is unreachable"
            ));
        }
        self.new_host(group, load)
    }

    /// The host for volumes that have no content anywhere.
    fn new_host(&self, group: &[&Member<'_>], load: &BTreeMap<String, usize>) -> Choice {
        let is_allowed = |node: &&Node| group.iter().all(|member| self.allows(member, &node.host));
        let candidates = self.nodes.iter().filter(is_allowed);
        let rank = |node: &&Node| {
            let is_current = group
                .iter()
                .filter_map(|it| self.own(it))
                .any(|(_, host)| *host == node.host);
            let load = load.get(&node.host).copied().unwrap_or_default();
            (
                node.availability != Availability::Active,
                !is_current,
                load,
                node.host.clone(),
            )
        };
        match (candidates.min_by_key(rank), group) {
            (Some(node), _) => Choice::Host(node.host.clone()),
            (None, [_]) => Choice::None,
            (None, _) => Choice::Blocked(
                format!(
                    "no node satisfies the constraints of {}, which share local volumes",
                    list(group.iter().map(|it| it.service.name.as_str()))
                ),
                "give them the same placement, or use a mirrored volume".into(),
            ),
        }
    }

    /// The choice for a service that may no longer run on `host`, which has its data.
    fn moved(&self, member: &Member<'_>, host: &str, load: &BTreeMap<String, usize>) -> Choice {
        let Some(filled) = &self.filled else {
            return Choice::Unknown;
        };
        let is_listed = self.hosts.contains(host) && self.unreachable.iter().all(|it| it != host);
        if is_listed
            && member
                .volumes
                .iter()
                .all(|name| !filled.contains_key(*name))
        {
            return self.new_host(&[member], load);
        }
        let has_all = |other: &&String| {
            let mut volumes = member.volumes.iter();
            volumes.all(|name| {
                filled
                    .get(*name)
                    .is_some_and(|hosts| hosts.contains(*other))
            })
        };
        let others = self
            .hosts
            .iter()
            .filter(has_all)
            .filter(|other| self.allows(member, other));
        // Files on a host that the site did not name may be left from an earlier task.
        if let ([other], false) = (&Vec::from_iter(others)[..], member.can_move) {
            return Choice::Host((*other).clone());
        }
        let cause = match self.hosts.contains(host) {
            true => "which its constraints exclude",
            false => "which is no longer in the stage",
        };
        Choice::Blocked(
            format!(
                "its local volume {} is on {host}, {cause}",
                list(member.volumes.iter().copied())
            ),
            format!(
                "copy the volume to another host and name that with the constraint `node.hostname == HOST`; \
                 to start without the data, run `hive docker service rm {}` and rename the volume",
                member.service.name
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// `NAME VOLUME... [==HOST | !=HOST] [@HOST]`; the last is where it runs.
    fn service(line: &str) -> (Service, String) {
        let (line, host) = line.split_once(" @").unwrap_or((line, ""));
        let (name, rest) = line.split_once(' ').unwrap();
        let (constraints, volumes): (Vec<_>, Vec<_>) =
            rest.split(' ').partition(|it| it.contains('='));
        let mounts = volumes
            .iter()
            .map(|it| json!({"Type": "volume", "Source": it, "Target": "/data"}));
        let constraints = Vec::from_iter(constraints.iter().map(|it| format!("node.hostname{it}")));
        let task = json!({"ContainerSpec": {"Mounts": Vec::from_iter(mounts)}, "Placement": {"Constraints": constraints}});
        (
            Service::of(&json!({"Name": name, "TaskTemplate": task})),
            host.into(),
        )
    }

    /// The hosts are `a`, `b` and `c`. `filled` has words `VOLUME@HOST`, and `?HOST` for one that is unreachable.
    fn choose(deployed: &[&str], filled: &str, wanted: &[&str]) -> String {
        let hosts = ["a", "b", "c"].map(String::from);
        let mut volumes = BTreeMap::<_, BTreeSet<_>>::new();
        for (volume, host) in filled.split(' ').filter_map(|it| it.split_once('@')) {
            volumes
                .entry(volume.into())
                .or_default()
                .insert(host.into());
        }
        let node = |host| Node {
            host,
            ..Node::default()
        };
        let facts = Facts {
            nodes: hosts.clone().map(node).into(),
            hosts: hosts.into(),
            unreachable: (filled
                .split(' ')
                .filter_map(|it| Some(it.strip_prefix('?')?.into())))
            .collect(),
            deployed: deployed.iter().copied().map(service).collect(),
            filled: Some(volumes),
        };
        let services = Vec::from_iter(wanted.iter().map(|line| service(line).0));
        let members = Vec::from_iter(services.iter().map(|service| Member {
            service,
            volumes: service.mounts.iter().map(|it| it.source.as_str()).collect(),
            can_move: !service.constraints.iter().any(|it| it.contains("==")),
        }));
        let choices = facts
            .choose(&members)
            .into_values()
            .map(|choice| match choice {
                Choice::Host(host) => host,
                Choice::Blocked(cause, _) => cause,
                other => format!("{other:?}"),
            });
        Vec::from_iter(choices).join(", ")
    }

    #[test]
    fn a_service_gets_the_host_of_its_data_or_is_blocked() {
        let none: &[&str] = &[];
        for (deployed, filled, wanted, expected) in [
            (none, "", &["db x", "mq y", "web z"][..], "a, b, c"),
            (none, "", &["db x", "mq y", "web x y !=a"], "b, b, b"),
            (none, "", &["db x ==d"], "None"),
            (none, "", &["db x ==a", "web x ==b"], "no node satisfies"),
            (none, "x@c", &["db x"], "c"),
            (
                none,
                "x@b x@c",
                &["db x"],
                "the local volume x has files on b and c",
            ),
            (none, "x@b x@c", &["db x ==b"], "b"),
            (
                none,
                "x@c",
                &["db x ==b"],
                "its local volume x is on c, which its constraints exclude",
            ),
            (
                none,
                "?c",
                &["db x"],
                "the local volume x may have files on c",
            ),
            (none, "?c", &["db x ==b"], "b"),
            (&["db x @c"], "x@a ?c", &["db x", "web x"], "c, c"),
            (&["db x @c"], "", &["db x y"], "c"),
            (&["db x @c"], "", &["db y"], "c"),
            (&["other x @b"], "", &["db x"], "b"),
            (&["db x @c", "web x @a"], "", &["db x", "web x"], "c, a"),
            (
                &["db x @c"],
                "x@c",
                &["db x ==a"],
                "its local volume x is on c",
            ),
            (
                &["db x @c"],
                "x@a x@c",
                &["db x !=c"],
                "its local volume x is on c",
            ),
            (&["db x @c"], "x@a x@c", &["db x ==a"], "a"),
            (&["db x @c"], "", &["db x ==b"], "b"),
            (
                &["db x @c"],
                "?c",
                &["db x ==b"],
                "its local volume x is on c",
            ),
            (
                &["db x @d"],
                "x@a",
                &["db x"],
                "its local volume x is on d, which is no longer in the stage",
            ),
        ] {
            let result = choose(deployed, filled, wanted);
            let is_right =
                result == expected || expected.len() > 12 && result.starts_with(expected);
            assert!(is_right, "{deployed:?} {filled} {wanted:?}: {result}");
        }
    }
}
