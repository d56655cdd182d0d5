//! The [`Provider`] for clouds: observe by tag, plan, execute. Only the account and chosen subnets are recorded locally.
//!
//! To add a cloud, implement `api::Api` and list it in [`Cloud::connect`].

mod account;
pub(crate) mod api;
mod architecture;
pub(crate) mod balancer;
pub(crate) mod doctor;
pub(crate) mod execute;
pub(crate) mod firewall;
mod hosts;
pub(crate) mod http;
pub(crate) mod nfs;
pub(crate) mod parallel;
mod plan;
mod publish;
mod replicas;
pub(crate) mod resource;
pub(crate) mod retry;
pub(crate) mod spec;
pub(crate) mod tagging;
pub(crate) mod tags;
pub(crate) mod tls;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, anyhow};
use hive_builder::progress::Progress;
use hive_seeds::admin_key::AdminKey;
use hive_seeds::known_swarm;
use hive_site::Provider as Vendor;
use hive_system::LockFile;

pub use account::{forget_account, is_new, is_recorded};
pub use doctor::{Check, Status};
pub use nfs::NfsExport;
pub use publish::{DEFAULT_JOBS, Published};
pub use spec::Spec;
pub use zones::{can_spread, recorded_subnets};

use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result};
use crate::seeds::{Machines, Seeder, logins};
use crate::ssh_files::{self, Login};
use crate::{Goal, Plan, Provider, Selection, machines, output};
use api::{Api, SeedRemoval};
use execute::{Inputs, explain};
use plan::{Action, Change};
use resource::{Kind, Observed, Property, Resource};

/// What a cloud provider needs from the operator's machine.
pub struct Environment<'a> {
    /// The site directory, which may hold credentials.
    pub site: &'a Path,
    /// The stage's private directory.
    pub context: &'a ContextFolder,
    /// Looks up a variable of `hive set`.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
    /// Bakes the stage. Called if an image is needed and there is none.
    pub bake: &'a dyn Fn() -> Result<()>,
    /// Receives progress.
    pub progress: &'a dyn Progress,
}

/// A stage in a cloud.
pub struct Cloud<'a> {
    pub(crate) spec: &'a Spec<'a>,
    pub(crate) local: Environment<'a>,
    pub(crate) api: Box<dyn Api + 'a>,
}

