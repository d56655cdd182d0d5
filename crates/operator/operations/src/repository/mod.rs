//! The CLI's side of backups, logs and monitoring: requests to `hived repository` over ssh.

pub mod alerts;
pub mod config;
pub mod endings;
pub mod kit;
mod mapping;
pub(crate) mod policy;
pub(crate) mod restic;
mod unheeded;

use std::io::{BufRead as _, BufReader, Seek as _, Write as _};
use std::path::PathBuf;
use std::process::{ChildStdout, ExitCode, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use hive_repository::request::{
    COMMAND, Capabilities, Request, UNKNOWN_REQUEST, UNSUPPORTED_STATUS,
};
use hive_site::{Host, Stage};
use hive_system::{Failure, Program};
use serde::de::DeserializeOwned;

use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::site::phase_context::Context;
use crate::site::site_folder::SiteFolder;
use crate::{output, remote, ssh_files};

const CONNECT_TIMEOUT: u64 = 20;
const SSH_FAILED: i32 = 255;
const NOT_FOUND: i32 = 127;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The image has no repository agent.
    #[error(
        "{0} runs an image without backups, log collection and monitoring; run `hive bake` and `hive upgrade`"
    )]
    Unsupported(String),
    /// The agent does not know the request.
    #[error("{0} runs an image that predates this feature; run `hive bake` and `hive upgrade`")]
    Outdated(String),
    /// ssh failed, with its message.
    #[error("cannot reach {0}: {1}")]
    Unreachable(String, String),
    /// The host reported this error.
    #[error("{0}: {1}")]
    Failed(String, String),
}

impl RequestError {
    /// Whether the host's image is too old for the request.
    pub fn is_unsupported(&self) -> bool {
        matches!(self, Self::Unsupported(_) | Self::Outdated(_))
    }
}

/// A host that serves requests.
pub struct Remote {
    ssh_config: PathBuf,
    pub(crate) host: String,
}

impl Remote {
    /// Any host of the stage.
    pub fn new(private: &ContextFolder, host: &Host) -> Self {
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
            return Err(CommandError::from(error).hint("run `hive apply`"));
        }
        Ok(Self::new(private, host))
    }

    /// The repository host of the selected stage.
    pub fn open(global: &Global) -> Result<Self> {
        let folder = SiteFolder::open(global)?;
        Self::repository(&folder.context(), folder.stage(global)?)
    }

    pub(crate) fn ssh(&self, command: &[&str]) -> Program {
        remote::on_host(&self.ssh_config, &self.host, CONNECT_TIMEOUT, command)
    }

    fn error(&self, status: ExitStatus, stderr: String) -> RequestError {
        let host = self.host.clone();
        match status.code() {
            Some(UNSUPPORTED_STATUS | NOT_FOUND) => RequestError::Unsupported(host),
            Some(SSH_FAILED) => RequestError::Unreachable(host, stderr),
            _ if stderr.contains(UNKNOWN_REQUEST) => RequestError::Outdated(host),
            _ => RequestError::Failed(host, stderr),
        }
    }

    /// Sends a request and returns what the host printed.
    pub fn call(&self, request: &Request) -> Result<hive_system::Output, RequestError> {
        self.call_within(request, None)
    }

    pub(crate) fn call_within(
        &self,
        request: &Request,
        timeout: Option<Duration>,
    ) -> Result<hive_system::Output, RequestError> {
        let failed = |error: &dyn std::error::Error| {
            RequestError::Failed(self.host.clone(), error.to_string())
        };
        let input = serde_json::to_vec(request).map_err(|error| failed(&error))?;
        let ssh = self.ssh(&COMMAND).stdin(input);
        let ssh = timeout.into_iter().fold(ssh, Program::within);
        ssh.output().map_err(|error| match error {
            Failure::Failed { status, stderr, .. } => self.error(status, stderr),
            other => failed(&other),
        })
    }

    /// What the host has and supports.
    pub fn capabilities(&self) -> Result<Capabilities, RequestError> {
        serde_json::from_slice(&self.call(&Request::Capabilities)?.stdout)
            .map_err(|error| RequestError::Failed(self.host.clone(), error.to_string()))
    }

    /// The error for a feature that its [`Capabilities`] lack.
    pub fn outdated(&self) -> RequestError {
        RequestError::Outdated(self.host.clone())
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
            lines.try_for_each(|line| {
                let line = String::from_utf8_lossy(&line?).into_owned() + "\n";
                output::data(&hive_context::terminal::for_stdout(&line))
            })
        })
    }
}

/// Sends a request to several hosts at once.
pub(crate) fn call_each<'a>(
    private: &ContextFolder,
    hosts: impl Iterator<Item = &'a Host>,
    request: &Request,
) -> Vec<Result<hive_system::Output, RequestError>> {
    std::thread::scope(|scope| {
        let spawn = |remote: Remote| scope.spawn(move || remote.call(request));
        let threads: Vec<_> = hosts
            .map(|host| Remote::new(private, host))
            .map(spawn)
            .collect();
        let join = |thread: std::thread::ScopedJoinHandle<'_, _>| {
            thread
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        };
        threads.into_iter().map(join).collect()
    })
}

pub(crate) fn own_repository(stage: &Stage) -> Option<&Host> {
    stage
        .repository()
        .filter(|_| stage.shared_repository.is_none())
}

pub(crate) fn is_selected(context: &Context<'_>, host: &Host) -> bool {
    let limit = &context.options.limit;
    limit.is_empty()
        || limit
            .iter()
            .filter_map(|name| context.stage.host(name))
            .any(|named| named.name == host.name)
}

/// Brings the off-site copy's site directory and packages up to date, if the stage has one.
/// Warns of a failure, and returns false.
pub fn update_kit(context: &Context<'_>) -> bool {
    update_offsite(context, kit::deliver)
}

fn update_offsite(context: &Context<'_>, send: fn(&Context<'_>, &Remote) -> Result<()>) -> bool {
    let deliver = || match own_repository(context.stage) {
        _ if hive_runner::copy::is_restored(&context.folder.root) => Ok(()),
        Some(host) if config::deployed(context)?.is_some_and(|config| config.restic.is_some()) => {
            send(context, &Remote::new(&context.private, host))
        }
        _ => Ok(()),
    };
    let Err(error) = deliver() else {
        return true;
    };
    kit::warn(error.about("adding the site directory to the off-site copy"));
    false
}
