//! Reads the variable `hive_https`.

use std::collections::BTreeMap;

use super::domain::{self, Route};
use super::{SERVICE, syntax};
use crate::service::evaluate::{Evaluate, whole};
use crate::service::values;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;
use crate::{Provider, Stage};

const KEYS: &[&str] = &[
    "address",
    "certificates",
    "email",
    "acme_directory",
    "acme_root",
    "options",
    "sites",
];

/// Naming it keeps Caddy from also registering with a second CA.
pub(super) const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
/// The CAs that Caddy knows to be public, by a part of their URL.
const PUBLIC_CAS: [(&str, &str); 3] = [
    ("letsencrypt.org", "Let's Encrypt"),
    ("zerossl.com", "ZeroSSL"),
    ("pki.goog", "Google Trust Services"),
];

/// Where certificates come from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Certificates {
    #[default]
    Acme,
    Local,
    Secret,
}

#[derive(Debug, Default)]
pub(super) struct Settings {
    /// Values for `HIVE_VIP`, by the suffix of that label.
    pub addresses: BTreeMap<&'static str, String>,
    pub certificates: Certificates,
    pub email: Option<String>,
    pub acme_directory: Option<String>,
    /// The CA certificate of a private ACME server, as PEM.
    pub acme_root: Option<String>,
    /// Raw global options.
    pub options: String,
    /// Raw site blocks and snippets.
    pub sites: String,
}

/// Whether the Caddyfile reads this as one token without placeholders.
fn is_plain(text: &str) -> bool {
    text.bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"@+.-_:/%~=?&[]".contains(&byte))
}

impl Settings {
    pub fn read(stage: &Stage, evaluate: &dyn Evaluate, report: &mut Report<'_>) -> Self {
        let mut settings = Self::default();
        if stage.provider.is_local() {
            settings.certificates = Certificates::Local;
        }
        if let Some(entry) = evaluate.fallback(SERVICE, "hive_https")
            && let Some(node) = whole(evaluate, &entry.node, SERVICE, report)
            && let Some(fields) = Fields::open(&node, entry.place, "`hive_https`", KEYS, report)
        {
            settings.fill(&fields, stage, report);
        }
        settings
    }

    fn fill(&mut self, fields: &Fields<'_>, stage: &Stage, report: &mut Report<'_>) {
        let mut checked = |key: &str, is_valid: fn(&str) -> bool, help: &str| {
            let text = fields.text(key, report).filter(|text| !text.is_empty())?;
            if !is_valid(&text) {
                report.error(
                    fields.entry(key)?.node.place,
                    format!("`{key}` of `hive_https` is invalid"),
                    help,
                );
            }
            Some(text)
        };
        self.email = checked(
            "email",
            |text| is_plain(text) && text.contains('@'),
            "write one address, such as ops@example.com",
        );
        self.acme_directory = checked(
            "acme_directory",
            |text| is_plain(text) && text.starts_with("https://"),
            "write a URL that starts with https://",
        );
        self.acme_root = checked(
            "acme_root",
            |text| text.contains("-----BEGIN CERTIFICATE-----") && !text.contains("PRIVATE KEY"),
            "write a PEM certificate without its key, such as \"{{ lookup('file', hive_root_dir ~ '/ca.pem') }}\"",
        );
        self.options = caddyfile_text(fields, "options", report);
        self.sites = caddyfile_text(fields, "sites", report);
        self.read_addresses(fields, stage, report);

        let sources = [
            ("acme", Certificates::Acme),
            ("local", Certificates::Local),
            ("secret", Certificates::Secret),
        ];
        let chosen = values::choice(fields, "certificates", &sources, report);
        // Local VMs, and so the copies of `hive test`, contact a CA only if the operator says so.
        self.certificates = chosen.unwrap_or(self.certificates);
        for key in ["email", "acme_directory", "acme_root"] {
            if let Some(entry) = fields.entry(key)
                && self.certificates != Certificates::Acme
            {
                report.warn(
                    entry.place,
                    format!("`{key}` is ignored: this stage does not use ACME"),
                    "set `certificates: acme`, or remove it for this stage",
                );
            }
        }
        self.warn_of_conflicts(fields, report);
    }

