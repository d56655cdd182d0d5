//! apt in a private root: it knows alternatives, provides, pins and multi-arch, and checks the signatures of
//! Release files; nothing of the builder's own package state is read or changed.

use std::env;
use std::fs::File;
use std::path::Path;

use anyhow::{Context, Result};
use hive_inventory::architecture::Architecture;
use hive_system::{Failure, Program};
use rustix::fs::{FlockOperation, flock};

use super::archive::Archive;

/// `apt-get VERB` in a root (apt.conf(5)).
pub(super) fn get(root: &Path, architecture: Architecture, verb: &str) -> Program {
    in_root("apt-get", root, architecture, verb)
}

/// `apt-cache VERB` in a root.
pub(super) fn cache(root: &Path, architecture: Architecture, verb: &str) -> Program {
    in_root("apt-cache", root, architecture, verb)
}

/// One of apt's programs. apt reads only the lowercase proxy variables, but hive's own downloads read all.
fn program(name: &str) -> Program {
    let mut program = Program::new(name).package("apt").env("LC_ALL", "C.UTF-8");
    for names in [
        &["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"][..],
        &["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"],
        &["no_proxy", "NO_PROXY"],
    ] {
        let mut values = names.iter().filter_map(|name| env::var(name).ok());
        // apt fails on other kinds of proxy.
        let is_usable = |value: &String| {
            names[0] == "no_proxy"
                || ["http://", "https://", "socks5h://"]
                    .iter()
                    .any(|scheme| value.starts_with(scheme))
        };
        if env::var_os(names[0]).is_none()
            && let Some(value) = values.find(is_usable)
        {
            program = program.env(names[0], value);
        }
    }
    program
}

/// Downloads a file with this machine's apt settings: `auth.conf`, proxy rules, client certificates and transports.
pub(crate) fn download(url: &str, target: &Path) -> Result<(), Failure> {
    program("/usr/lib/apt/apt-helper")
        .args(["-o", "APT::Sandbox::User=root", "-o", "Acquire::Retries=0"])
        .args(["-o", "Acquire::http::Timeout=20", "download-file", url])
        .arg(target)
        .output()
        .map(drop)
}

/// Removes `USER:PASSWORD@` from the URLs in a text.
pub(super) fn without_logins(text: &str) -> String {
    let mut parts = text.split("://");
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let authority = part.split(|c: char| c == '/' || c.is_whitespace()).next();
        let start = authority.and_then(|authority| authority.rfind('@'));
        result += "://";
        result += &part[start.map_or(0, |at| at + 1)..];
    }
    result
}

fn in_root(name: &str, root: &Path, architecture: Architecture, verb: &str) -> Program {
    let root = root.display();
    let mut program = program(name);
    for option in [
        format!("Dir::State={root}"),
        format!("Dir::State::lists={root}/lists"),
        format!("Dir::State::status={root}/status"),
        format!("Dir::Cache={root}"),
        // Container images disable these caches, and every run then parses all indexes again.
        "Dir::Cache::pkgcache=pkgcache.bin".into(),
        "Dir::Cache::srcpkgcache=srcpkgcache.bin".into(),
        // They also keep indexes compressed, which doubles the time to resolve a set.
        "Acquire::GzipIndexes=false".into(),
        format!("Dir::Etc::sourcelist={root}/sources.list"),
        format!("Dir::Etc::preferences={root}/preferences"),
        "Dir::Etc::sourceparts=/dev/null".into(),
        "Dir::Etc::preferencesparts=/dev/null".into(),
        "Dir::Etc::trusted=/dev/null".into(),
        "Dir::Etc::trustedparts=/dev/null".into(),
        // A failed or unsigned archive is an error, never «some index files were ignored».
        "APT::Update::Error-Mode=any".into(),
        "Acquire::AllowInsecureRepositories=false".into(),
        "Acquire::AllowDowngradeToInsecureRepositories=false".into(),
        "Acquire::ForceHash=SHA256".into(),
        "Acquire::Languages=none".into(),
        "Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false".into(),
        "Acquire::IndexTargets::deb::Contents-deb::DefaultEnabled=false".into(),
        "Acquire::Retries=3".into(),
        format!("APT::Architecture={architecture}"),
        format!("APT::Architectures::={architecture}"),
        "APT::Install-Recommends=false".into(),
        "APT::Install-Suggests=false".into(),
        "APT::Get::AllowUnauthenticated=false".into(),
        // apt counts itself as essential; a sealed host has no use for it.
        "pkgCacheGen::ForceEssential=,".into(),
        // The root may lie where apt's own unprivileged user can't look.
        "APT::Sandbox::User=root".into(),
    ] {
        program = program.arg("-o").arg(option);
    }
    program
        .arg("-c")
        .arg(Path::new(&root.to_string()).join(CONFIG))
        .arg("-q")
        .arg(verb)
}

/// A configuration that apt reads after the builder's own, for what an option can't take back.
pub(super) const CONFIG: &str = "apt.conf";

/// The release that the builder's administrator prefers has no say: with it, updates of another one would never be taken.
/// Hooks are lists, to which an option could only append.
pub(super) const CLEARED: &str = "\
#clear APT::Default-Release;
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear APT::Update::Post-Invoke-Stats;
#clear APT::Install::Pre-Invoke;
#clear APT::Install::Post-Invoke-Success;
#clear AptCli::Hooks;
";

