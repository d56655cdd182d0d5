//! Identifies a process, so that another on the same machine can see whether it still runs.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use serde::{Deserialize, Serialize};

/// Fields of proc_pid_stat(5), counted from the one after the command name.
const STATE: usize = 0;
const PARENT: usize = 1;
const START_TIME: usize = 19;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Process {
    /// The boot, PID namespace and user, within which processes see each other.
    scope: String,
    pid: String,
    start_time: String,
}

fn field(pid: &str, index: usize) -> Option<String> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_, fields) = stat.rsplit_once(')')?;
    fields.split_whitespace().nth(index).map(str::to_owned)
}

impl Process {
    pub fn current() -> Option<Self> {
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        let namespace = fs::metadata("/proc/self/ns/pid").ok()?.ino();
        let user = fs::metadata("/proc/self").ok()?.uid();
        Some(Self {
            scope: format!("{} {namespace} {user}", boot.trim()),
            pid: fs::read_link("/proc/self").ok()?.to_str()?.to_owned(),
            start_time: field("self", START_TIME)?,
        })
    }

    /// `None` for a process of another machine.
    pub fn is_running(&self) -> Option<bool> {
        Self::current().filter(|current| current.scope == self.scope)?;
        let is_same = field(&self.pid, START_TIME).as_ref() == Some(&self.start_time);
        Some(is_same && field(&self.pid, STATE).as_deref() != Some("Z"))
    }

    /// Whether it started the current process, directly or not.
    pub fn is_ancestor(&self) -> bool {
        let mut ancestors = std::iter::successors(field("self", PARENT), |pid| field(pid, PARENT));
        self.is_running() == Some(true) && ancestors.any(|pid| pid == self.pid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_local_processes_are_judged() {
        let current = Process::current().unwrap();
        assert_eq!(
            (current.is_running(), current.is_ancestor()),
            (Some(true), false)
        );
        let mut other = current.clone();
        other.pid = field("self", PARENT).unwrap();
        other.start_time = field(&other.pid, START_TIME).unwrap();
        assert!(other.is_ancestor());
        other.start_time = "an earlier process with this PID".into();
        assert_eq!(
            (other.is_running(), other.is_ancestor()),
            (Some(false), false)
        );
        other.scope = "another machine".into();
        assert_eq!(other.is_running(), None);
    }
}
