//! `hived access`: the forced command of viewers and deployers. It runs as the admin user, so it alone limits them.

use std::fs;
use std::io::{self, BufRead as _, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::deployer::REPOSITORY;
use crate::operators::{Operator, Role, authorized_keys_file};
use crate::{deployer, host_key_proof, key_list, read_only};
use hive_docker::{Engine, Error, Result};

/// Succeeds on a host that has the gate.
pub const SUPPORTED: &str = "hived access supported";
/// Prints [`READY`], and exits at the end of its input.
pub const HOLD: &str = "hived access hold";
/// See [`HOLD`].
pub const READY: &str = "hive: access granted";
/// Serves one request of the read-only Docker API.
pub const DOCKER: &str = "hived access docker";
/// Reads a line with a [`crate::release::Request`], and prints one with a list of [`crate::release::Released`]. It holds the stage lock until it
/// reads a line with the [`crate::history::Outcome`], its input ends, or [`HEARTBEAT`]s have stopped for [`crate::lock::EXPIRY`].
pub const RELEASE: &str = "hived access release";
/// What the client of a [`RELEASE`] sends every [`crate::lock::RENEWAL`] to show that it is still there.
pub const HEARTBEAT: &[u8] = b" ";

/// The requests for collected logs, the list of backups and the open alerts.
const REPOSITORY_READS: [&str; 3] = ["history", "list", "alerts"];
const MAX_LINE: u64 = 64 << 10;
/// How often a session checks that its key is still listed.
const RECHECK: Duration = Duration::from_secs(2);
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
    let engine = Engine::at(root.join("run/docker.sock"));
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
        RELEASE if operator.role == Role::Deployer => {
            deployer::release(engine, operator, read_line()?)?
        }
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
