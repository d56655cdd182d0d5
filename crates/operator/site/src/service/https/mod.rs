//! Serves the services that have a `domain` over HTTPS, through built-in services that run Caddy.
//!
//! [`SERVICE`] runs on every node and serves the clients. [`ISSUER`] has one task, which holds the ACME account and
//! hands out the certificates. Both are read from `proxy.yml` like any other service. Each Caddyfile is a service
//! label, whose change restarts no task: Swarm copies the label into the environment of each new task, and a
//! deployment passes it to running ones.
//!
//! | File | Content |
//! |---|---|
//! | `domain.rs`, `routes.rs` | `domain` and the related attributes of a service |
//! | `settings.rs` | The variable `hive_https` |
//! | `syntax.rs` | The structure of Caddyfile text that the operator writes |
//! | `caddyfile.rs` | The generated configuration |
//! | `definition.rs`, `proxy.yml` | The two services, and the stages that have them |
//! | `services.rs` | What each stage adds to them |
//!
//! Their command is in the crate `hive-proxy`.

mod caddyfile;
mod definition;
mod domain;
pub(super) mod routes;
mod services;
mod settings;
mod syntax;
#[cfg(test)]
mod tests;

pub(crate) use definition::Definition;
pub(crate) use routes::names_domain;
pub(super) use services::Proxy;

/// The name of the proxy's service.
pub const SERVICE: &str = "hive-proxy";
/// The name of the service that gets the certificates. A stage with `certificates: secret` has none.
pub const ISSUER: &str = "hive-issuer";
/// The label of both services that holds their configuration.
pub const CADDYFILE_LABEL: &str = "hive.proxy.caddyfile";
/// The program in their image.
pub const PROGRAM: &str = "/usr/local/bin/hive-proxy";
/// What their containers ran up to release 0.4.0.
pub const SCRIPT: &str = "/proxy.sh";
/// The variable in which [`PROGRAM`] expects the configuration.
pub const CADDYFILE_VARIABLE: &str = "CADDYFILE";
/// Connects the proxy to the services with a domain, so that a new route needs no restart.
pub const NETWORK: &str = "hive_proxy_network";
/// The label that lists a service's routes.
pub const DOMAIN_LABEL: &str = "hive.domain";
/// Connects only the proxy and the issuer, which hands out private keys to all members.
pub(super) const ISSUER_NETWORK: &str = "hive_issuer_network";
const ACME_ROOT: &str = "/acme-root.pem";

/// The issuer's address. The network's name and the final dot keep other networks and search domains out of it.
fn issuer_host() -> String {
    format!("{ISSUER}.{ISSUER_NETWORK}.")
}

/// The container's port to which a generated Caddyfile forwards a service's requests.
pub fn upstream_port(caddyfile: &str, service: &str) -> Option<u16> {
    let prefix = format!("{service}.{NETWORK}.:");
    let mut words = caddyfile.split_whitespace();
    words.find_map(|word| word.strip_prefix(&prefix)?.parse().ok())
}

/// The names for which a generated Caddyfile needs a certificate.
pub fn certificate_names(caddyfile: &str) -> impl Iterator<Item = &str> {
    caddyfile
        .lines()
        .filter_map(|line| line.strip_prefix(caddyfile::CERTIFICATE)?.split(' ').next())
}
