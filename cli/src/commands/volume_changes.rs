//! `hive volumes move`, `accept`, `adopt` and `snapshot`.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use hive_operations::invocation::args::Global;
use hive_operations::provisioning::machines;
use hive_operations::site::names;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::storage::mirrored::admin::{Admin, refusal};
use hive_operations::storage::mirrored::wanted;
use hive_operations::swarm::cluster::session;
use hive_operations::swarm::history;
use hive_operations::workflow::phases::Context;
use hive_operations::workloads::desired::{self, Purpose};
use hive_storage::{Observation, Plan, accept, adopt, relocate, snapshots};
use hive_volumes::VolumeName;
use hive_volumes::storage::{Kind, SnapshotName};

use crate::error::{Result, Usage};
use crate::output;

/// How long to wait for a volume to become usable, in seconds.
const TIMEOUT: u32 = 600;

/// The options of a change that needs confirmation.
#[derive(Debug, Args)]
struct Confirmation {
    /// Show the plan without applying it
    #[arg(short = 'C', long)]
    plan: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `hive volumes move`.
#[derive(Debug, Args)]
#[command(
    after_help = "For DRBD 8.4. Volumes that services use together with this one move too. The other replica must be current, and is the only one until the resync ends. \
     The old replica is deleted after that; if its host is down, it is kept as a snapshot."
)]
pub struct Move {
    /// Volume name
    #[arg(value_name = "NAME", add = names::mirrored_volumes())]
    name: String,
    /// Host that gives up its replica
    #[arg(long, value_name = "HOST", add = names::hosts())]
    from: String,
    /// Host that gets one [default: the emptiest, in another zone if possible]
    #[arg(long, value_name = "HOST", add = names::hosts())]
    to: Option<String>,
    /// Show the plan without applying it
    #[arg(short = 'C', long)]
    plan: bool,
    /// Stop waiting if the resync does not advance for this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    timeout: u32,
}

