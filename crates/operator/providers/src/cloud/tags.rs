//! Ownership, for APIs that store a JSON object of strings with a resource.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::api::Launch;
use super::spec::Spec;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Tags {
    #[serde(rename = "hive-site")]
    site: String,
    #[serde(rename = "hive-stage")]
    stage: String,
    /// The resource's name within its stage.
    #[serde(rename = "hive-name")]
    pub name: String,
    #[serde(rename = "hive-image", skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    #[serde(rename = "hive-disks", skip_serializing_if = "Option::is_none")]
    pub disks: Option<String>,
    #[serde(flatten)]
    pub other: BTreeMap<String, Value>,
}

impl Spec<'_> {
    pub(crate) fn tags(&self, name: &str) -> Tags {
        Tags {
            site: self.stage.site.clone(),
            stage: self.stage.name.to_string(),
            name: name.to_owned(),
            ..Tags::default()
        }
    }

    /// With the stage's `tags`.
    pub(crate) fn all_tags(&self, name: &str) -> Tags {
        let own = self.stage.cloud.tags.iter();
        Tags {
            other: own
                .map(|(key, value)| (key.clone(), value.as_str().into()))
                .collect(),
            ..self.tags(name)
        }
    }

    pub(crate) fn instance_tags(&self, launch: &Launch<'_>) -> Tags {
        Tags {
            image: Some(launch.image.name.clone()),
            disks: Some(launch.machine.disks()),
            ..self.all_tags(launch.machine.host.short_name())
        }
    }

    pub(crate) fn owns(&self, tags: &Tags) -> bool {
        tags.site == self.stage.site && tags.stage == self.stage.name.name()
    }
}

/// 20 hexadecimal digits, for names that must be short and unique.
pub fn fingerprint(text: &str) -> String {
    hex::encode(&ring::digest::digest(&ring::digest::SHA256, text.as_bytes()).as_ref()[..10])
}
