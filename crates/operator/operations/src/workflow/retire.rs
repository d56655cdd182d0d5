//! `hive retire`: takes any host out of a stage. Each step finds what an interrupted run has done.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use bollard::models::NodeSpecRoleEnum;
use bollard::query_parameters::{DeleteNodeOptions, UpdateNodeOptions};
use hive_access::drain::Drain;
use hive_inventory::image::DrbdModule;
use hive_site::{Host, SourceFile, Stage, retirement};
use hive_storage::{Plan, relocate, retire};
use hive_system::atomic::{self, Durability};
use hive_upgrade::swarm::{self, Availability, Change, Swarm};

use crate::Phase;
use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::site::phase_context::{Context, Options};
use crate::site::site_folder::SiteFolder;
use crate::storage::mirrored::admin::{Admin, refusal};
use crate::storage::volumes;
use crate::swarm::cluster::{Cluster, session};
use crate::workflow::setup;
use crate::workloads::jobs::follow::call;
use crate::{output, remote};

const INTERVAL: Duration = Duration::from_secs(2);
/// For each step other than a resync.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);
const INTERRUPTED: &str = "interrupted; run the same command again to continue";

/// What to retire, and how.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The host's full or short name.
    pub host: &'a str,
    /// How long each resync may take.
    pub timeout: Duration,
    /// Only check, and print the steps.
    pub check: bool,
    /// Do not ask for confirmation.
    pub yes: bool,
}

/// Retires a host.
///
/// # Errors
/// The stage cannot do without the host, or a step fails.
pub fn run(global: &Global, request: Request<'_>) -> Result<()> {
    let folder = SiteFolder::open(global)?;
    let stage = folder.stage(global)?;
    let host = select(stage, request.host)?;
    let is_listed = stage.host(&host.name).is_some();
    let edit = is_listed.then(|| edit(&folder, stage, &host)).transpose()?;
    let evacuation = async {
        let admin = Admin::connect(&folder.context(), stage).await?;
        evacuate(global, &admin, stage, &host, request).await
    };
    session::run_part(evacuation, || INTERRUPTED.into())?;
    if request.check {
        return Ok(());
    }
    if let Some((path, text)) = edit {
        let write = || {
            let mode = fs::metadata(&path)?.permissions().mode();
            let temporary = path.with_file_name(".retire.new");
            atomic::replace(&path, &temporary, mode, text.as_bytes(), Durability::Synced)
        };
        write().with_context(|| format!("writing {}", path.display()))?;
        output::say(&format!("{}: updated `retired_hosts`", path.display()));
    }
    let folder = SiteFolder::open(global)?;
    let phase = |name| Context::for_phase(global, &folder, name, Options::default());
    let context = phase(Phase::BuildVolumes)?;
    if context.stage.drbd.module != DrbdModule::Kernel {
        // Takes the host out of DRBD 9 volumes.
        volumes::phase(&context)?;
    }
    let removal = async {
        let admin = Admin::connect(&context.private, context.stage).await?;
        remove(&admin, &host).await
    };
    session::run_part(removal, || INTERRUPTED.into())?;
    setup::phase(&phase(Phase::SetupHosts)?)?;
    output::say(&format!(
        "{} is retired. Its disks still hold data and keys; see docs/security.md before they leave your control.",
        host.short_name()
    ));
    Ok(())
}

fn select(stage: &Stage, name: &str) -> Result<Host> {
    let host = stage.host(name).or_else(|| stage.retired_host(name));
    let host = host.ok_or_else(|| Usage(format!("stage {} has no host `{name}`", stage.name)))?;
    let short = host.short_name();
    if host.is_repository() {
        let error = CommandError::from(anyhow!("{short} is the repository host"));
        return Err(error.hint(
            "set `repository_host` to another host first, as docs/guide/operate/host-maintenance.md describes; backups and images do not move by themselves",
        ));
    }
    if stage.witness() == Some(host) {
        let error = CommandError::from(anyhow!("{short} is the witness"));
        return Err(
            error.hint("first remove `witness` from the stage, or name its successor there")
        );
    }
    if stage.service_nodes().all(|other| other.name == host.name) {
        return Err(anyhow!("{short} is the only swarm node; add another first").into());
    }
    Ok(host.clone())
}

