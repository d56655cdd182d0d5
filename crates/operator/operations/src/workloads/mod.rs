//! Container images, services and stacks.

pub mod cluster;
pub mod deployment;
pub mod desired;
pub mod https;
pub mod images;
pub mod jobs;
pub mod rebalance;
pub mod roles;
pub mod stack;
