//! The tags of existing resources, in EC2, Elastic Load Balancing and EFS.

use anyhow::Result;
use aws_sdk_ec2::types::Tag;

use super::client::{IDEMPOTENT_ON_NEW, pages, send};
use super::tags::filter;
use super::{Aws, balancer, efs};
use crate::cloud::resource::{Kind, Resource};
use crate::cloud::tagging::{TagMap, TagService};

impl TagService for Aws<'_> {
    fn read(&self, resource: &Resource) -> Result<Option<TagMap>> {
        let id = resource.id.as_str();
        Ok(Some(match resource.kind {
            Kind::Attachment | Kind::Route | Kind::Rule | Kind::Association | Kind::MountTarget => {
                return Ok(None);
            }
            Kind::NfsServer => efs::tags(self, id)?,
            kind if kind.is_balancing() => balancer::tags(self, id)?,
            _ => {
                let request = self
                    .ec2
                    .describe_tags()
                    .filters(filter("resource-id", [id]));
                let tags = pages!(self, request, tags).into_iter();
                tags.filter_map(|tag| Some((tag.key?, tag.value.unwrap_or_default())))
                    .collect()
            }
        }))
    }

    fn merge(&self, resource: &Resource, tags: &TagMap) -> Result<()> {
        let id = resource.id.as_str();
        match resource.kind {
            Kind::NfsServer => efs::add_tags(self, id, tags),
            kind if kind.is_balancing() => balancer::add_tags(self, id, tags),
            _ => {
                let tags =
                    (tags.iter()).map(|(key, value)| Tag::builder().key(key).value(value).build());
                let request = self
                    .ec2
                    .create_tags()
                    .resources(id)
                    .set_tags(Some(tags.collect()));
                send!(self, IDEMPOTENT_ON_NEW, request).map(drop)
            }
        }
    }
}
