//! The operator: observes the stage, asks the doctor, and runs the printed commands.

use std::collections::{BTreeMap, BTreeSet};

use hive_inventory::volumes::{
    PoolReport, ResourceReport, VolumePeerReport, VolumeReport, VolumesReport,
};
use hive_records::Records;
use hive_storage::doctor::diagnose;
use hive_storage::doctor::findings::{Finding, Situation};
use hive_storage::{Observation, Operation, Plan, accept, adopt, relocate, snapshots, status};
use hive_volumes::plan::{Disk, Hive, Site, Wanted};
use hive_volumes::{Module, OnNoQuorum, Record, VolumeName, replicas};

use crate::world::{Fault, NAMES, VOLUME, World, index};

impl World {
    fn volume_report(&self, host: usize, record: &Record) -> VolumeReport {
        let resource = self.resource(host, record).map(|resource| {
            let peers = resource.peers.into_iter().map(|(name, peer)| {
                let peer = VolumePeerReport {
                    connection: format!("{:?}", peer.connection),
                    primary: peer.primary,
                    disk: format!("{:?}", peer.disk),
                    out_of_sync: 0,
                };
                (name, peer)
            });
            ResourceReport {
                primary: resource.primary,
                disk: format!("{:?}", resource.disk),
                suspended: resource.suspended,
                quorum: true,
                peers: peers.collect(),
            }
        });
        let mut trouble = self.hosts[host].trouble.clone();
        if self.fault == Some(Fault::HiddenFlag) {
            trouble = trouble.map(|message| format!("unclassified: {message}"));
        }
        VolumeReport {
            turn: record.state.turn,
            birthmark: record.identity.birthmark.clone(),
            size: record.state.size,
            minor: record.identity.id,
            file_system: "xfs".into(),
            part: record
                .state
                .part(NAMES[host])
                .map_or("none", |_| "copy")
                .into(),
            settled: trouble.is_none(),
            removing: false,
            waiting_for: None,
            trouble,
            resource,
            mounted: None,
            users: self.hosts[host].is_mounted.into(),
        }
    }

    pub fn observe(&self) -> Observation {
        let mut observation = Observation::default();
        let volumes = self
            .record
            .clone()
            .map(|record| (VOLUME.to_owned(), record));
        observation.records = self.has_quorum().then(|| Records {
            volumes: volumes.into_iter().collect(),
            unreadable: Vec::new(),
        });
        observation.inspections = self.inspections();
        observation.policy = self.policy.clone();
        observation.epoch = self.epoch;
        for (host, me) in self.hosts.iter().enumerate() {
            let name = NAMES[host].to_owned();
            let volumes = (me.stored.iter()).map(|r| (VOLUME.into(), self.volume_report(host, r)));
            let report = VolumesReport {
                version: 1,
                pool: Some(PoolReport {
                    group: "vg".into(),
                    pool: "pool".into(),
                    bytes: 100 << 30,
                    used: if me.is_pool_full { 10_000 } else { 1000 },
                    notes_used: 0,
                }),
                volumes: volumes.collect(),
                faults: Vec::new(),
            };
            let report = Some(report).filter(|_| self.responds(host));
            observation
                .reports
                .insert(name.clone(), report.ok_or_else(|| "timed out".into()));
            if self.has_swarm(host) {
                observation.managers.push(name);
            } else if self.responds(host) && me.epoch == self.epoch && me.stored.is_some() {
                observation.stranded_managers.push(name);
            }
        }
        observation
    }

    pub fn doctor(&self) -> Vec<Finding> {
        diagnose(&self.observe())
    }

    pub fn situations(&self) -> Vec<Situation> {
        self.doctor().iter().map(|f| f.situation).collect()
    }

