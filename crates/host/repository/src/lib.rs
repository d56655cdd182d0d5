//! Backups, log collection and monitoring, run on hosts as `hived repository`.
//!
//! The CLI sends a [`request::Request`] over ssh; `deploy-services` delivers the [`config::Config`] that way.
//! From then on the repository host works alone, and reaches the other hosts through their agents.
//! Start reading at [`command`].

mod agent;
pub mod alerts;
pub mod backup;
pub mod command;
pub mod config;
mod error;
mod files;
mod firewall;
mod host;
pub mod https;
pub mod logs;
mod machine;
mod metrics;
mod registry;
mod report;
pub mod request;
mod task_tools;
pub mod zabbix;

pub use machine::smart_notices;

pub use error::{Error, Result};
pub use host::{TLS_AUTHORITY, TLS_CERTIFICATE, TLS_KEY};
