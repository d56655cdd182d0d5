//! What a built image starts from: `from`, `build` or `packages`.

use std::collections::BTreeSet;

use super::model::{Image, ImageBuild, Service};
use super::surroundings::Surroundings;
use super::{image, values};
use crate::StageName;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;
use crate::yaml::tree::Entry;

/// What an image starts from, before roles and attributes are applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ImageBase {
    /// `from`: an image reference.
    Reference(String),
    /// `build`: a directory with a Dockerfile, relative to the site root.
    Dockerfile(String),
    /// `packages`: Debian package names, sorted and unique.
    Packages(Vec<String>),
}

// A reference never contains a space, so these prefixes of `ImageBuild::from` are unambiguous.
const DOCKERFILE: &str = "build ";
const PACKAGES: &str = "packages ";
/// Precedes the suite, after the names of the packages.
const SUITE: &str = " suite:";

impl ImageBuild {
    /// An image from a Dockerfile alone. `context` is relative to the site.
    pub fn from_dockerfile(context: &str, dockerfile: super::DockerfileOptions) -> Self {
        Self {
            from: format!("{DOCKERFILE}{context}"),
            dockerfile,
            ..Self::default()
        }
    }

    /// What the image starts from.
    pub fn base(&self) -> ImageBase {
        if let Some(directory) = self.from.strip_prefix(DOCKERFILE) {
            ImageBase::Dockerfile(directory.to_owned())
        } else if let Some(names) = self.from.strip_prefix(PACKAGES) {
            let names = names.split(SUITE).next().unwrap_or_default();
            ImageBase::Packages(names.split_whitespace().map(str::to_owned).collect())
        } else {
            ImageBase::Reference(self.from.clone())
        }
    }

    /// The Debian suite of its packages, if the image names one.
    pub fn suite(&self) -> Option<&str> {
        Some(self.from.strip_prefix(PACKAGES)?.split_once(SUITE)?.1)
    }
}

impl Service {
    /// How the service's image is built on `stage`; `None` if it is pulled there.
    pub fn build_on(&self, stage: StageName) -> Option<&ImageBuild> {
        match &self.image {
            Image::Built { build, .. } if !build.pull_on.contains(&stage) => Some(build),
            _ => None,
        }
    }
}

/// Reads the value of [`ImageBuild::from`]. `context` is the directory that `build` names.
pub(super) fn read(
    fields: &Fields<'_>,
    context: Option<String>,
    around: &Surroundings<'_>,
    report: &mut Report<'_>,
) -> Option<String> {
    let keys = ["from", "build", "packages"];
    let given: Vec<&Entry> = keys.iter().filter_map(|key| fields.entry(key)).collect();
    match given[..] {
        [first, second, ..] => {
            report.error(
                second.place,
                format!("`{}` conflicts with `{}`", second.key, first.key),
                "keep one of `from`, `build` and `packages`",
            );
            None
        }
        [entry] if entry.key == "build" => directory(entry, context, report),
        [entry] if entry.key == "packages" => {
            let suite = values::choice(fields, "suite", crate::hive::sealed::SUITES, report);
            let suite = suite.map(|suite| format!("{SUITE}{suite}"));
            Some(packages(entry, report) + &suite.unwrap_or_default())
        }
        _ => {
            let from = fields.required("from", "debian:13", report)?;
            let reference = image::reference(&from.node, "from", report)?;
            Some(around.hive.mapped(&reference))
        }
    }
}

fn directory(entry: &Entry, context: Option<String>, report: &mut Report<'_>) -> Option<String> {
    let directory = context.filter(|text| !text.trim().is_empty());
    if directory.is_none() {
        report.error(
            entry.node.place,
            "`build` must name a directory",
            "write the directory that contains the Dockerfile, such as `build: images/web`",
        );
    }
    Some(format!("{DOCKERFILE}{}", directory?))
}

fn packages(entry: &Entry, report: &mut Report<'_>) -> String {
    let mut names = BTreeSet::new();
    for item in values::items(&entry.node, "packages", report) {
        let Some(name) = fields::text(item, "packages", report) else {
            continue;
        };
        let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let valid = name.len() >= 2
            && name.starts_with(plain)
            && name.chars().all(|c| plain(c) || "+-.".contains(c));
        if !valid {
            report.error(
                item.place,
                format!("`{name}` in `packages` is not a Debian package name"),
                "write one name per item, without a version; hive.lock pins the versions",
            );
        }
        names.insert(name);
    }
    format!("{PACKAGES}{}", Vec::from_iter(names).join(" "))
}