    fn read_addresses(&mut self, fields: &Fields<'_>, stage: &Stage, report: &mut Report<'_>) {
        let Some(entry) = fields.entry("address") else {
            return;
        };
        for item in values::items(&entry.node, "address", report) {
            let Some(text) = fields::text(item, "address", report).filter(|text| !text.is_empty())
            else {
                continue;
            };
            let suffix = if text.contains(':') { "_V6" } else { "" };
            let labels = [(format!("HIVE_VIP{suffix}"), text.clone())].into();
            let is_valid = hive_links::wish::wishes(&labels).complaints.is_empty();
            // `IP/PREFIX@INTERFACE` names a network that the inventory need not know.
            let has_subnet = text.contains('@')
                || stage.has_cidr()
                || !stage.options.host_networks.is_empty()
                || (stage.kickstart.iter()).any(|kickstart| kickstart.networks.len() > 1);
            if self.addresses.insert(suffix, text).is_some() || !is_valid {
                report.error(
                    item.place,
                    "`address` of `hive_https` is invalid",
                    "write a free address of the hosts' network, or a list of one IPv4 and one IPv6 address",
                );
            } else if !has_subnet {
                report.error(
                    item.place,
                    "`address` of `hive_https` cannot move between subnets, and the stage has no `cidr`",
                    "remove `address` for this stage, and list the servers in DNS",
                );
            } else if !suffix.is_empty()
                && (stage.internal.is_none() || stage.internal_cidr_v6.is_none())
            {
                report.error(
                    item.place,
                    "an IPv6 `address` needs IPv6 in the containers",
                    "set `internal_cidr` and `internal_cidr_v6` for this stage",
                );
            }
        }
        let provider = stage.provider;
        if !self.addresses.is_empty()
            && matches!(provider, Provider::Aws | Provider::Azure | Provider::Gcp)
        {
            report.error(
                entry.place,
                format!("provider {provider} has no virtual IPs"),
                "remove `address` for this stage, and set `load_balancer: true`",
            );
        }
    }

    /// Warns of Caddyfile text that does not work beside hive's own.
    fn warn_of_conflicts(&self, fields: &Fields<'_>, report: &mut Report<'_>) {
        if let Some(entry) = fields.entry("options") {
            if self.has_option("on_demand_tls") {
                report.warn(
                    entry.place,
                    "on-demand TLS is not supported: each node would request its own certificates, and lose them at a restart",
                    "list the names in `domain` or `sites`",
                );
            }
            for name in ["default_sni", "fallback_sni"] {
                if self.certificates != Certificates::Secret
                    && self.has_option(name)
                    && self.server_name(name).is_none()
                {
                    report.warn(
                        entry.place,
                        format!("`{name}` in `options` is ignored: it is not a plain host name"),
                        "write a name of `domain` or `sites`, without a placeholder",
                    );
                }
            }
            for name in ["admin", "storage"] {
                let is_replaced = name == "admin" || self.certificates != Certificates::Secret;
                if is_replaced && self.has_option(name) {
                    report.warn(
                        entry.place,
                        format!("`{name}` in `options` is ignored: hive sets it"),
                        "remove it",
                    );
                }
            }
        }
        if let Some(entry) = fields.entry("sites") {
            for host in self.managed_sites() {
                if host.starts_with('*')
                    && self.certificates == Certificates::Acme
                    && !self.names_ca()
                {
                    report.warn(
                        entry.place,
                        format!("the proxy cannot get a wildcard certificate for `{host}` by ACME"),
                        "list the names, or add `tls internal` to the block",
                    );
                } else if let Some((message, help)) =
                    self.refusal(&host).filter(|_| !domain::is_loopback(&host))
                {
                    report.warn(entry.place, message, help);
                }
            }
        }
        let has_http_site = syntax::statements(&self.sites)
            .unwrap_or_default()
            .iter()
            .any(|site| {
                let is_port_80 = |address: &&str| {
                    address.ends_with(":80")
                        || address
                            .strip_prefix("http://")
                            .is_some_and(|rest| !rest.contains(':'))
                };
                syntax::addresses(site).iter().any(is_port_80)
            });
        if let Some(entry) = fields.entry("sites")
            && self.certificates == Certificates::Acme
            && has_http_site
            && !self.sites.contains("import hive_challenges")
        {
            report.warn(
                entry.place,
                "a site on port 80 in `sites` takes the CA's requests, so its names get no certificate",
                "add `import hive_challenges` to it, and put its other directives in a `handle` block",
            );
        }
    }

