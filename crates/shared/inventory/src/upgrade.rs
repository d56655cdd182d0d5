//! What `hive-init` and the upgrade agent share: trial boots and delivered seeds.

use serde::{Deserialize, Serialize};

use crate::seed::Seed;

/// Locked while the host's seed, images or partitions are changed.
pub const RUN_LOCK: &str = "/run/hive/upgrade.lock";
/// Start of the name of the boot entry for a trial boot. The timeout in seconds follows.
pub const TRIAL_ENTRY: &str = "hive_trial-";
/// Below `/run`: exists once the running image has been accepted.
pub const RUN_ACCEPTED: &str = "hive/image-accepted";
/// On the ESP: why `hive-init` gave up a trial boot.
pub const ESP_FAILURE: &str = "loader/hive-failure.txt";
/// On the ESP: the seed keys that replace the image's, one per line.
pub const ESP_SEED_KEYS: &str = "loader/hive-seed-keys.txt";
/// On the host: a [`SeedOverride`] as JSON.
pub const SEED_OVERRIDE: &str = "/var/lib/hive/seed-override.json";

/// A delivered seed for a host whose seed source it cannot write, such as instance metadata.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct SeedOverride {
    /// The seeds that it replaces. Any other seed in the source is newer and wins.
    pub replaces: Vec<Seed>,
    /// The signed seed.
    pub text: String,
}
