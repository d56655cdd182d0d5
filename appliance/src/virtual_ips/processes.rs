//! Checks in `/proc` that containers are still running, which works while Docker does not respond.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::observation::Containers;
use super::quorum::PROOF_AGE;

/// The main processes of containers, by task ID.
pub(super) type Processes = BTreeMap<String, Process>;

/// A process. Its start time distinguishes it from a later one with the same PID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Process {
    pid: u32,
    start_time: u64,
}

impl Process {
    /// `None` if it has exited.
    pub fn find(pid: u32) -> Option<Self> {
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        // The name may contain anything. The state is field 3 and the start time field 22; see proc_pid_stat(5).
        let stat = String::from_utf8_lossy(&stat);
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        fields.next().filter(|state| !["Z", "X"].contains(state))?;
        let start_time = fields.nth(18)?.parse().ok()?;
        Some(Self { pid, start_time })
    }

    fn is_running(self) -> bool {
        Self::find(self.pid) == Some(self)
    }
}

/// Removes the containers whose process has exited. One whose process is unknown stays only while Docker's list is recent.
pub(super) fn remove_exited(containers: &mut Containers, processes: &Processes, now: Duration) {
    let is_recent = now < containers.asked + PROOF_AGE;
    let is_running = |task: &String| processes.get(task).map_or(is_recent, |p| p.is_running());
    containers.running.retain(|task, _| is_running(task));
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

    use super::super::observation::Container;
    use super::*;

    #[test]
    fn the_kernel_decides_about_known_processes_and_dockers_list_about_the_others() {
        let mut child = Command::new("sleep").arg("600").spawn().unwrap();
        let process = Process::find(child.id()).unwrap();
        let reused = Process {
            start_time: process.start_time - 1,
            ..process
        };
        let processes = Processes::from([("known".into(), process), ("reused".into(), reused)]);
        let running = |seconds| {
            let tasks = ["known", "reused", "unknown"];
            let mut containers = Containers {
                asked: Duration::ZERO,
                running: tasks.map(|task| (task.into(), Container::default())).into(),
            };
            remove_exited(&mut containers, &processes, Duration::from_secs(seconds));
            Vec::from_iter(containers.running.into_keys())
        };
        assert_eq!(running(1), ["known", "unknown"]);
        assert_eq!(running(3600), ["known"]);
        child.kill().unwrap();
        // It stays a zombie, as when its shim hangs too.
        let exited = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(Pid::from_child(&child)), exited).unwrap();
        assert_eq!(running(1), ["unknown"]);
        child.wait().unwrap();
    }
}
