//! Runs commands in a container of the proxy's image.

use std::time::Duration;

use bollard::Docker;
use bollard::exec::StartExecResults;
use bollard::models::ExecConfig;
use futures_util::TryStreamExt as _;
use hive_site::redact;
use hive_site::service::https::{CADDYFILE_VARIABLE, ISSUER, PROGRAM};
use tokio::io::AsyncWriteExt as _;

use crate::error::Result;

const TIMEOUT: Duration = Duration::from_secs(300);

/// A running container.
pub(super) struct Container {
    pub service: &'static str,
    pub host: String,
    pub id: String,
    pub docker: Docker,
}

pub(super) struct Outcome {
    pub is_success: bool,
    /// Standard output and error, with the values of secrets hidden.
    pub output: String,
}

impl Container {
    /// Runs a subcommand of the container's program.
    pub async fn program(&self, subcommand: &str, caddyfile: &str) -> Result<Outcome> {
        let variable = format!("{CADDYFILE_VARIABLE}={caddyfile}");
        let role = if self.service == ISSUER {
            "issuer"
        } else {
            "proxy"
        };
        self.run(&[PROGRAM, role, subcommand], vec![variable], &[])
            .await
    }

    /// An image that release 0.4.0 or an earlier one built does not.
    pub async fn has_program(&self) -> Result<bool> {
        let test = ["test", "-x", PROGRAM];
        Ok(self.run(&test, Vec::new(), &[]).await?.is_success)
    }

    /// Creates a file. Its content is not part of any Docker object.
    pub async fn write(&self, path: &str, content: &[u8]) -> Result<Outcome> {
        let script = r#"mkdir -p "$(dirname "$0")" && head -c "$1" >"$0""#;
        let length = content.len().to_string();
        self.run(&["sh", "-c", script, path, &length], Vec::new(), content)
            .await
    }

    async fn run(
        &self,
        command: &[&str],
        environment: Vec<String>,
        content: &[u8],
    ) -> Result<Outcome> {
        let config = ExecConfig {
            cmd: Some(command.iter().map(|word| (*word).to_owned()).collect()),
            env: Some(environment),
            attach_stdin: Some(!content.is_empty()),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            ..ExecConfig::default()
        };
        let work = async {
            let exec = self.docker.create_exec(&self.id, config).await?.id;
            let mut text = String::new();
            if let StartExecResults::Attached { output, mut input } =
                self.docker.start_exec(&exec, None).await?
            {
                input.write_all(content).await?;
                input.flush().await?;
                text = output
                    .map_ok(|chunk| chunk.to_string())
                    .try_collect()
                    .await?;
            }
            anyhow::Ok(Outcome {
                is_success: self.docker.inspect_exec(&exec).await?.exit_code == Some(0),
                output: redact::values(text.trim()),
            })
        };
        let result = tokio::time::timeout(TIMEOUT, work).await;
        let doing = format!("running a command in {} on {}", self.service, self.host);
        Ok(result
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| error.context(doing))?)
    }
}
