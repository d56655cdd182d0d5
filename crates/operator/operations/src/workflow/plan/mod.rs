//! Compares the site with the running stage. Changes nothing.

mod brief;
mod change;
mod hosts;
mod operators;
mod swarm;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;

pub use change::{Action, Change, Kind};

use crate::Phase;
use crate::error::Result;
use crate::invocation::args::Global;
use crate::invocation::dry_run::Network;
use crate::site::phase_context::{Context, Options as PhaseOptions};
use crate::site::site_folder::SiteFolder;
use crate::workflow::check;
use crate::workflow::phase_inputs::{BUNDLE, Inputs};
use crate::workloads::checkpoints::Waiver;
use crate::workloads::deployment::approval::{Approval, Creations};
use crate::workloads::deployment::reveal::Reveal;
use crate::workloads::pins::record::Unrecorded;
use crate::workloads::roles;
use crate::{site_status, ssh_files};

/// What to compare and show.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// Remove services, secrets and configs that are no longer in the inventory.
    pub prune: bool,
    /// Treat an image that was never baked on this machine as outdated.
    pub upgrade: bool,
    /// Whether to show values that may be secret.
    pub reveal: Reveal,
    /// Whether updates get a snapshot.
    pub snapshot: Waiver,
}

/// The differences between a site and its stage.
#[derive(Debug, Default, Serialize)]
pub struct Plan {
    /// The stage's name.
    pub stage: String,
    /// The differences, in the order of the phases.
    pub changes: Vec<Change>,
    /// What is wrong with the stage and cannot be fixed by applying the plan.
    pub problems: Vec<String>,
    /// What is kept although the site does not define it, or was not compared.
    pub notes: Vec<String>,
    /// What [`crate::workflow::apply`] needs besides the changes.
    #[serde(skip)]
    pub(crate) facts: Facts,
}

/// Results of the comparison that are not shown.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    /// The services whose failed release the site no longer asks for.
    pub withdrawn: Vec<String>,
    /// Whether the machines are known to match the inventory, apart from the listed changes.
    pub machines_compared: bool,
    /// Whether the swarm's objects were compared.
    pub swarm_compared: bool,
    /// Whether nothing can be applied, because the swarm has no quorum and no change restores it.
    pub is_stuck: bool,
    /// The hosts to set up, if others are down; empty for all.
    pub usable_hosts: Vec<String>,
    /// The services whose images must be pulled.
    pub pull: BTreeSet<String>,
    /// The changes to the swarm that confirming the plan allows.
    pub approval: Approval,
    /// The images that the stage runs or has built from, and that `hive.lock` lacks.
    pub unrecorded: Unrecorded,
    /// For each service whose update would undo a rollback, a release or a newer image, a description.
    pub reverts: BTreeMap<String, String>,
    /// The names and paths that the HTTPS proxy serves.
    pub routes: BTreeSet<String>,
}

