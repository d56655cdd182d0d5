//! Renders the configurations of the proxy and the issuer. The crate `hive-proxy` relies on the paths, ports and comments.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::routes::{Protocol, Routes};
use super::settings::{Certificates, LETS_ENCRYPT, Settings};
use super::{ACME_ROOT, NETWORK, domain, issuer_host, syntax};
use crate::service::model::EndpointMode;

/// Starts a comment with a name that needs a certificate.
pub(super) const CERTIFICATE: &str = "# certificate: ";
/// Starts a comment with a name whose address does not change while its service exists.
const STABLE_NAME: &str = "# stable name: ";
/// Starts a comment with a virtual IP of the proxy.
const ADDRESS: &str = "# address: ";

/// Only failed connections are tried again. After a host fails, Swarm still lists its tasks for a few seconds.
const RETRIES: &str = "(hive_retries) {
lb_try_duration 30s
lb_retry_match {
expression false
}
stream_close_delay 24h
}
";

/// When a reused connection closes without a response, Go sends a GET request again, and Caddy cannot prevent that.
/// The default is therefore a connection per request.
///
/// Swarm stops a task 2 s after it has removed the task from DNS, so kept connections must be abandoned sooner. Caddy
/// cannot limit their age, but has a pool for each spelling of a name. `{hive_tasks}` changes its case every second.
const UPSTREAMS: &str = "(hive_upstream) {
reverse_proxy {args[0]} {
import hive_retries
transport http {
dial_timeout 2s
keepalive off
}
}
}
(hive_pooled_upstream) {
map {time.now.unix} {hive_tasks} {
~0$ tasks
~1$ Tasks
~2$ tAsks
~3$ taSks
~4$ tasKs
~5$ taskS
~6$ TAsks
~7$ TaSks
~8$ TasKs
~9$ TaskS
}
reverse_proxy {hive_tasks}.{args[0]} {
import hive_retries
transport http {
versions {args[1]}
dial_timeout 2s
keepalive 1s
keepalive_idle_conns_per_host 1024
}
}
}
";

/// The proxy asks itself for the certificate at each handshake, since a reload would drop handshakes in progress.
const CERTIFICATE_SOURCE: &str = "(hive_certificate) {
tls {
get_certificate http http://127.0.0.1:2020/certificate/{args[0]}
}
}
";

/// The issuer creates a file for the subnet of the proxies.
const CERTIFICATE_EXPORT: &str = r"http://:2021 {
map {http.request.remote.host} {hive_subnet} {
~^(\d+\.\d+\.\d+)\.\d+$ ${1}
default none
}
@stranger not file {
root /run/hive-proxy/admitted
try_files /{hive_subnet}
}
respond @stranger 403
root * /run/hive-proxy/public
file_server
}
";

/// The services of a host name. In reverse order, a path precedes its prefixes.
type Paths<'r> = BTreeMap<Reverse<&'r str>, &'r Routes>;

/// The paths of each host name, including those of a wildcard that covers it.
fn hosts<'r>(all: &[&'r Routes]) -> BTreeMap<&'r str, Paths<'r>> {
    let mut own = BTreeMap::<_, Paths<'r>>::new();
    for service in all {
        for (route, _) in &service.routes {
            let paths = own.entry(route.host.as_str()).or_default();
            paths.insert(Reverse(&route.path), service);
        }
    }
    let with_wildcard = |(host, paths): (&&'r str, &Paths<'r>)| {
        let inherited = domain::wildcard_of(host).and_then(|wildcard| own.get(wildcard.as_str()));
        let mut merged = inherited.cloned().unwrap_or_default();
        merged.extend(paths);
        (*host, merged)
    };
    own.iter().map(with_wildcard).collect()
}

/// The name on the certificate that the issuer gets for a host.
fn certificate_name(host: &str, hosts: &BTreeMap<&str, Paths<'_>>) -> String {
    domain::wildcard_of(host)
        .filter(|wildcard| hosts.contains_key(wildcard.as_str()))
        .unwrap_or_else(|| host.into())
}

