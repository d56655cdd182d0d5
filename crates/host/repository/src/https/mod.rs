//! Watches the HTTPS proxy of a node and its certificates.

mod certificates;
mod own;
mod task;

pub use certificates::{Certificate, Problem, assess};
pub use own::{Unusable, check_own};
pub use task::{certificates, is_unavailable, notices, process_with_host_ports};