    /// Runs the commands of the worst finding until the service runs. Returns them.
    #[track_caller]
    pub fn follow_doctor(&mut self) -> Vec<String> {
        let mut commands = Vec::new();
        for _ in 0..5 {
            self.settle();
            if self.serve().is_some() {
                return commands;
            }
            let findings = self.doctor();
            let steps = findings.first().map_or(&[][..], |finding| &finding.steps);
            self.assert(!steps.is_empty(), &format!("a dead end: {findings:?}"));
            for command in steps.iter().map(|step| step.command()) {
                self.succeeds(&command);
                commands.push(command);
            }
        }
        self.assert(
            false,
            &format!("the service does not run after {commands:?}"),
        );
        commands
    }

    /// The commands in the notices of `hive status` that continue with a replica.
    pub fn advice_of_status(&self) -> Vec<String> {
        let text = status::text(&status::volumes(&self.observe().reports, None));
        let quoted = text.split('`').skip(1).step_by(2);
        let commands = quoted.filter(|text| text.starts_with("hive volumes accept"));
        commands.map(str::to_owned).collect()
    }

    /// If the service is down, each command that `hive status` prints must bring it back, and so must the doctor's.
    #[track_caller]
    pub fn follow_all_advice(&mut self) -> Vec<String> {
        self.settle();
        if self.serve().is_none() {
            self.settle();
            self.trace.push("the service is down".into());
            for command in self.advice_of_status() {
                let mut world = self.clone();
                world.succeeds(&command);
                let is_served = world.serve().is_some();
                world.assert(is_served, "the service does not return");
                world.restore_disks();
                world.assert_redundant();
            }
        }
        self.follow_doctor()
    }

    /// `hive doctor volumes --fix`. A step may fail.
    pub fn run_safe_steps(&mut self) {
        let safe = self.doctor().into_iter().filter(|finding| finding.safe);
        for step in safe.flat_map(|finding| finding.steps) {
            drop(self.run(&step.command(), usize::MAX));
        }
    }

    /// Runs a command to its end.
    #[track_caller]
    pub fn succeeds(&mut self, command: &str) {
        let result = self.run(command, usize::MAX).and_then(|plan| {
            self.settle();
            for goal in &plan.goals {
                let completion = goal.check(&self.observe())?;
                self.apply(&completion, usize::MAX)?;
            }
            Ok(())
        });
        self.assert(result.is_ok(), &format!("`{command}`: {result:?}"));
    }

    /// Runs a command without waiting for its goals. A host's part is interrupted after `limit` actions.
    pub fn run(&mut self, command: &str, limit: usize) -> Result<Plan, String> {
        self.trace.push(format!("$ {command}"));
        let words: Vec<&str> = command.split(' ').collect();
        let option = |flag| Some(words[words.iter().position(|word| *word == flag)? + 1]);
        let (seen, on) = (self.observe(), option("--on"));
        let plan = match words[1..] {
            ["recover", host] => {
                self.recover(index(host));
                Ok(Plan::default())
            }
            ["ssh", "-t", host, "--", "sudo", ref words @ ..] => {
                self.run_on(index(host), words)?;
                Ok(Plan::default())
            }
            ["volumes", "accept", volume, ..] => {
                let snapshot = option("--snapshot").map(|name| name.parse().unwrap());
                accept::plan(&seen, volume, on, snapshot.as_ref())
            }
            ["volumes", "move", volume, "--from", from, ..] => {
                relocate::plan(&seen, volume, from, option("--to"))
            }
            ["volumes", "adopt", VOLUME] => self.plan_adoption(&seen),
            ["volumes", "snapshot", verb, volume, name, ..] => {
                let name = name.parse().unwrap();
                match verb {
                    "create" => snapshots::create(&seen, volume, &name),
                    "restore" => snapshots::restore(&seen, volume, &name, on),
                    _ => snapshots::delete(&seen, &VolumeName::new(volume).unwrap(), &name, on),
                }
            }
            _ => panic!("`{command}` is not simulated"),
        };
        let plan = plan.map_err(|error| error.to_string())?;
        self.apply(&plan.operations, limit)?;
        Ok(plan)
    }

