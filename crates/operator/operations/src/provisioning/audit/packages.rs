//! The source packages of locked and running images.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use hive_builder::bake::{BakeRequest, packages};
use hive_builder::cache::Cache;
use hive_builder::deb::Deb;
use hive_builder::lock::archive::SECURITY;
use hive_builder::lock::{Lock, LockedPackage};
use hive_builder::{fetch, oci};

use crate::invocation::progress::Reporter;

/// The files of a host that [`Image::running`] reads.
pub const HOST_FILES: [&str; 2] = ["/usr/lib/os-release", "/var/lib/dpkg/status"];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    pub name: String,
    pub version: String,
}

impl Source {
    /// Reads a control stanza, and also returns the binary package's name.
    fn of(stanza: &str) -> Option<(&str, Self)> {
        let field = |name| {
            let mut lines = stanza.lines();
            lines.find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
        };
        let (package, own_version) = (field("Package")?, field("Version")?);
        let source = field("Source").unwrap_or(package);
        let (name, version) = match source.split_once('(') {
            // The tracker knows a signed kernel only by its unsigned source, which has the binary's version.
            _ if source.starts_with("linux-signed-") => ("linux", own_version),
            Some((name, version)) => (name.trim(), version.trim_end_matches(')')),
            None => (source, own_version),
        };
        let (name, version) = (name.to_owned(), version.to_owned());
        Some((package, Self { name, version }))
    }
}

#[derive(Debug, Default)]
pub struct Image {
    /// `host`, `container:NAME` or `running:HOST`.
    pub name: String,
    pub is_running: bool,
    pub suite: String,
    pub sources: BTreeSet<Source>,
    /// Those that are known to come from Debian's security archive.
    pub security_updates: BTreeSet<Source>,
    /// The names of packages from Debian's backports, for which the tracker has no data. They are not in `sources`.
    pub backports: BTreeSet<String>,
}

impl Image {
    /// `text` is the content of [`HOST_FILES`]. Packages in `foreign` are left out.
    pub fn running(host: &str, text: &str, foreign: &BTreeSet<String>) -> Result<Self> {
        let mut lines = text.lines();
        let suite = lines.find_map(|line| line.strip_prefix("VERSION_CODENAME="));
        let all = text.split("\n\n").filter_map(Source::of);
        let debian = all.filter(|(package, _)| !foreign.contains(*package));
        let sources: BTreeSet<_> = debian.map(|(_, source)| source).collect();
        ensure!(!sources.is_empty(), "it lists no packages");
        Ok(Self {
            name: format!("running:{host}"),
            is_running: true,
            suite: suite.context("it names no Debian release")?.into(),
            sources,
            ..Self::default()
        })
    }
}

/// The stage's images, the host's first, and the names of their packages that are not Debian's.
///
/// Only a package file has the source's version, so missing ones are downloaded.
pub fn locked(
    lock: &Lock,
    request: &BakeRequest,
    cache: &Cache,
) -> Result<(Vec<Image>, BTreeSet<String>)> {
    let set = |part| packages::set(&request.stage, part);
    let host = lock.request(&set("host")).with_context(|| {
        format!(
            "stage {} is not in hive.lock; run `hive lock`",
            request.stage
        )
    })?;
    let mut contents = vec![(
        "host".to_owned(),
        &host.suite,
        packages::shipped(lock, &request.stage),
    )];
    let prefix = oci::set_name(&request.stage, "");
    contents.extend(lock.sets.iter().filter_map(|set| {
        let name = format!("container:{}", set.name.strip_prefix(&prefix)?);
        Some((name, &set.suite, lock.set(&set.name)))
    }));
    let is_debian = |package: &&LockedPackage| ["debian", SECURITY].contains(&&*package.archive);
    let all = contents.iter().flat_map(|(.., packages)| packages).copied();
    let (debian, foreign): (Vec<_>, Vec<_>) = all.partition(is_debian);
    let archives = || packages::archives(request);
    fetch::fetch(
        cache,
        &request.site,
        archives,
        &debian,
        false,
        &Reporter::new(),
    )?;
    let mut sources = BTreeMap::new();
    for package in BTreeSet::from_iter(debian) {
        let deb = Deb::open(&cache.deb(&package.sha256))?;
        let source = Source::of(deb.control.text());
        let (_, source) = source.with_context(|| format!("{} has no version", package.name))?;
        sources.insert(package, source);
    }
    let images = contents.iter().map(|(name, suite, packages)| {
        let source = |package: &&LockedPackage| sources.get(package).cloned();
        let updates = packages
            .iter()
            .filter(|package| package.archive == SECURITY);
        let (backports, released): (Vec<_>, Vec<_>) = (packages.iter().copied())
            .partition(|package| is_debian(package) && package.version.contains("~bpo"));
        Image {
            name: name.clone(),
            is_running: false,
            suite: (*suite).clone(),
            sources: released.iter().filter_map(source).collect(),
            backports: backports
                .iter()
                .map(|package| package.name.clone())
                .collect(),
            security_updates: updates.filter_map(source).collect(),
        }
    });
    let foreign = foreign.iter().map(|package| package.name.clone());
    Ok((images.collect(), foreign.collect()))
}
