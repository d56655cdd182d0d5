//! Requests from the CLI. They arrive as JSON on standard input, so no shell interprets user text.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_snapshots::checkpoints;
use hive_snapshots::rollback::Rollback;
use serde::{Deserialize, Serialize};

use crate::backup::restoring::{abort, apply, beside, download, extract, restore, retrieve};
use crate::backup::sets::Scope;
use crate::backup::snapshots::rollback::Agents;
use crate::backup::snapshots::{self, Space};
use crate::backup::storage::offsite;
use crate::backup::{RestoreOptions, declared};
use crate::config::{Config, Policy};
use crate::error::{Context as _, Result, fail};
use crate::host::{CONFIG, Host};
use crate::{alerts, backup, files, logs, zabbix};

/// The command that serves a request on a host.
pub const COMMAND: [&str; 5] = ["sudo", "-n", "hived", "repository", "request"];
/// The command that reads the packages which [`Request::ExpectPackages`] named: a line with the SHA-256, then the file.
pub const STORE_PACKAGES: [&str; 5] = ["sudo", "-n", "hived", "repository", "packages"];
/// The exit status of a `hived` that predates [`COMMAND`].
pub const UNSUPPORTED_STATUS: i32 = 2;
/// Part of the message of a `hived` that predates a request.
pub const UNKNOWN_REQUEST: &str = "reading the request: unknown variant";

/// An operation on a host. Data goes to standard output, progress to standard error.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Request {
    /// Validate and store the configuration.
    Configure(Box<Config>),
    /// Back up these targets, or all.
    Backup(Vec<String>),
    /// Print a [`backup::Listing`] for each backup of these targets, or of all.
    List(Vec<String>),
    /// Print a backup file.
    Fetch(String),
    /// Print the [`backup::RestoreStep`]s for a selection.
    PlanRestore(backup::Selection),
    /// Verify the files, then restore them.
    Restore(Vec<backup::RestoreStep>),
    /// Print collected log lines.
    History(logs::Query),
    /// Succeed if the log receiver accepts TLS connections.
    CheckTlsLogging,
    /// Print a [`zabbix::Probe`].
    ProbeZabbix,
    /// Run the loaded Zabbix image with this password for `Admin`.
    StartZabbix(String),
    /// Remove the Zabbix container and keep its database.
    StopZabbix,
    /// Enable or disable the Zabbix agent. Every host accepts this request.
    ZabbixAgent(bool),
    /// Print the [`Capabilities`]. Every host accepts this request.
    Capabilities,
    /// Store the backup policy.
    ConfigurePolicy(Policy),
    /// Store the encrypted site directory, given in base64, for the off-site copy.
    StoreKit(backup::Kit, String),
    /// Like [`Self::Restore`], with options.
    RestoreWith(Vec<backup::RestoreStep>, RestoreOptions),
    /// Download an off-site snapshot, by default the newest, and print the steps that restore these targets from it.
    PlanOffsite(Vec<String>, Option<String>),
    /// Print the steps that return these volumes to their state before the last restore.
    PlanUndo(Vec<String>),
    /// End the unfinished restores of these targets, or all.
    AbortRestore(Vec<String>),
    /// Clear the warnings of these targets, or of all.
    Accept(Vec<String>),
    /// Let this installation write to the off-site repository.
    AcceptOffsite,
    /// Store or remove the alert settings. Every host accepts this request.
    /// The CLI of release 0.5.0 also sends it under the other names.
    #[serde(
        alias = "configure_extended_alerts",
        alias = "configure_repeated_alerts"
    )]
    ConfigureAlerts(Option<Box<alerts::Settings>>),
    /// Send a test alert. Every host accepts this request.
    TestAlerts,
    /// Import or export the data of mirrored volumes.
    Transfer(backup::transfer::Transfer),
    /// Plan a restore without the other volumes of a set.
    Only(Box<Request>),
    /// Like [`Self::PlanOffsite`], and can select a file, by default from the newest snapshot that has it.
    PlanOffsiteFile(backup::Selection, Option<String>),
    /// Print a [`backup::OffsiteFile`] for each off-site backup of these targets, or of all.
    ListOffsite(Vec<String>),
    /// Record the locked packages for the off-site copy, and print those that the host lacks.
    ExpectPackages(backup::Packages),
    /// Print an [`alerts::Alert`] for each condition that holds. Every host accepts this request.
    Alerts(()),
    /// Take the snapshots before an update, and print a [`checkpoints::Response`]. Managers accept this request.
    Snapshot(checkpoints::Request),
    /// Print the unfinished [`Rollback`], or `null`. Managers accept this request and the next three.
    PendingRollback(()),
    /// Succeed if the rollback is possible.
    CheckRollback(Box<Rollback>),
    /// Start this rollback, or else resume the unfinished one.
    RollBack(Option<Box<Rollback>>),
    /// End the unfinished rollback of this stack or service.
    AbortRollback(String),
    /// Like [`Self::Configure`]. Releases up to 0.5 refuse it, where they would ignore the dumps.
    ConfigureDumps(Box<Config>),
    /// Restore a database of the only dump among these steps under a new name.
    RestoreBeside(Vec<backup::RestoreStep>, backup::dump::Beside),
    /// Print what a backup file has at a path, for [`backup::receive_path`].
    FetchPath(String, String),
}

