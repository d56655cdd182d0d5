//! Requests to the agent. Each is one line of JSON, and so is its response, a `Result<T, String>`.

use std::fmt;
use std::io::{BufRead, Read, Write};

use anyhow::{Result, ensure};
use hive_inventory::node::NodeStatus;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::manifest::SignedManifest;
use crate::slots::esp::Selection;
use crate::swarm::{Change, Lock, Record};

/// A copy of a sole manager's swarm directory from before its last trial.
pub const SAVED_SWARM: &str = "/var/lib/hive/upgrade/swarm";
/// The agent's state on the host.
pub const DIRECTORY: &str = "/var/lib/hive/upgrade";
/// The last [`Trial`], until an image is accepted.
pub const TRIAL: &str = "/var/lib/hive/upgrade/trial.json";
/// Exists from the drain before an ordinary reboot until the node is active again.
pub const HANDOVER: &str = "/var/lib/hive/upgrade/handover";
/// The seed to revert to while a new one is unconfirmed.
pub const PREVIOUS_SEED: &str = "/run/hive/seed-previous.json";
/// Seconds until an unconfirmed seed is reverted.
pub const SEED_TIMEOUT: u64 = 120;
const MAX_MESSAGE: u64 = 64 << 20;

/// A request.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    /// Returns [`HostState`].
    State,
    /// Returns the running image's [`crate::changes::Contents`].
    Contents,
    /// Returns the offsets of missing chunks, reads their bytes, and responds again.
    Stage(SignedManifest),
    /// Reboots, unless that has been done already.
    Reboot {
        /// The boot to end.
        boot_id: String,
        /// The image to try.
        image: Option<NextImage>,
    },
    /// Accepts the running image if it has this version and is healthy.
    Accept(String),
    /// Returns [`crate::swarm::Swarm`].
    Swarm,
    /// Changes the swarm.
    Change(Change),
    /// Like [`Change::Lock`], and stores the record with the lock.
    Lock(Lock, Record),
    /// Applies a signed seed provisionally.
    ApplySeed(String),
    /// Stores the applied seed if the host still reaches its peers.
    ConfirmSeed(String),
}

/// An installed image to boot on trial.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextImage {
    /// Its version.
    pub version: String,
    /// Seconds from the kernel's start in which it must become healthy.
    pub timeout: u64,
    /// A rollback leaves no previous image, so repeating it changes nothing.
    pub is_rollback: bool,
}

/// An attempt to boot another image. Older releases read it too, so fields may only be added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// The image.
    pub image: NextImage,
    /// The boot in which the trial was requested.
    pub boot_id: String,
    /// Whether the host was in a working swarm, and so must rejoin it.
    pub must_rejoin: bool,
    /// What the image was last waiting for, or why it did not boot.
    pub reason: Option<String>,
}

impl Trial {
    /// Whether the host has rebooted since, and does not run the image.
    pub fn has_failed(&self, boot_id: &str, running: &str) -> bool {
        self.boot_id != boot_id && self.image.version != running
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = self
            .reason
            .as_deref()
            .unwrap_or("it crashed or hung before its first health check; see the console");
        write!(
            f,
            "image {} failed and was rolled back: {reason}",
            self.image.version
        )
    }
}

/// The output of `hived upgrade keys`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyState {
    /// Changes when the host is reinstalled.
    pub machine_id: String,
    /// The keys that may sign seeds and upgrades.
    pub seed_keys: Vec<String>,
    /// The one that signed the seed on the host's disk.
    pub signer: Option<String>,
}

/// A host as its agent sees it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct HostState {
    /// Changes with every boot.
    pub boot_id: String,
    /// Version of the running image.
    pub image: String,
    /// The boot entries.
    pub selection: Selection,
    /// The last trial, if it failed.
    pub failure: Option<Trial>,
    /// Whether the host is shutting down or handing over its services.
    pub is_restarting: bool,
    /// Whether its seed makes it a swarm node.
    pub is_member: bool,
    /// Whether its seed allows it to be a manager.
    pub may_manage: bool,
    /// Whether the firmware enforces Secure Boot.
    pub secure_boot: bool,
    /// The last report of `hived`.
    pub status: Option<NodeStatus>,
    /// What could not be checked when the image was accepted in this boot.
    #[serde(default)]
    pub unchecked: Vec<String>,
}

impl HostState {
    /// Whether the running image is the default.
    pub fn is_accepted(&self) -> bool {
        self.selection
            .accepted
            .as_ref()
            .is_none_or(|accepted| *accepted == self.image)
    }
}

pub(crate) fn send(output: &mut dyn Write, message: &impl Serialize) -> Result<()> {
    output.write_all((serde_json::to_string(message)? + "\n").as_bytes())?;
    Ok(output.flush()?)
}

/// Returns `None` at the end of the input.
pub(crate) fn receive<T: DeserializeOwned>(input: &mut dyn BufRead) -> Result<Option<T>> {
    let mut line = String::new();
    if Read::take(input, MAX_MESSAGE).read_line(&mut line)? == 0 {
        return Ok(None);
    }
    ensure!(
        line.ends_with('\n'),
        "the message is truncated or exceeds {} MiB",
        MAX_MESSAGE >> 20
    );
    Ok(Some(serde_json::from_str(&line)?))
}
