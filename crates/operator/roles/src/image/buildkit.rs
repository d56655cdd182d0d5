//! Builds with the engine's BuildKit. The local Docker CLI provides the session that serves secrets and logins.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::Seek as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_context::output;
use hive_deploy::logins::Logins;
use hive_inventory::kills::BATCH_CGROUP;
use hive_site::service::DockerfileOptions;
use hive_system::Program;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::Builder;

/// Shorter lines of a secret, such as a brace, would hide unrelated output.
const MIN_CONCEALED: usize = 4;

/// One build.
pub(super) struct Build<'a> {
    pub name: &'a str,
    pub tag: &'a str,
    pub archive: File,
    pub dockerfile: &'a str,
    pub options: &'a DockerfileOptions,
    pub secrets: &'a BTreeMap<String, Vec<u8>>,
}

impl Build<'_> {
    pub async fn run(mut self, builder: &Builder<'_>) -> Result<()> {
        let private = tempfile::Builder::new()
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(&builder.ansible.context)?;
        fs::write(
            private.path().join("config.json"),
            config(&builder.engine.credentials),
        )?;
        let mut help = docker(builder.socket, private.path());
        let help = help.arg("--help").output().await;
        ensure!(
            help.is_ok_and(|help| String::from_utf8_lossy(&help.stdout).contains("--secret")),
            "the Dockerfile needs BuildKit, and this machine has no Docker CLI that supports it; \
             install docker-cli and docker-buildx, or docker.io on Debian 12"
        );
        let mut command = docker(builder.socket, private.path());
        command.args([
            "--progress=plain",
            "--cgroup-parent",
            BATCH_CGROUP,
            "--tag",
            self.tag,
            "--file",
            self.dockerfile,
        ]);
        let options = self.options;
        command.args((builder.force || options.no_cache).then_some("--no-cache"));
        for (name, value) in &builder.environment {
            // Other users can read arguments, and a proxy's URL may contain a login.
            match value.contains('@') {
                true => command.env(name, value).arg(format!("--build-arg={name}")),
                false => command.arg(format!("--build-arg={name}={value}")),
            };
        }
        command.args(options.target.iter().map(|name| format!("--target={name}")));
        command.args(
            options
                .network
                .iter()
                .map(|name| format!("--network={name}")),
        );
        command.args(options.shm_size.map(|bytes| format!("--shm-size={bytes}")));
        for (flag, separator, pairs) in [
            ("build-arg", '=', &options.args),
            ("label", '=', &options.labels),
            ("add-host", ':', &options.extra_hosts),
        ] {
            let option = |(name, value)| format!("--{flag}={name}{separator}{value}");
            command.args(pairs.iter().map(option));
        }
        for (index, (id, value)) in self.secrets.iter().enumerate() {
            fs::write(private.path().join(format!("secret{index}")), value)?;
            command.arg(format!("--secret=id={id},src=secret{index}"));
        }
        self.archive.rewind()?;
        command
            .arg("-")
            .stdin(self.archive)
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let mut child = command.spawn().context("starting docker")?;
        let mut lines =
            BufReader::new(child.stderr.take().context("docker has no output")?).split(b'\n');
        let mut last = String::new();
        while let Some(line) = lines.next_segment().await? {
            if !line.is_empty() {
                last = conceal(&line, self.secrets);
                output::say(&format!("{} | {last}", self.name));
            }
        }
        ensure!(
            child.wait().await?.success(),
            "building the Dockerfile: {last}"
        );
        Ok(())
    }
}

/// `docker build`, without the operator's choice of engine, builder or platform.
fn docker(socket: &Path, directory: &Path) -> Command {
    let mut command = Command::from(Program::new("docker").arg("build").dir(directory).command());
    for (name, _) in std::env::vars_os() {
        if ["DOCKER_", "BUILDX_", "BUILDKIT_"]
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            command.env_remove(name);
        }
    }
    command.env("DOCKER_HOST", format!("unix://{}", socket.display()));
    command
        .env("DOCKER_CONFIG", directory)
        .env("DOCKER_BUILDKIT", "1")
        .kill_on_drop(true);
    command
}

/// The CLI's configuration: one login per registry, and the operator's plugins.
fn config(logins: &Logins) -> String {
    let auths = hive_deploy::logins::for_builds(logins).map(|(registry, login)| {
        let pair =
            [&login.username, &login.password].map(|part| part.as_deref().unwrap_or_default());
        (registry, json!({"auth": STANDARD.encode(pair.join(":"))}))
    });
    let own = std::env::var_os("DOCKER_CONFIG")
        .map(PathBuf::from)
        .or_else(|| Some(std::env::home_dir()?.join(".docker")));
    let plugins = own.map(|directory| directory.join("cli-plugins").display().to_string());
    json!({"auths": BTreeMap::from_iter(auths), "cliPluginsExtraDirs": plugins.as_slice()})
        .to_string()
}

fn conceal(line: &[u8], secrets: &BTreeMap<String, Vec<u8>>) -> String {
    let mut line = String::from_utf8_lossy(line).into_owned();
    for secret in secrets.values() {
        for part in String::from_utf8_lossy(secret)
            .lines()
            .map(str::trim)
            .filter(|part| part.len() >= MIN_CONCEALED)
        {
            line = line.replace(part, "(hidden)");
        }
    }
    line
}
