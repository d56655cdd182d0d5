//! Mistakes around the proxy that show without running Caddy.

use std::collections::BTreeMap;

use anyhow::anyhow;
use bollard::models::ServiceSpec;
use hive_builder::lock::Lock;
use hive_builder::oci;
use hive_deploy::actual::Actual;
use hive_deploy::desired::{Content, Desired};
use hive_deploy::plan::{Action, Kind, Plan};
use hive_repository::https::check_own;
use hive_site::Stage;
use hive_site::service::https::{DOMAIN_LABEL, NETWORK, SERVICE, certificate_names};

use super::caddyfile_of;
use crate::error::{CommandError, Result};
use crate::workloads::stack::declared;

/// The newest version with which the suite `domains` has passed.
const TESTED_CADDY: [u32; 3] = [2, 11, 2];

/// Checks the operator's own certificate, if the stage uses one and its secrets are known. Returns warnings.
pub(crate) fn own_certificate(desired: &Desired) -> Result<Vec<String>> {
    let secret = |name: &str| match &desired
        .secrets
        .iter()
        .find(|secret| secret.source == name)?
        .content
    {
        Content::Bytes(bytes) => Some(bytes),
        Content::External => None,
    };
    let proxy = desired
        .services
        .iter()
        .find(|service| service.name == SERVICE);
    let caddyfile = proxy.and_then(|proxy| caddyfile_of(&proxy.spec));
    let caddyfile = caddyfile.filter(|text| text.contains("/run/secrets/https_certificate"));
    let (Some(caddyfile), Some(chain), Some(key)) =
        (caddyfile, secret("https_certificate"), secret("https_key"))
    else {
        return Ok(Vec::new());
    };
    let all = check_own(chain, key, certificate_names(caddyfile), jiff::Timestamp::now()).map_err(|cause| {
        CommandError::from(anyhow!(cause))
            .hint("run `hive secret set https_certificate <fullchain.pem` and `hive secret set https_key <key.pem`")
    })?;
    let problems = all
        .iter()
        .filter(|certificate| certificate.problem.is_some());
    Ok(problems.map(ToString::to_string).collect())
}

/// A warning and its advice, if the lock gives the proxy the Caddy 2.6 of Debian 12 and 13, or an untested one.
pub(crate) fn old_caddy(lock: &Lock, stage: &Stage) -> Option<(String, &'static str)> {
    let packages = lock.set(&oci::set_name(stage.name.name(), SERVICE));
    let caddy = packages.iter().find(|package| package.name == "caddy")?;
    if !caddy.version.starts_with("2.6.") {
        return untested_caddy(&caddy.version);
    }
    let message = format!(
        "hive.lock gives {SERVICE} Caddy {}, which ends a broken response as if it were complete, and closes WebSockets when routes change",
        caddy.version
    );
    let advice = match stage.image.suite.as_str() {
        "bookworm" => "Debian 12 has no newer one; move the stage to `suite: trixie`",
        _ => {
            "run `hive lock --update caddy` to get the one in Debian's backports, then `hive apply`"
        }
    };
    Some((message, advice))
}

fn untested_caddy(version: &str) -> Option<(String, &'static str)> {
    let upstream = version.split_once(':').map_or(version, |(_, rest)| rest);
    let numbers = upstream.split(|c: char| !c.is_ascii_digit()).take(3);
    let numbers = Vec::from_iter(numbers.map_while(|number| number.parse::<u32>().ok()));
    let tested = TESTED_CADDY.map(|number| number.to_string()).join(".");
    (numbers[..] > TESTED_CADDY[..]).then(|| {
        (
            format!("hive.lock gives {SERVICE} Caddy {version}, and this hive was tested with {tested}; from 2.11.4 on, Caddy drops request headers with `_` in their name"),
            "try your clients on another stage first, also with headers above 16 KiB, or restore the previous hive.lock",
        )
    })
}

/// Refuses a plan after which another service has the name of a routed one on the proxy's network, since it would get
/// a share of that service's requests. A Compose stack's short service names are such aliases. It also refuses a
/// name that hides one within a stack of the site.
pub(crate) fn refuse_shared_names(plan: &Plan, actual: &Actual) -> Result<()> {
    let mut specs = BTreeMap::from_iter(
        actual
            .services
            .iter()
            .map(|(name, found)| (name, &found.spec)),
    );
    for step in plan.steps.iter().filter(|step| step.kind == Kind::Service) {
        if let Action::Remove { .. } = step.action {
            specs.remove(&step.name);
        } else if let Some(spec) = step.spec() {
            specs.insert(&step.name, spec);
        }
    }
    let touched = plan.touched_services();
    let is_routed = |spec: &ServiceSpec| {
        spec.labels
            .iter()
            .any(|labels| labels.contains_key(DOMAIN_LABEL))
    };
    let routed = Vec::from_iter(
        specs
            .iter()
            .filter(|(_, spec)| is_routed(spec))
            .map(|(name, _)| *name),
    );
    for (other, spec) in &specs {
        let attachments = spec
            .task_template
            .iter()
            .flat_map(|task| task.networks.iter().flatten());
        let on_network = attachments.filter(|attachment| {
            let target = attachment.target.as_deref().unwrap_or_default();
            actual
                .network_names
                .get(target)
                .map_or(target, String::as_str)
                == NETWORK
        });
        for alias in on_network.flat_map(|attachment| attachment.aliases.iter().flatten()) {
            if let Some(name) = routed
                .iter()
                .find(|name| name.eq_ignore_ascii_case(alias) && *name != other)
                && (touched.contains(name) || touched.contains(other))
            {
                let error = anyhow!(
                    "service {other} has the alias `{alias}` on {NETWORK}, so it would get requests for service {name}"
                );
                return Err(CommandError::from(error)
                    .hint("rename one of them or remove the alias; in a Compose file, a service's key is an alias"));
            }
        }
    }
    declared::refuse_hidden_names(&specs, actual)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_caddy_is_warned_of_and_a_newer_package_of_the_same_is_not() {
        for version in [
            "2.11.4-1~bpo13+1",
            "2.12.0~beta1-1",
            "1:3.0-1",
            "2.11.10+ds-1",
        ] {
            assert!(untested_caddy(version).unwrap().0.contains(version));
        }
        for version in ["2.11.2-1~bpo13+1", "2.11.2-9", "2.9.1-1"] {
            assert_eq!(untested_caddy(version), None);
        }
    }
}
