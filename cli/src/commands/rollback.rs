//! `hive rollback`: a service back to its definition before the last update, or with `--data` to a snapshot.

use std::process::ExitCode;

use hive_access::local_data;
use hive_deploy::convergence::Goal;
use hive_deploy::rollback::rollback;
use hive_inventory::jobs::{FINISH_RESTORE, RESTORING, is_restoring, is_runner};
use hive_operations::invocation::args::Global;
use hive_operations::site::names;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::swarm::cluster::{self, Cluster, json, session};
use hive_operations::workflow::image_updates;
use hive_operations::workflow::phases::Context;
use hive_operations::workloads::checkpoints::{self, rollback as with_data};
use hive_operations::workloads::deployment::account::{Account, State};
use hive_operations::workloads::deployment::connected::{Connected, told};
use hive_operations::workloads::deployment::failure;
use hive_operations::workloads::deployment::waiting::{self, Waiting};
use hive_site::service::https::CADDYFILE_LABEL;
use hive_snapshots::checkpoints::Wanted;
use serde_json::Value;

use crate::error::{CommandError, Result, Usage};
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A second rollback restores the newer definition. If only the image's digest differs, hive.lock \
     pins the restored one. The inventory is not changed: `hive apply` asks before it undoes the rollback, and \
     `hive deploy-services` does not. With --data, the same command resumes an interrupted rollback, and does nothing \
     after a finished one."
)]
pub struct Rollback {
    /// Service name, or with --data also a stack
    #[arg(value_name = "SERVICE", add = names::services())]
    service: String,
    /// Return definitions, images and mirrored volumes to the snapshot from before the last update, discarding later writes
    #[arg(long, conflicts_with_all = ["detach", "timeout"])]
    data: bool,
    /// Use this snapshot
    #[arg(long, value_name = "ID", requires = "data")]
    snapshot: Option<String>,
    /// Return to the state before the last rollback with --data
    #[arg(long, requires = "data", conflicts_with = "snapshot")]
    undo: bool,
    /// Take no snapshot of the present data
    #[arg(long, requires = "data")]
    no_undo: bool,
    /// End an unfinished rollback, and start the services with the data as it is
    #[arg(long, requires = "data", conflicts_with_all = ["snapshot", "undo", "no_undo"])]
    abort: bool,
    /// Do not ask for confirmation
    #[arg(short, long, requires = "data")]
    yes: bool,
    #[command(flatten)]
    waiting: Waiting,
}

impl Rollback {
    /// Rolls the service back.
    ///
    /// # Errors
    /// There is no such service, nothing to go back to, or its tasks do not come to run.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        if self.data {
            return self.with_data(global).map(|()| ExitCode::SUCCESS);
        }
        let account = Account::default();
        let words = || match account.is_at_rest() {
            true => account.words(),
            false => format!("interrupted; {}", self.look_first()),
        };
        session::run_part(self.back(global, &account), words)?;
        Ok(ExitCode::SUCCESS)
    }

    fn with_data(&self, global: &Global) -> Result<()> {
        session::exit_on_signal_between_parts(
            "interrupted; a rollback that has started continues, and the same command completes it",
        )?;
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        if self.abort {
            return with_data::abort(&context, &self.service, self.yes);
        }
        let options = with_data::Options {
            name: &self.service,
            wanted: match &self.snapshot {
                Some(id) => Wanted::Id(id),
                None if self.undo => Wanted::Undo,
                None => Wanted::LastUpdate,
            },
            no_undo: self.no_undo,
            yes: self.yes,
        };
        let services = with_data::run(&context, options)?;
        let record = async {
            let cluster = cluster::of_stage(global).await?;
            for name in &services {
                record_image(global, &cluster, name).await;
            }
            checkpoints::resolve(&cluster, services.clone()).await
        };
        session::run_part(record, || {
            "interrupted; hive.lock may lack the restored images".into()
        })
    }

    /// Twice would lead to the newer definition again.
    fn look_first(&self) -> String {
        let name = &self.service;
        format!(
            "the rollback may be in progress. Check `hive ps {name}` before retrying: a second \
             rollback restores the newer definition"
        )
    }

    async fn back(&self, global: &Global, account: &Account) -> Result<()> {
        let cluster = cluster::of_stage(global).await?;
        let mut connected = Connected::to_swarm(&cluster).await;
        let actual = connected.actual(false).await?;
        let name = &self.service;
        if !actual.services.contains_key(name) {
            let names: Vec<&str> = actual.services.keys().map(String::as_str).collect();
            let has = match names.as_slice() {
                [] => "it has none".to_owned(),
                names => format!("it has {}", names.join(", ")),
            };
            return Err(Usage(format!("the swarm has no service `{name}`; {has}")).into());
        }
        if is_restoring(&actual.services[name].spec.labels) {
            let error = anyhow::anyhow!("service {name}: {RESTORING}");
            return Err(CommandError::from(error).hint(FINISH_RESTORE));
        }
        if is_runner(&actual.services[name].spec.labels) {
            return Err(anyhow::anyhow!(
                "service {name} runs a job, and a rollback would repeat or stop a run"
            )
            .into());
        }
        if actual.services[name]
            .spec
            .labels
            .iter()
            .any(|labels| labels.contains_key(CADDYFILE_LABEL))
        {
            let error = anyhow::anyhow!(
                "a rollback of {name} would not change the routes of its running tasks"
            );
            return Err(
                CommandError::from(error).hint("revert the inventory, then run `hive apply`")
            );
        }
        let link = cluster.manager().await;
        match json::ask(link.socket(), &format!("GET /services/{name}"), "").await {
            Ok(found) if leads_nowhere(&found) => return Err(nowhere(name)),
            Ok(found) if loses_data_host(&found) => {
                let error = anyhow::anyhow!(
                    "the previous definition of {name} does not keep it on the host of its local volumes"
                );
                return Err(
                    CommandError::from(error).hint("revert its definition, and deploy that")
                );
            }
            Ok(found) if only_loses_placement(&found) => {
                let error = anyhow::anyhow!(
                    "the previous definition of {name} has no placement, and rolling back to it could crash the manager's Docker"
                );
                return Err(
                    CommandError::from(error).hint("revert its definition, and deploy that")
                );
            }
            Ok(_) => {}
            Err(error) => return Err(link.explain(error).await.into()),
        }
        account.is(State::CarryingOut {
            done: 0,
            all: 1,
            now: Some(format!("roll back service {name}")),
        });
        let answer = rollback(&mut connected.swarm, name).await;
        answer.map_err(|error| match error.is_passing() {
            true => CommandError::from(anyhow::anyhow!(error.to_string())).hint(self.look_first()),
            false => told(error),
        })?;
        output::say(&format!(
            "  service {name} is rolling back to its previous definition"
        ));
        record_image(global, &cluster, name).await;
        checkpoints::resolve(&cluster, vec![name.clone()]).await?;
        if self.waiting.detach {
            return Ok(());
        }
        let services = [(name.clone(), Goal::Rollback)];
        let seconds = self.waiting.timeout;
        let swarm = &mut connected.swarm;
        let states = waiting::wait(swarm, &services, &Default::default(), seconds, account).await?;
        failure::judge(&cluster, &states).await
    }
}