    /// Whether `options` sets a global option.
    pub fn has_option(&self, name: &str) -> bool {
        let options = syntax::statements(&self.options).unwrap_or_default();
        options.iter().any(|option| option.name() == name)
    }

    /// Whether `sites` has a block with one of these addresses.
    pub fn has_site(&self, wanted: &[&str]) -> bool {
        let sites = syntax::statements(&self.sites).unwrap_or_default();
        sites
            .iter()
            .flat_map(syntax::addresses)
            .any(|address| wanted.contains(&address))
    }

    /// The host name that a global option has as its argument.
    pub fn server_name(&self, option: &str) -> Option<String> {
        let options = syntax::statements(&self.options).unwrap_or_default();
        let name = options
            .iter()
            .rfind(|it| it.name() == option)?
            .tokens
            .get(1)?;
        let Route { host, path } = Route::parse(name.trim_matches('"')).ok()?;
        (path.is_empty() && !host.starts_with('*')).then_some(host)
    }

    /// The host names in `sites` that leave their certificate to the stage's CA.
    pub fn managed_sites(&self) -> Vec<String> {
        let sites = syntax::statements(&self.sites).unwrap_or_default();
        let managed = sites.iter().filter(|site| !site.children.contains(&"tls"));
        let addresses = managed
            .flat_map(syntax::addresses)
            .filter(|it| syntax::is_https(it));
        let host = |address: &str| {
            let name = address
                .trim_start_matches("https://")
                .split([':', '/'])
                .next()?;
            Some(Route::parse(name).ok()?.host)
        };
        addresses.filter_map(host).collect()
    }

    /// The stage's ACME directory; `None` if it has none, or if `options` chooses the CA in another way.
    fn directory(&self) -> Option<&str> {
        let options = syntax::statements(&self.options).unwrap_or_default();
        let named = options.iter().rfind(|option| option.name() == "acme_ca");
        let named = named.and_then(|option| option.tokens.get(1).copied());
        let is_known = self.certificates == Certificates::Acme
            && !self.has_option("cert_issuer")
            && !self.has_option("local_certs");
        is_known.then(|| {
            named
                .or(self.acme_directory.as_deref())
                .unwrap_or(LETS_ENCRYPT)
        })
    }

    /// Whether the limits of Let's Encrypt's production CA apply.
    pub fn uses_lets_encrypt(&self) -> bool {
        self.directory() == Some(LETS_ENCRYPT)
    }

    /// A warning and its advice, if the stage's CA issues no certificate for a name.
    pub fn refusal(&self, host: &str) -> Option<(String, &'static str)> {
        let directory = self.directory()?;
        let public = PUBLIC_CAS
            .iter()
            .find(|(domain, _)| directory.contains(domain));
        let (cause, help) = match public {
            _ if domain::is_loopback(host) => (
                format!("no CA can reach `{host}`"),
                "use another name, or set `certificates: local` in `hive_https` for this stage",
            ),
            Some((_, ca)) if !domain::is_public(host) => (
                format!("{ca} issues no certificate for `{host}`, which is not a public name"),
                "set `certificates: local` or `acme_directory` in `hive_https` for this stage",
            ),
            _ => return None,
        };
        let result = match domain::is_local(host) {
            true => "; it gets one from hive-issuer's own CA, which `hive status` reports",
            false => "",
        };
        Some((cause + result, help))
    }

    /// Whether `options` chooses the CA.
    pub fn names_ca(&self) -> bool {
        ["acme_ca", "cert_issuer", "local_certs"]
            .iter()
            .any(|name| self.has_option(name))
    }
}

fn caddyfile_text(fields: &Fields<'_>, key: &str, report: &mut Report<'_>) -> String {
    let text = fields.text(key, report).unwrap_or_default();
    if let (Err(cause), Some(entry)) = (syntax::statements(&text), fields.entry(key)) {
        report.error(
            entry.place,
            format!("`{key}` of `hive_https` is invalid: {cause}"),
            syntax::HELP,
        );
    }
    text
}
