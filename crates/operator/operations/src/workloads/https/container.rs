//! Runs commands in a container of the proxy's image.

use std::time::Duration;

use bollard::Docker;
use bollard::exec::StartExecResults;
use bollard::models::ExecConfig;
use futures_util::TryStreamExt as _;
use hive_site::redact;
use hive_site::service::https::{CADDYFILE_VARIABLE, SCRIPT};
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
    /// Runs a subcommand of the container's script.
    pub async fn script(&self, subcommand: &str, caddyfile: &str) -> Result<Outcome> {
        let variable = format!("{CADDYFILE_VARIABLE}={caddyfile}");
        self.run(&["bash", SCRIPT, subcommand], vec![variable], &[])
            .await
    }

    /// The certificates and errors that an issuer offers to the proxies. Nothing is offered before its first start.
    pub async fn published(&self) -> Result<String> {
        let archive = "/run/hive-proxy/public/certificates.tar.gz";
        let command = ["tar", "-xzOf", archive, "./issued"];
        let outcome = self.run(&command, Vec::new(), &[]).await?;
        Ok(match outcome.is_success {
            true => outcome.output,
            false => String::new(),
        })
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