/// What is said when the archives can't be asked.
pub(super) fn update_error(failure: Failure, archives: &[Archive]) -> anyhow::Error {
    let said = failure.to_string();
    let next = if matches!(failure, Failure::Missing { .. }) {
        "packages are resolved by apt: lock on a Debian or Ubuntu machine; a bake from a finished hive.lock needs no apt"
    } else if said.contains("  401 ") {
        // apt goes on to call an index that it could not download unsigned.
        "an archive refused the login (HTTP 401); give it in /etc/apt/auth.conf.d or in the archive's URL"
    } else if said.contains("  403 ") || said.contains("  407 ") {
        "an archive or a proxy refused the request (HTTP 403 or 407); check the login, `http_proxy` and apt's proxy settings"
    } else if said.contains("Certificate verification failed") {
        "an archive's TLS certificate is not trusted; add its CA to this machine's trust store"
    } else if said.contains("is expired") {
        "a Release file has expired: check this machine's clock; for a snapshot, write `mirror: {url: URL, check_valid_until: false}`, and the same for `security_mirror`"
    } else if said.contains("-updates Release' does not have")
        && said.matches("does not have a Release file").count() == 1
    {
        "the mirror has no `-updates` suite: write `mirror: {url: URL, updates: false}`"
    } else if [
        "GPG error",
        "BADSIG",
        "not signed",
        "signature",
        "NO_PUBKEY",
    ]
    .iter()
    .any(|w| said.contains(w))
    {
        "archive signature verification failed; check the mirror URL and that the key file is up to date"
    } else if [
        "Could not resolve",
        "Could not connect",
        "Connection",
        "404",
        "File not found",
    ]
    .iter()
    .any(|w| said.contains(w))
    {
        "an archive can't be reached: check its address (`mirror:`, and `security_mirror:` and `archives:` below `image:`, in inventory/hive.yml) and this machine's network; with a lock and a full cache `hive bake --locked` needs neither"
    } else {
        "see apt's output for the cause"
    };
    anyhow::anyhow!(without_logins(&said)).context(format!(
        "fetching package indexes ({}); {next}",
        names(archives)
    ))
}

/// Whether an error of [`update_error`] means that the mirror responded, and has no backports.
pub(crate) fn lacks_backports(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    // apt has the second wording for a suite that it has fetched before.
    ["does not have", "no longer has"]
        .iter()
        .any(|words| text.contains(&format!("-backports Release' {words}")))
}

/// The error for packages that conflict or do not exist, after `install` has failed.
pub(super) fn resolve_error(
    install: &Program,
    failure: Failure,
    archives: &[Archive],
) -> anyhow::Error {
    let said = failure.to_string();
    let missing: Vec<&str> = said
        .lines()
        .filter_map(|l| l.split("Unable to locate package ").nth(1))
        .map(str::trim)
        .collect();
    // Nobody asked for those by name: a module is to be built for the kernel in the lock.
    if let Some(headers) = missing
        .iter()
        .find(|name| name.starts_with("linux-headers-"))
    {
        return anyhow::anyhow!(
            "no archive ({}) has {headers} any more, which a module needs that is built for the kernel in hive.lock; `hive lock --update` with the kernel's package (linux-image-cloud-amd64, or linux-image-amd64 with `kernel: generic`) takes a newer one",
            names(archives)
        );
    }
    if !missing.is_empty() {
        return anyhow::anyhow!(
            "no archive ({}) has a package named {}; check the spelling under `packages:` in inventory/hive.yml, or add the archive that has it under `archives:`",
            names(archives),
            missing.join(", ")
        );
    }
    match unmet_dependencies(install) {
        Some(list) => anyhow::anyhow!(list).context(
            "the packages have unmet dependencies; under `image:` in inventory/hive.yml, add what is missing or remove the package that conflicts",
        ),
        None => anyhow::Error::new(failure).context("resolving the package list"),
    }
}

/// Repeats `install`, since apt lists unmet dependencies on standard output, which a [`Failure`] lacks.
fn unmet_dependencies(install: &Program) -> Option<String> {
    let stdout = install.command().output().ok()?.stdout;
    let text = String::from_utf8_lossy(&stdout);
    let (_, list) = text.split_once("have unmet dependencies:")?;
    Some(list.trim().to_owned())
}

fn names(archives: &[Archive]) -> String {
    archives
        .iter()
        .map(|a| a.name.as_str())
        .collect::<Vec<_>>()
        .join(", ")
}

/// Waits until no other bake works in the root, and keeps it for as long as the file lives: apt gives
/// up at once when another apt is there, and the pins of a set lie in a file.
pub(super) fn turn(root: &Path) -> Result<File> {
    let path = root.join("turn");
    let file = File::create(&path).with_context(|| format!("making {}", path.display()))?;
    flock(&file, FlockOperation::LockExclusive)
        .with_context(|| format!("locking {}", path.display()))?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicBool, Ordering};

    #[test]
    fn two_bakes_take_turns_in_one_root() {
        let root = tempfile::tempdir().unwrap();
        let ended = AtomicBool::new(false);
        let first = turn(root.path()).unwrap();
        std::thread::scope(|scope| {
            let second = scope.spawn(|| {
                let _turn = turn(root.path()).unwrap();
                ended.load(Ordering::SeqCst)
            });
            // Long enough for the second to have come by.
            std::thread::sleep(std::time::Duration::from_millis(200));
            ended.store(true, Ordering::SeqCst);
            drop(first);
            assert!(second.join().unwrap(), "the second did not wait");
        });
    }
}
