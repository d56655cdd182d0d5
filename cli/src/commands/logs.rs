//! `hive logs`: what a service's containers say, from all hosts in one stream.

mod engine_error;
mod line;

use std::process::ExitCode;
use std::time::{SystemTime, UNIX_EPOCH};

use bollard::container::LogOutput;
use bollard::query_parameters::LogsOptions;
use futures_util::StreamExt;
use hive_repository::logs::Query;
use hive_repository::request::Request;

use crate::error::{CommandError, Result, Usage};
use crate::output;
use hive_context::terminal;
use hive_operations::invocation::args::Global;
use hive_operations::invocation::moment;
use hive_operations::repository::Remote;
use hive_operations::swarm::cluster::tasks::{Running, Target, service_name};
use hive_operations::swarm::cluster::{self, Cluster, session};
use line::{Line, Parts, Printer};

/// Arguments.
#[derive(Debug, clap::Args)]
pub struct Logs {
    /// Service or task: SERVICE, SERVICE.2, or SERVICE.HOST for a global service
    #[arg(value_name = "SERVICE[.N]")]
    service: String,
    /// Follow log output
    #[arg(short, long)]
    follow: bool,
    /// Show only the last N lines of each task
    #[arg(long, value_name = "N")]
    tail: Option<u64>,
    /// Show logs since a timestamp (2026-01-31T12:00:00Z) or relative time (10m, 2h, 1d)
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Show timestamps
    #[arg(short, long)]
    timestamps: bool,
    /// Read the log collected on the repository host, which includes removed tasks
    #[arg(long, conflicts_with = "follow")]
    history: bool,
}

impl Logs {
    /// Shows what the service says.
    ///
    /// # Errors
    /// The swarm can't be asked, has no such service, or its log driver gives nothing back.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let since = self.since.as_deref().map(since).transpose()?;
        if self.history {
            let query = Query {
                name: self.service,
                since: since.map(i64::from),
                tail: self.tail,
            };
            return Remote::open(global)?.run(&Request::History(query));
        }
        session::run_with(
            async {
                let cluster = cluster::of_stage(global).await?;
                self.show(&cluster, since.unwrap_or_default()).await
            },
            // Following ends with Ctrl-C; that is no news.
            || None,
        )
    }

    async fn show(&self, cluster: &Cluster, since: i32) -> Result<ExitCode> {
        let link = cluster.manager().await;
        let mut running = Running::read(&link).await?;
        let target = running.target(&self.service)?;
        let options = LogsOptions {
            follow: self.follow,
            stdout: true,
            stderr: true,
            since,
            timestamps: self.timestamps,
            tail: self.tail.map_or("all".into(), |n| n.to_string()),
            ..LogsOptions::default()
        };
        // bollard's options lack `details`, which tells of which task a line is.
        let docker = link.docker().with_request_modifier(|mut request| {
            let uri = format!("{}&details=true", request.uri());
            if let Ok(uri) = uri.parse() {
                *request.uri_mut() = uri;
            }
            request
        });
        let service = running.service(&target.service)?;
        let id = service.id.clone().unwrap_or_default();
        warn_of_driver(service);
        let mut printer = Printer::new(output::is_terminal());
        let mut stream = std::pin::pin!(docker.service_logs(&id, Some(options)));
        // What a program says on one stream may come in the middle of a long line on the other.
        let (mut said, mut complained) = (Parts::default(), Parts::default());
        let mut engine_error = engine_error::EngineError::default();
        while let Some(part) = stream.next().await {
            let part = match part {
                Ok(part) => part,
                Err(error) => {
                    let error = link.explain(error).await;
                    return Err(CommandError::from(
                        error.context(format!("reading the log of {}", target.service)),
                    ));
                }
            };
            if engine_error.absorb(&part) {
                continue;
            }
            let parts = match part {
                LogOutput::StdErr { .. } => &mut complained,
                _ => &mut said,
            };
            let Some(line) = parts.add(&part.to_string(), self.timestamps) else {
                continue;
            };
            if line
                .task()
                .is_some_and(|task| !running.tasks.iter().any(|t| t.id.as_deref() == Some(task)))
            {
                // Of a task that began after we looked.
                running = Running::read(&link).await?;
            }
            self.print(&running, &target, &line, &mut printer)?;
        }
        for line in said.rest().chain(complained.rest()) {
            self.print(&running, &target, &line, &mut printer)?;
        }
        if let Some(warning) = engine_error.warning(&running.nodes) {
            output::warn(&warning);
        }
        if self.follow
            && let Some(lost) = link.lost_soon().await
        {
            return Err(lost.into());
        }
        Ok(ExitCode::SUCCESS)
    }

    fn print(
        &self,
        running: &Running,
        target: &Target,
        line: &Line,
        printer: &mut Printer,
    ) -> Result<()> {
        let task = line
            .task()
            .and_then(|id| running.tasks.iter().find(|t| t.id.as_deref() == Some(id)));
        let name = task.map_or_else(|| target.service.clone(), |task| running.task_name(task));
        if let Some(wanted) = &target.task
            && name != format!("{}.{wanted}", target.service)
        {
            return Ok(());
        }
        let host = task.and_then(|task| running.host(task)).unwrap_or("?");
        // The name of a global service's task ends with its host already.
        let source = match name.ends_with(&format!(".{host}")) {
            true => name,
            false => format!("{name}@{host}"),
        };
        output::data(&terminal::for_stdout(&printer.text(&source, line)))
    }
}

/// Drivers that send lines away give them back only from docker's own copy, which may be off.
fn warn_of_driver(service: &bollard::models::Service) {
    let template = service.spec.as_ref().and_then(|s| s.task_template.as_ref());
    let driver = template.and_then(|t| t.log_driver.as_ref()?.name.as_deref());
    if driver == Some("none") {
        let name = service_name(service);
        output::warn(&format!("{name} has no logs: its log driver is `none`"));
    }
}

/// A time for docker: seconds since 1970.
fn since(text: &str) -> Result<i32> {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    let ago = moment::length(text).map(|length| now.as_secs().saturating_sub(length));
    let seconds = ago
        .or_else(|| moment::seconds(text))
        .or_else(|| text.parse().ok());
    seconds
        .and_then(|seconds| i32::try_from(seconds).ok())
        .ok_or_else(|| {
            Usage(format!(
                "invalid time `{text}`; use 10m, 2h, 1d or 2026-01-31T12:00:00Z"
            ))
            .into()
        })
}
