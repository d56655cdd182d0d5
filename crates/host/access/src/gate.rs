//! `hived access`: the forced command of viewers and deployers. It runs as the admin user, so it alone limits them.

use std::fs;
use std::io::{self, BufRead as _, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use hive_system::{Failure, Program};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::client::Client;
use crate::engine::{Engine, Error, Result};
use crate::failed_releases;
use crate::history::{self, Entry, Outcome};
use crate::jobs::{self, Execution, Progress};
use crate::lock::{Attempt, EXPIRY, Holder, Lock, POLL, RENEWAL};
use crate::operators::{Operator, Role, authorized_keys_file};
use crate::read_only;
use crate::release::{self, Released, Target};
use crate::{checkpoints, host_key_proof, key_list};

/// Succeeds on a host that has the gate.
pub const SUPPORTED: &str = "hived access supported";
/// Prints [`READY`], and exits at the end of its input.
pub const HOLD: &str = "hived access hold";
/// See [`HOLD`].
pub const READY: &str = "hive: access granted";
/// Serves one request of the read-only Docker API.
pub const DOCKER: &str = "hived access docker";
/// Reads a line with a [`Release`], and prints one with a list of [`Released`]. It holds the stage lock until it
/// reads a line with the [`Outcome`], its input ends, or [`HEARTBEAT`]s have stopped for [`EXPIRY`].
pub const RELEASE: &str = "hived access release";
/// What the client of a [`RELEASE`] sends every [`RENEWAL`] to show that it is still there.
pub const HEARTBEAT: &[u8] = b" ";

const REPOSITORY: &str = "sudo -n hived repository request";
/// The requests for collected logs, the list of backups and the open alerts.
const REPOSITORY_READS: [&str; 3] = ["history", "list", "alerts"];
const MAX_LINE: u64 = 64 << 10;
/// How often a session checks that its key is still listed.
const RECHECK: Duration = Duration::from_secs(2);
/// A deployer cannot keep the administrators waiting for longer.
const MAX_HOLD: Duration = Duration::from_secs(3600);

/// A deployer's request.
#[derive(Debug, Serialize, Deserialize)]
pub struct Release {
    /// The services and their tags.
    pub targets: Vec<Target>,
    /// The commit of the deployer's checkout, for the history.
    pub commit: Option<String>,
    /// How long to wait for the stage lock, in seconds.
    pub lock_timeout: u64,
}

/// A [`Release`] with the options that the hosts of release 0.4.0 ignore.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReleaseWithOptions {
    /// What all hosts read.
    #[serde(flatten)]
    pub release: Release,
    /// Take no snapshot before it.
    #[serde(default)]
    pub no_snapshot: bool,
}

/// Runs `hived access ARGUMENTS` with all paths below `root`.
pub fn run(root: &Path, arguments: &[&str]) -> ExitCode {
    let result = match arguments {
        ["supported"] => Ok(ExitCode::SUCCESS),
        ["restore-keys"] => match key_list::update(root, None) {
            Ok(_) => Ok(ExitCode::SUCCESS),
            Err(error) => Err(error.into()),
        },
        ["serve", name, role, key, services @ ..] => serve(
            root,
            key,
            Operator {
                name: (*name).to_owned(),
                role: Role::named(role).unwrap_or(Role::Viewer),
                keys: Vec::new(),
                services: services.iter().map(|name| (*name).to_owned()).collect(),
            },
        ),
        _ => Err(Error::Refused(
            "only sshd runs `hived access`, for viewers and deployers".into(),
        )),
    };
    result.unwrap_or_else(|error| {
        drop(writeln!(io::stderr(), "{error}"));
        ExitCode::FAILURE
    })
}

/// An ssh connection outlives the removal of its key, and can open further sessions.
fn serve(root: &Path, key: &str, operator: Operator) -> Result<ExitCode> {
    let (file, options) = (authorized_keys_file(root)?, operator.options(key));
    let removed = format!("the access of {} was removed or changed", operator.name);
    let check = || {
        let is_listed = fs::read_to_string(&file)?
            .lines()
            .any(|line| line.starts_with(&options));
        is_listed
            .then_some(())
            .ok_or_else(|| Error::Refused(removed.clone()))
    };
    check()?;
    let engine = Engine(root.join("run/docker.sock"));
    let ((sender, result), keys) = (mpsc::channel(), file.clone());
    thread::spawn(move || sender.send(dispatch(&engine, &operator, &keys)));
    loop {
        match result.recv_timeout(RECHECK) {
            Err(RecvTimeoutError::Timeout) => check()?,
            result => return result.map_err(io::Error::other)?,
        }
    }
}

fn dispatch(engine: &Engine, operator: &Operator, authorized_keys: &Path) -> Result<ExitCode> {
    let denied = || {
        Error::Refused(format!(
            "permission denied: {} has the role {}",
            operator.name, operator.role
        ))
    };
    let command = std::env::var("SSH_ORIGINAL_COMMAND").unwrap_or_default();
    match command.as_str() {
        "hived status"
        | "hived status --json"
        | "hived status --follow"
        | "hived guard kills"
        | "hived usage" => {
            return relay(&command, None);
        }
        REPOSITORY => {
            // Written again, so that what is checked is what the host reads.
            let request: Map<String, Value> = read_line()?;
            if !request
                .keys()
                .all(|kind| REPOSITORY_READS.contains(&kind.as_str()))
            {
                return Err(denied());
            }
            return relay(REPOSITORY, Some(serde_json::to_vec(&request)?));
        }
        host_key_proof::REQUEST => {
            for line in host_key_proof::lines(&fs::read_to_string(authorized_keys)?) {
                writeln!(io::stdout(), "{line}")?;
            }
        }
        HOLD => {
            writeln!(io::stdout(), "{READY}")?;
            io::copy(&mut io::stdin(), &mut io::sink())?;
        }
        DOCKER => {
            let request = read_only::read_request(io::stdin().lock())?;
            // A client that follows logs ends the request by closing its connection.
            thread::spawn(|| {
                drop(io::copy(&mut io::stdin(), &mut io::sink()));
                std::process::exit(0);
            });
            read_only::respond(engine, &request, &mut unbuffered_stdout()?)?;
        }
        RELEASE if operator.role == Role::Deployer => release(engine, operator, read_line()?)?,
        _ => return Err(denied()),
    }
    Ok(ExitCode::SUCCESS)
}

