//! Adjusts Caddy's JSON where a Caddyfile cannot express what the issuer needs, and reads each name's CA from it.
//!
//! The document stays untyped, because most of it is the operator's and must pass through unchanged.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde_json::{Value, json};

use super::probe;
use crate::caddyfile::wildcard_of;

/// The directory of Caddy's own CA in its storage.
pub(super) const LOCAL: &str = "local";
const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
/// Caddy itself refuses to send these a request for an internal name.
const PUBLIC_CAS: [&str; 3] = ["letsencrypt.org", "zerossl.com", "pki.goog"];
/// Caddy gives such names a certificate of its own CA, unless a policy lists them.
const INTERNAL_SUFFIXES: [&str; 3] = [".home.arpa", ".internal", ".local"];
const POLICIES: &str = "/apps/tls/automation/policies";

/// Where a name's certificate has to come from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Source {
    /// The directories of the chosen CAs in Caddy's storage. Empty if they are not known.
    pub directories: Vec<String>,
    /// Whether it is a service's `domain`, rather than a name in `sites`.
    pub is_domain: bool,
    /// Whether the chosen CA cannot issue it, so that Caddy uses its own.
    pub is_substituted: bool,
}

impl Source {
    pub fn accepts(&self, directory: &str) -> bool {
        self.directories.is_empty() || self.directories.iter().any(|own| own == directory)
    }
}

pub(super) type Sources = BTreeMap<String, Source>;

pub(super) struct Config {
    json: Value,
    pub sources: Sources,
}

impl Config {
    /// Gives `domains` the site's CA, whatever their suffix and whatever wildcard is in `sites`.
    pub fn new(mut json: Value, domains: &BTreeSet<&str>) -> Self {
        let mut policies = Vec::from(list(json.pointer(POLICIES)));
        let default = policies.iter().find(|policy| subjects(policy).is_empty());
        let default = default.cloned().unwrap_or_else(|| json!({}));
        let is_public = |directory: &String| PUBLIC_CAS.iter().any(|ca| directory.contains(ca));
        let is_private = !directories(&default).iter().any(is_public);
        let mut names = hosts(&json);
        names.extend(domains.iter().map(|name| (*name).to_owned()));
        let (mut sources, mut listed, mut forced) = (Sources::new(), Vec::new(), Vec::new());
        for name in &names {
            let (is_domain, wildcard) = (domains.contains(name.as_str()), wildcard_of(name));
            let wildcard = wildcard.filter(|wildcard| names.contains(wildcard));
            if !is_domain && wildcard.as_deref().is_some_and(|it| domains.contains(it)) {
                continue;
            }
            let policy_of = |name: &str| policies.iter().find(|it| subjects(it).contains(&name));
            let exact = policy_of(name);
            let inherited = wildcard.as_deref().and_then(policy_of);
            let is_internal = INTERNAL_SUFFIXES.iter().any(|end| name.ends_with(end));
            let is_substituted = exact.is_none() && (is_own(name) || is_internal && !is_private);
            let is_listed = exact.is_none()
                && !is_substituted
                && (is_domain || inherited.is_none())
                && (is_internal || inherited.is_some());
            listed.extend(is_listed.then_some(name));
            // Caddy skips a name that a wildcard covers, even if it cannot get that wildcard.
            forced.extend((is_domain && wildcard.is_some() && !is_substituted).then_some(name));
            let policy = exact.or(inherited.filter(|_| !is_domain));
            let mut source = Source {
                directories: directories(policy.unwrap_or(&default)),
                is_domain,
                is_substituted,
            };
            // An address or `localhost` in `sites` asks for Caddy's own CA.
            if is_substituted && !is_domain && !is_internal {
                source.directories.push(LOCAL.into());
            }
            sources.insert(name.clone(), source);
        }
        if !listed.is_empty() {
            let mut policy = default;
            policy["subjects"] = json!(listed);
            // The first one that matches applies.
            policies.insert(0, policy);
            json["apps"]["tls"]["automation"]["policies"] = policies.into();
        }
        for name in forced {
            push(&mut json["apps"]["tls"]["certificates"]["automate"], name);
        }
        Self { json, sources }
    }

    /// The document with which Caddy requests no certificate for the `held` names, and responds to probes with `token`.
    pub fn render(&self, held: &BTreeSet<String>, token: &str) -> String {
        let mut json = self.json.clone();
        if let Some(Value::Array(names)) = json.pointer_mut("/apps/tls/certificates/automate") {
            names.retain(|name| !name.as_str().is_some_and(|name| held.contains(name)));
        }
        // Caddy puts its redirects after the last route that matches hosts.
        let route = json!({
            "match": [{"host": Vec::from_iter(self.sources.keys()), "path": [probe::PATH]}],
            "handle": [{"handler": "static_response", "body": token}],
            "terminal": true,
        });
        let (servers, mut has_port) = (&mut json["apps"]["http"]["servers"], false);
        for server in servers
            .as_object_mut()
            .into_iter()
            .flat_map(|all| all.values_mut())
        {
            for name in held {
                push(&mut server["automatic_https"]["skip_certificates"], name);
            }
            let listeners = texts(server.get("listen"));
            if listeners.iter().any(|address| address.ends_with(":80")) {
                let routes = [std::slice::from_ref(&route), list(server.get("routes"))];
                server["routes"] = routes.concat().into();
                has_port = true;
            }
        }
        if !has_port && !self.sources.is_empty() {
            servers["hive_probe"] = json!({"listen": [":80"], "routes": [route]});
        }
        json.to_string()
    }
}

