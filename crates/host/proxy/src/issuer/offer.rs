//! Chooses the certificates for the proxies, and describes them.

use jiff::Timestamp;
use serde_json::json;

use super::config::{LOCAL, Source, Sources};
use super::failures::Failures;
use super::probe::Probes;
use super::storage::{Storage, first_certificate};
use crate::archive::Archive;
use crate::caddyfile::{file_name, wildcard_of};

const NO_CA: &str = "the site's CA cannot issue one for such a name; rename it, or set `certificates: local` or `acme_directory` in `hive_https`";

fn line(kind: &str, name: &str, key: &str, text: &str) -> String {
    format!("{kind} {}\n", json!({"identifier": name, key: text}))
}

/// The status omits a certificate of another CA, so that hosts of release 0.4.0 do not count it as valid either.
pub(super) fn archive(sources: &Sources, storage: &Storage) -> Archive {
    let mut archive = Archive::default();
    let chosen = |name: &str| {
        storage.newest(name, |ca| {
            sources.get(name).is_some_and(|it| it.accepts(ca))
        })
    };
    for (name, source) in sources {
        let substitute = storage.newest(name, |ca| ca == LOCAL && source.is_substituted);
        if let Some(stored) = chosen(name).or(substitute) {
            (archive.bundles).insert(file_name(name), stored.bundle.clone());
        }
        if let Some(stored) = chosen(name) {
            let is_misleading = |(other, source): (&String, &Source)| {
                source.is_domain
                    && !source.accepts(&stored.directory)
                    && wildcard_of(other).as_ref() == Some(name)
            };
            if !(name.starts_with('*') && sources.iter().any(is_misleading)) {
                let certificate = first_certificate(&stored.bundle).unwrap_or_default();
                archive.status += &format!("domain {name}\n{certificate}\n");
            }
        } else if source.is_domain || substitute.is_some() {
            // The proxies keep a former certificate, and otherwise fall back to a wildcard.
            let wildcard = wildcard_of(name).and_then(|wildcard| chosen(&wildcard));
            let served = substitute.or(storage.newest(name, |_| true)).or(wildcard);
            if let Some(other) = served.filter(|stored| !source.accepts(&stored.directory)) {
                archive.status += &format!("domain {name}\n");
                archive.status += &line("other", name, "issuer", &other.issuer);
            }
            if substitute.is_some() {
                archive.status += &line("wait", name, "reason", NO_CA);
            }
        }
    }
    archive
}

/// The status lines of the failed names.
pub(super) fn errors(failures: &Failures) -> String {
    let error = |(name, failure): (&String, &super::Failure)| {
        Some(line("error", name, "error", failure.error.as_ref()?))
    };
    failures.iter().filter_map(error).collect()
}

/// The status lines of the failed names that a deployment would not request.
pub(super) fn waits(failures: &Failures, probes: &Probes, now: Timestamp) -> String {
    let wait = |(name, failure): (&String, &super::Failure)| {
        let wait = failure.wait(probes.get(name).and_then(Option::as_ref), now)?;
        Some(line("wait", name, "reason", &wait.to_string()))
    };
    failures.iter().filter_map(wait).collect()
}

#[cfg(test)]
mod tests {
    use super::super::storage::Stored;
    use super::*;

    /// The CA of the bundle for `a.example.com`, and the status, if the storage has these names and CAs.
    fn offered(is_substituted: bool, stored: &[(&str, &str)]) -> (Option<String>, String) {
        let source = |directory: &str, is_domain| Source {
            directories: vec![directory.into()],
            is_domain,
            is_substituted: is_substituted && is_domain,
        };
        let sources = Sources::from([
            ("a.example.com".into(), source("ca", true)),
            ("*.example.com".into(), source(LOCAL, false)),
        ]);
        let mut storage = Storage::default();
        for (second, (name, directory)) in (0..).zip(stored) {
            storage.0.entry(file_name(name)).or_default().push(Stored {
                directory: (*directory).into(),
                modified: Timestamp::from_second(second).unwrap(),
                issuer: directory.to_uppercase(),
                bundle: (*directory).into(),
            });
        }
        let mut archive = archive(&sources, &storage);
        (archive.bundles.remove("a.example.com"), archive.status)
    }

    #[test]
    fn only_the_chosen_ca_counts() {
        let (own, local) = (("a.example.com", "ca"), ("a.example.com", LOCAL));
        let (wildcard, former) = (("*.example.com", LOCAL), ("gone.example.com", "ca"));
        let good = (Some("ca".into()), "domain a.example.com\n\n".into());
        assert_eq!(offered(false, &[own, local, wildcard, former]), good);
        let other = format!(
            "domain a.example.com\n{}",
            line("other", own.0, "issuer", "LOCAL")
        );
        for stored in [local, wildcard] {
            assert_eq!(offered(false, &[stored]), (None, other.clone()));
        }
        let (bundle, status) = offered(true, &[local]);
        assert_eq!(bundle.unwrap(), LOCAL);
        assert!(status.starts_with(&other) && status.contains(NO_CA));
    }
}
