//! Decides which image a service gets unless a command asks for its newest one. Pure.

use hive_deploy::split_image;

/// What determines a service's image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// A tag in a registry, which `hive.lock` pins.
    Registry,
    /// The site builds it.
    Built,
    /// An imported bundle has it.
    Imported,
    /// `hive deploy` releases it, and `keep_running_tag` lists the service.
    Released,
    /// The definition names a digest.
    Digest,
}

/// What is known about one service's image.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts<'a> {
    pub origin: Origin,
    /// `NAME:TAG` in the definition.
    pub name: &'a str,
    /// The image in the service's specification, if the service exists.
    pub running: Option<&'a str>,
    /// The digest of the stage's entry in the lock.
    pub own: Option<&'a str>,
    /// The digest of that entry, or else of another stage's.
    pub inherited: Option<&'a str>,
    /// The digest that the tag has on the hosts, if they agree.
    pub on_hosts: Option<&'a str>,
    /// Whether a host has the tag from `docker load`.
    pub is_loaded: bool,
    /// Whether a container runs another image than the tag on its host.
    pub is_outdated: bool,
}

/// The image that a service gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Choice {
    /// The one that the definition pins.
    Written,
    /// The one that it has.
    Running,
    /// This one.
    Digest(String),
    /// The one that the tag has on the hosts, without a pull.
    HostTag,
    /// The one that the tag has in its registry, which is known only after a pull.
    Newest,
}

/// How a service runs the tag in its definition.
enum Runs {
    /// It does not exist, or has another tag.
    Other,
    Tag,
    Digest(String),
}

impl Facts<'_> {
    fn runs(&self) -> Runs {
        match self.running.map(split_image) {
            Some((name, digest)) if name == self.name => digest.map_or(Runs::Tag, Runs::Digest),
            _ => Runs::Other,
        }
    }

    /// The digest of the image that the service runs under the tag in its definition.
    pub fn running_digest(&self) -> Option<String> {
        match self.runs() {
            Runs::Digest(digest) => Some(digest),
            Runs::Tag if !self.is_loaded && !self.is_outdated => self.on_hosts.map(str::to_owned),
            Runs::Tag | Runs::Other => None,
        }
    }

    pub fn choose(&self) -> Choice {
        let digest = |digest: &str| match self.running_digest().as_deref() == Some(digest) {
            true => Choice::Running,
            false => Choice::Digest(digest.to_owned()),
        };
        match (self.origin, self.runs()) {
            (Origin::Digest, _) => Choice::Written,
            (Origin::Registry, Runs::Other) => {
                let inherited = self.inherited.filter(|_| !self.is_loaded);
                self.own.or(inherited).map_or(Choice::Newest, digest)
            }
            (Origin::Registry, Runs::Tag) if self.is_loaded => match self.is_outdated {
                true => Choice::HostTag,
                false => Choice::Running,
            },
            // A stage without an entry keeps what it runs, whatever other stages have.
            (Origin::Registry, _) => self.own.map_or(Choice::Running, digest),
            (_, Runs::Other) => Choice::Newest,
            (Origin::Released, _) => Choice::Running,
            (Origin::Built | Origin::Imported, runs) => match (runs, self.on_hosts) {
                (Runs::Digest(_), Some(on_hosts)) => digest(on_hosts),
                _ if self.is_outdated => Choice::HostTag,
                _ => Choice::Running,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every combination of facts for a service with the tag `db:1`.
    fn all(origin: Origin) -> Vec<Facts<'static>> {
        let digests = [None, Some("sha256:a"), Some("sha256:b")];
        let running = ["db:1", "db:1@sha256:a", "db:2", "db:2@sha256:a"].map(Some);
        let mut all = Vec::new();
        for running in running.into_iter().chain([None]) {
            for bits in 0..27 * 4 {
                let own = digests[bits % 3];
                all.push(Facts {
                    origin,
                    name: "db:1",
                    running,
                    own,
                    inherited: own.or(digests[bits / 3 % 3]),
                    on_hosts: digests[bits / 9 % 3],
                    is_loaded: bits / 27 % 2 == 1,
                    is_outdated: bits / 54 == 1,
                });
            }
        }
        all
    }

    #[test]
    fn only_the_own_entry_or_a_loaded_image_changes_a_running_tag() {
        for facts in all(Origin::Registry) {
            let has_tag = facts.running.is_some_and(|it| it.starts_with("db:1"));
            let is_right = match facts.choose() {
                Choice::Running => has_tag,
                Choice::Digest(digest) if has_tag => facts.own == Some(&digest),
                Choice::Digest(digest) => facts.inherited == Some(&digest),
                Choice::HostTag => facts.is_loaded && facts.running == Some("db:1"),
                Choice::Newest => !has_tag && facts.own.is_none(),
                Choice::Written => false,
            };
            assert!(is_right, "{facts:?}: {:?}", facts.choose());
        }
    }

    #[test]
    fn a_pinned_service_gets_its_entry_and_recording_a_choice_keeps_it() {
        for facts in all(Origin::Registry) {
            if let (Some(own), false) = (facts.own, facts.is_loaded) {
                let result = match facts.choose() {
                    Choice::Digest(digest) => Some(digest),
                    _ => facts.running_digest(),
                };
                assert_eq!(result.as_deref(), Some(own), "{facts:?}");
            }
            if let Some(digest) = facts.running_digest() {
                let own = Some(digest.as_str());
                assert_eq!(Facts { own, ..facts }.choose(), Choice::Running);
            }
        }
    }

    #[test]
    fn a_released_tag_ignores_the_lock_and_the_hosts() {
        for facts in all(Origin::Released) {
            let has_tag = facts.running.is_some_and(|it| it.starts_with("db:1"));
            assert_eq!(facts.choose() == Choice::Running, has_tag, "{facts:?}");
        }
    }
}