    fn run_on(&mut self, host: usize, words: &[&str]) -> Result<(), String> {
        match words {
            ["drbdadm", "adjust" | "connect", VOLUME] => self.adjust(host)?,
            ["drbdadm", "--", "--discard-my-data", "connect", VOLUME] => {
                self.connect_and_discard(host)
            }
            [
                "drbdadm",
                "primary",
                VOLUME,
                "'&&'",
                "sudo",
                "xfs_repair",
                "/dev/drbd2",
            ] => {
                self.is_damaged = false;
            }
            ["drbdadm", "secondary", VOLUME] => self.drbd(host).is_primary = false,
            ["lvs", ..] => {}
            _ => panic!("{words:?} is not simulated"),
        }
        Ok(())
    }

    pub fn apply(&mut self, operations: &[Operation], limit: usize) -> Result<(), String> {
        for operation in operations {
            match operation.clone() {
                Operation::Request(host, request) => self.request(index(&host), &request, limit)?,
                Operation::Change(change) => self.write_record(change.1),
                Operation::Create(new) => {
                    let (identity, state) = *new;
                    if state.lease.current.len() == 1 {
                        self.give_up_writes(index(state.lease.current.first().unwrap()), None);
                    }
                    self.record = Some(Record {
                        identity,
                        state,
                        config: String::new(),
                        version: 0,
                    });
                    self.replicate();
                }
            }
        }
        Ok(())
    }

    /// The host's copy of Raft, however old, becomes the swarm.
    pub fn recover(&mut self, host: usize) {
        self.epoch += 1;
        self.hosts[host].epoch = self.epoch;
        let lost = std::mem::replace(&mut self.record, self.hosts[host].stored.clone());
        let Some((lost, record)) = lost.zip(self.record.as_ref()) else {
            return;
        };
        // `hive recover` warns that it may forget changes. hive must notice those that either replica has seen.
        let known = replicas::generation(&record.state);
        let disks = record
            .state
            .copies()
            .flat_map(|name| &self.hosts[index(name)].volumes);
        let is_noticeable = disks.into_iter().any(|v| v.lvm.generation() > known);
        if replicas::generation(&lost.state) > known && !is_noticeable {
            self.required.clear();
        }
    }

    /// All managers lose their state and form a new swarm, in which the epoch starts over.
    pub fn lose_swarm_state(&mut self) {
        (self.record, self.epoch) = (None, 0);
        for host in self.all() {
            let was_on = self.hosts[host].is_on;
            self.power_off(host);
            let me = &mut self.hosts[host];
            (me.stored, me.file, me.has_docker_volume, me.epoch) = (None, None, false, 0);
            me.is_on = was_on;
        }
    }

    /// The inventory's volume and hosts.
    pub fn inventory(&self) -> (Wanted, Site) {
        let wanted = Wanted {
            name: VOLUME.into(),
            declared: String::new(),
            size: 1 << 30,
            file_system: "xfs".into(),
            id: 2,
            diskless: BTreeSet::new(),
            group: None,
        };
        let disk = Disk {
            group: "vg".into(),
            pool: "pool".into(),
            bytes: None,
        };
        let hive = Hive {
            zone: None,
            disk: Some(disk),
        };
        let site = Site {
            module: Module::Drbd84,
            on_no_quorum: OnNoQuorum::IoError,
            secret: "hive.volume-secret".into(),
            hosts: BTreeMap::from_iter(self.all().map(|h| (NAMES[h].to_owned(), hive.clone()))),
        };
        (wanted, site)
    }

    fn plan_adoption(&self, observation: &Observation) -> Result<Plan, hive_storage::Error> {
        let (wanted, site) = self.inventory();
        adopt::plan(
            observation,
            &[wanted],
            &site,
            &BTreeSet::new(),
            self.clock + 1000,
        )
    }

    /// The snapshots on a host, by name.
    pub fn snapshots(&self, host: usize) -> Vec<String> {
        let entries = snapshots::list(&self.observe(), None).into_iter();
        let own = entries.filter(|entry| entry.host == NAMES[host]);
        own.map(|entry| entry.name.to_string()).collect()
    }
}
