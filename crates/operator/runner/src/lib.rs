//! `hive test` and `hive fault`. [`copy`] duplicates a site without its keys and state, and [`run`]
//! drives the CLI, the site's [`scripts`] and the [`failover`] and [`chaos`] tests in that copy.

pub mod chaos;
pub mod copy;
mod diagnostics;
pub mod failover;
pub mod fault;
mod files;
pub mod process;
pub mod report;
pub mod run;
pub mod scripts;