/// Arguments of `hive volumes accept`.
#[derive(Debug, Args)]
#[command(
    after_help = "For a DRBD 8.4 volume that is unusable because its other host is lost, and for those that are \
     used with it. Shows what is known \
     about the data and what may be lost, then asks for confirmation. If the other host returns, its replica \
     is kept as a snapshot and never overwrites the accepted data."
)]
pub struct Accept {
    /// Volume name
    #[arg(value_name = "NAME", add = names::mirrored_volumes())]
    name: String,
    /// Host whose data to keep [default: the one most likely to have the newest]
    #[arg(long, value_name = "HOST", add = names::hosts())]
    on: Option<String>,
    /// Use this snapshot instead of the host's replica
    #[arg(long, value_name = "SNAPSHOT")]
    snapshot: Option<SnapshotName>,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// Arguments of `hive volumes adopt`.
#[derive(Debug, Args)]
#[command(
    after_help = "For DRBD 8.4, after the swarm's state is lost. Recreates the record of each volume of the \
     inventory that is on the hosts' disks. Start all hosts first, since one that is off may have the newest data."
)]
pub struct Adopt {
    /// Volume names [default: all]
    #[arg(value_name = "NAME", add = names::mirrored_volumes())]
    names: Vec<String>,
    /// Ignore the replicas on these hosts
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    without: Vec<String>,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// What is done with snapshots.
#[derive(Debug, Subcommand)]
pub enum Snapshot {
    /// Take an online snapshot of a volume and of those that services use with it
    Create {
        /// Volume name
        #[arg(value_name = "NAME", add = names::mirrored_volumes())]
        name: String,
        /// Snapshot name [default: manual-TIME]
        snapshot: Option<SnapshotName>,
    },
    /// List snapshots and former replicas
    #[command(visible_alias = "ls")]
    List {
        /// Volume name [default: all]
        #[arg(value_name = "NAME", add = names::mirrored_volumes())]
        name: Option<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Return a volume that is not in use to a snapshot
    Restore(Selection),
    /// Delete a snapshot or former replica
    #[command(visible_alias = "rm")]
    Delete(Selection),
}

/// An existing snapshot.
#[derive(Debug, Args)]
pub struct Selection {
    /// Volume name
    #[arg(value_name = "NAME", value_parser = VolumeName::new, add = names::mirrored_volumes())]
    name: VolumeName,
    /// Snapshot name
    snapshot: SnapshotName,
    /// Host that has it, if several do
    #[arg(long, value_name = "HOST", add = names::hosts())]
    on: Option<String>,
    #[command(flatten)]
    confirmation: Confirmation,
}

fn now() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default().as_secs()
}

/// Host names are accepted in full, too.
fn short(host: &str) -> &str {
    host.split('.').next().unwrap_or(host)
}

impl Confirmation {
    /// Observes, plans, asks for `word`, applies and waits.
    fn run(
        &self,
        context: &Context<'_>,
        word: &str,
        timeout: u32,
        plan: impl FnOnce(&Observation) -> Result<Plan, hive_storage::Error>,
    ) -> Result<ExitCode> {
        let work = async {
            let admin = Admin::connect(&context.private, context.stage).await?;
            let plan = plan(&admin.observe().await?).map_err(refusal)?;
            if plan == Plan::default() {
                output::say("nothing to do");
            } else if self.plan {
                output::data(&(plan.summary.join("\n") + "\n"))?;
            } else {
                Admin::confirm(context.global, &plan, word, self.yes).await?;
                history::announce(context.global, plan.summary.iter().cloned());
                admin.apply(&plan.operations).await?;
                let timeout = Duration::from_secs(timeout.into());
                admin.wait(&plan.goals, timeout).await?;
                output::say("done");
            }
            Ok(ExitCode::SUCCESS)
        };
        session::run_with(work, || {
            Some("interrupted; `hive doctor volumes` shows whether a step is left".into())
        })
    }
}

impl Move {
    /// Moves the replica.
    pub fn run(self, context: &Context<'_>) -> Result<ExitCode> {
        let (plan, to) = (self.plan, self.to.as_deref().map(short));
        Confirmation { plan, yes: true }.run(context, "", self.timeout, |observation| {
            relocate::plan(observation, &self.name, short(&self.from), to)
        })
    }
}

impl Accept {
    /// Accepts the replica.
    pub fn run(self, context: &Context<'_>) -> Result<ExitCode> {
        let on = self.on.as_deref().map(short);
        (self.confirmation).run(context, &self.name, TIMEOUT, |observation| {
            accept::plan(observation, &self.name, on, self.snapshot.as_ref())
        })
    }
}

impl Adopt {
    /// Adopts the volumes.
    pub fn run(self, context: &Context<'_>) -> Result<ExitCode> {
        let stage = context.stage;
        let purpose = match self.confirmation.plan {
            true => Purpose::WithoutContents,
            false => Purpose::Numbers,
        };
        let mut volumes = wanted::volumes(&desired::of(context, purpose)?.services);
        if let Some(name) =
            (self.names.iter()).find(|name| volumes.iter().all(|v| v.name != **name))
        {
            return Err(Usage(format!("the inventory has no mirrored volume `{name}`")).into());
        }
        if let Some(name) = self.without.iter().find(|name| stage.host(name).is_none()) {
            return Err(Usage(format!("stage {} has no host `{name}`", stage.name)).into());
        }
        volumes.retain(|volume| self.names.is_empty() || self.names.contains(&volume.name));
        let ignored: BTreeSet<String> = self.without.iter().map(|h| short(h).to_owned()).collect();
        let here = machines::are_here(&context.private, stage);
        (self.confirmation).run(context, stage.name.name(), TIMEOUT, |observation| {
            let site = wanted::site(stage, here, &observation.reports);
            adopt::plan(observation, &volumes, &site, &ignored, now())
        })
    }
}

impl Snapshot {
    /// Runs the subcommand; `--json` may also precede it.
    pub fn run(self, context: &Context<'_>, json_before: bool) -> Result<ExitCode> {
        match self {
            Self::Create { name, snapshot } => {
                let snapshot =
                    snapshot.unwrap_or_else(|| SnapshotName::generated(Kind::Manual, now()));
                let unasked = Confirmation {
                    plan: false,
                    yes: true,
                };
                unasked.run(context, "", TIMEOUT, |seen| {
                    snapshots::create(seen, &name, &snapshot)
                })
            }
            Self::List { name, json } => session::run(list(context, name, json || json_before)),
            Self::Restore(chosen) => {
                let (name, on) = (chosen.name.as_str(), chosen.on.as_deref().map(short));
                (chosen.confirmation).run(context, name, TIMEOUT, |seen| {
                    snapshots::restore(seen, name, &chosen.snapshot, on)
                })
            }
            Self::Delete(chosen) => {
                let (name, on) = (&chosen.name, chosen.on.as_deref().map(short));
                (chosen.confirmation).run(context, name.as_str(), TIMEOUT, |seen| {
                    snapshots::delete(seen, name, &chosen.snapshot, on)
                })
            }
        }
    }
}

async fn list(context: &Context<'_>, name: Option<String>, json: bool) -> Result<ExitCode> {
    let admin = Admin::connect(&context.private, context.stage).await?;
    let (observation, _) = admin.observe_any().await;
    let entries = snapshots::list(&observation, name.as_deref());
    if let Some(name) = name.filter(|_| entries.is_empty() && observation.records.is_some()) {
        observation.record(&name).map_err(refusal)?;
    }
    let hosts = observation.reports.keys();
    let unlisted: Vec<_> = hosts
        .filter(|host| !observation.inspections.contains_key(*host))
        .collect();
    for host in &unlisted {
        output::warn(&format!(
            "{host} is unreachable or needs `hive upgrade`; its snapshots are not listed"
        ));
    }
    match (json, entries.is_empty()) {
        (true, _) => output::json("snapshots", &entries)?,
        (false, true) => output::data("no snapshots found\n")?,
        (false, false) => output::data(&snapshots::text(&entries))?,
    }
    Ok(ExitCode::from(u8::from(!unlisted.is_empty())))
}

/// Opens the site for a subcommand.
pub fn open(
    global: &Global,
    run: impl FnOnce(&Context<'_>) -> Result<ExitCode>,
) -> Result<ExitCode> {
    let folder = SiteFolder::open(global)?;
    run(&Context::outside_phase(global, &folder)?)
}
