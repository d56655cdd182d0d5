//! One DRBD 8.4 volume on simulated hosts, driven by the real decisions of `hived`, the doctor and the repair plans.
//!
//! The simulation in `hive-volumes` covers the races within a failover. This one covers changes of replicas, and
//! faults of both disks.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod broken_rules;
mod commands;
mod disk_failures;
mod drbd;
mod failure_table;
mod growth;
mod hived;
mod operator;
mod random;
mod sets;
mod sick;
mod switch;
mod world;
