//! A process tree in private namespaces.

use std::fs;
use std::process::{Child, Command, Output, Stdio};
use std::thread::sleep;
use std::time::Duration;

use crate::wait::wait;

/// A process in private namespaces. It is killed on drop, or when the thread that started it exits.
#[derive(Debug)]
pub struct Namespace(Child);

impl Namespace {
    /// Starts `program` under unshare(1) with `flags`. Include `-p` so that no descendant outlives it.
    pub fn start(flags: &[&str], program: &[&str]) -> Self {
        let child = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "unshare", "--kill-child=KILL", "-f"])
            .args(flags)
            .args(program)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        Self(child)
    }

    /// The host PID of the first process. Waits until that process has its own network namespace.
    pub fn pid(&self) -> u32 {
        let network = |pid: u32| fs::read_link(format!("/proc/{pid}/ns/net")).ok();
        let ours = network(std::process::id());
        wait("a network namespace", || {
            let pid = self.first_child()?;
            (Some(network(pid)?) != ours).then_some(pid)
        })
    }

    pub(crate) fn has_exited(&mut self) -> bool {
        self.0.try_wait().unwrap().is_some()
    }

    fn first_child(&self) -> Option<u32> {
        let id = self.0.id();
        let children = fs::read_to_string(format!("/proc/{id}/task/{id}/children"));
        children.ok()?.split_whitespace().next()?.parse().ok()
    }

    /// A command that runs `program` in the mount, network and PID namespaces.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["-t", &self.pid().to_string(), "-m", "-n", "-p", program]);
        command.stdin(Stdio::null());
        command
    }

    /// Runs a shell script in the namespaces, with only `PATH` in its environment.
    pub fn shell(&self, script: &str) -> Output {
        let mut shell = self.command("sh");
        shell
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap());
        shell.args(["-ec", script]).output().unwrap()
    }

    /// Runs a program with its arguments in the namespaces.
    pub fn within(&self, argv: &[&str]) -> Output {
        self.command(argv[0]).args(&argv[1..]).output().unwrap()
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        let first = self.first_child();
        let _ = self.0.kill();
        let _ = self.0.wait();
        // PID 1 exits last (pid_namespaces(7)). Until then others may write to directories that the test removes.
        let is_alive = |pid: u32| {
            let status = fs::read_to_string(format!("/proc/{pid}/status"));
            status.is_ok_and(|status| !status.contains("State:\tZ"))
        };
        for _ in 0..500 {
            if !first.is_some_and(is_alive) {
                return;
            }
            sleep(Duration::from_millis(20));
        }
    }
}
