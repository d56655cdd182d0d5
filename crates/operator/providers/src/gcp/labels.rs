//! The labels of existing resources. Networks, firewall rules and backend services have none.

use anyhow::Result;
use reqwest::Method;
use serde::{Deserialize, Serialize};

use super::{Gcp, filestore};
use crate::cloud::resource::{Kind, Resource};
use crate::cloud::tagging::{TagMap, TagService};

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Labeled {
    labels: TagMap,
    /// Makes the request fail if the labels changed since they were read.
    label_fingerprint: String,
}

impl TagService for Gcp<'_> {
    fn read(&self, resource: &Resource) -> Result<Option<TagMap>> {
        Ok(Some(match resource.kind {
            Kind::NfsServer => filestore::labels(self, &resource.id)?,
            Kind::Image
            | Kind::Address
            | Kind::BootDisk
            | Kind::MirrorDisk
            | Kind::Instance
            | Kind::BalancerAddress
            | Kind::Listener => self.get::<Labeled>(&resource.id)?.labels,
            _ => return Ok(None),
        }))
    }

    /// Both APIs replace all labels.
    fn merge(&self, resource: &Resource, tags: &TagMap) -> Result<()> {
        let id = &resource.id;
        if resource.kind == Kind::NfsServer {
            let mut labels = filestore::labels(self, id)?;
            labels.extend(tags.clone());
            return filestore::set_labels(self, id, &labels);
        }
        let mut labeled: Labeled = self.get(id)?;
        labeled.labels.extend(tags.clone());
        let body = serde_json::to_value(&labeled)?;
        self.operate(&Method::POST, &format!("{id}/setLabels"), Some(&body))
            .or_else(|error| {
                // A request whose response was lost fails when it is repeated.
                let is_done = self
                    .get(id)
                    .is_ok_and(|now: Labeled| now.labels == labeled.labels);
                if is_done { Ok(()) } else { Err(error) }
            })
    }
}
