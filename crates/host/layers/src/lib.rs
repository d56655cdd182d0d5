//! Changes to a host's `/etc` that persist across reboots.
//!
//! `/etc` is rebuilt from the image and the seed at every boot. A layer records what changed between
//! [`Store::begin`] and [`Store::commit`]; `hive-init` replays it with [`Store::restore`].

mod entry;
mod store;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use store::Store;

/// How many paths a status notice names.
const LISTED: usize = 8;

/// A layer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Name {
    /// The proxy and the Docker API.
    Settings,
    /// The site's addon roles.
    Addon,
    /// The network settings of the system that a takeover replaced.
    Network,
}

impl Name {
    /// All layers, in the order in which they are applied.
    pub const ALL: &[Self] = &[Self::Network, Self::Settings, Self::Addon];

    /// Whether a host's status notices include this layer's [`Summary`].
    pub fn is_reported(self, notices: &[String]) -> bool {
        notices
            .iter()
            .any(|notice| notice.starts_with(&format!("{self} layer")))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Settings => "settings",
            Self::Addon => "addon",
            Self::Network => "network",
        })
    }
}

/// A layer without the file contents. It displays as a status notice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Version of the stored format.
    pub version: u32,
    /// The layer.
    pub name: Name,
    /// What was applied last; `None` if the layer is incomplete.
    pub revision: Option<String>,
    /// Created, modified and removed paths, relative to `/etc`.
    pub paths: Vec<String>,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} layer", self.name)?;
        if self.revision.is_none() {
            f.write_str(" (incomplete; run `hive setup-hosts`)")?;
        }
        let listed = self.paths.iter().take(LISTED);
        let listed =
            Vec::from_iter(listed.map(|path| format!("/etc/{}", path.escape_debug()))).join(", ");
        match self.paths.len() {
            0 => f.write_str(": no changes to /etc"),
            1..=LISTED => write!(f, ": {listed}"),
            all => write!(f, ": {listed} and {} more (`hive addons ls`)", all - LISTED),
        }
    }
}
