//! `hive docker`: the operator's Docker CLI, on a forwarded socket.

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::site::names;
use hive_operations::swarm::cluster::{self, session};
use hive_system::Program;

use crate::error::Result;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Exits with the status of docker. It takes no stage lock and leaves no entry in `hive history`."
)]
pub struct Docker {
    /// Use this host's engine [default: a swarm manager]
    #[arg(short = 't', long, value_name = "HOST", add = names::hosts())]
    target: Option<String>,
    /// Arguments for docker
    #[arg(
        required = true,
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "ARGS"
    )]
    arguments: Vec<OsString>,
}

impl Docker {
    /// Runs docker.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let work = async {
            let cluster = cluster::of_stage(global).await?;
            let link = match &self.target {
                Some(host) => cluster.host(host).await?,
                None => cluster.manager().await,
            };
            let program = Program::new("docker")
                .package("docker-cli")
                .env("DOCKER_HOST", format!("unix://{}", link.socket().display()))
                .args(&self.arguments);
            let mut command = tokio::process::Command::from(program.command());
            for name in [
                "DOCKER_CONTEXT",
                "DOCKER_TLS",
                "DOCKER_TLS_VERIFY",
                "DOCKER_CERT_PATH",
            ] {
                command.env_remove(name);
            }
            let status = command.kill_on_drop(true).status().await;
            let status = status.map_err(|error| program.start_error(error))?;
            let code = status.code().or(status.signal().map(|signal| 128 + signal));
            Ok(ExitCode::from(
                code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1),
            ))
        };
        session::run_with(work, || None)
    }
}
