//! The stage's `tags` as metadata of existing servers and volumes.

use anyhow::Result;
use reqwest::Method;
use serde_json::json;

use super::Openstack;
use super::client::{Service, member};
use crate::cloud::resource::{Kind, Resource};
use crate::cloud::retry::Class;
use crate::cloud::tagging::{TagMap, TagService};

fn location(resource: &Resource) -> Option<(Service, String)> {
    let (service, collection) = match resource.kind {
        Kind::Instance => (Service::Compute, "servers"),
        Kind::BootDisk | Kind::MirrorDisk => (Service::Volume, "volumes"),
        _ => return None,
    };
    Some((service, format!("{collection}/{}/metadata", resource.id)))
}

impl TagService for Openstack<'_> {
    fn read(&self, resource: &Resource) -> Result<Option<TagMap>> {
        let found = location(resource)
            .map(|(service, path)| member(&self.get(service, &path)?, "metadata"));
        found.transpose()
    }

    fn merge(&self, resource: &Resource, tags: &TagMap) -> Result<()> {
        if let Some((service, path)) = location(resource) {
            let body = json!({"metadata": tags});
            self.send(
                service,
                &Method::POST,
                &path,
                &[Class::Uncertain],
                |request| Ok(request.json(&body)),
            )?;
        }
        Ok(())
    }
}