fn unbuffered_stdout() -> io::Result<fs::File> {
    Ok(io::stdout().as_fd().try_clone_to_owned()?.into())
}

fn read_line<T: DeserializeOwned>() -> Result<T> {
    let mut line = String::new();
    io::stdin().lock().take(MAX_LINE).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// Runs a permitted command without a shell. Its output passes through this process, and so ends with it.
fn relay(command: &str, input: Option<Vec<u8>>) -> Result<ExitCode> {
    let mut words = command.split(' ');
    let mut child = Command::new(words.next().unwrap_or_default())
        .args(words)
        .stdin(
            input
                .as_ref()
                .map_or_else(Stdio::inherit, |_| Stdio::piped()),
        )
        .stdout(Stdio::piped())
        .spawn()?;
    if let Some((mut stdin, input)) = child.stdin.take().zip(input) {
        stdin.write_all(&input)?;
    }
    if let Some(mut stdout) = child.stdout.take() {
        io::copy(&mut stdout, &mut unbuffered_stdout()?)?;
    }
    let code = child
        .wait()?
        .code()
        .and_then(|code| u8::try_from(code).ok());
    Ok(ExitCode::from(code.unwrap_or(1)))
}

/// Takes the snapshots that a release needs.
fn snapshot(engine: &Engine, targets: &[Target]) -> Result<()> {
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
    let planned = checkpoints::plan(engine, &release::updates(engine, targets)?)?;
    for checkpoint in planned {
        let line = (checkpoint.take(engine, false, send))
            .map_err(|error| Error::Refused(format!("{error}; {}", checkpoints::WAIVE)))?;
        writeln!(io::stderr(), "  {line}")?;
    }
    Ok(())
}

/// Records the outcome, and prints the ways back after a failure.
fn settle(engine: &Engine, targets: &[Target], outcome: Outcome) -> Result<()> {
    let names = Vec::from_iter(targets.iter().map(|it| it.service().to_owned()));
    let failed = match outcome {
        Outcome::Succeeded => &[][..],
        _ => &names,
    };
    match outcome {
        Outcome::Succeeded => failed_releases::record(engine, &[], &names)?,
        Outcome::Failed => failed_releases::record(engine, &names, &[])?,
        _ => {}
    }
    for offer in checkpoints::settle(engine, &names, failed)? {
        writeln!(io::stderr(), "for an administrator, {offer}")?;
    }
    Ok(())
}

fn release(engine: &Engine, operator: &Operator, request: ReleaseWithOptions) -> Result<()> {
    let (no_snapshot, request) = (request.no_snapshot, request.release);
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
    let (mut entry, mut done) = (Entry::new(lock.holder(), Outcome::Failed), Vec::new());
    let mut has_started = false;
    let result = release::prepare(engine, &request.targets).and_then(|jobs| {
        if !no_snapshot {
            snapshot(engine, &request.targets)?;
        }
        has_started = true;
        for job in jobs {
            entry.changes.push(job.note());
            pre_deploy(engine, job, &mut lock, &mut client)?;
        }
        if client.wait(Duration::ZERO).is_some() {
            return Err(Error::Refused("the release was cancelled".into()));
        }
        if !matches!(lock.attempt(engine)?, Attempt::Held) {
            return Err(Error::Refused(
                "the stage lock was lost; no service was changed".into(),
            ));
        }
        release::run(engine, &request.targets, &mut done)?;
        entry.outcome = Outcome::Unfinished;
        writeln!(io::stdout(), "{}", serde_json::to_string(&done)?)?;
        let start = Instant::now();
        while start.elapsed() < MAX_HOLD {
            if let Some(reported) = client.wait(RENEWAL) {
                entry.outcome = reported;
                break;
            }
            // An election may delay one renewal.
            drop(lock.attempt(engine));
        }
        Ok(())
    });
    entry.changes.extend(done.iter().filter_map(Released::note));
    let mut recorded = history::append(engine, &entry, false);
    if has_started {
        recorded = recorded.and(settle(engine, &request.targets, entry.outcome));
    }
    result.and(lock.release(engine)).and(recorded)
}

/// Follows a job while renewing the lock. If the client disconnects, the job continues and nothing is released.
fn pre_deploy(
    engine: &Engine,
    mut job: Execution,
    lock: &mut Lock,
    client: &mut Client,
) -> Result<()> {
    let mut renewed = Instant::now();
    loop {
        let progress = job.step(engine);
        for event in job.take_events() {
            io::stderr().write_all(event.bytes())?;
        }
        if client.wait(jobs::POLL).is_some() {
            return Err(Error::Refused("the release was cancelled".into()));
        }
        if renewed.elapsed() >= RENEWAL {
            renewed = Instant::now();
            if let Ok(Attempt::Lost) = lock.attempt(engine) {
                return Err(Error::Refused(format!(
                    "the stage lock expired during the {job}; no service was changed"
                )));
            }
        }
        if let Progress::Finished(outcome) = progress? {
            return job.require_success(&outcome);
        }
    }
}
