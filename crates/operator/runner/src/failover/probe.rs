//! Requests that surviving hosts repeat during a power cut, to measure what a client sees.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, ErrorKind};
use std::net::IpAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Instant;
use std::{iter, thread};

use anyhow::{Context as _, Result, bail, ensure};
use hive_inventory::follow::AddressState;
use hive_inventory::node::NodeStatus;
use serde::Serialize;

/// The directory of a site's own probes.
const DIRECTORY: &str = "tests/probes";
/// All scripts travel in one command argument, which quoting enlarges.
const MAX_SCRIPT_BYTES: u64 = 16 << 10;

/// A request to repeat.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
#[non_exhaustive]
pub enum Probe {
    /// A ping to a virtual IP.
    Address {
        /// The address.
        name: IpAddr,
    },
    /// A synchronous write to a mirrored volume, wherever it is mounted.
    Volume {
        /// The volume.
        name: String,
        /// Its DRBD minor.
        #[serde(skip)]
        minor: u8,
    },
    /// A shell script of the site.
    Script {
        /// The file name.
        name: String,
        /// The content.
        #[serde(skip)]
        text: String,
    },
}

impl std::fmt::Display for Probe {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Address { name } => write!(f, "address {name}"),
            Self::Volume { name, .. } => write!(f, "volume {name}"),
            Self::Script { name, .. } => write!(f, "script {name}"),
        }
    }
}

/// Reads the probes of a site: the `.sh` files in `tests/probes`.
pub fn scripts(site: &Path) -> Result<Vec<Probe>> {
    let entries = match fs::read_dir(site.join(DIRECTORY)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        other => other.with_context(|| format!("listing {DIRECTORY}"))?,
    };
    let (mut probes, mut bytes) = (Vec::new(), 0);
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().display().to_string();
        if name.starts_with('.') || name.ends_with('~') {
            continue;
        }
        let (path, shown) = (entry.path(), format!("{DIRECTORY}/{name}"));
        ensure!(
            name.ends_with(".sh") && path.is_file(),
            "{shown} is not a .sh file; a probe is a shell script, so rename it or move it elsewhere"
        );
        bytes += fs::metadata(&path)?.len();
        ensure!(
            bytes <= MAX_SCRIPT_BYTES,
            "{shown}: the probes exceed {} KiB in all; shorten or remove one",
            MAX_SCRIPT_BYTES >> 10
        );
        let text = fs::read_to_string(&path).with_context(|| format!("reading {shown}"))?;
        if let Some(index) = text
            .split('\n')
            .position(|line| line.contains(['\r', '\0']))
        {
            bail!(
                "{shown}:{}: a carriage return or NUL character; save the file as text with LF line endings",
                index + 1
            );
        }
        let is_command = |line: &str| !matches!(line.trim().chars().next(), None | Some('#'));
        ensure!(
            text.lines().any(is_command),
            "{shown} has no command, so it would always succeed; add one or remove the file"
        );
        probes.push(Probe::Script { name, text });
    }
    probes.sort();
    Ok(probes)
}

/// One probe for each held address and each mounted volume.
pub(crate) fn built_in(hosts: &[NodeStatus]) -> BTreeSet<Probe> {
    let mut probes = BTreeSet::new();
    for status in hosts {
        let addresses = status.follow.iter().flat_map(|report| &report.addresses);
        let held = addresses.filter(|report| report.state == AddressState::Held);
        probes.extend(held.map(|held| Probe::Address { name: held.address }));
        let volumes = status.volumes.iter().flat_map(|report| &report.volumes);
        let mounted = volumes.filter(|(_, volume)| volume.mounted.is_some());
        probes.extend(mounted.map(|(name, volume)| Probe::Volume {
            name: name.clone(),
            minor: volume.minor,
        }));
    }
    probes
}

/// How the client repeats a script. A failure is printed as `failed NUMBER`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Attempts {
    /// Short attempts that overlap, to find the end of an outage.
    Overlapping,
    /// One attempt at a time, where no outage is expected.
    Sequential,
}

/// The bash program of one host. Only the client runs more than the volumes' probes. It ends with its input.
pub(crate) fn program(probes: &[Probe], is_client: bool, attempts: Attempts) -> Result<String> {
    let function = match attempts {
        Attempts::Overlapping => "script",
        Attempts::Sequential => "sequential",
    };
    let mut text = include_str!("probes.sh").to_owned();
    for (number, probe) in probes.iter().enumerate() {
        match probe {
            Probe::Volume { minor, .. } => writeln!(text, "volume {number} {minor} &")?,
            _ if !is_client => {}
            Probe::Address { name } => writeln!(text, "address {number} {name} &")?,
            Probe::Script { text: script, .. } => {
                writeln!(text, "{function} {number} {} &", shlex::try_quote(script)?)?;
            }
        }
    }
    Ok(text + "read -r _\nkill 0\n")
}

/// The probes of all hosts. They stop on drop.
pub(super) struct Running {
    children: Vec<Child>,
    sender: Sender<(usize, Instant)>,
    receiver: Receiver<(usize, Instant)>,
}

impl Running {
    pub fn new() -> Self {
        let (sender, receiver) = channel();
        Self {
            children: Vec::new(),
            sender,
            receiver,
        }
    }

    /// Starts a command that runs a [`program`], with its messages appended to `log`.
    pub fn start(&mut self, mut command: Command, log: &Path) -> Result<()> {
        let log = File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.stderr(log).spawn().context("starting the probes")?;
        let (output, sender) = (child.stdout.take(), self.sender.clone());
        self.children.push(child);
        let lines = BufReader::new(output.context("the probes have no output")?).lines();
        thread::spawn(move || {
            let mut numbers = lines.map_while(Result::ok).flat_map(|line| line.parse());
            numbers.try_for_each(|number| sender.send((number, Instant::now())))
        });
        Ok(())
    }

    /// The probe and time of each success since the last call.
    pub fn successes(&self) -> impl Iterator<Item = (usize, Instant)> {
        iter::from_fn(|| self.receiver.try_recv().ok())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        for child in &mut self.children {
            drop(child.stdin.take());
            // It fails only if the process is gone.
            drop(child.kill());
            drop(child.wait());
        }
    }
}