impl Plan {
    /// Checks the site and compares it with the selected stage.
    pub fn create(global: &Global, options: Options) -> Result<Self> {
        let is_readable = check::require(global, Phase::BuildInfra)?;
        let (folder, _) = SiteFolder::open_dry(global, Network::Online)?;
        if options.prune {
            crate::site::unread::refuse_pruning(&folder)?;
        }
        let context = |phase| Context::for_phase(global, &folder, phase, PhaseOptions::default());
        let mut setup = context(Phase::SetupHosts)?;
        setup.private = setup.private.for_preview();
        let mut plan = Self {
            stage: setup.stage.name.to_string(),
            ..Self::default()
        };
        let statuses = site_status::ask(&setup.private, setup.stage)?;
        let known = ssh_files::hosts(&setup.private)?;
        hosts::machines(&mut plan, &context(Phase::BuildInfra)?, &statuses, &known)?;
        hosts::image(&mut plan, &setup, &statuses, &known, options.upgrade)?;
        let is_forming = hosts::setup(&mut plan, &setup, &statuses)?;
        plan.problems
            .extend(crate::access::operators::problem(&setup)?);
        plan.container_images(&context(Phase::BuildImages)?, &statuses)?;

        plan.facts.approval.uses_copies = hive_runner::copy::is_restored(&folder.root);
        plan.facts.approval.adds_hosts = plan.has(&[Kind::Machine, Kind::Seed]);
        plan.facts.approval.sets_up_hosts = plan.has(&[
            Kind::Machine,
            Kind::Operator,
            Kind::Seed,
            Kind::HostSettings,
        ]);

        let deploy = context(Phase::DeployServices)?;
        let has_quorum = statuses.iter().any(site_status::has_quorum);
        if has_quorum && is_readable {
            swarm::compare(&mut plan, &deploy, options)?;
        } else if !has_quorum && !is_forming {
            plan.facts.is_stuck = true;
            plan.problems.push("no manager with quorum is reachable, so volumes, networks and services were not compared".into());
        } else if is_readable
            && crate::known_swarm::load(&deploy.private)?.is_none()
            && (known.is_empty() || hosts::is_new(&deploy))
        {
            plan.facts.approval.creations = Creations::Named;
            swarm::compare_with_empty(&mut plan, &deploy, options)?;
        } else {
            let detail = "once the hosts and images are ready, missing volumes, networks and services are created; other changes are shown first";
            plan.facts.approval.creations = Creations::Any;
            plan.facts.approval.unresolved = plan.rebuilt();
            plan.changes
                .push(Change::new(Action::Update, Kind::Service, "(all)").with([detail]));
        }
        let services = plan
            .facts
            .unrecorded
            .iter()
            .map(|(key, _)| key.service.as_str());
        let services = Vec::from_iter(BTreeSet::from_iter(services)).join(", ");
        if !services.is_empty() {
            plan.notes.push(format!(
                "`hive apply` adds the current images of {services} to hive.lock, which restarts nothing"
            ));
        }
        plan.changes
            .sort_by_key(|change| (change.action == Action::Initialize, change.kind));
        Ok(plan)
    }

    /// The engine that built an image knows its inputs exactly; other images are compared with the last build.
    fn container_images(
        &mut self,
        context: &Context<'_>,
        statuses: &[site_status::HostStatus],
    ) -> Result<()> {
        const PHASE: Phase = Phase::BuildImages;
        let current = Inputs::current(context.global, context.folder, PHASE)?;
        let mut outdated: BTreeSet<String> = current
            .changed_since(&super::image_inputs::last(context)?)
            .into_iter()
            .collect();
        outdated.retain(|name| current.has(name));
        let has_engine = statuses.iter().any(|host| {
            context
                .stage
                .repository()
                .is_some_and(|repository| repository.name == host.host)
                && host
                    .status
                    .as_ref()
                    .is_some_and(|status| status.docker.is_some())
        });
        if has_engine && current != Inputs::default() {
            let (states, unrecorded) = roles::build::compare(context)?;
            self.facts.unrecorded.extend(unrecorded);
            for (name, is_outdated) in states {
                match is_outdated {
                    true => outdated.insert(name),
                    false => outdated.remove(&name),
                };
            }
        }
        for name in outdated {
            let detail = match name == BUNDLE {
                true => {
                    "its images are pushed to the site registry, and their services are updated if they change"
                }
                false => "the service is updated if the image changes",
            };
            self.changes
                .push(Change::new(Action::Build, Kind::ContainerImage, name).with([detail]));
        }
        Ok(())
    }

    /// The names of the container images that are built.
    pub(crate) fn rebuilt(&self) -> BTreeSet<String> {
        let builds = self
            .changes
            .iter()
            .filter(|it| it.kind == Kind::ContainerImage);
        builds.map(|change| change.name.clone()).collect()
    }

    /// Whether there is a change of one of these kinds.
    pub fn has(&self, kinds: &[Kind]) -> bool {
        self.changes
            .iter()
            .any(|change| kinds.contains(&change.kind))
    }

    /// Whether there is a change of this kind and action.
    pub fn does(&self, action: Action, kind: Kind) -> bool {
        self.changes
            .iter()
            .any(|change| (change.action, change.kind) == (action, kind))
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.changes
            .iter()
            .try_for_each(|change| write!(f, "{change}"))?;
        self.notes
            .iter()
            .try_for_each(|note| writeln!(f, "note: {note}"))?;
        self.problems
            .iter()
            .try_for_each(|problem| writeln!(f, "problem: {problem}"))?;
        match (self.changes.len(), self.problems.is_empty()) {
            (0, true) => writeln!(f, "Stage {} matches the site.", self.stage),
            (0, false) => Ok(()),
            (1, _) => writeln!(f, "1 change in stage {}.", self.stage),
            (count, _) => writeln!(f, "{count} changes in stage {}.", self.stage),
        }
    }
}
