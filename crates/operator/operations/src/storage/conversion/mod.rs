//! `hive volumes convert`: moves the data of a local volume to a mirrored volume of the same name, on a swarm of one node.
//!
//! The local volume has the data until one rename on the host, and the mirrored one from then on. Every step can be
//! repeated, and [`single_node`] tells other commands which of the two applies.

mod services;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use hive_deploy::actual::Actual;
use hive_deploy::from_site::mirrored::DRIVER;
use hive_repository::backup::{RESTORE_HOLD, RESTORE_PREFIX};
use hive_site::service::SingleNode;
use hive_volumes::plan::Wanted;
use hive_volumes::{Birth, replicas};

use super::mirrored::build::Mirrored;
use super::mirrored::reports::Asker;
use super::mirrored::waiting::PATIENCE;
use super::mirrored::{there, wanted};
use crate::error::{CommandError, Result, Usage};
use crate::output;
use crate::site::phase_context::Context;
use crate::site::{names, outside};
use crate::swarm::cluster::{Cluster, session};
use crate::swarm::manager::Manager;
use crate::swarm::single_node::{self, CONVERTING, is_mirrored, volume_mounts};
use crate::swarm::{claim, confirmation, history};
use crate::workloads::deployment::account::Account;
use crate::workloads::deployment::connected::{Connected, told};
use crate::workloads::desired::{self, Purpose};
use crate::workloads::hive_wide;

/// A copy takes as long as its data needs. ssh notices a lost host by itself.
const COPY_TIMEOUT: Duration = Duration::from_secs(7 * 24 * 3600);
const TIMEOUT: Duration = Duration::from_secs(PATIENCE);
const INTERVAL: Duration = Duration::from_secs(2);

/// Arguments of `hive volumes convert`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "For a volume with `drbd` that is a local volume on a swarm of one node, as releases up to 0.4.0 created it. \
        The data is copied while its services run. They then stop for the last changes and a comparison of checksums. \
        The old data is kept as the Docker volume NAME-local. Repeat the command to resume it."
)]
pub struct Convert {
    /// Volume name
    #[arg(value_name = "NAME", add = names::mirrored_volumes())]
    name: String,
    /// Show the plan without applying it
    #[arg(short = 'C', long)]
    plan: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// The services that mount a volume as a local one, or that an earlier run has stopped.
fn users(actual: &Actual, volume: &str) -> Vec<String> {
    let services = actual.services.iter().filter(|(_, found)| {
        let is_stopped = found
            .spec
            .labels
            .iter()
            .any(|all| all.contains_key(CONVERTING));
        volume_mounts(&found.spec).any(|mount| {
            mount.source.as_deref() == Some(volume) && (is_stopped || !is_mirrored(mount))
        })
    });
    services.map(|(name, _)| name.clone()).collect()
}

impl Convert {
    /// Converts the volume, or finishes that.
    pub fn run(&self, context: &Context<'_>) -> Result<ExitCode> {
        let volume = self.volume(context)?;
        let again = format!(
            "`hive -s {} volumes convert {}`",
            context.stage.name, self.name
        );
        let converted = session::run_part(self.convert(context, volume), || {
            format!(
                "interrupted; no data is lost, but its services may be stopped until you run {again} again"
            )
        });
        let observed = single_node::observe(
            context,
            &mut Manager::new(&context.private, context.stage)?,
            false,
        );
        converted.and(observed).map(|()| ExitCode::SUCCESS)
    }

    /// The volume as a new host would get it.
    fn volume(&self, context: &Context<'_>) -> Result<Wanted> {
        if !self.plan {
            // Keeps its device ID.
            desired::reading(context, Purpose::Numbers)?;
        }
        let (site, outside) = (&context.folder.site, outside::of(&context.variables)?);
        let injected = outside.injected.with_single_node(SingleNode::default());
        let evaluation = site.evaluate(context.stage.name, outside.surroundings, injected);
        let reading = site
            .services(&evaluation, &hive_wide::of(context, &evaluation)?)
            .transpose()?;
        let mut volumes = reading
            .iter()
            .flat_map(|reading| wanted::volumes(&reading.services));
        volumes
            .find(|volume| volume.name == self.name)
            .ok_or_else(|| {
                let error = Usage(format!(
                    "stage {} has no mirrored volume `{}`",
                    context.stage.name, self.name
                ));
                CommandError::from(error)
                    .hint("the volume needs `drbd`, and the host a disk for mirrored volumes")
            })
    }

