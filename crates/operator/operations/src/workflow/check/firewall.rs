//! Finds a firewall that keeps clients or the CA from the HTTPS proxy.

use hive_inventory::firewall::{Firewall, PublishedPorts};
use hive_site::service::https::{CADDYFILE_LABEL, ISSUER, SERVICE};

use super::Finding;
use super::services::Stage;

/// Who reaches a published port from outside the stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    Nobody,
    Some,
    Everybody,
}

fn reach(firewall: &Firewall, port: u16) -> Reach {
    let mut rules = firewall.allow.iter().filter(|rule| {
        (rule.ports.iter()).any(|ports| ports.protocol == "tcp" && ports.range.contains(&port))
    });
    if !firewall.names(port, "tcp") {
        return match firewall.published_ports {
            PublishedPorts::Private => Reach::Nobody,
            _ => Reach::Everybody,
        };
    }
    match rules.any(|rule| rule.from.is_empty() || rule.from.iter().any(|it| it.prefix_len() == 0))
    {
        true => Reach::Everybody,
        false => Reach::Some,
    }
}

impl Stage<'_> {
    /// The place of these warnings is the stage's definition.
    pub fn firewall(&self) -> Vec<Finding> {
        let (stage, services) = (self.context.stage, &self.services.services);
        let firewall = &stage.options.firewall;
        let caddyfile = services
            .get(ISSUER)
            .and_then(|it| it.labels.get(CADDYFILE_LABEL));
        // A private CA may be within the stage's network, or among the sources of a rule.
        let is_public_ca = |line: &str| {
            line.trim_start().starts_with("acme_ca ") && line.contains(".letsencrypt.org/")
        };
        let has_public_ca = caddyfile.is_some_and(|text| text.lines().any(is_public_ca));
        let mut findings = Vec::new();
        let help = |port| {
            format!(
                "add `{{ports: [{port}]}}` to `firewall.allow`; on running hosts, that takes `hive apply --upgrade`"
            )
        };
        if has_public_ca && reach(firewall, 80) != Reach::Everybody {
            let message = "the firewall does not open port 80 to everybody, so Let's Encrypt cannot issue certificates";
            findings.push(Finding::warning(message).help(help(80)));
        }
        if services.contains_key(SERVICE)
            && firewall.peers_only
            && reach(firewall, 443) == Reach::Nobody
        {
            let message = "the firewall blocks port 443, so no client reaches a `domain`";
            findings.push(Finding::warning(message).help(help(443)));
        }
        findings
    }
}
