//! What `hive upgrade` and `hive reboot` share: options, the confirmation and the run.

use std::time::Duration;

use anyhow::anyhow;
use hive_access::drain::Drain;
use hive_upgrade::client::Fleet;
use hive_upgrade::protocol::NextImage;
use hive_upgrade::rollout::{self, Goal, Observation, Target};

use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::site::phase_context::Context;
use crate::site::phase_options::HostLimit;
use crate::site::site_folder::SiteFolder;
use crate::swarm::confirmation;
use crate::swarm::manager::Manager;
use crate::{output, ssh_files};

/// Seconds that one step may take.
const STEP_TIMEOUT: u64 = 1800;

/// Options of a rolling restart.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Options {
    /// Show what would be done without doing it
    #[arg(short = 'C', long)]
    plan: bool,
    #[command(flatten)]
    limit: HostLimit,
    /// Do not ask for confirmation, even of unavoidable downtime
    #[arg(short, long)]
    yes: bool,
    /// Stop if a step takes, or a resync stalls for, longer than this, plus any boot timeout
    #[arg(long, value_name = "SECONDS", default_value_t = STEP_TIMEOUT)]
    timeout: u64,
    /// Continue even if this service loses replicas; may be repeated
    #[arg(long = "ignore-service", value_name = "SERVICE")]
    ignored_services: Vec<String>,
}

impl Options {
    pub(super) fn is_plan(&self) -> bool {
        self.plan
    }

    /// The defaults, for a restart of all hosts that the operator has already confirmed.
    pub(super) fn confirmed() -> Self {
        Self {
            plan: false,
            limit: HostLimit::default(),
            yes: true,
            timeout: STEP_TIMEOUT,
            ignored_services: Vec::new(),
        }
    }
}

/// A rollout being prepared.
pub struct Rollout<'a> {
    /// The stage.
    pub context: Context<'a>,
    /// The hosts' agents.
    pub fleet: Fleet,
    /// The state before the rollout.
    pub seen: Observation,
    /// The state to reach.
    pub goal: Goal,
    /// Short names of the selected hosts.
    pub selected: Vec<String>,
    options: &'a Options,
}

impl<'a> Rollout<'a> {
    /// Queries the stage. Each selected host must respond, unless a rollout has taken it down.
    pub fn open(global: &'a Global, folder: &'a SiteFolder, options: &'a Options) -> Result<Self> {
        let mut context = Context::outside_phase(global, folder)?;
        context.options.limit.clone_from(&options.limit.names);
        let selected: Vec<_> = crate::hosts::roles::selected(&context)?
            .iter()
            .map(|host| host.short_name().to_owned())
            .collect();
        let known = ssh_files::hosts(&context.private)?;
        let hosts = context
            .stage
            .hosts()
            .iter()
            .filter(|host| known.contains(&host.name));
        super::supported::require(&context, hosts.clone())?;
        let mut fleet = Fleet::connect(
            hosts
                .map(|host| (host.short_name().to_owned(), super::agent(&context, host)))
                .collect(),
        );
        let seen = fleet.observe_patiently();
        for name in selected
            .iter()
            .filter(|name| seen.lock().is_none_or(|lock| lock.host != **name))
        {
            let reason = match seen.hosts.get(name) {
                Some(Ok(_)) => continue,
                Some(Err(reason)) => reason,
                None => "it is not in the stage's ssh_config",
            };
            return Err(CommandError::from(anyhow!("cannot reach {name}: {reason}"))
                .hint("check `hive status`, or select the other hosts with -l"));
        }
        if seen.swarm.is_none() {
            return Err(CommandError::from(anyhow!("no swarm manager with quorum is reachable"))
                .hint("check `hive status`; `sudo hived upgrade rollback` on a host works without quorum"));
        }
        Ok(Self {
            context,
            fleet,
            seen,
            goal: Goal::default(),
            selected,
            options,
        })
    }

