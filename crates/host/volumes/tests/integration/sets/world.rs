//! A stage whose leader, scheduler, volume driver and resyncs each advance one step at a time.

use std::collections::{BTreeMap, BTreeSet};

use hive_volumes::inspection::{Inspection, Inspections, Replica};
use hive_volumes::plan::{self, Action, Disk, Hive, Request, Site, There, Wanted};
use hive_volumes::seen::DiskState;
use hive_volumes::sets::moves::{self, Batch};
use hive_volumes::sets::pair::Placement;
use hive_volumes::sets::{Availability, Cluster, Node, Service, Set, labels, sets};
use hive_volumes::storage::{Group, LogicalVolume};
use hive_volumes::{Birth, Module, OnNoQuorum, Record};

use crate::lease::random::Random;

pub const GIB: u64 = 1 << 30;

pub fn names<T: FromIterator<String>>(text: &str) -> T {
    text.split_whitespace().map(str::to_owned).collect()
}

pub fn service(name: &str, volumes: &str) -> Service {
    Service {
        name: name.into(),
        volumes: names(volumes),
        ..Service::default()
    }
}

/// A service's task, which runs once it has mounted all volumes.
#[derive(Debug)]
struct Task {
    host: String,
    mounted: BTreeSet<String>,
}

pub struct World {
    pub cluster: Cluster,
    pub module: Module,
    pub pool_bytes: BTreeMap<String, u64>,
    pub random: Random,
    tasks: BTreeMap<String, Task>,
}

impl World {
    /// Hosts `h0` and up.
    pub fn new(hosts: usize, seed: u64) -> Self {
        let node = |index| Node {
            id: format!("id{index}"),
            host: format!("h{index}"),
            ..Node::default()
        };
        let nodes: Vec<Node> = (0..hosts).map(node).collect();
        Self {
            pool_bytes: nodes.iter().map(|n| (n.host.clone(), 999 * GIB)).collect(),
            cluster: Cluster {
                nodes,
                ..Cluster::default()
            },
            module: Module::Drbd84,
            random: Random::new(seed),
            tasks: BTreeMap::new(),
        }
    }

    pub fn placement(&self, set: &Set) -> Placement {
        let diskless = &self.cluster.policy.diskless;
        let may_store =
            |name: &str, host: &str| diskless.get(name).is_none_or(|d| !d.contains(host));
        Placement::new(set, &self.cluster.nodes, may_store)
    }

    /// Creates formatted volumes for `services`. Without services, each is placed alone, as release 0.2.0 does.
    pub fn create(&mut self, sizes: &[(String, u64)], services: &[Service]) {
        let policy = &self.cluster.policy;
        let wanted = sizes.iter().zip(self.cluster.records.len() as u16 + 1..);
        let wanted = Vec::from_iter(wanted.map(|((name, size), id)| Wanted {
            name: name.clone(),
            declared: String::new(),
            size: *size,
            file_system: "ext4".into(),
            id: (self.cluster.records.get(name)).map_or(id, |record| record.identity.id.into()),
            diskless: policy.diskless.get(name).cloned().unwrap_or_default(),
            group: None,
        }));
        let hive = |node: &Node| Hive {
            zone: policy.zones.get(&node.host).cloned(),
            disk: Some(Disk {
                group: "vg".into(),
                pool: "pool".into(),
                bytes: None,
            }),
        };
        let site = Site {
            module: self.module,
            on_no_quorum: OnNoQuorum::IoError,
            secret: String::new(),
            hosts: (self.cluster.nodes.iter().map(|n| (n.host.clone(), hive(n)))).collect(),
        };
        let records = self.cluster.records.values();
        let there = There {
            records: records
                .map(|r| (r.identity.name.clone(), r.clone()))
                .collect(),
            ..There::default()
        };
        let placements = Vec::from_iter(sets([], services).iter().map(|set| self.placement(set)));
        let request = Request::default();
        let plan = plan::plan_sets(&wanted, &placements, &site, &there, &request, String::new);
        for line in plan.unwrap().lines {
            if let Action::Change { state, .. } = line.action {
                self.cluster
                    .records
                    .get_mut(line.name.as_str())
                    .unwrap()
                    .state = *state;
                continue;
            }
            let Action::Create(new) = line.action else {
                panic!("{line:?}");
            };
            let (identity, mut state) = *new;
            state.birth = Birth::Formatted;
            if self.module == Module::Drbd84 {
                state.lease.current = state.copies().map(str::to_owned).collect();
            }
            let record = Record {
                identity,
                state,
                config: String::new(),
                version: 0,
            };
            self.cluster.records.insert(line.name.into(), record);
        }
    }