/// The hive definition with the host retired.
fn edit(folder: &SiteFolder, stage: &Stage, host: &Host) -> Result<(PathBuf, String)> {
    let inventory = folder.variables.directory("inventory_path");
    let inventory = inventory.unwrap_or_else(|| folder.root.join("inventory"));
    let entries = fs::read_dir(&inventory).into_iter().flatten().flatten();
    let mut paths = entries.map(|entry| entry.path()).chain([inventory.clone()]);
    let edited = paths.find_map(|path| {
        let extension = path.extension()?.to_str()?;
        let file = SourceFile {
            path: path.display().to_string(),
            text: fs::read_to_string(&path)
                .ok()
                .filter(|_| ["yml", "yaml"].contains(&extension))?,
        };
        let text = retirement::retire(&file, stage.name, host.short_name())?;
        Some((fs::canonicalize(path).ok()?, text))
    });
    edited.ok_or_else(|| {
        let error = anyhow!(
            "the definition of stage {} cannot be edited automatically",
            stage.name
        );
        CommandError::from(error).hint(format!(
            "add {} to the list `retired_hosts` in that stage, then run this again",
            host.short_name()
        ))
    })
}

/// Repeats an attempt until it succeeds, through another manager after an error.
async fn until<T>(
    cluster: &Cluster,
    what: &str,
    attempt: impl AsyncFn(Swarm) -> Result<Option<T>>,
) -> Result<T> {
    output::say(what);
    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        let outcome = match swarm::observe(cluster.manager().await.socket()).await {
            Ok(observed) => attempt(observed).await,
            Err(error) => {
                drop(cluster.next_manager().await);
                Err(error.into())
            }
        };
        let error = match outcome {
            Ok(Some(done)) => return Ok(done),
            Ok(None) => anyhow!("no change within {} s", STEP_TIMEOUT.as_secs()).into(),
            Err(error) => error,
        };
        if Instant::now() >= deadline {
            let error = error.about(what);
            return Err(error.hint("check `hive status`, then run the same command again"));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

fn can_spare(observed: &Swarm, host: &str) -> bool {
    let nodes = observed.nodes.iter().map(|node| retire::Node {
        host: node.host.clone(),
        is_manager: node.is_manager,
        is_up: node.is_up,
    });
    retire::can_spare(&nodes.collect::<Vec<_>>(), host)
}

/// Checks, confirms, drains the host and moves its DRBD 8.4 replicas.
async fn evacuate(
    global: &Global,
    admin: &Admin<'_>,
    stage: &Stage,
    host: &Host,
    request: Request<'_>,
) -> Result<()> {
    let (cluster, name) = (admin.cluster()?, host.short_name());
    let observed = swarm::observe(cluster.manager().await.socket()).await?;
    if observed.lock.is_some() {
        return Err(anyhow!(
            "a rollout is unfinished; complete `hive upgrade` or `hive reboot` first"
        )
        .into());
    }
    let may_manage = |other: &str| stage.host(other).is_some_and(|host| host.may_manage);
    // After a host has gone, the others may not have registered with the new leader yet. The drain waits for that.
    let is_up = observed.node(name).is_some_and(|node| node.is_up);
    if is_up && !can_spare(&observed, name) && !observed.has_successor(name, may_manage) {
        let error = CommandError::from(anyhow!("the swarm would lose quorum without {name}"));
        return Err(error.hint(
            "start the managers that are down; with `number_of_managers: 1`, remove that setting and run `hive setup-hosts`",
        ));
    }
    let volumes = retire::volumes(&admin.observe().await?, name).map_err(refusal)?;
    let mut steps = vec![format!("{name} is drained")];
    steps.extend(
        volumes
            .iter()
            .map(|volume| format!("its replica of {volume} moves to another host")),
    );
    let hosts = [name.to_owned()];
    let drain = call(cluster, move |engine| Drain::plan(engine, &hosts)).await?;
    steps.extend(drain.effects.clone());
    steps.push("it is added to `retired_hosts`, powered off and removed from the swarm".into());
    steps.push("the other hosts get new seeds; local volumes stay on its disk".into());
    if request.check {
        return output::data(&(steps.join("\n") + "\n"));
    }
    crate::swarm::confirmation::ask_async(global, &steps.join("\n"), name, request.yes).await?;
    call(cluster, move |engine| drain.prepare(engine)).await?;

    until(cluster, &format!("draining {name}"), async |observed| {
        let node = observed.node(name);
        if let Some(node) = node.filter(|node| node.availability != Availability::DRAIN) {
            let drain = Change::Availability(node.clone(), Availability::DRAIN);
            swarm::apply(cluster.manager().await.socket(), &drain).await?;
            return Ok(None);
        }
        let is_busy = node.is_some_and(|node| {
            node.is_up && (node.running_tasks > 0 || observed.roles_are_changing())
        });
        Ok((!is_busy && can_spare(&observed, name)).then_some(()))
    })
    .await?;
    for volume in volumes {
        // The host releases its lease a moment after the task has stopped.
        let plan: Plan = until(cluster, &format!("moving volume {volume}"), async |_| {
            let plan = relocate::plan(&admin.observe().await?, &volume, name, None)?;
            admin.apply(&plan.operations).await?;
            Ok(Some(plan))
        })
        .await?;
        admin.wait(&plan.goals, request.timeout).await?;
    }
    // An interrupted run may have left a resync, until whose end the host has the only other consistent data.
    let observation = admin.observe().await?;
    let left = observation.pairs().filter(|record| {
        let mut members = record.state.copies();
        record.state.hosts.contains_key(name) && members.all(|host| observation.responds(host))
    });
    let resyncing = left.filter(|record| !observation.is_redundant(record));
    let goals = resyncing.map(|record| hive_storage::Goal::Redundant(record.identity.name.clone()));
    admin
        .wait(&goals.collect::<Vec<_>>(), request.timeout)
        .await
}

/// Powers the host off, since the leader would promote it again while it runs, and removes its nodes.
async fn remove(admin: &Admin<'_>, host: &Host) -> Result<()> {
    let (cluster, name) = (admin.cluster()?, host.short_name());
    let command = ["sudo", "-n", "systemctl", "--no-block", "poweroff"];
    // It may be off already, or drop the connection.
    drop(
        remote::told(remote::on_host(
            admin.asker.config(),
            &host.name,
            10,
            &command,
        ))
        .await,
    );
    until(
        cluster,
        &format!("waiting for {name} to power off"),
        async |observed| {
            Ok(observed
                .node(name)
                .is_none_or(|node| !node.is_up)
                .then_some(()))
        },
    )
    .await?;
    until(
        cluster,
        &format!("removing {name} from the swarm"),
        async |observed| {
            let Some(node) = observed.node(name) else {
                return Ok(Some(()));
            };
            let docker = cluster.manager().await.docker();
            if node.is_manager {
                let mut spec = docker
                    .inspect_node(&node.id)
                    .await?
                    .spec
                    .unwrap_or_default();
                spec.role = Some(NodeSpecRoleEnum::WORKER);
                let version = node.version.cast_signed();
                docker
                    .update_node(&node.id, spec, UpdateNodeOptions { version })
                    .await?;
            } else {
                docker
                    .delete_node(&node.id, Some(DeleteNodeOptions { force: true }))
                    .await?;
            }
            Ok(None)
        },
    )
    .await
}
