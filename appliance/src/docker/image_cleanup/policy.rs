//! Decides which container images to remove.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Covers a deployment that has pulled its images but has not yet updated the services.
const GRACE: Duration = Duration::from_secs(24 * 3600);
const GRACE_WHEN_FULL: Duration = Duration::from_secs(3600);
/// Percent of `/var`.
const FULL: u64 = 80;

/// An image on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    pub id: String,
    /// `name:tag` and `name@digest`.
    pub references: Vec<String>,
    /// Whether a running or stopped container uses it.
    pub has_container: bool,
}

#[derive(Debug, PartialEq, Eq)]
struct Reference<'a> {
    repository: &'a str,
    tag: Option<&'a str>,
    digest: Option<&'a str>,
}

impl<'a> Reference<'a> {
    fn parse(text: &'a str) -> Self {
        let (name, digest) = match text.split_once('@') {
            Some((name, digest)) => (name, Some(digest)),
            None => (text, None),
        };
        let (name, tag) = match name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')) {
            Some((name, tag)) => (name, Some(tag)),
            None => (name, digest.is_none().then_some("latest")),
        };
        // Docker lists the images of its default registry without these prefixes.
        let name = name.strip_prefix("docker.io/").unwrap_or(name);
        Self {
            repository: name.strip_prefix("library/").unwrap_or(name),
            tag,
            digest,
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        (self.digest.is_some() && self.digest == other.digest)
            || (self.tag.is_some() && (self.repository, self.tag) == (other.repository, other.tag))
    }
}

impl Image {
    fn is_named_by(&self, text: &str) -> bool {
        let wanted = Reference::parse(text);
        let id = self.id.trim_start_matches("sha256:");
        let mut own = self.references.iter();
        id.starts_with(text.trim_start_matches("sha256:"))
            || wanted.digest == Some(self.id.as_str())
            || own.any(|own| Reference::parse(own).overlaps(&wanted))
    }
}

/// What is remembered between checks.
#[derive(Debug, Default)]
pub struct Cleanup {
    /// Every repository that a service has used. Images of other repositories belong to hive's tools or to the
    /// operator, or were preloaded for a later deployment.
    pub repositories: BTreeSet<String>,
    unneeded_since: BTreeMap<String, Instant>,
}

impl Cleanup {
    /// The images to remove now. `needed` has the images of all current and previous service definitions, wherever
    /// their tasks run.
    pub fn select<'a>(
        &mut self,
        images: &'a [Image],
        needed: &BTreeSet<String>,
        percent_used: u64,
        now: Instant,
    ) -> Vec<&'a Image> {
        let repository = |text: &String| Reference::parse(text).repository.to_owned();
        self.repositories.extend(needed.iter().map(repository));
        let is_unneeded = |image: &&Image| {
            let mut own = image.references.iter().map(repository);
            // A swarm without services is about to be deployed or restored.
            !needed.is_empty()
                && !image.has_container
                && own.all(|name| self.repositories.contains(&name))
                && !needed.iter().any(|text| image.is_named_by(text))
        };
        let mut unneeded: Vec<&Image> = images.iter().filter(is_unneeded).collect();
        let since = |image: &Image| self.unneeded_since.get(&image.id).copied().unwrap_or(now);
        let timers = unneeded.iter().map(|i| (i.id.clone(), since(i))).collect();
        let grace = match percent_used >= FULL {
            true => GRACE_WHEN_FULL,
            false => GRACE,
        };
        unneeded.retain(|image| now - since(image) >= grace);
        self.unneeded_since = timers;
        unneeded
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(id: &str, references: &[&str]) -> Image {
        Image {
            id: format!("sha256:{id}"),
            references: references.iter().map(|&text| text.to_owned()).collect(),
            has_container: false,
        }
    }

    /// Runs a check at each `(hour, needed, percent used)`, and returns what the last one removes.
    fn removed(images: &[Image], checks: &[(u64, &[&str], u64)]) -> Vec<String> {
        let (mut cleanup, start) = (Cleanup::default(), Instant::now());
        let mut selected = Vec::new();
        for (hour, needed, used) in checks {
            let needed = needed.iter().map(|&text| text.to_owned()).collect();
            let now = start + Duration::from_secs(hour * 3600);
            selected = cleanup.select(images, &needed, *used, now);
        }
        selected.iter().map(|i| i.id[7..].to_owned()).collect()
    }

    #[test]
    fn keeps_what_a_definition_a_container_or_someone_else_needs() {
        let images = [
            image("01", &["r:5000/web:3", "r:5000/web@sha256:c"]),
            image("02", &["r:5000/web@sha256:b"]),
            image("03", &["r:5000/web:1", "r:5000/web@sha256:a"]),
            image("04", &["nginx:latest"]),
            image("05", &["nginx:1.20"]),
            image("06", &["hive-restore:latest"]),
            image("07", &["nginx:1.19", "mine:latest"]),
            image("08", &[]),
            image("09", &[]),
            Image {
                has_container: true,
                ..image("10", &["r:5000/web:0"])
            },
        ];
        let needed = [
            "r:5000/web:3@sha256:c",
            "r:5000/web:3@sha256:b",
            "docker.io/library/nginx",
            "sha256:09",
        ];
        let checks = [(0, &needed[..], 10), (24, &needed[..], 10)];
        assert_eq!(removed(&images, &checks), ["03", "05", "08"]);
    }

    #[test]
    fn waits_a_day_or_an_hour_on_a_full_disk() {
        let images = [image("01", &["web:1"])];
        let (old, new): (&[&str], &[&str]) = (&["web:1"], &["web:2"]);
        assert!(removed(&images, &[(0, new, 99)]).is_empty());
        assert!(removed(&images, &[(0, new, 10), (23, new, 79)]).is_empty());
        assert_eq!(removed(&images, &[(0, new, 10), (1, new, 80)]), ["01"]);
        let rolled_back = [(0, new, 10), (5, old, 10), (6, new, 10), (25, new, 10)];
        assert!(removed(&images, &rolled_back).is_empty());
    }

    #[test]
    fn removes_a_removed_services_image_unless_no_service_is_left() {
        let images = [image("01", &["web:1"])];
        let after = |needed| {
            removed(
                &images,
                &[(0, &["web:1"], 0), (1, needed, 0), (99, needed, 0)],
            )
        };
        assert_eq!(after(&["db:1"]), ["01"]);
        assert!(after(&[]).is_empty());
    }
}
