//! The programs that run on the node, carried inside this one.

use std::sync::OnceLock;

use anyhow::{Context, Result};
use hive_inventory::architecture::Architecture;

/// Node binaries with their architecture and name.
pub type Table = &'static [(Architecture, &'static str, &'static [u8])];

static EMBEDDED: Table = include!(concat!(env!("OUT_DIR"), "/node_programs.rs"));
static PROVIDED: OnceLock<Table> = OnceLock::new();

/// Adds the binaries that the executable embeds. Only the first call has an effect.
pub fn provide(binaries: Table) {
    PROVIDED.get_or_init(|| binaries);
}

/// The programs that lie in the root, in `/usr/bin`; `hive-init` lies in the initrd.
pub const IN_ROOT: [&str; 2] = ["hived", "follow-swarm-service"];

/// A program by name: `hive-init`, or one of [`IN_ROOT`].
pub fn get(architecture: Architecture, name: &str) -> Result<&'static [u8]> {
    let all = [PROVIDED.get().copied().unwrap_or_default(), EMBEDDED].concat();
    let found = all
        .iter()
        .find(|entry| (entry.0, entry.1) == (architecture, name));
    found.map(|entry| entry.2).with_context(|| match architecture == Architecture::NATIVE && all.is_empty() {
        true => format!("this build of `hive` does not contain the node binary {name} and cannot bake; install a release build with `cargo install --locked --path cli`, or run `cargo xtask build`"),
        false => format!("this build of `hive` has no node binaries for {architecture}; in hive's source tree, run `HIVE_ARCHITECTURES=amd64,arm64 cargo xtask build`"),
    })
}

/// Checks that this build contains the node binaries.
pub fn check() -> Result<()> {
    get(Architecture::NATIVE, "hive-init").map(drop)
}
