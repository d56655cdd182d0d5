//! Reads the variable `hive_https`.

use std::collections::BTreeMap;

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
            if self.addresses.insert(suffix, text).is_some() || !is_valid {
                report.error(
                    item.place,
                    "`address` of `hive_https` is invalid",
                    "write a free address of the hosts' network, or a list of one IPv4 and one IPv6 address",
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

    pub fn uses_lets_encrypt(&self) -> bool {
        self.certificates == Certificates::Acme && self.acme_directory.is_none() && !self.names_ca()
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