/// Whether no other machine, and so no CA, can reach the name.
fn is_own(name: &str) -> bool {
    name == "localhost" || name.ends_with(".localhost") || name.parse::<IpAddr>().is_ok()
}

fn list(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn texts(value: Option<&Value>) -> Vec<&str> {
    list(value).iter().filter_map(Value::as_str).collect()
}

fn push(array: &mut Value, item: &str) {
    *array = [list(Some(array)), &[item.into()]].concat().into();
}

fn subjects(policy: &Value) -> Vec<&str> {
    texts(policy.get("subjects"))
}

/// The names of all sites.
fn hosts(json: &Value) -> BTreeSet<String> {
    let servers = json
        .pointer("/apps/http/servers")
        .and_then(Value::as_object);
    let servers = servers.into_iter().flat_map(|all| all.values());
    let routes = servers.flat_map(|server| list(server.get("routes")));
    let matchers = routes.flat_map(|route| list(route.get("match")));
    let hosts = matchers.flat_map(|matcher| texts(matcher.get("host")));
    hosts.map(str::to_ascii_lowercase).collect()
}

fn directories(policy: &Value) -> Vec<String> {
    let directory = |issuer: &Value| match (issuer["module"].as_str()?, issuer["ca"].as_str()) {
        ("internal", ca) => Some(ca.unwrap_or(LOCAL).into()),
        ("acme", url) => acme_directory(url.unwrap_or(LETS_ENCRYPT)),
        _ => None,
    };
    let all = list(policy.get("issuers")).iter().map(directory);
    all.collect::<Option<_>>().unwrap_or_default()
}

/// How Caddy's storage spells a CA's URL; `None` if that has a placeholder or needs more than these rules.
fn acme_directory(url: &str) -> Option<String> {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let rest = rest.split('?').next()?.trim_end_matches('/');
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._:/".contains(c);
    (rest.chars().all(is_plain) && !rest.contains(".."))
        .then(|| rest.to_ascii_lowercase().replace(['/', ':'], "-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DOMAINS: [&str; 3] = ["shop.example.com", "shop.internal", "www.example.org"];

    /// What Caddy 2.6 and 2.11 make of these names, if the first two sites have `tls internal`.
    fn config(ca: &str) -> Config {
        let sites = [
            "*.example.com",
            "own.internal",
            "a.example.com",
            "wiki.internal",
            "localhost",
        ];
        let route = |name: &&str| json!({"match": [{"host": [name]}]});
        let routes = Vec::from_iter(sites.iter().chain(&DOMAINS).map(route));
        let json = json!({"apps": {
            "http": {"servers": {"srv0": {"listen": [":443"], "routes": routes}}},
            "tls": {"automation": {"policies": [
                {"subjects": sites[..2], "issuers": [{"module": "internal"}]},
                {"issuers": [{"module": "acme", "ca": ca}]},
            ]}},
        }});
        Config::new(json, &DOMAINS.into())
    }

    #[test]
    fn a_private_ca_gets_internal_names_and_those_below_a_wildcard() {
        let Config { json, sources } = config("https://CA:14000/acme/dir/");
        let policies = list(json.pointer(POLICIES));
        let listed = ["shop.example.com", "shop.internal", "wiki.internal"];
        assert_eq!(subjects(&policies[0]), listed);
        assert_eq!(policies[0]["issuers"], policies[2]["issuers"]);
        let automated = texts(json.pointer("/apps/tls/certificates/automate"));
        assert_eq!(automated, ["shop.example.com"]);
        for name in listed {
            assert_eq!(sources[name].directories, ["ca-14000-acme-dir"]);
        }
        for name in ["own.internal", "a.example.com", "localhost"] {
            assert!(sources[name].accepts(LOCAL), "{name}");
        }
    }

    #[test]
    fn a_public_ca_leaves_internal_names_to_caddy() {
        let Config { json, sources } = config(LETS_ENCRYPT);
        assert_eq!(
            subjects(&list(json.pointer(POLICIES))[0]),
            ["shop.example.com"]
        );
        let source = &sources["shop.internal"];
        assert!(source.is_substituted && !source.accepts(LOCAL));
        assert!(source.accepts("acme-v02.api.letsencrypt.org-directory"));
    }

    #[test]
    fn a_held_name_is_requested_in_neither_way() {
        let held = ["shop.example.com".to_owned()].into();
        let json: Value = config(LETS_ENCRYPT).render(&held, "a").parse().unwrap();
        assert!(texts(json.pointer("/apps/tls/certificates/automate")).is_empty());
        let skipped = json.pointer("/apps/http/servers/srv0/automatic_https/skip_certificates");
        assert_eq!(texts(skipped), ["shop.example.com"]);
    }
}
