//! A deployer's release, which a host carries out under the stage lock.

use std::io::{self, Write as _};
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use hive_system::{Failure, Program};

use crate::client::Client;
use crate::failed_releases;
use crate::history::{self, Entry, Outcome};
use crate::jobs::{self, Execution, Progress, puller::Pull};
use crate::lock::{Attempt, EXPIRY, Holder, Lock, POLL, RENEWAL};
use crate::operators::Operator;
use crate::release::{self, Released, Request, Target};
use hive_docker::{Engine, Error, Result};
use hive_snapshots::checkpoints::{self, Update};

pub(crate) const REPOSITORY: &str = "sudo -n hived repository request";
/// A deployer cannot keep the administrators waiting for longer.
const MAX_HOLD: Duration = Duration::from_secs(3600);

struct Deployer<'a> {
    engine: &'a Engine,
    no_snapshot: bool,
    client: Client,
    lock: Lock,
    renewed: Instant,
    entry: Entry,
}

pub(crate) fn release(engine: &Engine, operator: &Operator, request: Request) -> Result<()> {
    let mut services = request.targets.iter().map(Target::service);
    if let Some(service) = services.find(|service| {
        !operator
            .services
            .iter()
            .any(|permitted| permitted == service)
    }) {
        return Err(Error::Refused(format!(
            "permission denied: {} may deploy {}, but not {service}",
            operator.name,
            operator.services.join(", ")
        )));
    }
    let commit = request
        .commit
        .filter(|commit| commit.len() <= 64 && commit.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let mut client = Client::follow(|| io::stdin().lock(), EXPIRY);
    let mut lock = Lock::new(Holder::new(&operator.name, "deploy", commit));
    let (start, mut is_announced) = (Instant::now(), false);
    while let Attempt::Taken(holder) | Attempt::Active(holder) = lock.attempt(engine)? {
        let text = format!("the stage is locked by {holder}");
        // A cancelled job must not deploy later.
        if start.elapsed().as_secs() >= request.lock_timeout || client.wait(POLL).is_some() {
            return Err(Error::Refused(format!("{text}; nothing was changed")));
        }
        if !std::mem::replace(&mut is_announced, true) {
            writeln!(io::stderr(), "{text}; waiting")?;
        }
    }
    let mut deployer = Deployer {
        engine,
        no_snapshot: request.no_snapshot,
        entry: Entry::new(lock.holder(), Outcome::Failed),
        renewed: Instant::now(),
        client,
        lock,
    };
    let mut context = Context::from_waker(Waker::noop());
    let result = match pin!(release::run(&mut deployer, &request.targets)).poll(&mut context) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("a deployer's steps block"),
    };
    let recorded = history::append(engine, &deployer.entry, false);
    result.and(deployer.lock.release(engine)).and(recorded)
}

impl Deployer<'_> {
    /// Sleeps while renewing the lock. If the client has disconnected, what was started continues and nothing is released.
    fn pause(&mut self, duration: Duration) -> Result<()> {
        if self.client.wait(duration).is_some() {
            return Err(Error::Refused("the release was cancelled".into()));
        }
        if self.renewed.elapsed() >= RENEWAL {
            self.renewed = Instant::now();
            if let Ok(Attempt::Lost) = self.lock.attempt(self.engine) {
                return Err(lost_lock());
            }
        }
        Ok(())
    }
}

fn lost_lock() -> Error {
    Error::Refused("the stage lock was lost; no service was changed".into())
}

impl release::Operator for Deployer<'_> {
    type Error = Error;

    async fn engine(&self) -> Engine {
        self.engine.clone()
    }

    async fn pull(&mut self, changes: &[Released]) -> Result<()> {
        for Released { service, image, .. } in changes {
            let mut pull = Pull::start(self.engine, service, image)?;
            let warning = loop {
                if let Poll::Ready(warning) = pull.poll()? {
                    break warning;
                }
                self.pause(jobs::POLL)?;
            };
            if let Some(warning) = warning {
                writeln!(io::stderr(), "warning: {warning}")?;
            }
        }
        Ok(())
    }

    async fn snapshot(&mut self, updates: Vec<Update>) -> Result<()> {
        if self.no_snapshot {
            return Ok(());
        }
        let send = |request| {
            let mut words = REPOSITORY.split(' ');
            let program = Program::new(words.next().unwrap_or_default()).args(words);
            let input = serde_json::to_vec(&serde_json::json!({"snapshot": request}))?;
            match program.stdin(input).output() {
                Ok(output) => Ok(serde_json::from_slice(&output.stdout)?),
                Err(Failure::Failed { stderr, .. }) => Err(Error::Refused(stderr.trim().into())),
                Err(error) => Err(Error::Refused(error.to_string())),
            }
        };
        for checkpoint in checkpoints::plan(self.engine, &updates, jobs::needed_by_migration)? {
            let line = (checkpoint.take(self.engine, false, send))
                .map_err(|error| Error::Refused(format!("{error}; {}", checkpoints::WAIVE)))?;
            writeln!(io::stderr(), "  {line}")?;
        }
        Ok(())
    }

    async fn run_job(&mut self, mut job: Execution) -> Result<()> {
        self.note(job.note());
        loop {
            let progress = job.step(self.engine);
            for event in job.take_events() {
                io::stderr().write_all(event.bytes())?;
            }
            self.pause(jobs::POLL)?;
            if let Progress::Finished(outcome) = progress? {
                return job.require_success(&outcome);
            }
        }
    }

    fn require_lock(&mut self) -> Result<()> {
        self.pause(Duration::ZERO)?;
        match self.lock.attempt(self.engine)? {
            Attempt::Held => Ok(()),
            _ => Err(lost_lock()),
        }
    }

    fn note(&mut self, change: String) {
        self.entry.changes.push(change);
    }

    /// The client watches the tasks, and reports the outcome.
    async fn wait(&mut self, done: &[Released]) -> Result<()> {
        self.entry.outcome = Outcome::Unfinished;
        writeln!(io::stdout(), "{}", serde_json::to_string(done)?)?;
        let start = Instant::now();
        while start.elapsed() < MAX_HOLD {
            if let Some(reported) = self.client.wait(RENEWAL) {
                self.entry.outcome = reported;
                break;
            }
            // An election may delay one renewal.
            drop(self.lock.attempt(self.engine));
        }
        Ok(())
    }

    /// It also prints the ways back after a failure.
    async fn record(&mut self, services: Vec<String>, result: Result<()>) -> Result<()> {
        let (engine, outcome) = (self.engine, self.entry.outcome);
        let settle = || {
            match outcome {
                Outcome::Succeeded => failed_releases::record(engine, &[], &services)?,
                Outcome::Failed => failed_releases::record(engine, &services, &[])?,
                _ => {}
            }
            let failed = if outcome == Outcome::Succeeded {
                &[][..]
            } else {
                &services
            };
            for offer in checkpoints::settle(engine, &services, failed)? {
                writeln!(io::stderr(), "for an administrator, {offer}")?;
            }
            Ok(())
        };
        let settled = settle();
        result.and(settled)
    }
}
