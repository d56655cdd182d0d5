//! `hive ui`: the page that shows the swarm, served to this computer only (crate hive-ui).

mod stage;

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::process::{ExitCode, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use anyhow::Context;
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::swarm::cluster::{Cluster, Link, session};
use hive_system::{Failure, Program};
use hive_ui::server::Title;
use hive_ui::watch::{Board, Connecting};
use hive_ui::{Connector, Server};

use crate::error::Result;
use crate::output;

/// Options of `hive ui`.
#[derive(Debug, clap::Args)]
pub struct Ui {
    /// Port to listen on at 127.0.0.1; 0 picks a free port
    #[arg(long, value_name = "N", default_value_t = 0)]
    port: u16,
    /// Open the dashboard in a browser
    #[arg(long)]
    open: bool,
}

impl Ui {
    /// Serves the page until Ctrl-C.
    ///
    /// # Errors
    /// No manager can be reached at the start, or the port is taken.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        session::run_with(self.serve(global), || None)
    }

    async fn serve(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let title = Title {
            site: folder.site.name.clone(),
            stage: stage.name.name().to_owned(),
        };
        let cluster = Cluster::connect(&folder.context(), stage).await?;
        let board = Arc::new(Board::default());
        let server = Server::bind(self.port, title, board.clone()).await?;
        stage::follow(folder.context(), stage.clone(), board.clone());
        let url = server.url();
        output::data(&format!("{url}\n"))?;
        output::say(
            "Keep this URL private: it grants read access to the swarm. Press Ctrl-C to stop.",
        );
        // Goes with this command.
        let _page = if self.open { Some(open(&url)?) } else { None };
        let managers = Arc::new(Managers::of(cluster).await);
        tokio::join!(server.run(), hive_ui::watch(managers, board));
        Ok(ExitCode::SUCCESS)
    }
}

/// Shows the address in a browser. Others of this computer can read the words that a program was started with, so the
/// browser gets a private file that leads on.
fn open(url: &str) -> Result<tempfile::TempDir> {
    let folder = tempfile::Builder::new().prefix("hive-ui-").tempdir();
    let folder = folder.context("creating a private directory for the dashboard URL")?;
    let file = folder.path().join("page.html");
    let html = format!(
        "<!doctype html><meta charset=\"utf-8\"><meta name=\"referrer\" content=\"no-referrer\">\
         <meta http-equiv=\"refresh\" content=\"0; url={url}\"><title>hive</title>"
    );
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&file)
        .and_then(|mut opened| opened.write_all(html.as_bytes()))
        .with_context(|| format!("writing {}", file.display()))?;
    let browser = Program::new("xdg-open").package("xdg-utils").arg(&file);
    if let Err(error) = start(&browser) {
        output::warn(&format!(
            "cannot start a browser: {error}; open the URL manually"
        ));
    }
    Ok(folder)
}

/// Starts a program that may go on for longer than this command: where no browser runs yet, xdg-open ends with the one
/// that it starts. Ctrl-C at the terminal is not for it.
fn start(program: &Program) -> Result<(), Failure> {
    let mut command = program.command();
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0);
    let mut child = command.spawn().map_err(|e| program.start_error(e))?;
    let words = program.to_string();
    thread::spawn(move || {
        if let Ok(status) = child.wait()
            && !status.success()
        {
            output::warn(&format!(
                "`{words}` failed with {status}; open the URL manually"
            ));
        }
    });
    Ok(())
}

/// The managers of a stage, one after the other.
struct Managers {
    cluster: Cluster,
    /// The one in use, and whether it was handed out already.
    current: Mutex<(Arc<Link>, bool)>,
}

impl Managers {
    async fn of(cluster: Cluster) -> Self {
        let manager = cluster.manager().await;
        Self {
            cluster,
            current: Mutex::new((manager, false)),
        }
    }

    fn current(&self) -> (Arc<Link>, bool) {
        let current = self.current.lock();
        current.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Another manager; the same one again if there is none, since it may have come back.
    async fn next(&self, lost: &Link) -> Result<Arc<Link>> {
        match self.cluster.next_manager().await {
            Ok(next) => Ok(next),
            Err(error) => match self.cluster.host(lost.host()).await {
                Ok(again) => Ok(again),
                Err(_) => Err(error),
            },
        }
    }
}

impl Connector for Managers {
    fn connect(&self) -> Connecting<'_> {
        Box::pin(async {
            let (link, used) = self.current();
            let link = if used {
                let next = self.next(&link).await;
                next.map_err(|error| error.text().trim_start_matches("error: ").to_owned())?
            } else {
                link
            };
            let docker = link.docker();
            let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
            *current = (link, true);
            Ok(docker)
        })
    }

    fn target(&self) -> String {
        let (link, _) = self.current();
        let short = link.host().split('.').next();
        short.unwrap_or(link.host()).to_owned()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_browser_that_stays_is_not_waited_for() {
        let folder = tempfile::tempdir().unwrap();
        // It goes on when this test does, and gives up when that takes too long.
        let script = "for _ in $(seq 100); do [ -e go ] && exec touch gone; sleep 0.1; done";
        let browser = Program::new("sh").args(["-c", script]).dir(folder.path());
        start(&browser).unwrap();
        fs::write(folder.path().join("go"), "").unwrap();
        let gone = || folder.path().join("gone").exists();
        for _ in 0..200 {
            if gone() {
                break;
            }
            thread::sleep(Duration::from_millis(100));
        }
        assert!(gone());
    }
}
