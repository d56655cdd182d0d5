//! Hosts as QEMU virtual machines on this computer.

pub mod disk;
pub mod machine;
pub mod stopping;

use crate::machines::wiring;
