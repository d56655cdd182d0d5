//! Applies a [`Plan`] by running the phases that it needs. Each phase is idempotent and the next plan lists what
//! is left, so repeating the command finishes an interrupted run. The phases plan again, and [`approval`] holds them to
//! what was confirmed.

use anyhow::{Context as _, anyhow};
use hive_system::LockFile;

use crate::Phase;
use crate::error::{CommandError, Interrupted, Result};
use crate::hosts::upgrade;
use crate::invocation::args::Global;
use crate::provisioning::infrastructure;
use crate::site::pending::Pending;
use crate::site::phase_context::{Context, Options};
use crate::site::site_folder::SiteFolder;
use crate::storage::volumes;
use crate::swarm::confirmation;
use crate::swarm::manager::Manager;
use crate::workflow::phase_inputs::Inputs;
use crate::workflow::plan::{Action, Kind, Plan};
use crate::workflow::sequence::initialize_started;
use crate::workflow::{phases, setup};
use crate::workloads::checkpoints::Waiver;
use crate::workloads::deployment::approval::{self, Unexpected};
use crate::workloads::deployment::waiting::Waiting;
use crate::workloads::deployment::{missing_images, networks, sequence, services};
use crate::workloads::desired::{self, Purpose};
use crate::workloads::{pins, roles};
use crate::{baking, output, repository};

/// One run of `hive apply`.
pub struct Apply<'a> {
    /// The global options.
    pub global: &'a Global,
    /// The site, opened before the plan was created.
    pub folder: &'a SiteFolder,
    /// What to do.
    pub plan: &'a Plan,
    /// Whether the plan was created with pruning.
    pub prune: bool,
    /// Seconds to wait for services.
    pub timeout: u64,
    /// Whether to install the baked image on all hosts. Otherwise no host reboots.
    pub upgrade: bool,
    /// Whether updates get a snapshot.
    pub snapshot: Waiver,
}

