//! Connections to a stage's hosts: [`ssh_files`] writes the client configuration, [`remote`] runs
//! commands, and [`cluster`] forwards Docker sockets.

pub mod cluster;
pub mod remote;
pub mod ssh_files;

use hive_context::{context_folder, error, output};