pub(super) fn proxy(all: &[&Routes], settings: &Settings) -> String {
    let has_issuer = settings.certificates != Certificates::Secret;
    let admin = "admin unix//run/hive-proxy/admin.sock\n";
    let mut text = match has_issuer {
        // Caddy 2.6 would itself request the certificates that it does not find.
        true => global_options(
            "on_demand_tls {\nask http://127.0.0.1:2020/refuse\n}\n",
            settings,
            &format!("{admin}auto_https off\n"),
        ),
        false => global_options("", settings, admin),
    };
    text += RETRIES;
    text += UPSTREAMS;
    text += &challenges(has_issuer);
    if has_issuer {
        text += CERTIFICATE_SOURCE;
        text += &syntax::extend_blocks(&settings.sites, |site| {
            let is_https = syntax::addresses(site).into_iter().any(syntax::is_https);
            is_https.then(|| "import hive_certificate -".into())
        });
    } else {
        text += &settings.sites;
    }
    text += "\n\n";
    let hosts = hosts(all);
    for (host, paths) in &hosts {
        text += &format!("https://{host} {{\n");
        if has_issuer {
            let name = certificate_name(host, &hosts);
            let file = name.replace('*', "wildcard_");
            text += &format!("{CERTIFICATE}{name}\nimport hive_certificate {file}\n");
        } else {
            text += &format!("{CERTIFICATE}{host}\n");
            text += "tls /run/secrets/https_certificate /run/secrets/https_key\n";
        }
        text += &routes(paths);
        text += "}\n";
    }
    if has_issuer {
        text += &default_sites(settings);
    }
    for routes in all {
        if routes.protocol == Protocol::Http1 && routes.endpoint_mode == EndpointMode::Vip {
            text += &format!("{STABLE_NAME}{}.{NETWORK}.\n", routes.service);
        }
    }
    let files = has_issuer.then(|| certificate_files(settings));
    text + &local_site(&files.unwrap_or_default())
}

/// Responds to the proxy's requests for a certificate.
///
/// Caddy applies `default_sni` and `fallback_sni` only to its cache, which the proxy does not use.
fn certificate_files(settings: &Settings) -> String {
    let default = settings
        .server_name("default_sni")
        .map(|name| format!("@unnamed query server_name=\nrewrite @unnamed ?server_name={name}\n"));
    let fallback = settings.server_name("fallback_sni").map(|name| {
        let parent = name.split_once('.').map_or("", |(_, parent)| parent);
        format!(" /{name}.pem /wildcard_.{parent}.pem")
    });
    let (default, fallback) = (default.unwrap_or_default(), fallback.unwrap_or_default());
    format!(
        r"handle_path /certificate/* {{
root * /data/certificates
{default}map {{query.server_name}} {{hive_parent}} {{
~^[^.]*\.(.*)$ ${{1}}
}}
@found file {{path}}.pem /{{query.server_name}}.pem /wildcard_.{{hive_parent}}.pem{fallback}
handle @found {{
rewrite * {{http.matchers.file.relative}}
file_server
}}
respond 204
}}
"
    )
}

/// The issuer has the operator's `sites` too, in order to get their certificates.
pub(super) fn issuer(all: &[&Routes], settings: &Settings) -> String {
    let mut authority = String::new();
    match settings.certificates {
        Certificates::Acme => {
            let directory = settings.acme_directory.as_deref().unwrap_or(LETS_ENCRYPT);
            authority += &format!("acme_ca {directory}\n");
            // The proxies pass on only the challenge on port 80. The options above and below apply to this issuer.
            if !settings.has_option("cert_issuer") && !settings.has_option("local_certs") {
                authority += "cert_issuer acme {\ndisable_tlsalpn_challenge\n}\n";
            }
            if let Some(email) = &settings.email {
                authority += &format!("email {email}\n");
            }
            if settings.acme_root.is_some() {
                authority += &format!("acme_ca_root {ACME_ROOT}\n");
            }
        }
        Certificates::Local | Certificates::Secret => authority += "local_certs\n",
    }
    let fixed = "admin off\nstorage file_system /data/caddy\n\
        log hive_errors {\nlevel error\nformat json\noutput file /run/hive-proxy/errors.log\n}\n";
    let mut text = global_options(&authority, settings, fixed);
    text += RETRIES;
    text += UPSTREAMS;
    text += &challenges(false);
    text += &format!("{}\n\n", settings.sites);
    let hosts = hosts(all);
    for host in hosts
        .keys()
        .filter(|host| certificate_name(host, &hosts) == **host)
    {
        text += &format!("https://{host} {{\n{CERTIFICATE}{host}\n}}\n");
    }
    for address in settings.addresses.values() {
        let address = address.split(['/', '@']).next().unwrap_or_default();
        text += &format!("{ADDRESS}{}\n", address.trim());
    }
    text + CERTIFICATE_EXPORT + &local_site("")
}