impl Cloud<'_> {
    /// Whether stages of this provider are managed here.
    pub fn supports(vendor: Vendor) -> bool {
        vendor.is_cloud()
    }

    fn wanted(&self, observed: &Observed) -> Vec<Resource> {
        let image = self.baked().map(|(name, _)| name);
        let all = self
            .spec
            .resources()
            .into_iter()
            .chain(self.api.extra_resources())
            .chain(self.wanted_nfs())
            .chain(self.wanted_balancer(observed));
        all.map(|resource| match resource.kind {
            Kind::Instance => resource.with(Property::Image, image.as_ref()),
            _ => resource,
        })
        .collect()
    }

    fn observe(&self, with_images: bool) -> Result<Observed> {
        let mut observed = self.api.observe().map_err(explain)?;
        if with_images {
            observed
                .resources
                .extend(self.api.images().map_err(explain)?);
        }
        if with_images || self.spec.needs_nfs {
            self.observe_nfs(&mut observed)?;
        }
        self.observe_balancer(&mut observed)?;
        for machine in &self.spec.machines {
            let name = machine.host.short_name();
            if let Some(ip) = machine
                .reserved_ip
                .filter(|_| observed.find(Kind::ReservedAddress, name).is_none())
                .filter(|_| !observed.unknown_hosts.iter().any(|host| host == name))
            {
                observed.conflicts.push(format!("`hive_published_ip` {ip} of {name} is in use elsewhere, or is not reserved in {}", self.spec.region));
            }
        }
        Ok(observed)
    }

    /// Observes, plans, and makes every check that precedes the first change.
    fn prepare(&self, goal: Goal, hosts: &Selection) -> Result<(Observed, Vec<Change>)> {
        let is_recorded = self.check_account()?;
        let mut observed = self.observe(goal == Goal::Destroyed)?;
        if !is_recorded {
            self.check_unrecorded(&observed)?;
        }
        if let Some(host) = (observed.unknown_hosts.iter()).find(|host| hosts.contains(host)) {
            let error = anyhow!("the cloud cannot list the zone of host {host}");
            return Err(CommandError::from(error)
                .hint("select the hosts in other zones with `-l`, or try again later"));
        }
        let exists = |name: &str| {
            observed
                .resources
                .iter()
                .any(|r| r.kind.is_per_host() && r.name == name)
        };
        hosts.check(self.spec.stage, |name| {
            goal != Goal::Running && exists(name)
        })?;
        let wanted = self.wanted(&observed);
        let changes = plan::changes(goal, hosts, &wanted, &observed);
        plan::guard(&changes, &observed)?;
        if goal == Goal::Running {
            self.check_subnets(&observed)?;
            observed.warnings = [
                self.spec.warnings.clone(),
                observed.copies.clone(),
                plan::review(&wanted, &observed)?,
            ]
            .concat();
            let mut types = BTreeSet::new();
            for name in instances(&changes) {
                let machine = self.spec.machine(name)?;
                types.insert(machine.instance_type);
                self.api
                    .check(machine)
                    .with_context(|| format!("checking host {name}"))
                    .map_err(explain)?;
            }
            if !types.is_empty() {
                self.check_existing_architecture(&observed, types)?;
            }
            for change in changes.iter().filter(|c| c.action == Action::Create) {
                let new = &change.resource;
                (self.api.check_new(new, &observed))
                    .with_context(|| format!("checking {new}"))
                    .map_err(explain)?;
                if new.kind == Kind::Balancer && observed.all(Kind::Instance).next().is_some() {
                    observed.warnings.push(balancer::OLD_HOSTS.into());
                }
            }
        } else {
            observed.warnings = [observed.conflicts.clone(), observed.copies.clone()].concat();
            if changes
                .iter()
                .any(|change| change.resource.kind == Kind::NfsServer)
            {
                observed
                    .warnings
                    .push("deleting the NFS server erases all `nfs` volumes".into());
            }
        }
        Ok((observed, changes))
    }

    /// Keeps two commands on this machine from creating the same resources.
    fn lock(&self) -> Result<LockFile> {
        let path = self.local.context.clone().made()?.path("cloud.lock");
        let file =
            LockFile::create(&path).with_context(|| format!("creating {}", path.display()))?;
        file.try_lock()
            .context("another hive command is changing this stage; wait for it to finish")?;
        Ok(file)
    }

    fn seeds(&self, changes: &[Change]) -> Result<BTreeMap<String, String>> {
        let seeder = Seeder::open(self.local.context, self.spec.stage, Machines::OfProvider)?;
        let limit = self.api.seed_limit();
        instances(changes)
            .map(|name| {
                let seed = seeder.export(self.spec.machine(name)?.host)?;
                if seed.len() > limit {
                    let error = anyhow!(
                        "the seed of {name} has {} bytes, but user data is limited to {limit}",
                        seed.len()
                    );
                    return Err(CommandError::from(error).hint("reduce `number_of_hosts`"));
                }
                Ok((name.to_owned(), seed))
            })
            .collect()
    }

    /// New keys would lock the operator out of existing hosts, and those would reject new hosts.
    /// A key alone proves nothing, because `hive bake` creates one in a fresh clone.
    fn check_keys(&self, observed: &Observed) -> Result<()> {
        let context = self.local.context;
        if observed.all(Kind::Instance).next().is_none()
            || account::has_created(context, self.spec.stage) && AdminKey::find(context)?.is_some()
        {
            return Ok(());
        }
        let error = anyhow!(
            "the stage has instances, but their keys are not in {}",
            self.local.context.path("").display()
        );
        Err(CommandError::from(error).hint(hive_seeds::first_keys::advice(self.spec.stage.name)))
    }

    /// Seeds that name a swarm can only join it, so it is forgotten with its last member.
    fn forget_lost_swarm(&self, observed: &Observed) -> Result<()> {
        let is_member = |i: &Resource| {
            self.spec
                .stage
                .host(&i.name)
                .is_none_or(|host| host.is_hive())
        };
        match observed.all(Kind::Instance).any(is_member) || !observed.unknown_hosts.is_empty() {
            true => Ok(()),
            false => known_swarm::forget(self.local.context),
        }
    }

    fn logins(&self, observed: &Observed) -> Result<Vec<Login>> {
        let login = |host: &hive_site::Host| {
            let name = host.short_name();
            let instance = observed.find(Kind::Instance, name);
            if instance.is_none() && !observed.unknown_hosts.iter().any(|other| other == name) {
                return None;
            }
            let ip = match self.spec.machine(name).ok()?.is_public {
                true => instance
                    .and_then(|instance| instance.get(Property::PublicIp))
                    .or_else(|| observed.address(name)?.get(Property::PublicIp))?
                    .to_owned(),
                false => host.private_ip.to_string(),
            };
            Some(logins::at(self.local.context, self.spec.stage, host, ip))
        };
        self.spec.stage.hosts().iter().filter_map(login).collect()
    }

    fn save_logins(&self, observed: &Observed) -> Result<()> {
        let (context, stage) = (self.local.context, self.spec.stage);
        let Some(admin) = AdminKey::find(context)? else {
            return Ok(());
        };
        let logins = self.logins(observed)?;
        logins::remember(context, stage, &logins)?;
        ssh_files::set_jump_host(context, stage.cloud.jump_host.as_deref())?;
        match machines::are_here(context, stage) {
            true => Ok(()),
            false => ssh_files::save(context, &stage.settings.admin, &admin.file, &logins),
        }
    }

    fn warn(&self, observed: &Observed) {
        observed
            .warnings
            .iter()
            .for_each(|warning| self.local.progress.warn(warning));
    }
}

