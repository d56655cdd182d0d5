//! Starts, reloads and stops Caddy.

use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener};
use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::Duration;

use hive_system::Failure;
use hive_system::Program;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::caddyfile;
use crate::error::{Error, Result};
use crate::files::Files;

/// In the state directory. Caddy's errors name it.
pub(crate) const CADDYFILE: &str = "Caddyfile";

/// A process that serves its configuration.
pub(crate) struct Caddy(Child);

impl Caddy {
    /// `config` is a file in the state directory.
    pub fn start(files: &Files, config: &str) -> Result<Self> {
        Self::start_with(files, config, Stdio::inherit())
    }

    fn start_with(files: &Files, config: &str, log: Stdio) -> Result<Self> {
        // Caddy connects to this socket once it serves.
        let listen = || {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            listener.set_nonblocking(true)?;
            std::io::Result::Ok((listener.local_addr()?.to_string(), listener))
        };
        let (address, listener) = listen().map_err(Error::io("opening a socket"))?;
        let child = program(files)
            .args(["run", "--pidfile", "pid", "--config", config])
            .args(["--pingback", &address])
            .command()
            // Requests to services must not use the site's outbound proxy. ACME uses HTTPS_PROXY.
            .env_remove("HTTP_PROXY")
            .env_remove("http_proxy")
            .stdin(Stdio::null())
            .stderr(log)
            .spawn();
        let mut caddy = Self(child.map_err(Error::io("starting Caddy"))?);
        while listener.accept().is_err() {
            caddy.check()?;
            sleep(Duration::from_millis(20));
        }
        Ok(caddy)
    }

    /// Fails with Caddy's error unless it starts.
    pub fn validate(files: &Files, config: &str) -> Result<()> {
        let path = files.state.join("output");
        let log = File::create(&path).map_err(Error::io("creating Caddy's log"))?;
        match Self::start_with(files, config, log.into()) {
            Err(Error::Exited(_)) => {
                let cause = cause(&fs::read_to_string(path).unwrap_or_default());
                // A container without a network cannot test a server that the configuration names.
                match cause.contains("dial tcp") || cause.contains("dial udp") {
                    true => Ok(()),
                    false => Err(Error::Rejected(cause)),
                }
            }
            started => started.map(drop),
        }
    }

    /// Fails if the process has ended.
    pub fn check(&mut self) -> Result<()> {
        let status = self.0.try_wait().map_err(Error::io("waiting for Caddy"))?;
        status.map_or(Ok(()), |status| Err(Error::Exited(status)))
    }

    /// Returns when the requests in progress have finished.
    pub fn stop(&mut self) {
        if self.check().is_ok() && kill_process(Pid::from_child(&self.0), Signal::TERM).is_ok() {
            drop(self.0.wait());
        }
    }
}

impl Drop for Caddy {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

/// Writes [`CADDYFILE`] for the installed version.
pub(crate) fn write(files: &Files, text: &str) -> Result<()> {
    let version = Program::new("caddy").arg("version").text();
    let version = version.map_err(rejection)?;
    match version.trim_start_matches('v').starts_with("2.6.") {
        true => files.write(CADDYFILE, caddyfile::for_old_caddy(text)),
        false => files.write(CADDYFILE, text),
    }
}

/// Translates a Caddyfile to Caddy's JSON.
pub(crate) fn adapt(files: &Files, text: &str) -> Result<Value> {
    write(files, text)?;
    let adapted = program(files).args(["adapt", "--config", CADDYFILE]).text();
    serde_json::from_str(&adapted.map_err(rejection)?).map_err(Error::io("reading Caddy's JSON"))
}

/// Passes a Caddyfile to the running process, which keeps its configuration if it rejects the new one.
pub(crate) fn reload(files: &Files, text: &str) -> Result<()> {
    write(files, text)?;
    let reload = program(files).args(["reload", "--config", CADDYFILE]);
    reload.output().map(drop).map_err(rejection)
}

fn program(files: &Files) -> Program {
    Program::new("caddy")
        .dir(&files.state)
        .env("XDG_DATA_HOME", &files.state)
        .env("XDG_CONFIG_HOME", &files.state)
}

fn rejection(failure: Failure) -> Error {
    Error::Rejected(match failure {
        Failure::Failed { stderr, .. } if !stderr.is_empty() => cause(&stderr),
        other => other.to_string(),
    })
}

/// The error among Caddy's log lines.
fn cause(log: &str) -> String {
    let error = log.lines().find_map(|line| line.strip_prefix("Error: "));
    error.or(log.lines().last()).unwrap_or_default().into()
}