    /// Creates a volume of 1 GiB on two given hosts.
    pub fn create_on(&mut self, name: &str, hosts: &str) {
        let others = self.cluster.nodes.iter().map(|node| node.host.clone());
        let others = others.filter(|host| !hosts.contains(host)).collect();
        self.cluster.policy.diskless.insert(name.into(), others);
        self.create(&[(name.into(), GIB)], &[]);
        self.cluster.policy.diskless.remove(name);
    }

    /// The distinct pairs of a set, such as `h0+h1`.
    pub fn pairs(&self, volumes: &BTreeSet<String>) -> BTreeSet<String> {
        let records = volumes.iter().map(|name| &self.cluster.records[name]);
        (records.map(|record| Vec::from_iter(record.state.copies()).join("+"))).collect()
    }

    pub fn is_up(&self, host: &str) -> bool {
        self.cluster.node(host).unwrap().availability != Availability::Down
    }

    pub fn set_availability(&mut self, host: &str, availability: Availability) {
        let mut nodes = self.cluster.nodes.iter_mut();
        nodes.find(|node| node.host == host).unwrap().availability = availability;
        if availability != Availability::Down {
            return;
        }
        // A primary that loses its peer fences it.
        for record in self.cluster.records.values_mut() {
            let lease = &mut record.state.lease;
            if (lease.holder.as_ref()).is_some_and(|h| h != host && lease.current.contains(h)) {
                lease.current.remove(host);
            }
        }
    }

    pub fn inspections(&self) -> Inspections {
        let inspect = |host: &String| {
            let mut inspection = Inspection::default();
            let (mut volumes, mut allocated) = (Vec::new(), 0);
            for (
                name,
                Record {
                    identity, state, ..
                },
            ) in &self.cluster.records
            {
                let Some(part) = state.part(host) else {
                    continue;
                };
                allocated += state.size;
                volumes.push(LogicalVolume {
                    name: name.clone(),
                    bytes: state.size,
                    tags: part.tag().into_iter().chain([identity.tag()]).collect(),
                    used: Some(10_000),
                    ..LogicalVolume::default()
                });
                let replica = Replica {
                    disk: match state.lease.current.contains(host) {
                        true => DiskState::UpToDate,
                        false => DiskState::Inconsistent,
                    },
                    primary: state.lease.holder.as_ref() == Some(host),
                    connected: state.copies().all(|member| self.is_up(member)),
                };
                inspection.replicas.insert(name.clone(), replica);
            }
            let bytes = self.pool_bytes[host];
            volumes.push(LogicalVolume {
                name: "pool".into(),
                bytes,
                used: Some((allocated * 10_000 / bytes) as u32),
                ..LogicalVolume::default()
            });
            inspection.groups.insert("vg".into(), Group(volumes));
            (host.clone(), inspection)
        };
        let hosts = self.cluster.nodes.iter().map(|node| &node.host);
        hosts.filter(|host| self.is_up(host)).map(inspect).collect()
    }

    /// Writes the first `count` moves of a batch.
    pub fn write(&mut self, batch: &Batch, count: usize) {
        for (volume, planned) in batch.iter().take(count) {
            self.cluster.records.get_mut(volume).unwrap().state = planned.state.clone();
        }
    }