    /// The boot that a host is to end.
    pub fn boot_id(&self, name: &str) -> String {
        let locked = self
            .seen
            .lock()
            .filter(|lock| lock.host == name)
            .map(|lock| &lock.boot_id);
        locked
            .or(self.seen.host(name).map(|state| &state.boot_id))
            .cloned()
            .unwrap_or_default()
    }

    /// Adds a host to the goal, unless it has reached the target already.
    pub fn add(&mut self, name: &str, boot_id: String, image: Option<NextImage>) {
        let target = Target { boot_id, image };
        if !self
            .seen
            .host(name)
            .is_some_and(|state| target.is_reached(state))
        {
            self.goal.targets.insert(name.to_owned(), target);
        }
    }

    /// Whether the operator named the hosts.
    pub fn is_limited(&self) -> bool {
        !self.options.limit.names.is_empty()
    }

    /// Whether no host has to restart or come back.
    pub fn is_empty(&self) -> bool {
        self.goal.targets.is_empty() && self.seen.lock().is_none()
    }

    /// Shows the hosts and any downtime, and asks. Returns `false` with `--plan`.
    pub fn confirm(&mut self, verb: &str) -> Result<bool> {
        for (name, target) in &self.goal.targets {
            let running = self.seen.host(name).map_or("unknown", |state| &state.image);
            let action = target.image.as_ref().map_or("reboot".into(), |image| {
                format!("{running} -> {}", image.version)
            });
            output::data(&format!("{name}: {action}\n"))?;
        }
        let locked = self.seen.lock().map(|lock| &lock.host);
        if let Some(name) = locked {
            output::data(&format!(
                "{name}: an unfinished restart is completed first\n"
            ))?;
        }
        if let Some(swarm) = &self.seen.swarm {
            let ignored = &self.options.ignored_services;
            if let Some(services) = &swarm.services
                && let Some(name) = ignored.iter().find(|name| !services.contains_key(*name))
            {
                return Err(
                    Usage(format!("--ignore-service: there is no service `{name}`")).into(),
                );
            }
            self.goal.watch(swarm, ignored);
            for name in self.goal.targets.keys().chain(locked) {
                if locked.is_none()
                    && let Some(reason) = rollout::obstacle(&self.seen, swarm, name)
                {
                    output::warn(&reason);
                }
                self.goal
                    .confirmed
                    .extend(rollout::downtime(&self.seen, swarm, name));
            }
        }
        let mut manager = Manager::new(&self.context.private, self.context.stage)?;
        let hosts = Vec::from_iter(self.goal.targets.keys().cloned());
        let drain = manager.call(|engine| Drain::plan(engine, &hosts))?;
        for effect in self.goal.confirmed.iter().chain(&drain.effects) {
            output::data(&format!("Downtime: {effect}\n"))?;
        }
        if !self.options.plan {
            confirmation::ask(
                self.context.global,
                "Hosts restart one at a time, the swarm leader last.",
                verb,
                self.options.yes,
            )?;
            manager.call(|engine| drain.prepare(engine))?;
        }
        Ok(!self.options.plan)
    }

    /// Restarts the hosts. `boot_timeout` is the time that a failing image may add to a step.
    pub fn run(&mut self, boot_timeout: u64) -> Result<()> {
        let timeout = Duration::from_secs(self.options.timeout.saturating_add(boot_timeout));
        self.fleet.roll(&self.goal, timeout, &output::say).map_err(|error| {
            CommandError::from(error).hint(
                "the rollout has stopped; check `hive status`, fix the cause and run the command again. \
                 If a new image is the cause, run `hive upgrade --rollback`, or bake a corrected image and \
                 upgrade to it. `--ignore-service SERVICE` continues without a service",
            )
        })?;
        let mut images = self
            .goal
            .targets
            .values()
            .filter_map(|target| target.image.as_ref());
        if images.any(|image| !image.is_rollback)
            && self.fleet.hosts.values().any(|host| host.has_moved())
        {
            super::save_logins(&self.context)?;
        }
        Ok(())
    }
}