/// The operator's options replace those in `defaults`, and not those in `fixed`.
fn global_options(defaults: &str, settings: &Settings, fixed: &str) -> String {
    // HTTP/3 is off because only TCP ports are published.
    let server_defaults = |has_protocols: bool| {
        let protocols = if has_protocols {
            ""
        } else {
            "protocols h1 h2\n"
        };
        format!("{protocols}timeouts {{\nread_header 10s\n}}")
    };
    let options = syntax::extend_blocks(&settings.options, |option| {
        (option.name() == "servers")
            .then(|| server_defaults(option.children.contains(&"protocols")))
    });
    let statements = syntax::statements(&settings.options).unwrap_or_default();
    let servers = match statements.iter().any(|option| option.tokens == ["servers"]) {
        true => String::new(),
        false => format!("servers {{\n{}\n}}\n", server_defaults(false)),
    };
    format!("{{\nskip_install_trust\n{servers}{defaults}{options}\n\n{fixed}}}\n")
}

/// A snippet that passes the CA's requests to the issuer.
fn challenges(forwards: bool) -> String {
    let body = match forwards {
        true => format!(
            "handle /.well-known/acme-challenge/* {{\nimport hive_upstream {}:80\n}}\n",
            issuer_host()
        ),
        false => "vars hive_challenges local\n".into(),
    };
    format!("(hive_challenges) {{\n{body}}}\n")
}

fn routes(paths: &Paths<'_>) -> String {
    let (mut matchers, mut handlers) = (String::new(), String::new());
    for (index, (Reverse(path), routes)) in paths.iter().enumerate() {
        let Routes {
            service,
            port,
            directives,
            ..
        } = routes;
        let address = format!("{service}.{NETWORK}.:{port}");
        let upstream = match routes.protocol {
            Protocol::Http1 => format!("hive_upstream {address}"),
            Protocol::Http1KeepAlive => format!("hive_pooled_upstream {address} 1.1"),
            Protocol::H2c => format!("hive_pooled_upstream {address} h2c"),
        };
        matchers += &format!("@hive{index} path {path} {path}/*\n");
        handlers += &format!("handle @hive{index} {{\n");
        if !directives.is_empty() {
            // The empty line ends a last line that has a continuation mark.
            handlers += &format!("{}\n\n", directives.trim_end());
        }
        handlers += &format!("import {upstream}\n}}\n");
    }
    format!("{matchers}route {{\n{handlers}respond 404\n}}\n")
}

/// The sites for all other names, unless the operator defines them. The one for HTTPS covers imported sites.
fn default_sites(settings: &Settings) -> String {
    let mut text = String::new();
    if !settings.has_site(&["http://", ":80", "http://:80"]) {
        text += "http:// {\nimport hive_challenges\n";
        let options = syntax::statements(&settings.options).unwrap_or_default();
        let omits_redirects = options.iter().any(|option| {
            option.name() == "auto_https" && option.tokens.contains(&"disable_redirects")
        });
        if !omits_redirects {
            text += "handle {\nredir https://{host}{uri} 308\n}\n";
        }
        text += "}\n";
    }
    if !settings.has_site(&["https://", ":443", "https://:443"]) {
        text += "https:// {\nimport hive_certificate -\nrespond 404\n}\n";
    }
    text
}

/// Serves the health check. As the last block, it also makes Caddy reject an unclosed one before it.
fn local_site(more: &str) -> String {
    format!("http://:2020 {{\nbind 127.0.0.1\nrespond /refuse 403\n{more}}}\n")
}