    /// Finishes the resyncs that can run, each with this chance in a thousand.
    pub fn resync(&mut self, chance: u64) {
        for name in Vec::from_iter(self.cluster.records.keys().cloned()) {
            let is_connected = (self.cluster.records[&name].state.copies()).all(|h| self.is_up(h));
            if is_connected && self.module == Module::Drbd84 && self.random.chance(chance) {
                let state = &mut self.cluster.records.get_mut(&name).unwrap().state;
                state.lease.current = state.copies().map(str::to_owned).collect();
            }
        }
    }

    pub fn has_current(&self, volume: &str, host: &str) -> bool {
        let state = &self.cluster.records[volume].state;
        self.module == Module::Drbd9 || state.lease.current.contains(host)
    }

    /// The hosts that could run all of `services` now, regardless of labels and tasks.
    pub fn usable_hosts(&self, services: &[Service]) -> BTreeSet<String> {
        let can_run = |node: &Node, service: &Service| {
            service
                .volumes
                .iter()
                .all(|v| self.has_current(v, &node.host))
                && service.constraints.iter().all(|c| node.satisfies(c))
        };
        let nodes = self.cluster.nodes.iter().filter(|node| {
            node.availability == Availability::Active && services.iter().all(|s| can_run(node, s))
        });
        nodes.map(|node| node.host.clone()).collect()
    }

    /// The host of each running service.
    pub fn running(&self) -> BTreeMap<String, String> {
        let services = self.cluster.services.iter();
        (services.filter_map(|s| Some((s.name.clone(), s.running_on.first()?.clone())))).collect()
    }

    fn admits(node: &Node, service: &Service) -> bool {
        let ours = (service.volumes.iter()).map(|v| format!("node.labels.hive.volume.{v} == true"));
        node.availability == Availability::Active
            && (ours.chain(service.constraints.iter().cloned())).all(|c| node.satisfies(&c))
    }

    /// The leader's pass. Returns whether it changed a label.
    pub fn label(&mut self) -> bool {
        let updates = labels::updates(&self.cluster, true);
        for update in &updates {
            let mut nodes = self.cluster.nodes.iter_mut();
            let node = nodes.find(|node| node.id == update.node).unwrap();
            for (label, value) in update.labels.clone() {
                match value {
                    Some(value) => node.labels.insert(label, value),
                    None => node.labels.remove(&label),
                };
            }
        }
        !updates.is_empty()
    }

    /// Swarm stops or assigns a service's task, or the driver mounts one of its volumes. Returns whether anything
    /// changed.
    pub fn advance(&mut self, index: usize) -> bool {
        let service = self.cluster.services[index].clone();
        let Some(task) = self.tasks.get(&service.name) else {
            let nodes = self.cluster.nodes.iter();
            let nodes = Vec::from_iter(nodes.filter(|node| Self::admits(node, &service)));
            if nodes.is_empty() {
                return false;
            }
            let host = nodes[self.random.index(nodes.len())].host.clone();
            let mounted = BTreeSet::new();
            self.tasks.insert(service.name, Task { host, mounted });
            return true;
        };
        let host = task.host.clone();
        if !Self::admits(self.cluster.node(&host).unwrap(), &service) {
            self.stop(index);
            return true;
        }
        let missing = Vec::from_iter(service.volumes.difference(&task.mounted).cloned());
        if missing.is_empty() {
            return self.cluster.services[index].running_on.insert(host);
        }
        let volume = &missing[self.random.index(missing.len())];
        let mut others = self.tasks.values();
        let is_taken = others.any(|other| other.host != host && other.mounted.contains(volume));
        if is_taken || !self.has_current(volume, &host) {
            return false;
        }
        let is_alone = !(self.cluster.records[volume].state.copies()).all(|h| self.is_up(h));
        if self.module == Module::Drbd84 {
            let lease = &mut self.cluster.records.get_mut(volume).unwrap().state.lease;
            lease.current.retain(|member| !is_alone || *member == host);
            lease.holder = Some(host);
        }
        let task = self.tasks.get_mut(&service.name).unwrap();
        task.mounted.insert(volume.clone())
    }

