//! The JSON export of Debian's security tracker.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read};

use anyhow::{Context, Result, anyhow, ensure};
use flate2::read::MultiGzDecoder;
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use serde::Deserialize;

use super::version::compare;

/// Where Debian publishes the data.
pub const URL: &str = "https://security-tracker.debian.org/tracker/data/json";
const MAX_BYTES: u64 = 1 << 30;

/// Vulnerabilities by source package and ID.
#[derive(Deserialize)]
pub struct Tracker(HashMap<String, BTreeMap<String, Issue>>);

#[derive(Deserialize)]
struct Issue {
    #[serde(default)]
    description: Option<String>,
    releases: HashMap<String, Release>,
}

/// The state of a vulnerability in one Debian release.
#[derive(Deserialize)]
pub struct Release {
    status: String,
    fixed_version: Option<String>,
    pub urgency: Option<String>,
    /// The source package's current version in each suite of the release.
    #[serde(default)]
    repositories: BTreeMap<String, String>,
}

impl Release {
    /// The first version without the vulnerability, if the release has one. `0` means that none was affected.
    pub fn fixed_version(&self) -> Option<&str> {
        let version = self.fixed_version.as_deref();
        version.filter(|_| self.status == "resolved")
    }

    /// Whether `suite`, without its security archive, is known to lack the fix.
    pub fn needs_security_archive(&self, suite: &str) -> bool {
        let versions = self.repositories.get(suite).zip(self.fixed_version());
        versions.is_some_and(|(current, fixed)| compare(current, fixed).is_lt())
    }
}

impl Tracker {
    /// Reads a URL or a file, which may be compressed with gzip. Also returns when it was last changed, if known.
    pub fn load(location: &str) -> Result<(Self, Option<Timestamp>)> {
        if !location.contains("://") {
            let read = || {
                let file = File::open(location)?;
                let modified = Timestamp::try_from(file.metadata()?.modified()?)?;
                anyhow::Ok((Self::read(file)?, Some(modified)))
            };
            return read().with_context(|| format!("reading the tracker data in {location}"));
        }
        // The URL may contain a password.
        let download = || {
            let request = hive_builder::fetch::client()?.get(location);
            let response = request.header("Accept-Encoding", "gzip").send();
            let response = response.and_then(|response| response.error_for_status());
            let response = response.map_err(|error| error.without_url())?;
            let modified = response.headers().get("Last-Modified");
            let modified =
                modified.and_then(|date| DateTimeParser::new().parse_timestamp(date).ok());
            let live = (location == URL).then(Timestamp::now);
            anyhow::Ok((Self::read(response)?, modified.or(live)))
        };
        download().context("downloading the tracker data")
    }

    pub fn read(input: impl Read) -> Result<Self> {
        let mut input = BufReader::new(input);
        let input: Box<dyn Read> = match input.fill_buf()?.starts_with(b"\x1f\x8b") {
            true => Box::new(MultiGzDecoder::new(input)),
            false => Box::new(input),
        };
        let mut json = Vec::new();
        input.take(MAX_BYTES).read_to_end(&mut json)?;
        ensure!((json.len() as u64) < MAX_BYTES, "it exceeds 1 GiB");
        serde_json::from_slice(&json).map_err(|error| {
            let error = hive_site::redact::json_error(&error);
            anyhow!("it is not a complete copy of {URL}: {error}")
        })
    }

    pub fn covers(&self, suite: &str) -> bool {
        let mut issues = self.0.values().flat_map(BTreeMap::values);
        issues.any(|issue| issue.releases.contains_key(suite))
    }

    /// The ID, description and state of each vulnerability of a source package's version.
    pub fn affecting<'a>(
        &'a self,
        suite: &'a str,
        source: &str,
        version: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a str, &'a Release)> + use<'a> {
        let issues = self.0.get(source).into_iter().flatten();
        issues.filter_map(move |(id, issue)| {
            let release = issue.releases.get(suite)?;
            let is_fixed = |fixed| fixed == "0" || compare(version, fixed).is_ge();
            let description = issue.description.as_deref().unwrap_or_default();
            let is_affected = !release.fixed_version().is_some_and(is_fixed);
            is_affected.then_some((id.as_str(), description, release))
        })
    }

    /// Whether the data was exported before this version was published.
    pub fn predates(&self, suite: &str, source: &str, version: &str) -> bool {
        let issues = self.0.get(source).into_iter().flat_map(BTreeMap::values);
        let releases = issues.filter_map(|issue| issue.releases.get(suite));
        let known = releases.flat_map(|release| release.repositories.values());
        let newest = known.max_by(|a, b| compare(a, b));
        newest.is_some_and(|newest| compare(newest, version).is_lt())
    }
}