async fn record_image(global: &Global, cluster: &Cluster, name: &str) {
    match image_updates::record_rollback(global, cluster, name).await {
        Ok(changes) => changes.iter().for_each(|change| {
            output::say(&format!("hive.lock: {change}; keep it in version control"));
        }),
        Err(error) => output::warn(&format!(
            "hive.lock was not updated ({}); run `hive lock --keep-running {name}`",
            error.last_cause()
        )),
    }
}

/// Whether the previous definition mounts one of the volumes for which the current one is pinned, and may run elsewhere.
fn loses_data_host(service: &Value) -> bool {
    let [old, new] = ["PreviousSpec", "Spec"].map(|key| local_data::Service::of(&service[key]));
    let none = Default::default();
    let is_kept = |mount: &local_data::Mount| new.local(&none).any(|it| it.source == mount.source);
    new.data_host.is_some() && old.data_host != new.data_host && old.mounts.iter().any(is_kept)
}

/// dockerd crashes when it compares a task with a service that differs from it only by lacking a placement.
fn only_loses_placement(service: &Value) -> bool {
    let mut task = service["Spec"]["TaskTemplate"].clone();
    let placement = task.as_object_mut().and_then(|it| it.remove("Placement"));
    placement.is_some() && task == service["PreviousSpec"]["TaskTemplate"]
}

/// Whether the last update only started the tasks anew: docker remembers one definition, and that is the same.
fn leads_nowhere(service: &Value) -> bool {
    let definition = |name: &str| {
        let mut spec = service[name].clone();
        if let Some(task) = spec["TaskTemplate"].as_object_mut() {
            task.remove("ForceUpdate");
        }
        spec
    };
    service["PreviousSpec"].is_object() && definition("PreviousSpec") == definition("Spec")
}

fn nowhere(name: &str) -> CommandError {
    let told = format!(
        "the previous definition of {name} is the same as the current one: the last update only restarted its tasks"
    );
    CommandError::from(anyhow::anyhow!(told))
        .hint("nothing was changed. Revert the inventory, then run `hive apply`")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_rollback_that_would_crash_dockerd_is_recognized() {
        let service = |previous| {
            let task = serde_json::json!({"Runtime": "a", "Placement": {}});
            serde_json::json!({"Spec": {"TaskTemplate": task}, "PreviousSpec": {"TaskTemplate": previous}})
        };
        assert!(only_loses_placement(&service(
            serde_json::json!({"Runtime": "a"})
        )));
        assert!(!only_loses_placement(&service(
            serde_json::json!({"Runtime": "b"})
        )));
        assert!(!only_loses_placement(&service(
            serde_json::json!({"Runtime": "a", "Placement": {}})
        )));
    }

    #[test]
    fn a_service_that_was_only_started_anew_has_nothing_to_go_back_to() {
        let spec = |image: &str, count: u64| json!({"Name": "web", "TaskTemplate": {"ForceUpdate": count, "ContainerSpec": {"Image": image}}});
        let service = |before: Value| json!({"Spec": spec("web:2", 3), "PreviousSpec": before});
        assert!(leads_nowhere(&service(spec("web:2", 2))));
        assert!(!leads_nowhere(&service(spec("web:1", 3))));
        // Docker says itself that there is none.
        assert!(!leads_nowhere(&json!({"Spec": spec("web:2", 3)})));
    }
}