/// The response to [`Request::Capabilities`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Capabilities {
    /// The [`backup::Kit::digest`] of the site directory that the repository host has.
    pub kit: Option<String>,
    /// These three are always true. The CLI of release 0.5.0 requires them.
    sets: bool,
    schedule: bool,
    strip_components: bool,
    /// Whether it can initialize a DRBD 8.4 volume with a single replica.
    pub single_replica: bool,
    /// Whether it knows [`Request::RestoreBeside`] and [`Request::FetchPath`].
    pub parts: bool,
}

impl Request {
    /// The request that stores this configuration.
    pub fn configure(config: Config) -> Self {
        match config.has_dumps() {
            true => Self::ConfigureDumps(Box::new(config)),
            false => Self::Configure(Box::new(config)),
        }
    }

    pub(crate) fn serve(self, host: &Host) -> Result {
        self.serve_with(host, Scope::WholeSets)
    }

    fn serve_with(self, host: &Host, scope: Scope) -> Result {
        if !matches!(
            self,
            Self::ZabbixAgent(_)
                | Self::Capabilities
                | Self::ConfigureAlerts(_)
                | Self::Alerts(())
                | Self::Snapshot(_)
                | Self::PendingRollback(())
                | Self::CheckRollback(_)
                | Self::RollBack(_)
                | Self::AbortRollback(_)
                | Self::TestAlerts
        ) {
            host.require_repository()?;
        }
        match self {
            Self::Configure(config) | Self::ConfigureDumps(config) => {
                config.validate()?;
                logs::validate(&config.logs)?;
                backup::follow_renames(host, &config)?;
                files::write(&host.path(CONFIG), 0o600, &serde_json::to_vec(&config)?)
            }
            Self::Only(request) => request.serve_with(host, Scope::Only),
            Self::Backup(targets) => backup::run(host, &targets),
            Self::List(targets) => print(&backup::list(host, &targets)?),
            Self::Fetch(file) => download::send(host, &file, &mut io::stdout().lock()),
            Self::FetchPath(file, path) => {
                extract::send(host, &file, &path, &mut io::stdout().lock())
            }
            Self::RestoreBeside(steps, it) => beside::restore(host, &steps, &it),
            Self::PlanRestore(selection) => print(&restore::plan(host, &selection, scope)?),
            Self::Restore(steps) => apply::apply(host, &steps, RestoreOptions::default()),
            Self::History(query) => {
                logs::history::print(host, &query, &mut io::BufWriter::new(io::stdout().lock()))
            }
            Self::CheckTlsLogging => logs::check_tls(host),
            Self::ProbeZabbix => print(&zabbix::probe(host)),
            Self::StartZabbix(password) => zabbix::start(host, &password),
            Self::StopZabbix => zabbix::stop(host),
            Self::ZabbixAgent(enabled) => zabbix::set_agent(host, enabled),
            Self::Capabilities => print(&Capabilities {
                kit: offsite::kit_digest(host)?,
                sets: true,
                schedule: true,
                strip_components: true,
                parts: true,
                single_replica: host.path("/proc/drbd").exists(),
            }),
            Self::ConfigurePolicy(policy) => policy.save(&host.root),
            Self::StoreKit(kit, content) => {
                offsite::store_kit(host, &kit, &STANDARD.decode(content).context("decoding")?)
            }
            Self::ExpectPackages(locked) => {
                print(&backup::storage::rebuild::expect_packages(host, locked)?)
            }
            Self::RestoreWith(steps, options) => apply::apply(host, &steps, options),
            Self::PlanOffsite(targets, id) => {
                let selection = backup::Selection {
                    targets,
                    file: None,
                };
                Self::PlanOffsiteFile(selection, id).serve_with(host, scope)
            }
            Self::PlanOffsiteFile(selection, id) => {
                print(&retrieve::plan(host, &selection, id.as_deref(), scope)?)
            }
            Self::ListOffsite(targets) => print(&backup::list_offsite(host, &targets)?),
            Self::PlanUndo(targets) => print(&restore::plan_undo(host, &targets, scope)?),
            Self::AbortRestore(targets) => abort::abort(host, &targets),
            Self::Accept(targets) => backup::accept(host, &targets),
            Self::AcceptOffsite => offsite::accept(host),
            Self::ConfigureAlerts(settings) => alerts::configure(host, settings.map(|s| *s)),
            Self::Alerts(()) => print(&alerts::open(host)),
            Self::Snapshot(request) => {
                let (stage, space) = (declared::gather(host), Space::For(&BTreeMap::new()));
                print(&checkpoints::Response::Taken(snapshots::take(
                    host, &stage, &request, space,
                )?))
            }
            Self::PendingRollback(()) => {
                print(&Agents::connect(host)?.pending()?.map(|it| it.rollback))
            }
            Self::CheckRollback(it) => Agents::connect(host)?.check(*it).map(drop),
            Self::RollBack(it) => Agents::connect(host)?.run(it.map(|it| *it)),
            Self::AbortRollback(name) => {
                match Agents::connect(host)?.abort(|it| it.covers(&name))? {
                    Some(_) => Ok(()),
                    None => fail!("{name} has no unfinished rollback"),
                }
            }
            Self::TestAlerts => alerts::test(host),
            Self::Transfer(transfer) => transfer.serve(host),
        }
    }
}

fn print(value: &impl Serialize) -> Result {
    Ok(writeln!(io::stdout(), "{}", serde_json::to_string(value)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alert_settings_are_accepted_under_each_name_of_release_0_5_0() {
        for name in ["", "extended_", "repeated_"] {
            let text = format!(r#"{{"configure_{name}alerts": {{"repeat_hours": 2}}}}"#);
            let request = serde_json::from_str(&text).unwrap();
            assert!(matches!(request, Request::ConfigureAlerts(Some(_))));
        }
    }
}
