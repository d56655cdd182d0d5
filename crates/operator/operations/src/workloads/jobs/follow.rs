//! Follows a run through any manager, and prints its output.

use std::io::{self, Write as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hive_access::jobs::{Event, Execution, Outcome, POLL, Progress};
use hive_context::terminal;
use hive_deploy::managers::Managers as _;
use hive_docker::Engine;
use tokio::task::spawn_blocking;

use crate::error::Result;
use crate::invocation::args::Global;
use crate::swarm::cluster::Cluster;
use crate::swarm::{claim, history};

const RETRIES: usize = 3;

/// Makes a blocking request, and repeats it through another manager after a transient error.
pub(crate) async fn call<T: Send + 'static>(
    mut cluster: &Cluster,
    request: impl Fn(&Engine) -> hive_docker::Result<T> + Send + Sync + 'static,
) -> Result<T> {
    let (request, mut retries) = (Arc::new(request), 0..RETRIES);
    loop {
        let (engine, request) = (
            Engine::at(cluster.manager().await.socket().to_owned()),
            request.clone(),
        );
        match spawn_blocking(move || request(&engine)).await? {
            Err(error) if error.is_transient() && retries.next().is_some() => {
                drop(cluster.another().await)
            }
            result => return Ok(result?),
        }
    }
}

/// Where a job's output goes.
#[derive(Clone, Copy)]
pub(super) enum Streams {
    Separate,
    /// Standard output is reserved for the plan or JSON.
    Stderr,
}

/// An execution that outlives an interrupted wait, so that it can be cancelled.
#[derive(Clone)]
pub(super) struct Follower(Arc<Mutex<Execution>>);

impl Follower {
    pub fn new(execution: Execution) -> Self {
        Self(Arc::new(Mutex::new(execution)))
    }

    fn execution(&self) -> MutexGuard<'_, Execution> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub async fn wait(&self, mut cluster: &Cluster, streams: Streams) -> Result<Outcome> {
        loop {
            let shared = self.clone();
            let progress = call(cluster, move |engine| shared.execution().step(engine)).await;
            for event in self.execution().take_events() {
                match (&event, streams) {
                    (Event::Stdout(bytes), Streams::Separate) => {
                        terminal::write(io::stdout(), bytes)?
                    }
                    _ => terminal::write(io::stderr(), event.bytes())?,
                }
            }
            io::stdout().flush()?;
            match progress? {
                Progress::Finished(outcome) => return Ok(outcome),
                // The execution limits how long this may fail.
                Progress::Unavailable => drop(cluster.another().await),
                Progress::Pending => {}
            }
            tokio::time::sleep(POLL).await;
        }
    }

    pub async fn cancel(self, cluster: &Cluster) -> Result<()> {
        call(cluster, move |engine| self.execution().cancel(engine)).await
    }
}

/// Runs a `pre_deploy` job, and fails unless it succeeds. An interruption leaves it running.
pub(crate) async fn pre_deploy(
    global: &Global,
    cluster: &Cluster,
    execution: Execution,
) -> Result<()> {
    claim::before_change(global)?;
    history::note(global, execution.note());
    let follower = Follower::new(execution);
    let outcome = follower.wait(cluster, Streams::Stderr).await?;
    Ok(follower.execution().require_success(&outcome)?)
}
