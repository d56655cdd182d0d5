//! Which `drbd` volumes of a stage with one swarm node are local volumes, and not DRBD volumes with one replica.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::surroundings::Surroundings;
use crate::yaml::report::{Place, Report};

/// What was last seen on the only swarm node. The default is a new host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SingleNode {
    /// The volumes whose data is in a local Docker volume, as releases up to 0.4.0 created them.
    pub local: BTreeSet<String>,
    /// The volumes that have a record in the swarm.
    pub recorded: BTreeSet<String>,
    /// Whether the host cannot create a volume with one replica, because of its image or for lack of a thin pool.
    pub is_unsupported: bool,
}

/// Why a volume is local.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Local {
    NoPool,
    Unsupported,
    Existing,
}

impl Surroundings<'_> {
    /// Why a `drbd` volume is local on this stage, if it is.
    pub(super) fn local(&self, volume: &str) -> Option<Local> {
        let (host, seen) = (self.stage.host(self.lone_hive()?)?, self.single_node);
        let has_disk = self.stage.provider.may_be_metal()
            || host.mirrored_disk_gb.is_some()
            || host.hardware.mirrored_disk.is_some();
        if !(host.mirrors && has_disk) {
            Some(Local::NoPool)
        } else if seen.is_unsupported
            && (seen.local.contains(volume) || !seen.recorded.contains(volume))
        {
            Some(Local::Unsupported)
        } else {
            seen.local.contains(volume).then_some(Local::Existing)
        }
    }
}

impl Local {
    pub fn warn(
        self,
        volume: &str,
        place: Place,
        around: &Surroundings<'_>,
        report: &mut Report<'_>,
    ) {
        let (stage, host) = (around.stage.name, around.lone_hive().unwrap_or_default());
        let convert = format!("`hive -s {stage} volumes convert {volume}`");
        let (cause, help) = match self {
            Self::NoPool => (format!("{host} is its only swarm node"), String::new()),
            Self::Unsupported => (
                format!(
                    "{host} is its only swarm node, and has no thin pool or an image of release 0.4.0 or older"
                ),
                format!("run `hive -s {stage} apply --upgrade`, and then {convert}"),
            ),
            Self::Existing => (
                format!("its data is in a local volume on {host}"),
                format!("{convert} gives it snapshots and volume backups, and lets you add hosts"),
            ),
        };
        let message = format!("volume `{volume}` is not mirrored on stage `{stage}`: {cause}");
        report.warn(place, message, help);
    }
}
