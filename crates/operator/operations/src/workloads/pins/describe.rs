//! Shows images by short digest, version and date, and points out the changes that put data at risk.

use std::collections::HashMap;

use bollard::models::{MountType, ServiceSpec};
use hive_access::local_data::is_data;
use hive_builder::lock::images::{Pin, short};
use hive_deploy::images::HostImages;
use hive_deploy::plan::{Action, Change, Plan, Step};
use hive_deploy::split_image;
use jiff::Timestamp;

use super::choice::Origin;
use super::{Selection, copies};

const VERSION_LABELS: [&str; 3] = [
    "org.opencontainers.image.version",
    "org.label-schema.version",
    "version",
];
const MAX_VERSION: usize = 40;
/// Reproducible builds set the date to 1970 or 1980. This is 2013, before any real image.
const EARLIEST: i64 = 1_356_998_400;

/// An image with these labels, built at a Unix time.
pub(super) fn pin(digest: &str, labels: &HashMap<String, String>, created: i64) -> Pin {
    let mut versions = VERSION_LABELS.iter().filter_map(|name| labels.get(*name));
    // The image's publisher chooses this text.
    let printable = |text: &String| {
        let characters = text.chars().filter(|c| c.is_ascii_graphic() || *c == ' ');
        String::from_iter(characters.take(MAX_VERSION))
    };
    let date = Timestamp::from_second(created).ok();
    Pin {
        digest: digest.to_owned(),
        version: versions.find(|it| !it.is_empty()).map(printable),
        created: date.filter(|_| created > EARLIEST).map(|it| it.to_string()),
    }
}

/// Like [`pin`], with a date in the form of RFC 3339.
pub(super) fn pin_at(
    digest: &str,
    labels: Option<HashMap<String, String>>,
    created: Option<&str>,
) -> Pin {
    let created = created.and_then(|text| text.parse::<Timestamp>().ok());
    let created = created.map_or(0, Timestamp::as_second);
    pin(digest, &labels.unwrap_or_default(), created)
}

/// What the hosts know about the image that a reference pins.
pub(super) fn of_hosts(hosts: &HostImages, image: &str) -> Pin {
    let metadata = hosts.metadata(image).cloned().unwrap_or_default();
    let digest = split_image(image).1.unwrap_or_default();
    pin(&digest, &metadata.labels, metadata.created)
}

/// `1a2b3c4d5e6f (17.4, 2026-02-20)`.
pub(crate) fn text(pin: &Pin) -> String {
    let day = (pin.created.as_deref()).and_then(|it| it.split('T').next());
    match Vec::from_iter(pin.version.as_deref().into_iter().chain(day)).join(", ") {
        details if details.is_empty() => short(&pin.digest).to_owned(),
        details => format!("{} ({details})", short(&pin.digest)),
    }
}

/// Whether both have a date, and that of `a` is earlier.
pub(super) fn is_older(a: &Pin, b: &Pin) -> bool {
    a.created.is_some() && a.created < b.created
}

/// The old and the new image of an update that changes it.
pub(super) fn image_change(step: &Step) -> Option<(&str, &str)> {
    let (Action::Update { changes, .. } | Action::Recreate { changes }) = &step.action else {
        return None;
    };
    let change = changes.iter().find(|change| change.path == "image")?;
    change.old.as_deref().zip(change.new.as_deref())
}

/// Adds a line of text to the changes of a step that is only shown.
pub(crate) fn remark(step: &mut Step, text: String) {
    if let Action::Create { changes }
    | Action::Update { changes, .. }
    | Action::Recreate { changes } = &mut step.action
    {
        changes.push(Change {
            path: text,
            old: None,
            new: None,
        });
    }
}

/// The volumes and directories to which a service writes.
fn data(spec: &ServiceSpec) -> Vec<&str> {
    let containers = spec.task_template.iter().flat_map(|it| &it.container_spec);
    let mounts = containers.flat_map(|container| container.mounts.iter().flatten());
    mounts
        .filter(|it| it.read_only != Some(true) && it.typ != Some(MountType::TMPFS))
        .filter(|it| it.target.as_deref().is_some_and(is_data))
        .filter_map(|it| it.source.as_deref().filter(|name| !name.is_empty()))
        .collect()
}

impl Selection {
    /// What the hosts or the lock know about an image.
    pub(super) fn details(&self, image: &str) -> Pin {
        let on_hosts = of_hosts(&self.hosts, image);
        let mut locked = self.lock.entries().iter().map(|entry| entry.pin());
        let has_details = |pin: &Pin| pin.version.is_some() || pin.created.is_some();
        let locked = locked.find(|pin| pin.digest == on_hosts.digest && has_details(pin));
        locked.unwrap_or(on_hosts)
    }

    pub(super) fn text(&self, image: &str) -> String {
        match split_image(image) {
            (name, Some(_)) => format!("{name}@{}", text(&self.details(image))),
            (_, None) => image.to_owned(),
        }
    }

    fn remarks(&self, step: &Step) -> Vec<String> {
        let Some(service) = self
            .services
            .get(&step.name)
            .filter(|_| step.spec().is_some())
        else {
            return Vec::new();
        };
        let mut remarks = Vec::new();
        let name = &service.key.reference;
        if service.origin == Origin::Registry
            && self.unresolved().any(|it| *it == step.name)
            && !self.refreshed.contains(&step.name)
            && !self.hosts.is_loaded(name)
        {
            remarks.push("the tag is resolved when it is pulled, and pinned in hive.lock".into());
        }
        let Some((old, new)) = image_change(step) else {
            return remarks;
        };
        if copies::original(new, name) == old {
            remarks.push("this is a copy of the same image, which a host cannot pull".into());
            return remarks;
        }
        if is_older(&self.details(new), &self.details(old)) {
            remarks.push("! the new image is OLDER than the one that runs".into());
        }
        let data = step.spec().map(data).unwrap_or_default();
        if !data.is_empty() {
            remarks.push(format!(
                "! the service has DATA in {}, which another image may convert or refuse; back it up first",
                data.join(", ")
            ));
        }
        remarks
    }

    /// Rewrites a plan that is only shown.
    pub fn describe(&self, plan: &mut Plan) {
        for step in &mut plan.steps {
            let remarks = self.remarks(step);
            if let Action::Create { changes }
            | Action::Update { changes, .. }
            | Action::Recreate { changes }
            | Action::Blocked { changes, .. } = &mut step.action
                && let Some(change) = changes.iter_mut().find(|change| change.path == "image")
            {
                for image in [&mut change.old, &mut change.new].into_iter().flatten() {
                    *image = self.text(image);
                }
            }
            remarks.into_iter().for_each(|text| remark(step, text));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_stays_short_text_and_a_placeholder_date_is_left_out() {
        let digest = format!("sha256:{}", "ab".repeat(32));
        let labels = |version: &str| HashMap::from([(VERSION_LABELS[0].into(), version.into())]);
        let date = Some("2026-02-20T23:59:59.123456789Z");
        let plain = pin_at(&digest, Some(labels("17.4")), date);
        assert_eq!(text(&plain), "abababababab (17.4, 2026-02-20)");
        let odd = pin(&digest, &labels(&"\u{1b}[2J\n".repeat(99)), 315_532_800);
        assert_eq!(text(&odd), format!("abababababab ({}[)", "[2J".repeat(13)));
        assert!(!is_older(&odd, &plain) && !is_older(&plain, &odd));
        assert_eq!(text(&pin_at(&digest, None, None)), "abababababab");
    }
}
