//! Reads the variable `hive_https`.

use super::SERVICE;
use crate::service::evaluate::{Evaluate, whole};
use crate::service::values;
use crate::yaml::fields::Fields;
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
    /// A value for `HIVE_VIP`.
    pub address: Option<String>,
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
            settings.fill(&fields, stage.provider, report);
        }
        settings
    }

    fn fill(&mut self, fields: &Fields<'_>, provider: Provider, report: &mut Report<'_>) {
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
        let is_address = |text: &str| {
            hive_links::wish::wishes(&[("HIVE_VIP".into(), text.into())].into())
                .complaints
                .is_empty()
        };
        self.address = checked(
            "address",
            is_address,
            "write a free IPv4 address of the hosts' network",
        );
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
        self.options = fields.text("options", report).unwrap_or_default();
        self.sites = fields.text("sites", report).unwrap_or_default();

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
        if let Some(entry) = self.address.as_ref().and(fields.entry("address"))
            && matches!(provider, Provider::Aws | Provider::Azure | Provider::Gcp)
        {
            report.error(
                entry.place,
                format!("provider {provider} has no virtual IPs"),
                "remove `address` for this stage, and set `load_balancer: true`",
            );
        }
    }
}