    async fn convert(&self, context: &Context<'_>, volume: Wanted) -> Result<()> {
        let name = &self.name;
        let cluster = Cluster::connect(&context.private, context.stage).await?;
        let connected = &mut Connected::to_all(&cluster, "its volumes are not checked").await;
        let actual = connected.actual(true).await?;
        let (users, record) = (
            users(&actual, name),
            there::records(&mut connected.swarm)
                .await?
                .volumes
                .remove(name),
        );
        let mut local = actual
            .volumes
            .values()
            .filter_map(|volumes| volumes.get(name));
        let local = local.find(|volume| volume.driver != DRIVER);
        if local.is_none() && users.is_empty() {
            output::say(&format!("there is no local volume {name}: nothing to do"));
            return Ok(());
        }
        let nodes = connected.swarm.ask("listing nodes", |docker| async move {
            docker.list_nodes(None).await
        });
        let nodes = Vec::from_iter(
            nodes
                .await
                .map_err(told)?
                .iter()
                .map(hive_records::placement::node),
        );
        let host = match &nodes[..] {
            [node] if record.is_none_or(|record| replicas::is_single(&record.state)) => {
                context.stage.host(&node.host)
            }
            _ => None,
        };
        let host = host.ok_or_else(|| {
            CommandError::from(anyhow!("volume {name} cannot be converted, because the swarm has or had several nodes"))
                .hint("give the mirrored volume another name; `hive apply` then shows how to import the data")
        })?;
        if local.is_some_and(|volume| volume.driver != "local" || !volume.options.is_empty()) {
            let error = anyhow!(
                "Docker's volume {name} has a driver or options, so it is no plain directory"
            );
            return Err(CommandError::from(error)
                .hint("give the mirrored volume another name, and use `hive volumes import`"));
        }
        if !single_node::is_supported(context, host)? {
            let error = anyhow!(
                "{} has no thin pool, or an image of release 0.4.0 or older",
                host.name
            );
            return Err(CommandError::from(error).hint("run `hive apply --upgrade` first"));
        }
        let host = host.short_name();
        let mut mirrored = Mirrored::single(context, connected, volume, host).await?;
        let mut summary = format!(
            "{}The local volume {name} on {host} is copied, and kept as {name}-local.",
            mirrored.plan
        );
        if !users.is_empty() {
            summary += &format!(
                "\nThese services stop for the last changes and a comparison: {}",
                users.join(", ")
            );
        }
        if self.plan {
            return output::data(&(summary + "\n"));
        }
        let (stage, yes) = (context.stage.name.name(), self.yes);
        confirmation::ask_async(context.global, &summary, stage, yes).await?;
        claim::before_change(context.global)?;
        mirrored
            .write(context.global, connected, &Account::default())
            .await?;
        self.wait_for_volume(context, connected, host).await?;

        let run = async |action| self.on_host(&cluster, host, action).await;
        let copied = async {
            output::say("  copying");
            run("copy").await?;
            services::update(connected, &users, |spec| services::stop(spec, name)).await?;
            output::say("  stopping the services, copying the changes and comparing");
            run("verify").await
        };
        if let Err(error) = copied.await {
            // The next run replaces a container that is left.
            drop(run("unmount").await);
            services::update(connected, &users, services::start).await?;
            return Err(error.hint("the services use the local volume as before; if space is short, raise `size`, and repeat this command"));
        }
        claim::before_change(context.global)?;
        let switched = async {
            run("switch").await?;
            history::note(context.global, format!("volume {name} converted"));
            services::update(connected, &users, |spec| {
                services::start(spec);
                services::mirror(spec, name);
            })
            .await
        };
        let hint = "no data is lost; repeat this command, which starts the services again";
        switched.await.map_err(|error| error.hint(hint))?;
        wait_for_services(connected, &users).await?;
        output::say(&format!(
            "volume {name} is converted; `hive docker volume rm {name}-local` removes the old data"
        ));
        Ok(())
    }

    async fn on_host(&self, cluster: &Cluster, host: &str, action: &str) -> Result<()> {
        let name = &self.name;
        let (alias, kept) = (format!("{RESTORE_PREFIX}{name}"), format!("{name}-local"));
        let words = [
            "sudo",
            "-n",
            "sh",
            "-c",
            include_str!("host.sh"),
            "sh",
            action,
            name,
            &alias,
            RESTORE_HOLD,
            &kept,
        ];
        let command = words.map(super::transfer::quote).join(" ");
        let output = cluster.output(host, &[&command], COPY_TIMEOUT).await;
        output.with_context(|| format!("converting volume {name} on {host}"))?;
        Ok(())
    }

    /// Waits until only the local volume keeps the host from being done.
    async fn wait_for_volume(
        &self,
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        host: &str,
    ) -> Result<()> {
        let (name, asker, start) = (
            &self.name,
            Asker::of(&context.private, context.stage)?,
            Instant::now(),
        );
        let advice = format!("hive volumes convert {name}");
        loop {
            let record = there::records(&mut connected.swarm)
                .await?
                .volumes
                .remove(name);
            let report = asker
                .ask()
                .await
                .remove(host)
                .and_then(|all| all.ok()?.volumes.remove(name));
            if let Some((record, report)) = record.zip(report)
                && record.state.birth == Birth::Formatted
                && report.size == record.state.size
                && (report.settled || report.trouble.is_some_and(|text| text.contains(&advice)))
            {
                return Ok(());
            }
            if start.elapsed() > TIMEOUT {
                let error =
                    anyhow!("the mirrored volume {name} is not ready; no service was changed");
                return Err(
                    CommandError::from(error).hint("see `hive volumes`, and repeat this command")
                );
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

async fn wait_for_services(connected: &mut Connected<'_>, names: &[String]) -> Result<()> {
    let start = Instant::now();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let actual = connected.actual(false).await?;
        let tasks = |name: &String| actual.services.get(name)?.tasks;
        let Some(name) = names
            .iter()
            .find(|name| tasks(name).is_some_and(|(running, desired)| running < desired))
        else {
            return Ok(());
        };
        if start.elapsed() > TIMEOUT {
            let error = anyhow!("the volume is converted, but service {name} has not started");
            return Err(CommandError::from(error).hint(format!("see `hive ps {name}`")));
        }
    }
}
