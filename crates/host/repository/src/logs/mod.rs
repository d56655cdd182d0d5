//! Collects the logs of services with rsyslog.

mod account;
pub(crate) mod history;
pub(crate) mod relay;
mod rotation;
mod rsyslog;

use std::fs;
use std::net::TcpStream;
use std::process::Child;
use std::time::Duration;

use hive_system::{Failure, Program};
use rustix::process::{Pid, Signal, kill_process};

use crate::config::Logs;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::{files, firewall};

pub use history::Query;

/// The UDP port on the loopback address from which `hive-agent` forwards logs over TLS.
pub const RELAY_PORT: u16 = crate::agent::PORT;
const LOG_DIRECTORY: &str = "/var/log";
const SERVICES: &str = "services";
const ERROR_LOG: &str = "service-error.log";
const OTHER_LOG: &str = "service-other-facility.log";
/// The logs can exceed their limit by what arrives in this time.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A running rsyslogd, stopped on drop.
struct Receiver(Child);

impl Receiver {
    fn start(host: &Host, settings: &Logs) -> Result<Self> {
        account::prepare(host, &host.path(LOG_DIRECTORY))?;
        let path = host.path(account::RUNTIME).join("rsyslog.conf");
        files::write(&path, 0o644, rsyslog::render(host, settings).as_bytes())?;
        firewall::fill(host, "log_ports", settings.port).unwrap_or_else(log);
        let program = account::rsyslogd(settings.port)
            .args(["-n", "-iNONE", "-f"])
            .arg(path);
        Ok(Self(
            program
                .command()
                .spawn()
                .map_err(|error| program.start_error(error))?,
        ))
    }

    fn signal(&mut self, signal: Signal) {
        if matches!(self.0.try_wait(), Ok(None)) {
            kill_process(Pid::from_child(&self.0), signal).unwrap_or_else(log);
        }
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.signal(Signal::TERM);
        drop(self.0.wait());
    }
}

/// Runs rsyslogd, restarts it when the settings change, and rotates its files.
pub(crate) fn serve(host: &Host) -> Result {
    let directory = host.path(LOG_DIRECTORY);
    fs::create_dir_all(directory.join(SERVICES))?;
    loop {
        let settings = host.config()?.logs;
        let limit = match settings.max_megabytes {
            Some(megabytes) => u64::from(megabytes.get()) << 20,
            None => files::space(&directory)?.total / 10,
        };
        let mut receiver = Receiver::start(host, &settings)?;
        while host.config()?.logs == settings {
            std::thread::sleep(CHECK_INTERVAL);
            if let Some(status) = receiver.0.try_wait()? {
                fail!("rsyslogd stopped ({status})");
            }
            let changed = rotation::enforce(&directory, limit, &jiff::Zoned::now());
            if changed.map_err(log).unwrap_or(true) {
                account::create_shared_logs(&directory).unwrap_or_else(log);
                receiver.signal(Signal::HUP);
            }
        }
    }
}

/// Rejects patterns that are not POSIX extended regular expressions.
///
/// # Errors
/// A pattern is invalid, or bash cannot be run.
pub fn validate(settings: &Logs) -> Result {
    for (service, patterns) in &settings.alerts {
        for (key, patterns) in [
            ("monitor_error", &patterns.monitor),
            ("ignore_error", &patterns.ignore),
        ] {
            for pattern in patterns {
                // bash compiles it with regcomp(3), as rsyslog does, and returns 2 if that fails.
                match Program::new("bash")
                    .args(["-c", "[[ '' =~ $1 ]]; (($? < 2))", "bash", pattern])
                    .output()
                {
                    Err(Failure::Failed { .. }) => fail!(
                        "{key} of {service}: {pattern:?} is not a POSIX extended regular expression; escape special characters with a backslash"
                    ),
                    checked => drop(checked?),
                }
            }
        }
    }
    Ok(())
}

pub(crate) fn check_tls(host: &Host) -> Result {
    let address = (host.me.address, host.config()?.logs.port);
    TcpStream::connect(address)
        .map(drop)
        .context("connecting to hive-logs.service")
}
