//! Runs programs so that nothing outlives a timeout or an interruption.

use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

const POLL: Duration = Duration::from_millis(100);
/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(3);
const EXIT_TIMEOUT: Duration = Duration::from_secs(60);

/// A process group that is terminated on drop.
struct Group(Child);

impl Drop for Group {
    fn drop(&mut self) {
        let (group, start) = (Pid::from_child(&self.0), Instant::now());
        // These fail if the group is already gone.
        let _ = kill_process_group(group, Signal::TERM);
        while matches!(self.0.try_wait(), Ok(None)) && start.elapsed() < GRACE {
            std::thread::sleep(POLL);
        }
        let _ = kill_process_group(group, Signal::KILL);
        let _ = self.0.wait();
    }
}

/// Runs a command with its output in `log`, and with `echo` also on standard error.
/// Its process group is killed when it exits or the future is dropped.
pub async fn run(mut command: Command, log: &Path, echo: bool) -> Result<ExitStatus> {
    let output = File::create(log).with_context(|| format!("creating {}", log.display()))?;
    let mut reader = File::open(log)?;
    command
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .process_group(0);
    let child = command.spawn().with_context(|| {
        format!(
            "starting {} (a script needs a valid #! line and LF line endings)",
            command.get_program().display()
        )
    })?;
    let mut group = Group(child);
    loop {
        let status = group.0.try_wait()?;
        if echo {
            // A closed standard error must not fail the test.
            let _ = io::copy(&mut reader, &mut io::stderr());
        }
        match status {
            Some(status) => return Ok(status),
            None => tokio::time::sleep(POLL).await,
        }
    }
}

/// Kills the VMs and the switch below `directory`. They are found by their working directory, because
/// an interrupted start may not have recorded them.
pub(crate) fn kill_machines(directory: &Path) -> Result<()> {
    let start = Instant::now();
    while directory.exists() {
        // A process that was just forked needs a moment to become QEMU.
        std::thread::sleep(POLL);
        let machines: Vec<Pid> = fs::read_dir("/proc")?
            .flatten()
            .filter_map(|entry| machine(&entry.path(), directory))
            .collect();
        if machines.is_empty() {
            break;
        }
        ensure!(
            start.elapsed() < EXIT_TIMEOUT,
            "the VMs in {} do not exit; retry with `hive test --clean`",
            directory.display()
        );
        for pid in machines {
            let _ = kill_process(pid, Signal::KILL);
        }
    }
    Ok(())
}

fn machine(process: &Path, directory: &Path) -> Option<Pid> {
    let pid = Pid::from_raw(process.file_name()?.to_str()?.parse().ok()?)?;
    let is_ours = fs::read_link(process.join("cwd"))
        .ok()?
        .starts_with(directory)
        && String::from_utf8_lossy(&fs::read(process.join("cmdline")).ok()?)
            .contains("\0-chardev\0");
    is_ours.then_some(pid)
}
