//! The CLI's side of backups, logs and monitoring: requests to `hived repository` over ssh.

pub mod config;
pub mod zabbix;

use std::io::{BufRead as _, BufReader, Seek as _, Write as _};
use std::path::PathBuf;
use std::process::{ChildStdout, ExitCode, ExitStatus, Stdio};

use anyhow::{Context as _, anyhow};
use hive_repository::request::{COMMAND, Request, UNSUPPORTED_STATUS};
use hive_site::{Host, Stage};
use hive_system::{Failure, Program};
use serde::de::DeserializeOwned;

use crate::args::Global;
use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result};
use crate::phases::Context;
use crate::site_folder::SiteFolder;
use crate::{output, remote, ssh_files};

const CONNECT_TIMEOUT: u64 = 20;
const SSH_FAILED: i32 = 255;
const NOT_FOUND: i32 = 127;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error(
        "{0} runs an image without backups, log collection and monitoring; run `hive bake` and `hive upgrade`"
    )]
    Unsupported(String),
    #[error("cannot reach {0}: {1}")]
    Unreachable(String, String),
    #[error("{0}: {1}")]
    Failed(String, String),
}

/// A host that serves requests.
pub struct Remote {
    ssh_config: PathBuf,
    host: String,
}

impl Remote {
    fn new(private: &ContextFolder, host: &Host) -> Self {
        Self {
            ssh_config: ssh_files::config_file(private),
            host: host.name.clone(),
        }
    }

    /// The stage's repository host.
    pub fn repository(private: &ContextFolder, stage: &Stage) -> Result<Self> {
        let host = own_repository(stage)
            .with_context(|| format!("stage {} has no repository host of its own", stage.name))?;
        if !ssh_files::hosts(private)?.contains(&host.name) {
            let error = anyhow!("the repository host {} has not been created", host.name);
            return Err(CommandError::from(error).hint("run `hive build-infra`"));
        }
        Ok(Self::new(private, host))
    }

    /// The repository host of the selected stage.
    pub fn open(global: &Global) -> Result<Self> {
        let folder = SiteFolder::open(global)?;
        Self::repository(&folder.context(), folder.stage(global)?)
    }

    fn ssh(&self, command: &[&str]) -> Program {
        remote::on_host(&self.ssh_config, &self.host, CONNECT_TIMEOUT, command)
    }

    fn error(&self, status: ExitStatus, stderr: String) -> RequestError {
        let host = self.host.clone();
        match status.code() {
            Some(UNSUPPORTED_STATUS | NOT_FOUND) => RequestError::Unsupported(host),
            Some(SSH_FAILED) => RequestError::Unreachable(host, stderr),
            _ => RequestError::Failed(host, stderr),
        }
    }

    fn call(&self, request: &Request) -> Result<hive_system::Output, RequestError> {
        let failed = |error: &dyn std::error::Error| {
            RequestError::Failed(self.host.clone(), error.to_string())
        };
        let input = serde_json::to_vec(request).map_err(|error| failed(&error))?;
        self.ssh(&COMMAND)
            .stdin(input)
            .output()
            .map_err(|error| match error {
                Failure::Failed { status, stderr, .. } => self.error(status, stderr),
                other => failed(&other),
            })
    }

    /// Sends a request whose response is JSON.
    pub fn query<T: DeserializeOwned>(&self, request: &Request) -> Result<T> {
        let response = self.call(request)?;
        String::from_utf8_lossy(&response.stderr)
            .lines()
            .for_each(output::say);
        Ok(serde_json::from_slice(&response.stdout)
            .with_context(|| format!("reading the response of {}", self.host))?)
    }

    /// Sends a request and passes the response to `read`. The host's messages are shown as they arrive.
    pub fn stream(
        &self,
        request: &Request,
        read: impl FnOnce(ChildStdout) -> Result<()>,
    ) -> Result<ExitCode> {
        let mut input = tempfile::tempfile()?;
        input.write_all(&serde_json::to_vec(request)?)?;
        input.rewind()?;
        let ssh = self.ssh(&COMMAND);
        let mut child = ssh
            .command()
            .stdin(input)
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|error| ssh.start_error(error))?;
        let received = child.stdout.take().map_or(Ok(()), read);
        let status = child.wait()?;
        received?;
        match self.error(status, "ssh failed".into()) {
            _ if status.success() => Ok(ExitCode::SUCCESS),
            // The host has printed the reason.
            RequestError::Failed(..) => Ok(ExitCode::FAILURE),
            error => Err(error.into()),
        }
    }

    /// Sends a request and prints the response.
    pub fn run(&self, request: &Request) -> Result<ExitCode> {
        self.stream(request, |response| {
            let mut lines = BufReader::new(response).split(b'\n');
            lines.try_for_each(|line| output::data(&(String::from_utf8_lossy(&line?) + "\n")))
        })
    }
}

fn own_repository(stage: &Stage) -> Option<&Host> {
    stage
        .repository()
        .filter(|_| stage.shared_repository.is_none())
}

fn is_selected(context: &Context<'_>, host: &Host) -> bool {
    let limit = &context.options.limit;
    limit.is_empty()
        || limit
            .iter()
            .filter_map(|name| context.stage.host(name))
            .any(|named| named.name == host.name)
}

/// The part of `setup-hosts` that a new or reinstalled host needs for backups and monitoring.
pub fn set_up(context: &Context<'_>) -> Result<()> {
    let options = &context.options;
    let Some(host) =
        own_repository(context.stage).filter(|_| !options.check && options.tags.is_empty())
    else {
        return Ok(());
    };
    if is_selected(context, host) {
        config::resend(context, host)?;
    }
    zabbix::set_up(context, host)
}
