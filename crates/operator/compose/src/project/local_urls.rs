//! Finds the variables by which an application with a domain still takes `localhost`, or a sample, for its public address.

use super::proposal::{Service, Survey};

const LOCAL: [&str; 2] = ["localhost", "127.0.0.1"];
/// The ends of host names that no client reaches.
const SAMPLES: [&str; 6] = [
    ".example.com",
    ".example.org",
    ".domain.tld",
    ".local",
    ".localhost",
    ".0.0.0.0",
];
/// Parts of the names of variables that hold a public address.
const PUBLIC: [&str; 6] = ["URL", "URI", "ORIGIN", "DOMAIN", "HOSTNAME", "SERVER_NAME"];
/// Parts of the names of those that hold the address of something else.
const OTHER: [&str; 9] = [
    "INTERNAL", "MAIL", "SMTP", "DB_", "DATABASE", "LDAP", "S3", "BIND", "LISTEN",
];

/// A variable that names `localhost` or a sample host.
pub struct LocalUrl<'s> {
    /// The service that has it.
    pub service: &'s str,
    /// Its name.
    pub name: &'s str,
    /// The host that it names.
    pub host: &'s str,
    /// Its value, which has no login or query if there is a `proposed` one.
    pub value: &'s str,
    /// The value with the domain, if it appears to be the public address.
    pub proposed: Option<String>,
}

/// All such variables. `routed` is the service that has `domain`.
pub fn find<'s>(survey: &'s Survey, routed: &Service, domain: &str) -> Vec<LocalUrl<'s>> {
    let mut found = Vec::new();
    for (service, all) in &survey.services {
        for (name, value) in &all.environment {
            let local = LOCAL.into_iter().find(|host| value.contains(host));
            let is_candidate =
                !all.is_store && !value.contains(['@', '?', '*']) && !value.contains(domain);
            let replaced = match local.filter(|_| name.ends_with("ALLOWED_HOSTS")) {
                Some(host) => Some((host, format!("{value},{domain}"))),
                None => replace(&name.to_uppercase(), value, routed, domain),
            };
            let (host, proposed) = replaced.filter(|_| is_candidate).unzip();
            found.extend(host.or(local).map(|host| LocalUrl {
                service,
                name,
                host,
                value,
                proposed,
            }));
        }
    }
    found
}

/// The host in a public address, and that address with `domain`.
fn replace<'v>(
    name: &str,
    value: &'v str,
    routed: &Service,
    domain: &str,
) -> Option<(&'v str, String)> {
    let (scheme, address) = match value.split_once("://") {
        None => ("", value),
        Some(("http" | "https", address)) => ("https://", address),
        Some(("ws" | "wss", address)) => ("wss://", address),
        Some(_) => return None,
    };
    let (authority, rest) = address.split_at(address.find(['/', ',']).unwrap_or(address.len()));
    let (host, port) = authority.split_once(':').unwrap_or((authority, ""));
    let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    let is_published = (routed.ports.iter()).any(|it| it.published.as_deref() == Some(port));
    let is_own_port = port.is_empty() || is_published || port == routed.http_port.to_string();
    let is_public = has(&PUBLIC) && !has(&OTHER) && is_own_port;
    let is_match = match LOCAL.contains(&host) {
        true => is_public || (is_published && !scheme.is_empty()),
        false => is_public && SAMPLES.iter().any(|end| format!(".{host}").ends_with(end)),
    };
    is_match.then(|| (host, format!("{scheme}{domain}{rest}")))
}