impl Apply<'_> {
    /// Applies the plan, and asks on the terminal first unless `yes`. That does not cover an update that would undo a rollback
    /// or a release, which also needs `allow_revert`.
    pub fn ask_and_run(&self, yes: bool, allow_revert: bool) -> Result<()> {
        let (stage, reverts) = (&self.plan.stage, &self.plan.facts.reverts);
        let confirm = || {
            if yes && !allow_revert && !reverts.is_empty() {
                let lines = reverts.iter().map(|(name, text)| format!("{name}: {text}"));
                let error = anyhow!(Vec::from_iter(lines).join("\n"))
                    .context("the plan would revert services, which --yes does not confirm; nothing was changed");
                return Err(
                    CommandError::from(error).hint("if that is intended, add --allow-revert")
                );
            }
            let mut question = format!("These changes will be applied to stage {stage}.");
            if !reverts.is_empty() {
                let names = Vec::from_iter(reverts.keys().map(String::as_str)).join(", ");
                question += &format!(" They REVERT {names}.");
            }
            confirmation::ask(self.global, &question, "apply", yes)
        };
        self.run_confirmed(
            confirm,
            if yes {
                Unexpected::Stop
            } else {
                Unexpected::Ask
            },
        )
    }

    fn run_confirmed(
        &self,
        confirm: impl FnOnce() -> Result<()>,
        unexpected: Unexpected,
    ) -> Result<()> {
        let plan = self.plan;
        if plan
            .changes
            .iter()
            .any(|change| change.action == Action::Blocked)
        {
            let error = anyhow!("the plan has conflicts; nothing was changed");
            return Err(CommandError::from(error).hint("resolve the changes marked `! blocked`"));
        }
        if plan.facts.is_stuck {
            return Err(self.problems("nothing was changed"));
        }
        let is_applied = |kind| kind != Kind::HostImage || self.upgrade;
        let private = self.folder.context();
        let mut _lock = None;
        if plan.changes.iter().any(|change| is_applied(change.kind)) {
            confirm()?;
            crate::swarm::claim::before_change(self.global)?;
            let lock = LockFile::create(private.made()?.path("apply.lock"))?;
            lock.try_lock()
                .context("another `hive apply` is running for this stage")?;
            _lock = Some(lock);
        }
        let global = &approval::enforce(self.global, plan.facts.approval.clone(), unexpected);
        pins::record::adopt(&self.folder.root, &plan.stage, &plan.facts.unrecorded);
        let again = format!(
            "after fixing this, run `hive -s {} apply` again",
            plan.stage
        );
        Apply { global, ..*self }.phases().map_err(|error| {
            match error.downcast_ref::<Interrupted>() {
                Some(_) => error,
                None => error.hint(again),
            }
        })?;
        if !self.upgrade && plan.does(Action::Upgrade, Kind::HostImage) {
            output::warn(&format!(
                "hosts still run an outdated image; `hive -s {} apply --upgrade` reboots them one at a time",
                plan.stage
            ));
        }
        match plan.problems.is_empty() {
            true => Ok(()),
            false => Err(self.problems("the rest was applied")),
        }
    }

    fn problems(&self, outcome: &str) -> CommandError {
        let stage = &self.plan.stage;
        let error = anyhow!(self.plan.problems.join("\n"))
            .context(format!("stage {stage} has problems; {outcome}"));
        CommandError::from(error).hint(format!("see `hive -s {stage} status`, and run `hive -s {stage} apply` again once they are fixed"))
    }

    fn phases(&self) -> Result<()> {
        let (plan, facts) = (self.plan, &self.plan.facts);
        let sets_up = self.hosts()?;
        // A reinstalled repository host has an empty registry.
        let builds =
            plan.has(&[Kind::ContainerImage]) || (sets_up && facts.usable_hosts.is_empty());
        self.phase(Phase::BuildImages, builds, |context| {
            roles::build::planned(context, &plan.rebuilt())
        })?;
        if !builds {
            super::image_inputs::store(&Context::outside_phase(self.global, self.folder)?)?;
        }
        let needs = |kinds: &[Kind]| !facts.swarm_compared || plan.has(kinds);
        self.phase(
            Phase::BuildVolumes,
            needs(&[Kind::Volume, Kind::Machine]),
            volumes::phase,
        )?;
        self.phase(Phase::BuildNetworks, needs(&[Kind::Network]), |context| {
            networks::build(context, false)
        })?;
        let how = services::How {
            options: sequence::Options {
                waiting: Waiting {
                    detach: false,
                    timeout: self.timeout,
                },
                snapshot: self.snapshot,
                ..Default::default()
            },
            initialize_created: true,
            confirmed: facts.swarm_compared.then(|| services::Confirmed {
                pull: facts.pull.clone(),
                prune: self.prune,
            }),
        };
        let deploys = needs(&[
            Kind::BackupSettings,
            Kind::Secret,
            Kind::Config,
            Kind::Service,
        ]) || (builds && !Pending::load(&self.folder.context())?.deploy.is_empty());
        if let Err(error) = self.phase(Phase::DeployServices, deploys, |context| {
            services::deploy_locked(context, &how)
        }) {
            initialize_started(&error, |failed| self.initialize(failed))?;
            return Err(error);
        }
        self.initialize(&[])?;
        let last = Phase::InitializeServices.name();
        if sets_up
            || deploys
            || self.folder.variables.text("start_phase") != Some(last)
            || !plan.changes.is_empty()
        {
            self.folder.variables.save_start_phase(last)?;
        }
        if deploys {
            self.verify_backup_settings()?;
        }
        let context = Context::for_phase(
            self.global,
            self.folder,
            Phase::DeployServices,
            Options::default(),
        )?;
        if !facts.withdrawn.is_empty() {
            Manager::new(&context.private, context.stage)?.call(|engine| {
                hive_access::failed_releases::record(engine, &[], &facts.withdrawn)
            })?;
        }
        repository::update_kit(&context);
        if needs(&[Kind::Volume]) {
            crate::storage::mirrored::sets::finish(&context)?;
        }
        if needs(&[Kind::ServiceImage]) {
            let errors = missing_images::pull(&context)?;
            if !errors.is_empty() {
                let error =
                    anyhow!(errors.join("\n")).context("some hosts cannot run all services");
                return Err(CommandError::from(error).hint(
                    "make the registry reachable, or load the images with `hive ssh -t HOST -- docker load < FILE`",
                ));
            }
        }
        Ok(())
    }

    /// Bakes, creates machines, sets hosts up and upgrades them. Returns whether they were set up.
    fn hosts(&self) -> Result<bool> {
        let plan = self.plan;
        if plan.does(Action::Build, Kind::HostImage)
            && (self.upgrade || plan.does(Action::Create, Kind::Machine))
        {
            baking::implied(self.global)?;
        }
        let has_machines = plan.has(&[Kind::Machine]);
        if has_machines {
            // The next run then waits for hosts that are still booting.
            self.folder
                .variables
                .save_start_phase(Phase::BuildInfra.name())?;
        }
        if plan.facts.machines_compared {
            self.phase(Phase::BuildInfra, has_machines, infrastructure::build)?;
        }
        let set_up = || {
            let options = Options::new(false, false, plan.facts.usable_hosts.clone());
            phases::run_in(
                self.folder,
                self.global,
                Phase::SetupHosts,
                options,
                setup::phase,
            )
        };
        let mut sets_up = plan.has(&[Kind::Operator, Kind::Seed, Kind::HostSettings]);
        if sets_up {
            set_up()?;
        }
        if self.upgrade && plan.does(Action::Upgrade, Kind::HostImage) {
            upgrade::image::install_everywhere(self.global)?;
            crate::swarm::history::note(self.global, "host image upgraded".into());
            // The new image may support settings that the old one ignored.
            set_up()?;
            sets_up = true;
        }
        Ok(sets_up)
    }

    /// Runs a phase if it is needed. Otherwise the stage matches its inputs, which is recorded.
    fn phase(
        &self,
        name: Phase,
        is_needed: bool,
        work: impl FnOnce(&Context<'_>) -> Result<()>,
    ) -> Result<()> {
        match is_needed {
            true => phases::run_in(self.folder, self.global, name, Options::default(), work),
            false => Inputs::current(self.global, self.folder, name)?
                .record(&self.folder.context(), name),
        }
    }

    /// Initializes the services that this run or an earlier one created, except those that `failed` to start.
    fn initialize(&self, failed: &[String]) -> Result<()> {
        const PHASE: Phase = Phase::InitializeServices;
        let pending = Pending::load(&self.folder.context())?.initialize;
        if pending.is_empty() {
            return Ok(());
        }
        let context = Context::for_phase(self.global, self.folder, PHASE, Options::default())?;
        let mut names = Vec::from_iter(
            roles::initialize::services(&context)?
                .into_iter()
                .map(|service| service.name),
        );
        Pending::update(&context.private, |pending| {
            pending.initialize.retain(|name| names.contains(name))
        })?;
        names.retain(|name| pending.contains(name) && !failed.contains(name));
        if names.is_empty() {
            return Ok(());
        }
        phases::run_in(
            self.folder,
            self.global,
            PHASE,
            Options::new(false, false, names),
            roles::initialize::phase,
        )
    }

    /// A deployment only warns if a host does not accept them.
    fn verify_backup_settings(&self) -> Result<()> {
        let context = Context::for_phase(
            self.global,
            self.folder,
            Phase::DeployServices,
            Options::default(),
        )?;
        let (reading, ..) = desired::reading(&context, Purpose::Look)?;
        let left = repository::config::differences(
            &context,
            &repository::config::of(&context, &reading.services)?,
        )?;
        match left.is_empty() {
            true => Ok(()),
            false => Err(anyhow!(left.join("; "))
                .context(
                    "services were deployed, but backup or monitoring settings were not delivered",
                )
                .into()),
        }
    }
}
