//! Resource names and ownership.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Gcp;
use crate::cloud::resource::Kind;

const MAX_LENGTH: usize = 63;

/// Stored as JSON in a resource's description, because networks and firewall rules have no labels.
#[derive(Serialize, Deserialize)]
pub struct Tags {
    #[serde(rename = "hive-site")]
    site: String,
    #[serde(rename = "hive-stage")]
    stage: String,
    /// The resource's name within its stage.
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disks: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_type: Option<String>,
}

impl Gcp<'_> {
    pub(super) fn tags(&self, name: &str) -> Tags {
        let stage = self.spec.stage;
        Tags {
            site: stage.site.clone(),
            stage: stage.name.to_string(),
            name: name.to_owned(),
            image: None,
            disks: None,
            disk_type: None,
        }
    }

    /// The tags of a resource, if it belongs to this stage.
    pub(super) fn owned(&self, description: &str) -> Option<Tags> {
        let (tags, stage): (Tags, _) = (serde_json::from_str(description).ok()?, self.spec.stage);
        (tags.site == stage.site && tags.stage == stage.name.name()).then_some(tags)
    }

    /// For billing reports, and for finding buckets. Label values cannot contain dots.
    pub(super) fn owner_labels(&self) -> BTreeMap<String, String> {
        let site = shorten(self.spec.stage.site.to_lowercase().replace('.', "_"));
        [
            ("hive-site".into(), site),
            ("hive-stage".into(), self.spec.stage.name.to_string()),
        ]
        .into()
    }

    /// With the stage's `tags`.
    pub(super) fn labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.owner_labels();
        labels.extend(self.spec.stage.cloud.tags.clone());
        labels
    }

    /// Limits firewall rules to the stage's instances, in a network that others use too.
    pub(super) fn network_tag(&self) -> Option<String> {
        (self.spec.borrowed_network()).map(|_| valid(&format!("hive-{}", self.spec.name())))
    }

    /// A resource's name in the project. Instances are named as hive-builder names them.
    pub(super) fn name(&self, kind: Kind, name: &str) -> String {
        valid(&match kind {
            Kind::Network => self
                .spec
                .borrowed_network()
                .unwrap_or(&self.spec.network)
                .to_owned(),
            Kind::BalancerAddress | Kind::HealthCheck | Kind::Balancer => format!("lb-{name}"),
            Kind::Instance => format!("{name}.{}", self.spec.stage.site),
            Kind::Address => format!("gip-{name}.{}", self.spec.stage.site),
            _ => format!("{}-{name}", self.spec.name()),
        })
    }
}

/// Converts text to an RFC 1035 label.
pub fn valid(text: &str) -> String {
    let name = text
        .to_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let prefix = if name.starts_with(|c: char| c.is_ascii_lowercase()) {
        ""
    } else {
        "h"
    };
    shorten(format!("{prefix}{}", name.trim_end_matches('-')))
}

fn shorten(name: String) -> String {
    match name.len() <= MAX_LENGTH {
        true => name,
        false => format!(
            "{name:.0$}-{1:08x}",
            MAX_LENGTH - 9,
            crc32fast::hash(name.as_bytes())
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_valid_and_stay_distinct_when_shortened() {
        assert_eq!(valid("s-hive0.Example.com"), "s-hive0-example-com");
        assert_eq!(valid("3d_lab."), "h3d-lab");
        let [a, b] = ["a", "b"].map(|end| valid(&("x".repeat(70) + end)));
        assert_eq!(a.len(), MAX_LENGTH);
        assert_ne!(a, b);
    }
}
