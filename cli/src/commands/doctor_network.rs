//! `hive doctor network`: tests the ports and the MTU between hosts.

use std::process::ExitCode;

use hive_deploy::connectivity::{self, Report};
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::swarm::cluster::session;
use hive_site::Host;

use crate::error::Result;
use crate::{output, remote, ssh_files};

const CONNECT_SECONDS: u64 = 10;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(after_help = "Exits with status 1 if a path has a problem or a host cannot be tested.")]
pub struct DoctorNetwork {
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

impl DoctorNetwork {
    /// Runs the test on all hosts and prints the results.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let context = folder.context();
        let (config, known) = (
            ssh_files::config_file(&context),
            ssh_files::hosts(&context)?,
        );
        let run = async |host: &Host, script: String| {
            if !known.contains(&host.name) {
                return Err("not in ssh_config; run `hive build-infra`".to_owned());
            }
            let quoted = format!("'{}'", script.replace('\'', r"'\''"));
            let program = remote::on_host(
                &config,
                &host.name,
                CONNECT_SECONDS,
                &["sudo", "-n", "bash", "-c", &quoted],
            );
            remote::told(program)
                .await
                .map_err(|error| format!("{error:#}"))
        };
        session::run(async {
            let report = connectivity::examine(stage, run).await;
            match self.json {
                true => output::json("network", &report)?,
                false => output::data(&text(&report))?,
            }
            Ok(ExitCode::from(u8::from(!report.is_healthy())))
        })
    }
}

fn text(report: &Report) -> String {
    let (mut rows, mut problems) = (Vec::new(), String::new());
    for path in &report.paths {
        let mtu = path.mtu.map_or("-".into(), |mtu| mtu.to_string());
        let ports = if path.blocked.is_empty() {
            "open"
        } else {
            "blocked"
        };
        rows.push(vec![path.from.clone(), path.to.clone(), mtu, ports.into()]);
        problems.extend(
            path.problems
                .iter()
                .map(|problem| format!("{} to {}: {problem}\n", path.from, path.to)),
        );
    }
    problems.extend(
        report
            .errors
            .iter()
            .map(|(host, error)| format!("{host} was not tested: {error}\n")),
    );
    match rows.is_empty() {
        true => problems + "there is no pair of hosts to test\n",
        false => output::table(&["FROM", "TO", "MTU", "PORTS"], &rows) + &problems,
    }
}