    /// Stops a service's task, and releases the volumes that no other task has mounted.
    pub fn stop(&mut self, index: usize) {
        let service = &mut self.cluster.services[index];
        service.running_on.clear();
        let task = self.tasks.remove(&service.name);
        for volume in task.into_iter().flat_map(|task| task.mounted) {
            if self.tasks.values().all(|t| !t.mounted.contains(&volume)) {
                let record = self.cluster.records.get_mut(&volume).unwrap();
                record.state.lease.holder = None;
            }
        }
    }

    /// Runs the leader, Swarm and the drivers in a random order until nothing changes. No resync finishes.
    pub fn settle(&mut self) {
        let count = self.cluster.services.len();
        for _ in 0..200 {
            for _ in 0..count {
                let index = self.random.index(count);
                self.advance(index);
            }
            let labelled = self.label();
            let advanced = (0..count).filter(|index| self.advance(*index)).count();
            if !labelled && advanced == 0 {
                return self.check_tasks();
            }
        }
        panic!("labels or tasks keep changing: {:#?}", self.cluster);
    }

    fn check_tasks(&self) {
        let running = self.running();
        for (name, task) in &self.tasks {
            assert!(running.contains_key(name), "{name} waits on {}", task.host);
        }
        for set in self.cluster.sets() {
            let hosts = BTreeSet::from_iter(set.services.iter().map(|s| running.get(&s.name)));
            if !set.services.is_empty() && !self.usable_hosts(&set.services).is_empty() {
                let is_together = hosts.len() == 1 && !hosts.contains(&None);
                assert!(is_together, "{set:?} runs on {hosts:?}");
            }
        }
    }

    /// Makes all moves that `hive build-volumes` can make for `services`, and returns how many.
    pub fn converge(&mut self, services: &[Service]) -> usize {
        let mut count = 0;
        for set in sets([], services) {
            loop {
                self.resync(1000);
                self.settle();
                let planned = moves::converge(&self.cluster, &set, &self.inspections());
                let batch = planned.map(|planned| planned.batch).unwrap_or_default();
                if batch.is_empty() {
                    break;
                }
                count += batch.len();
                assert!(count < 200, "the moves do not end: {:#?}", self.cluster);
                self.write_checked(&batch, batch.len());
            }
        }
        count
    }

    /// Writes the first `count` moves of a batch, and checks after each that no service has lost its host.
    pub fn write_checked(&mut self, batch: &Batch, count: usize) {
        let before = self.running();
        let mut usable = self.cluster.sets();
        usable
            .retain(|set| !set.services.is_empty() && !self.usable_hosts(&set.services).is_empty());
        for count in 1..=count {
            let next = Batch::from_iter(batch.clone().into_iter().nth(count - 1));
            self.write(&next, 1);
            for set in &usable {
                assert!(!self.usable_hosts(&set.services).is_empty(), "{set:?}");
            }
        }
        self.settle();
        let after = self.running();
        for (name, host) in &before {
            assert_eq!(after.get(name), Some(host), "{name} after {batch:#?}");
        }
    }

    /// What `hive apply` does for `services`, whose volumes exist.
    pub fn apply(&mut self, services: &[Service]) {
        self.converge(services);
        let shared = sets([], services).into_iter().filter(Set::is_shared);
        self.cluster.policy.shared = shared.map(|set| set.volumes).collect();
        self.converge(services);
        self.deploy(services);
        self.converge(services);
    }

    /// Creates or updates services.
    pub fn deploy(&mut self, services: &[Service]) {
        for service in services {
            let deployed = &self.cluster.services;
            match deployed.iter().position(|old| old.name == service.name) {
                Some(index) if deployed[index].volumes == service.volumes => {
                    self.cluster.services[index].constraints = service.constraints.clone();
                }
                Some(index) => {
                    self.stop(index);
                    self.cluster.services[index] = service.clone();
                }
                None => self.cluster.services.push(service.clone()),
            }
        }
        self.settle();
    }
}