fn instances(changes: &[Change]) -> impl Iterator<Item = &str> {
    changes
        .iter()
        .filter(|change| change.resource.kind == Kind::Instance)
        .map(|change| change.resource.name.as_str())
}

impl Provider for Cloud<'_> {
    fn plan(&self, goal: Goal, hosts: &Selection) -> Result<Plan> {
        let (observed, changes) = self.prepare(goal, hosts)?;
        if goal == Goal::Running {
            self.check_keys(&observed)?;
        }
        let mut lines = match changes.iter().any(Change::creates_instance) {
            true => self.plan_publish(false)?.changes,
            false => Vec::new(),
        };
        lines.extend(changes.iter().map(Change::to_string));
        if goal == Goal::Running {
            let untagged = self.untagged(&observed, hosts)?;
            lines.extend(untagged.iter().map(|resource| format!("tag {resource}")));
        }
        Ok(Plan {
            changes: lines,
            warnings: observed.warnings,
        })
    }

    fn apply(&self, hosts: &Selection) -> Result<()> {
        if machines::are_here(self.local.context, self.spec.stage) {
            let error = anyhow!("local VMs are standing in for the hosts of this stage");
            return Err(CommandError::from(error).hint("stop them with `hive run --stop`"));
        }
        let _lock = self.lock()?;
        let (mut observed, changes) = self.prepare(Goal::Running, hosts)?;
        self.warn(&observed);
        self.check_keys(&observed)?;
        self.forget_lost_swarm(&observed)?;
        let inputs = Inputs {
            seeds: self.seeds(&changes)?,
            image: match changes.iter().any(Change::creates_instance) {
                true => Some(self.ensure_image(DEFAULT_JOBS)?.0),
                false => None,
            },
        };
        let known = observed.warnings.clone();
        self.record_subnets()?;
        self.record_account()?;
        let wanted = self.wanted(&observed);
        let running = self.running(&observed, hosts);
        self.converge(&mut observed, &inputs, &|now| {
            plan::changes(Goal::Running, hosts, &wanted, now)
        })?;
        // Only now is it known where the cloud has put them.
        if self.spec.stage.provider == Vendor::Openstack
            && changes.iter().any(Change::creates_instance)
        {
            let warnings = self.api.observe().map_err(explain)?.warnings;
            let new = warnings.iter().filter(|warning| !known.contains(warning));
            new.for_each(|warning| self.local.progress.warn(warning));
        }
        for login in self.logins(&observed)? {
            output::say(&format!("{} is at {}", login.host, login.address));
        }
        if let Some(address) = self.balancer_address(&observed) {
            output::say(&format!("The load balancer is at {address}"));
        }
        self.save_logins(&observed)?;
        self.clear_user_data(&self.with_own_seed(running, SeedRemoval::WhileRunning)?)?;
        // Also after creating, because some resources cannot be created with tags.
        let has_tagged = self.add_tags(changes.is_empty().then_some(&observed), hosts)?;
        if changes.is_empty() && !has_tagged {
            output::say("No changes.");
        }
        Ok(())
    }

    fn halt(&self, hosts: &Selection) -> Result<()> {
        let _lock = self.lock()?;
        let (mut observed, _) = self.prepare(Goal::Halted, hosts)?;
        self.warn(&observed);
        let running = self.running(&observed, hosts);
        let seeded = self.with_own_seed(running, SeedRemoval::WhileStopped)?;
        self.converge(&mut observed, &Inputs::default(), &|now| {
            plan::changes(Goal::Halted, hosts, &[], now)
        })?;
        self.clear_user_data(&seeded)
    }

    fn destroy(&self, hosts: &Selection) -> Result<()> {
        let _lock = self.lock()?;
        let (mut observed, changes) = self.prepare(Goal::Destroyed, hosts)?;
        let wanted = self.wanted(&observed);
        let result = self.converge(&mut observed, &Inputs::default(), &|now| {
            plan::changes(Goal::Destroyed, hosts, &wanted, now)
        });
        // Otherwise the local files may describe hosts that hive did not create.
        if changes
            .iter()
            .any(|change| !change.resource.kind.is_published())
        {
            self.forget_lost_swarm(&observed)?;
            self.save_logins(&observed)?;
        }
        if result.is_ok() && hosts.is_all() {
            account::remove_record(self.local.context)?;
        }
        result
    }

    fn addresses(&self) -> Result<Vec<Login>> {
        self.check_account()?;
        self.logins(&self.observe(false)?)
    }
}
