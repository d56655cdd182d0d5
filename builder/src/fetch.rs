//! Bringing locked packages into the cache.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use hive_system::Program;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::StatusCode;
use sha2::{Digest, Sha256};

use crate::cache::Cache;
use crate::lock::archive::{Archive, SECURITY};
use crate::lock::{LOCAL, LockedPackage, apt};
use crate::progress::Progress;

/// Packages that are fetched at the same time.
const PARALLEL: usize = 6;
/// Tries before an address counts as unreachable.
const TRIES: u32 = 3;

/// The name of this step.
pub const STEP: &str = "fetch";

/// Brings every package that the cache lacks, checked against the lock. Returns how many bytes came.
///
/// # Errors
/// An archive can't be reached or hands out other bytes than the lock names.
pub fn fetch(
    cache: &Cache,
    site: &Path,
    archives: impl Fn() -> Result<Vec<Archive>>,
    packages: &[&LockedPackage],
    offline: bool,
    progress: &dyn Progress,
) -> Result<u64> {
    let mut missing: Vec<&LockedPackage> = packages
        .iter()
        .copied()
        .filter(|package| !cache.has_deb(&package.sha256, package.size))
        .collect();
    missing.sort_by_key(|p| std::cmp::Reverse(p.size));
    missing.dedup_by(|a, b| a.sha256 == b.sha256);
    if missing.is_empty() {
        return Ok(0);
    }
    let total: u64 = missing.iter().map(|p| p.size).sum();
    let what = format!("{} packages, {:.1} MB", missing.len(), total as f64 / 1e6);
    if offline && missing.iter().any(|p| p.archive != LOCAL) {
        bail!(
            "{what} of hive.lock are not in the cache ({}), and --offline forbids fetching them; bake once with a network, or copy a cache that has them",
            cache.root().display()
        );
    }
    // Only asked when something is missing: with a full cache no mirror needs to be known.
    let archives = archives()?;
    progress.begin(STEP, &what);
    let client = client()?;
    let needs_apt = Mutex::default();
    let done = AtomicU64::new(0);
    let queue = Mutex::new(missing.iter());
    let next = || {
        queue
            .lock()
            .map(|mut q| q.next().copied())
            .unwrap_or_default()
    };
    let results: Vec<Result<()>> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..PARALLEL)
            .map(|_| {
                scope.spawn(|| -> Result<()> {
                    let mut outcome = Ok(());
                    while let Some(package) = next() {
                        match one(cache, site, &client, &needs_apt, &archives, package) {
                            // The other packages are worth keeping while the archive has them.
                            Err(error) if is_absent(&error) => outcome = outcome.and(Err(error)),
                            fetched => fetched?,
                        }
                        let done = done.fetch_add(package.size, Ordering::Relaxed) + package.size;
                        progress.advance(STEP, done, total);
                    }
                    outcome
                })
            })
            .collect();
        workers
            .into_iter()
            .map(|w| {
                w.join()
                    .unwrap_or_else(|_| Err(anyhow!("a download thread died")))
            })
            .collect()
    });
    results.into_iter().collect::<Result<Vec<()>>>()?;
    progress.end(STEP);
    Ok(total)
}

/// An HTTP client that uses the proxy of the environment or of apt.
pub fn client() -> Result<reqwest::blocking::Client> {
    // One provider for the whole process; a second installation is refused and does not matter.
    drop(rustls::crypto::ring::default_provider().install_default());
    let mut client = reqwest::blocking::Client::builder()
        .connect_timeout(Duration::from_secs(20))
        // Bounds a silent server, not a slow line: the whole of one package.
        .timeout(Duration::from_secs(900));
    for proxy in proxies_of_apt() {
        client = client.proxy(proxy);
    }
    client.build().context("preparing downloads")
}

