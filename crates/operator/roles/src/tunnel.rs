//! Forwards a port of every host to the operator's proxy.

use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::Child;

use hive_context::output;
use hive_site::Host;
use hive_ssh::remote;

use crate::proxy::Forward;

const READY: &str = "hive: forwarding";

/// The ssh connections. They close on drop, or when this process exits.
#[derive(Debug, Default)]
pub struct Tunnels(Vec<Child>);

impl Tunnels {
    /// Connects to all hosts in parallel. A failure is a warning: the host may be off, or another
    /// command may be forwarding the port already.
    pub fn open(config: &Path, hosts: &[&Host], forward: &Forward) -> anyhow::Result<Self> {
        let mut tunnels = Self::default();
        for host in hosts {
            let options = [
                "BatchMode=yes",
                "LogLevel=ERROR",
                "ConnectTimeout=10",
                "ServerAliveInterval=10",
                "ControlPath=none",
                "ExitOnForwardFailure=yes",
            ];
            let ssh = remote::ssh(config)
                .args(options.iter().flat_map(|option| ["-o", option]))
                .args([
                    "-T",
                    "-R",
                    &format!("{}:{}:{}", host.private_ip, forward.port, forward.target),
                ])
                .args([&host.name, &format!("echo {READY} && exec cat")]);
            tunnels.0.push(
                remote::kept(&ssh)
                    .spawn()
                    .map_err(|error| ssh.start_error(error))?,
            );
        }
        for (host, child) in hosts.iter().zip(&mut tunnels.0) {
            let (Some(stdout), Some(stderr)) = (&mut child.stdout, child.stderr.take()) else {
                continue;
            };
            let ready = BufReader::new(stdout)
                .lines()
                .map_while(Result::ok)
                .any(|line| line.ends_with(READY));
            let name = host.name.clone();
            let warn = move || {
                for line in BufReader::new(stderr).lines().map_while(Result::ok) {
                    output::warn(&format!("proxy forwarding for {name}: {line}"));
                }
            };
            if ready {
                std::thread::spawn(warn);
            } else {
                warn();
            }
        }
        Ok(tunnels)
    }

    /// Blocks until every connection is lost.
    pub fn wait(mut self) -> io::Result<()> {
        for child in &mut self.0 {
            // `Child::wait` would close it, which ends the connection.
            let _stdin = child.stdin.take();
            child.wait()?;
        }
        Ok(())
    }
}

impl Drop for Tunnels {
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
