//! Container images, services and stacks.

pub mod checkpoints;
pub mod deployment;
pub mod desired;
pub mod hive_wide;
pub mod https;
pub mod images;
pub mod jobs;
pub(crate) mod pins;
pub mod rebalance;
pub mod release;
pub mod roles;
pub mod stack;
pub mod zabbix;