/// The proxies that apt uses, where the environment names none: Debian's installer tells only apt (apt.conf(5)).
fn proxies_of_apt() -> Vec<reqwest::Proxy> {
    let named = ["http_proxy", "https_proxy", "all_proxy"];
    let named = named
        .iter()
        .flat_map(|name| [(*name).to_owned(), name.to_uppercase()]);
    if named
        .into_iter()
        .any(|name| std::env::var_os(name).is_some())
    {
        return Vec::new();
    }
    let value = |key: &str| {
        let args = ["dump", "--format", "%v%n", key];
        let told = Program::new("apt-config").args(args).text().ok()?;
        // Further lines are for single hosts.
        let value = told.lines().next()?.trim();
        (!value.is_empty()).then(|| value.to_owned())
    };
    let http = value("Acquire::http::Proxy");
    let https = value("Acquire::https::Proxy").or_else(|| http.clone());
    // `DIRECT` and `false` mean none.
    let address = |value: Option<String>| value.filter(|value| value.contains("://"));
    let http = address(http).map(reqwest::Proxy::http);
    let https = address(https).map(reqwest::Proxy::https);
    let proxies = [http, https].into_iter().flatten().flatten();
    proxies
        .map(|proxy| proxy.no_proxy(reqwest::NoProxy::from_env()))
        .collect()
}

/// `needs_apt` holds the archives that only apt could reach.
fn one(
    cache: &Cache,
    site: &Path,
    client: &reqwest::blocking::Client,
    needs_apt: &Mutex<BTreeSet<String>>,
    archives: &[Archive],
    package: &LockedPackage,
) -> Result<()> {
    if package.archive == LOCAL {
        let path = site.join(&package.path);
        let file = File::open(&path)
            .with_context(|| format!("reading the local package {}", path.display()))?;
        return keep(cache, package, file);
    }
    let known = archives.iter().find(|a| a.name == package.archive);
    let archive = known.with_context(|| not_named(package))?;
    let url = format!("{}{}", archive.url, escaped(&package.path));
    if let Some(path) = url.strip_prefix("file:") {
        let path = Path::new("/").join(path.trim_start_matches('/'));
        let path = archive_file(&path, &package.path);
        let file = File::open(&path).with_context(|| format!("reading {}", path.display()))?;
        return keep(cache, package, file);
    }
    // The lock was resolved with all of apt's settings, of which hive's own client knows only the global proxies.
    let needs_apt = || needs_apt.lock().unwrap_or_else(PoisonError::into_inner);
    let through_apt = || {
        let scratch = cache.scratch("deb").ok()?;
        let file = scratch.path().join("download");
        apt::download(&url, &file).ok()?;
        needs_apt().insert(archive.name.clone());
        Some(keep(cache, package, File::open(file).ok()?))
    };
    let prefers_apt = needs_apt().contains(&archive.name);
    if prefers_apt && let Some(kept) = through_apt() {
        return kept;
    }
    let mut tries = 0;
    loop {
        tries += 1;
        let answer = client
            .get(&url)
            .send()
            .and_then(reqwest::blocking::Response::error_for_status);
        if tries == 1
            && !prefers_apt
            && answer
                .as_ref()
                .is_err_and(|error| !error.status().is_some_and(is_gone))
            && let Some(kept) = through_apt()
        {
            return kept;
        }
        let error = match answer {
            Ok(body) => match keep(cache, package, body) {
                Ok(()) => return Ok(()),
                // Only a broken transfer is worth another try; wrong bytes stay wrong.
                Err(e) if e.downcast_ref::<io::Error>().is_none() => return Err(e),
                Err(e) => e,
            },
            Err(e) if e.status().is_some_and(is_gone) => {
                return Err(e).with_context(|| {
                    format!(
                        "the archive `{}` no longer has {} {}; run `hive lock --update {}`, or \
                         use a mirror that keeps old packages",
                        archive.name, package.name, package.version, package.name
                    )
                });
            }
            Err(e) if e.status().is_some_and(|s| s.is_client_error()) => {
                return Err(e).with_context(|| {
                    format!(
                        "the archive `{}` or a proxy refuses {}; check the credentials in the mirror and proxy URLs",
                        archive.name, package.name
                    )
                });
            }
            Err(e) => e.into(),
        };
        if tries == TRIES {
            return Err(error).with_context(|| {
                format!("fetching {} from the archive `{}` (tried {TRIES} times); check the network and the mirror's address", package.name, archive.name)
            });
        }
        std::thread::sleep(Duration::from_secs(u64::from(tries)));
    }
}

/// Whether an archive answers that it has no such file.
fn is_gone(status: StatusCode) -> bool {
    matches!(status, StatusCode::NOT_FOUND | StatusCode::GONE)
}

