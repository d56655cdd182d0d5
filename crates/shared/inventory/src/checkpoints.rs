//! The labels by which other subsystems recognize the snapshots before updates.

/// Marks the Docker config that records a snapshot, and starts its name.
pub const CONFIG_LABEL: &str = "hive.checkpoint";
/// On such a config, the names of the secrets and configs that a rollback needs, separated by spaces.
pub const KEEPS_LABEL: &str = "hive.checkpoint-keeps";
/// On a service, the services that a deployment starts first, separated by spaces.
pub const DEPENDS_ON_LABEL: &str = "hive.depends-on";
