//! Runs `ansible-playbook` and reads the report of the `hive_report` callback.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::{fmt, fs};

use anyhow::{Context, Result};
use hive_context::output;
use hive_system::Program;
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};

use super::{Ansible, Play};

/// How a role keeps a task for hive-builder's hosts.
pub const RPM_GUARD: &str =
    "To run a task only on RPM hosts, add `when: ansible_os_family == \"RedHat\"`";

/// A task that ended the play for a host.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct TaskFailure {
    /// The inventory host.
    pub host: String,
    /// `ROLE : NAME`.
    pub task: String,
    /// `FILE:LINE`.
    pub location: String,
    /// The module.
    pub action: String,
    /// The module's error; empty with `no_log`.
    pub message: String,
}

/// `ansible-playbook` failed.
#[derive(Debug, thiserror::Error)]
pub struct PlayFailed {
    /// Empty if the cause was not a task, such as a syntax error.
    pub tasks: Vec<TaskFailure>,
    status: ExitStatus,
}

impl fmt::Display for PlayFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.tasks.is_empty() {
            return write!(
                f,
                "ansible-playbook failed ({}); see its output above",
                self.status
            );
        }
        let line = |t: &TaskFailure| {
            format!(
                "task `{}` ({}) failed on {}: {}",
                t.task, t.location, t.host, t.message
            )
        };
        f.write_str(&Vec::from_iter(self.tasks.iter().map(line)).join("\n"))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Event {
    Read(PathBuf),
    Failed(TaskFailure),
    Ignored(TaskFailure),
    Skipped(TaskFailure),
}

impl Ansible {
    /// Runs a play. Returns the site's files and directories that it read.
    pub async fn run(&self, play: &Play) -> Result<BTreeSet<PathBuf>> {
        // Lookups resolve relative paths against the playbook's directory; hive's use the site root.
        let playbook = tempfile::Builder::new()
            .prefix(".hive-play-")
            .suffix(".yml")
            .tempfile_in(&self.root)
            .context("creating a temporary playbook in the site root")?;
        fs::write(&playbook, play.playbook.to_string())?;
        let scratch = tempfile::tempdir_in(self.directory())?;
        let file = |name: &str, content: String| {
            let path = scratch.path().join(name);
            fs::write(&path, content).map(|()| path)
        };
        let report = file("report", String::new())?;
        let variables = file("variables.json", serde_json::to_string(&self.extra_vars)?)?;
        let mut watched = vec![self.root.clone(), self.context.clone()];
        watched.extend(
            ["roles_path", "library", "collections_path"]
                .iter()
                .flat_map(|name| self.search_path(name)),
        );
        let watched: Vec<PathBuf> = watched.iter().map(|path| path.join("")).collect();
        let mut program = Program::new(&self.program)
            .dir(&self.root)
            .env("ANSIBLE_CONFIG", self.config_file())
            .env("HIVE_ANSIBLE_REPORT", &report)
            .env("HIVE_ANSIBLE_WATCH", serde_json::to_string(&watched)?)
            .env("HIVE_ANSIBLE_LENIENCY", play.leniency.name())
            .env("PYTHONUNBUFFERED", "1")
            .arg(playbook.path())
            .args(["-e", &format!("@{}", variables.display())])
            .args(self.verbose.then_some("-vvv"))
            .arg("-i")
            .arg(self.directory().join("inventory.yml"));
        if let Some(inventory) = &play.inventory {
            program = program
                .arg("-i")
                .arg(file("targets.json", inventory.to_string())?);
        }
        let status = execute(&program, &play.label).await?;
        let (mut read, mut tasks) = (BTreeSet::new(), Vec::new());
        let mut warnings = BTreeSet::new();
        for line in fs::read_to_string(report)?.lines() {
            match serde_json::from_str(line).context("reading Ansible's report")? {
                Event::Read(path) if path == playbook.path() => {}
                Event::Read(path) => read.extend([path]),
                Event::Failed(task) => tasks.push(task),
                Event::Ignored(t) => warnings.extend([format!(
                    "handler `{}` ({}) failed on {}, which does not stop the build: {}",
                    t.task, t.location, t.host, t.message
                )]),
                Event::Skipped(t) => warnings.extend([format!(
                    "task `{}` ({}) was skipped: hosts have no RPM database. {RPM_GUARD}",
                    t.task, t.location
                )]),
            }
        }
        warnings.iter().for_each(|warning| output::warn(warning));
        match status.success() {
            true => Ok(read),
            false => Err(PlayFailed { tasks, status }.into()),
        }
    }
}

async fn execute(program: &Program, label: &str) -> Result<ExitStatus> {
    let mut command = tokio::process::Command::from(program.command());
    // These would override hive's callback, or apply another engine's settings to the socket.
    for name in [
        "ANSIBLE_CALLBACK_PLUGINS",
        "DOCKER_CONTEXT",
        "DOCKER_TLS",
        "DOCKER_TLS_VERIFY",
    ] {
        command.env_remove(name);
    }
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| program.start_error(error))?;
    tokio::join!(
        relay(child.stdout.take(), label),
        relay(child.stderr.take(), label)
    );
    Ok(child.wait().await?)
}

async fn relay(stream: Option<impl AsyncRead + Unpin>, label: &str) {
    let Some(stream) = stream else { return };
    let mut lines = BufReader::new(stream).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        if !line.is_empty() {
            output::say(&format!("{label} | {}", String::from_utf8_lossy(&line)));
        }
    }
}
