//! The container in which an import writes to a volume.
//!
//! Passes address it by ID and run in its PID namespace. A command that takes the volume over removes it, which ends
//! the running pass and makes all later ones fail.

use std::num::NonZeroU32;
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;

use hive_inventory::seed::Peer;
use hive_system::Program;
use serde::{Deserialize, Serialize};

use crate::backup::declared;
use crate::backup::place::{self, Place};
use crate::backup::shell::Shell;
use crate::backup::shell::tools;
use crate::backup::volume;
use crate::error::{Context as _, Result, fail};
use crate::host::Host;

const SCRIPT: &str = concat!(
    include_str!("../shell/prelude.sh"),
    include_str!("receive.sh")
);
/// Exists in the container while the volume is known to equal its source.
const COMPLETE: &str = "/complete";

/// A running container that holds a volume for an import.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Receiver {
    /// The volume's name.
    pub volume: String,
    /// The host of the container.
    pub host: String,
    container: String,
}

/// One run of rsync or tar, connected to the source by standard input and output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Pass {
    /// Copy the files whose size or modification time differs.
    Copy,
    /// Compare checksums and metadata.
    Verify,
    /// Copy the files whose checksum differs.
    Repair,
    /// Replace all files with a tar archive.
    Extract,
    /// The same with a compressed archive.
    ExtractGzip,
}

impl Pass {
    /// The exit status of [`Self::Verify`] if it finds differences.
    pub const DIFFERS: i32 = 100;

    /// Its name in the scripts of both sides.
    pub fn name(self) -> &'static str {
        match self {
            Self::Copy => "copy",
            Self::Verify => "verify",
            Self::Repair => "repair",
            Self::Extract => "extract",
            Self::ExtractGzip => "extract-gzip",
        }
    }
}

fn container_name(volume: &str) -> String {
    format!("hive-import-{volume}")
}

fn directory() -> String {
    format!("{}{}", place::ROOT, volume::MOUNT_POINT)
}

impl Receiver {
    /// The command that runs a pass on [`Self::host`].
    pub fn command(&self, pass: Pass, shows_progress: bool) -> Vec<&str> {
        let mut command = vec!["sudo", "-n", "hived", "repository", "receive"];
        command.extend([self.container.as_str(), pass.name()]);
        command.extend(shows_progress.then_some("progress"));
        command
    }

    /// The command of an extraction that removes `count` leading components from the names.
    pub fn stripping_command(&self, pass: Pass, count: u8) -> Vec<String> {
        let mut command = Vec::from_iter(self.command(pass, false).into_iter().map(str::to_owned));
        if let Some(name) = command.last_mut() {
            *name += &format!(":{count}");
        }
        command
    }

    pub(crate) fn start(host: &Host, volume: &str) -> Result<Self> {
        let (stage, place) = (declared::gather(host), Place::of_volume(volume));
        let peer = place.peer(&stage)?;
        let run = tools::container(host, peer, &container_name(volume))?
            .args(["--detach", "--stop-signal=KILL"])
            .args(place.options())
            .args([tools::IMAGE, "sleep", "infinity"]);
        Ok(Self {
            volume: volume.to_owned(),
            host: peer.host.clone(),
            container: run.text()?.trim().to_owned(),
        })
    }

    fn docker(&self, host: &Host) -> Result<Program> {
        match host.peers.iter().find(|peer| peer.host == self.host) {
            Some(peer) => Ok(host.docker(peer)),
            None => fail!("{} is not a host of this stage", self.host),
        }
    }

    fn run(&self, host: &Host, script: &str, path: &str) -> Result {
        let exec = self.docker(host)?.args(["exec", &self.container]);
        Shell::new(exec).run(script, &[path], Stdio::null())
    }

    pub(crate) fn require_complete(&self, host: &Host) -> Result {
        let tested = self.run(host, r#"test -e "$1""#, COMPLETE);
        tested.context(format_args!("volume {} is not verified", self.volume))
    }

    pub(crate) fn release(&self, host: &Host) -> Result {
        self.run(host, tools::RELEASE, &directory())?;
        self.remove(host)
    }

    pub(crate) fn remove(&self, host: &Host) -> Result {
        let remove = self.docker(host)?.args(["rm", "--force", &self.container]);
        Ok(remove.output().map(drop)?)
    }
}

/// Whether this host has the programs. An image from an older lock file lacks rsync.
pub(crate) fn is_available(host: &Host) -> bool {
    host.path("/usr/bin/rsync").is_file()
}

/// Ends any pass that still writes to the volume on `peer`.
pub(crate) fn remove_leftover(host: &Host, peer: &Peer, volume: &str) {
    // If it remains, the volume driver refuses the next writer.
    tools::remove_container(host, peer, &container_name(volume));
}

/// Replaces this process with a pass. `docker exec` would copy all data through three more processes.
pub(crate) fn exec(host: &Host, container: &str, args: &[&str]) -> Result {
    let inspect = ["container", "inspect", "--format={{.State.Pid}}", container];
    let ended = "the import's container has ended";
    let pid = host.docker(&host.me).args(inspect).text().context(ended)?;
    let Ok(pid) = pid.trim().parse::<NonZeroU32>() else {
        fail!("{ended}");
    };
    let program = Program::new("nsenter")
        .clear_env()
        .env("PATH", "/usr/bin")
        .arg(format!("--target={pid}"))
        .args(["--mount", "--net", "--pid", "--root", "--wd"])
        .args(["nice", "sh", "-c", SCRIPT, "sh", &directory(), COMPLETE])
        .arg(Pass::DIFFERS.to_string())
        .args(args);
    Err(program.start_error(program.command().exec()).into())
}
