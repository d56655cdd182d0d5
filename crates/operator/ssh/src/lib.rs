//! Connections to a stage's hosts: [`ssh_files`] writes the client configuration, [`remote`] runs
//! commands, [`cluster`] forwards Docker sockets, and [`copy`] transfers files.

pub mod cluster;
pub mod copy;
pub mod remote;
pub mod sharing;
pub mod ssh_files;
pub mod support;

use hive_context::{context_folder, error, output};
