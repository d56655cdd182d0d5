//! Applies a site's roles with Ansible.
//!
//! - [`ansible`] writes the configuration and runs plays. The built-in roles are in `ansible/roles`.
//! - [`image`] builds and pushes container images.
//! - [`hosts`] applies addon roles and settings to hosts.
//! - [`proxy`] and [`tunnel`] connect hosts, builds and services to an HTTP proxy.

pub mod ansible;
pub mod hosts;
pub mod image;
pub mod proxy;
mod shell;
pub mod tunnel;
