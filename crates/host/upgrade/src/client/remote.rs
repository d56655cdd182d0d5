//! A session with one host's agent, opened on demand.

use std::io::{self, BufReader};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};

use anyhow::{Context, Result, anyhow};
use hive_system::Program;
use serde::de::DeserializeOwned;

use crate::image::Image;
use crate::manifest::SignedManifest;
use crate::protocol::{self, Request};

/// The agent received the request and reported an error.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Refused(String);

struct Session {
    ssh: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Session {
    fn response<T: DeserializeOwned>(&mut self) -> Result<T> {
        let response: Result<T, String> =
            protocol::receive(&mut self.output)?.context("the connection was closed")?;
        Ok(response.map_err(Refused)?)
    }

    fn call<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T> {
        protocol::send(&mut self.input, request)?;
        self.response()
    }

    /// Ends the session, and prefers the message of ssh or the agent to `error`.
    fn explain(self, error: anyhow::Error) -> anyhow::Error {
        let Self {
            mut ssh,
            input,
            output,
        } = self;
        drop((input, output));
        let messages = ssh
            .stderr
            .take()
            .and_then(|pipe| io::read_to_string(pipe).ok())
            .unwrap_or_default();
        drop(ssh.wait());
        messages
            .trim()
            .lines()
            .next_back()
            .map_or(error, |line| anyhow!(line.to_owned()))
    }
}

/// A host.
pub struct Remote {
    logins: Vec<Program>,
    session: Option<Session>,
    has_moved: bool,
}

/// `script` contains no single quote.
fn as_root(login: &Program, script: &str) -> Program {
    login.clone().arg(format!("sudo -n sh -c '{script}'"))
}

impl Remote {
    /// `login` is ssh up to the remote command.
    pub fn new(login: Program) -> Self {
        Self {
            logins: vec![login],
            session: None,
            has_moved: false,
        }
    }

    /// Adds a login to try second, for a change that moves sshd or renames the admin.
    #[must_use]
    pub fn or_login(mut self, login: Program) -> Self {
        self.logins.push(login);
        self
    }

    /// A shell script to run as root. It contains no single quote.
    pub fn script(&self, script: &str) -> Program {
        as_root(&self.logins[0], script)
    }

    fn start(login: &Program) -> Result<Session> {
        let program = as_root(login, "exec hived upgrade serve");
        let spawned = program
            .command()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        let mut ssh = spawned.map_err(|error| program.start_error(error))?;
        let (input, output) = ssh
            .stdin
            .take()
            .zip(ssh.stdout.take())
            .context("ssh has no pipes")?;
        let mut session = Session {
            ssh,
            input,
            output: BufReader::new(output),
        };
        match session.response() {
            Ok(()) => Ok(session),
            Err(error) => Err(session.explain(error)),
        }
    }

    fn connect(&mut self) -> Result<Session> {
        let first = Self::start(&self.logins[0]);
        self.has_moved = first.is_err();
        first.or_else(|error| {
            self.logins[1..]
                .iter()
                .find_map(|login| Self::start(login).ok())
                .ok_or(error)
        })
    }

    /// Whether the first login failed at the last attempt to connect.
    pub fn has_moved(&self) -> bool {
        self.has_moved
    }

    fn with_session<T>(&mut self, work: impl FnOnce(&mut Session) -> Result<T>) -> Result<T> {
        // An idle agent exits, for example during a confirmation prompt.
        self.session
            .take_if(|session| !matches!(session.ssh.try_wait(), Ok(None)));
        let mut session = self.session.take().map_or_else(|| self.connect(), Ok)?;
        match work(&mut session) {
            Err(error) if !error.is::<Refused>() => Err(session.explain(error)),
            result => {
                self.session = Some(session);
                result
            }
        }
    }

    /// Sends a request.
    pub fn call<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T> {
        self.with_session(|session| session.call(request))
    }

    /// Stages an image, and returns the number of bytes sent, including the manifest.
    pub fn stage(&mut self, image: &Image, manifest: &SignedManifest) -> Result<u64> {
        self.with_session(|session| {
            let request = Request::Stage(manifest.clone());
            let missing: Vec<u64> = session.call(&request)?;
            let sent = image.send(&missing, &mut session.input)?;
            session.response::<()>()?;
            Ok(sent + serde_json::to_vec(&request)?.len() as u64)
        })
    }

    /// Makes the next request use a new connection.
    pub fn disconnect(&mut self) {
        if let Some(mut session) = self.session.take() {
            // It may have exited already.
            drop(session.ssh.kill());
            drop(session.ssh.wait());
        }
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        self.disconnect();
    }
}
