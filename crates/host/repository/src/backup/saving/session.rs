//! A connection over which the repository host reads the snapshots of a set of volumes. They last as long as it does.
//!
//! Both sides send lines of JSON. The agent responds to the call and to each [`Command`] with [`Reply`]s.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::time::{Duration, Instant};

use hive_inventory::seed::Peer;
use serde::{Deserialize, Serialize};

use super::snapshot::Snapshots;
use super::upload::{self, Summary, Upload};
use crate::agent::client::{self, Stream};
use crate::backup::shell::stream::{Sink, copy_until};
use crate::backup::storage::incremental::{self, gateway};
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;

/// A repository host that has vanished must not hold snapshots forever.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2 * 3600);
const MAX_LINE_BYTES: u64 = 1 << 20;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command {
    Archive(String),
    Upload(Upload),
    Close,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Taken(Taken),
    Working,
    /// This many bytes follow.
    Data(u64),
    Uploaded(Summary),
    Done,
    Failed(String),
}

/// The circumstances of the snapshots.
#[derive(Clone, Serialize, Deserialize)]
pub struct Taken {
    /// Why the volumes could change meanwhile.
    pub unfrozen: Option<String>,
    pub boot_id: String,
    pub has_restic: bool,
    /// The unique IDs of the mounts that were frozen, by volume.
    pub mounts: BTreeMap<String, u64>,
}

impl Taken {
    /// Identifies the mount of the volume, if it was frozen.
    pub fn mount(&self, volume: &str) -> Option<String> {
        let id = self
            .mounts
            .get(volume)
            .filter(|_| self.unfrozen.is_none())?;
        Some(format!("{}/{id}", self.boot_id))
    }

    /// Whether the file system has stayed mounted since a snapshot of `earlier`, so that each write since has changed a
    /// timestamp.
    pub fn continues(&self, volume: &str, earlier: Option<&str>) -> bool {
        earlier.is_some() && self.mount(volume).as_deref() == earlier
    }
}

fn send(out: &mut dyn Write, message: &impl Serialize) -> Result {
    out.write_all((serde_json::to_string(message)? + "\n").as_bytes())?;
    Ok(out.flush()?)
}

/// The repository host's side.
pub struct Session {
    pub peer: Peer,
    pub taken: Taken,
    stream: Stream,
    /// False while replies are outstanding.
    is_idle: bool,
}

impl Session {
    pub fn open(host: &Host, peer: &Peer, volumes: &[&str]) -> Result<Self> {
        match client::snapshots(host, peer, volumes)? {
            (Reply::Taken(taken), stream) => Ok(Self {
                peer: peer.clone(),
                taken,
                stream,
                is_idle: true,
            }),
            (Reply::Failed(error), _) => fail!("creating a snapshot on {}: {error}", peer.host),
            _ => fail!("hive-agent on {} sent an unexpected reply", peer.host),
        }
    }

    fn run(&mut self, command: &Command, sink: Sink<'_>) -> Result<Option<Summary>> {
        let host = &self.peer.host;
        let lost = format!("the connection was lost; see `journalctl -u hive-agent` on {host}");
        if !std::mem::take(&mut self.is_idle) {
            fail!("{lost}");
        }
        send(self.stream.get_mut(), command).context(&lost)?;
        loop {
            let mut line = String::new();
            let mut input = self.stream.by_ref().take(MAX_LINE_BYTES);
            input.read_line(&mut line).context(&lost)?;
            let reply = serde_json::from_str(&line).context(&lost)?;
            self.is_idle = !matches!(reply, Reply::Working | Reply::Data(_));
            match reply {
                Reply::Working | Reply::Taken(_) => {}
                Reply::Data(bytes) => {
                    copy_until(&mut self.stream.by_ref().take(bytes), "", sink)?;
                }
                Reply::Uploaded(summary) => return Ok(Some(summary)),
                Reply::Done => return Ok(None),
                Reply::Failed(error) => fail!("on {host}: {error}"),
            }
        }
    }

    pub fn archive(&mut self, volume: &str, sink: Sink<'_>) -> Result {
        self.run(&Command::Archive(volume.into()), sink).map(drop)
    }

    pub fn upload(&mut self, upload: Upload) -> Result<Summary> {
        let is_dry_run = upload.dry_run;
        match self.run(&Command::Upload(upload), &mut |_| Ok(()))? {
            // The ID becomes a file name and an argument.
            Some(summary) if is_dry_run || gateway::is_id(&summary.snapshot_id) => Ok(summary),
            _ => fail!("hive-agent on {} sent no valid summary", self.peer.host),
        }
    }
}

impl Drop for Session {
    /// Waits until the snapshots are removed. Closing the connection removes them too.
    fn drop(&mut self) {
        if self.is_idle {
            let closed = self.run(&Command::Close, &mut |_| Ok(()));
            closed.map(drop).unwrap_or_else(log);
        }
    }
}

/// The agent's side. Reading from `stream` must time out about once a second.
pub fn serve(host: &Host, volumes: &[String], stream: impl Read + Write) -> Result {
    let mut stream = BufReader::new(stream);
    let outcome = serve_commands(host, volumes, &mut stream);
    let reply = match &outcome {
        Ok(()) => Reply::Done,
        Err(error) => Reply::Failed(error.to_string()),
    };
    outcome.and(send(stream.get_mut(), &reply))
}

fn serve_commands(
    host: &Host,
    volumes: &[String],
    stream: &mut BufReader<impl Read + Write>,
) -> Result {
    let mut snapshots = Snapshots::create(host, volumes)?;
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    let taken = Taken {
        unfrozen: snapshots.unfrozen.clone(),
        boot_id: boot_id.trim().into(),
        has_restic: incremental::has_restic(),
        mounts: snapshots.mounts.clone(),
    };
    send(stream.get_mut(), &Reply::Taken(taken))?;
    loop {
        let command = receive(stream, &mut snapshots)?;
        let out = stream.get_mut();
        let reply = match command {
            Command::Close => return Ok(()),
            Command::Archive(volume) => {
                snapshots.archive(&volume, &mut |bytes| {
                    send(out, &Reply::Data(bytes.len() as u64))?;
                    Ok(out.write_all(bytes)?)
                })?;
                Reply::Done
            }
            Command::Upload(request) => {
                let mount = snapshots.mount_arguments(&request.volume)?;
                let outcome = upload::run(&request, &mount, || {
                    snapshots.check_pools()?;
                    send(out, &Reply::Working)
                })?;
                outcome.map_or_else(|error| Reply::Failed(error.to_string()), Reply::Uploaded)
            }
        };
        send(out, &reply)?;
    }
}

fn receive(stream: &mut impl BufRead, snapshots: &mut Snapshots<'_>) -> Result<Command> {
    let (start, mut line) = (Instant::now(), Vec::new());
    let mut input = stream.take(MAX_LINE_BYTES);
    let may_wait =
        |error: &io::Error| error.kind() == ErrorKind::TimedOut && start.elapsed() < IDLE_TIMEOUT;
    loop {
        match input.read_until(b'\n', &mut line) {
            Err(error) if may_wait(&error) => snapshots.check_pools()?,
            Err(error) => fail!("waiting for the repository host: {error}"),
            // The parser's message could quote a password.
            Ok(_) => match serde_json::from_slice(&line) {
                Ok(command) => return Ok(command),
                Err(_) => fail!("the repository host sent no valid command"),
            },
        }
    }
}