/// Whether an archive, which may be a directory, lacks a package.
fn is_absent(error: &anyhow::Error) -> bool {
    let status = (error.downcast_ref()).and_then(reqwest::Error::status);
    let kind = error.downcast_ref().map(io::Error::kind);
    status.is_some_and(is_gone) || kind == Some(io::ErrorKind::NotFound)
}

/// What to say of a package whose archive nothing here gives an address of.
fn not_named(package: &LockedPackage) -> String {
    let (name, archive) = (&package.name, &package.archive);
    let (why, what) = match archive.as_str() {
        SECURITY => (
            "and this machine's apt knows no such archive",
            "give its address as `security_mirror:` below `image:` in inventory/hive.yml",
        ),
        _ => (
            "which the inventory no longer names",
            "add it back, or run `hive lock`",
        ),
    };
    format!("hive.lock takes {name} from the archive `{archive}`, {why}; {what}")
}

/// Writes a package into the cache under its hash, if it has that hash.
fn keep(cache: &Cache, package: &LockedPackage, mut body: impl Read) -> Result<()> {
    // In a folder of its own, which a later bake sweeps when this one is killed.
    let scratch = cache.scratch("deb")?;
    let mut file = tempfile::NamedTempFile::new_in(scratch.path())
        .with_context(|| format!("writing into the cache {}", cache.root().display()))?;
    let mut hash = Sha256::new();
    let mut buffer = vec![0; 1 << 16];
    let mut size = 0u64;
    loop {
        let n = body.read(&mut buffer)?;
        if n == 0 {
            break;
        }
        hash.update(&buffer[..n]);
        size += n as u64;
        file.write_all(&buffer[..n]).map_err(|e| {
            anyhow!("writing {} into the cache {}: {e}; free some space, or choose another directory with --cache", package.name, cache.root().display())
        })?;
    }
    let found = hex::encode(hash.finalize());
    if found != package.sha256 {
        bail!(
            "{} {} does not match hive.lock ({size} bytes with SHA-256 {found}; expected {} \
             bytes with {}) and was discarded. The mirror or a proxy changed it; try another \
             mirror",
            package.name,
            package.version,
            package.size,
            package.sha256
        );
    }
    let place = cache.deb(&package.sha256);
    file.persist(&place)
        .with_context(|| format!("keeping {}", place.display()))?;
    Ok(())
}

/// A `file:` address is not escaped on disk.
fn archive_file(escaped: &Path, path: &str) -> std::path::PathBuf {
    let text = escaped.to_string_lossy();
    let base = text
        .strip_suffix(&self::escaped(path))
        .unwrap_or(&text)
        .to_owned();
    Path::new(&base).join(path)
}

/// Escapes what may not stand in an address; `+` and `~` are taken literally by some servers and escaped by others, so both are escaped.
fn escaped(path: &str) -> String {
    const SET: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'/')
        .remove(b'.')
        .remove(b'-')
        .remove(b'_');
    utf8_percent_encode(path, SET).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::sha256_hex;
    use crate::progress::Silent;

    fn package(content: &[u8]) -> LockedPackage {
        LockedPackage {
            name: "a".into(),
            version: "1+b".into(),
            archive: "debian".into(),
            path: "pool/a_1+b.deb".into(),
            size: content.len() as u64,
            sha256: sha256_hex(content),
            sets: [].into(),
        }
    }

    fn archive(dir: &Path) -> Archive {
        Archive {
            name: "debian".into(),
            url: format!("file:{}/", dir.display()),
            suites: vec![],
            components: vec![],
            keyring: None,
        }
    }

    #[test]
    fn the_right_bytes_are_kept_and_wrong_ones_refused() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("pool")).unwrap();
        std::fs::write(dir.path().join("pool/a_1+b.deb"), "content").unwrap();
        let cache = Cache::open(Some(&dir.path().join("cache"))).unwrap();
        let run = |p: &LockedPackage, offline| {
            fetch(
                &cache,
                dir.path(),
                || Ok(vec![archive(dir.path())]),
                &[p],
                offline,
                &Silent,
            )
        };
        let error = run(&package(b"tampered"), false).unwrap_err().to_string();
        assert!(error.contains("does not match hive.lock"), "{error}");
        let good = package(b"content");
        let error = run(&good, true).unwrap_err().to_string();
        assert!(error.contains("--offline forbids"), "{error}");
        assert_eq!(run(&good, false).unwrap(), 7);
        assert_eq!(run(&good, true).unwrap(), 0);
    }
}
