//! Requests from the CLI. They arrive as JSON on standard input, so no shell interprets user text.

use std::io::{self, Write as _};

use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::error::Result;
use crate::host::{CONFIG, Host};
use crate::{backup, files, logs, zabbix};

/// The command that serves a request on a host.
pub const COMMAND: [&str; 5] = ["sudo", "-n", "hived", "repository", "request"];
/// The exit status of a `hived` that predates [`COMMAND`].
pub const UNSUPPORTED_STATUS: i32 = 2;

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
}

impl Request {
    pub(crate) fn serve(self, host: &Host) -> Result {
        if !matches!(self, Self::ZabbixAgent(_)) {
            host.require_repository()?;
        }
        match self {
            Self::Configure(config) => {
                config.validate()?;
                logs::validate(&config.logs)?;
                files::write(&host.path(CONFIG), 0o600, &serde_json::to_vec(&config)?)
            }
            Self::Backup(targets) => backup::run(host, &targets),
            Self::List(targets) => print(&backup::list(host, &targets)?),
            Self::Fetch(file) => backup::send(host, &file, &mut io::stdout().lock()),
            Self::PlanRestore(selection) => print(&backup::restore::plan(host, &selection)?),
            Self::Restore(steps) => backup::restore::apply(host, &steps),
            Self::History(query) => {
                logs::history::print(host, &query, &mut io::BufWriter::new(io::stdout().lock()))
            }
            Self::CheckTlsLogging => logs::check_tls(host),
            Self::ProbeZabbix => print(&zabbix::probe(host)),
            Self::StartZabbix(password) => zabbix::start(host, &password),
            Self::StopZabbix => zabbix::stop(host),
            Self::ZabbixAgent(enabled) => zabbix::set_agent(host, enabled),
        }
    }
}

fn print(value: &impl Serialize) -> Result {
    Ok(writeln!(io::stdout(), "{}", serde_json::to_string(value)?)?)
}
