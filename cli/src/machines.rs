//! Hosts that run in QEMU on this computer; [`readiness`] waits for them.

pub mod readiness;

pub use hive_providers::qemu::machine;
pub use hive_seeds::machines::are_here;
