//! The tags by which a stage's resources are found.

use aws_sdk_ec2::types::{Filter, ResourceType, Tag, TagSpecification};

use super::Aws;

/// The resource's name within its stage. The `Name` tag is only for display.
pub const NAME: &str = "hive-name";

impl Aws<'_> {
    /// hive-builder deletes by the tag `Project`, so that one is not set.
    pub(super) fn owner(&self) -> [(&str, &str); 2] {
        [
            ("hive-site", &self.spec.stage.site),
            ("hive-stage", self.spec.stage.name.name()),
        ]
    }

    pub(super) fn owns(&self, tags: &[Tag]) -> bool {
        self.owner()
            .iter()
            .all(|(key, value)| tag(tags, key) == Some(*value))
    }

    pub(super) fn owned(&self) -> Option<Vec<Filter>> {
        Some(
            self.owner()
                .map(|(key, value)| filter(&format!("tag:{key}"), [value]))
                .to_vec(),
        )
    }

    /// The tags of every resource: the owner and the stage's `tags`.
    pub(super) fn common_tags(&self) -> impl Iterator<Item = (&str, &str)> {
        let own = self.spec.stage.cloud.tags.iter();
        (self.owner().into_iter()).chain(own.map(|(key, value)| (key.as_str(), value.as_str())))
    }

    pub(super) fn tags(&self, resource: ResourceType, more: &[(&str, &str)]) -> TagSpecification {
        let tags = (self.common_tags().chain(more.iter().copied()))
            .map(|(key, value)| Tag::builder().key(key).value(value).build());
        TagSpecification::builder()
            .resource_type(resource)
            .set_tags(Some(tags.collect()))
            .build()
    }
}

pub fn tag<'t>(tags: &'t [Tag], key: &str) -> Option<&'t str> {
    tags.iter().find(|tag| tag.key() == Some(key))?.value()
}

pub fn filter<'v>(name: &str, values: impl IntoIterator<Item = &'v str>) -> Filter {
    Filter::builder()
        .name(name)
        .set_values(Some(values.into_iter().map(str::to_owned).collect()))
        .build()
}
