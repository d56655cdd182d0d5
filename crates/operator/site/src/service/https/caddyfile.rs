//! Renders the proxy's configuration.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::ACME_ROOT;
use super::routes::Routes;
use super::settings::{Certificates, Settings};

/// HTTP/3 is off because two processes cannot share its port.
const OPTIONS: &str = "admin off\nskip_install_trust\nservers {\nprotocols h1 h2\n}\n";
/// Naming it keeps Caddy from also registering with a second CA.
const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
/// `proxy.sh` holds a request to port 2020.
///
/// Swarm stops a task 2 s after removing it from the load balancer, which a kept-alive connection would bypass.
/// After a host fails, Swarm still sends connections to its tasks for a few seconds.
const COMMON: &str = "http://:2020 {
bind 127.0.0.1
respond {http.request.body}
}
(hive_upstream) {
reverse_proxy {args.0} {
lb_try_duration 30s
transport http {
dial_timeout 2s
keepalive off
}
}
}
";

pub(super) fn render(all: &[&Routes], settings: &Settings) -> String {
    let mut text = format!("{{\n{OPTIONS}");
    match settings.certificates {
        Certificates::Acme => {
            text += &format!(
                "acme_ca {}\n",
                settings.acme_directory.as_deref().unwrap_or(LETS_ENCRYPT)
            );
            text.extend(
                settings
                    .email
                    .iter()
                    .map(|email| format!("email {email}\n")),
            );
            text.extend(
                settings
                    .acme_root
                    .iter()
                    .map(|_| format!("acme_ca_root {ACME_ROOT}\n")),
            );
        }
        Certificates::Local => text += "local_certs\n",
        Certificates::Secret => {}
    }
    text += &format!("{}\n}}\n{COMMON}{}\n", settings.options, settings.sites);
    let mut hosts = BTreeMap::<_, BTreeMap<_, _>>::new();
    for service in all {
        for (route, _) in &service.routes {
            // In reverse order, a path precedes its prefixes.
            hosts
                .entry(&route.host)
                .or_default()
                .insert(Reverse(&route.path), service);
        }
    }
    for (host, paths) in hosts {
        text += &format!("https://{host} {{\n");
        match settings.certificates {
            Certificates::Secret => {
                text += "tls /run/secrets/https_certificate /run/secrets/https_key\n"
            }
            _ => text += &format!("# certificate: {host}\n"),
        }
        let mut handlers = String::new();
        for (
            index,
            (
                Reverse(path),
                Routes {
                    service,
                    port,
                    directives,
                    ..
                },
            ),
        ) in paths.into_iter().enumerate()
        {
            text += &format!("@hive{index} path {path} {path}/*\n");
            handlers += &format!(
                "handle @hive{index} {{\n{directives}\nimport hive_upstream {service}:{port}\n}}\n"
            );
        }
        text += &format!("route {{\n{handlers}respond 404\n}}\n}}\n");
    }
    text
}
