//! Resolving package names to package files, by apt itself in a private root. Measured on two cores: an
//! update takes 2 s, a set of 220 packages another second.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use hive_inventory::architecture::Architecture;
use hive_system::Program;
use percent_encoding::percent_decode_str;

use super::archive::{Archive, SECURITY};
use super::{Change, LOCAL, Lock, LockedArchive, LockedPackage, apt, signature};
use crate::cache::{Cache, Inputs, sha256_file, sha256_hex};
use crate::deb::Deb;

/// What the archive of local packages calls itself. Those at a `file:` address have no origin, either.
const LOCAL_LABEL: &str = "package files of the site";

/// A private apt root, updated from its archives.
#[derive(Debug)]
pub struct Resolver {
    root: PathBuf,
    architecture: Architecture,
    archives: Vec<Archive>,
    locals: BTreeMap<String, String>,
    /// Names of the packages in them.
    local_names: Vec<String>,
}

/// What a set is resolved from.
#[derive(Debug, Clone)]
pub struct Request {
    /// Package names.
    pub names: Vec<String>,
    /// Also every package that Debian marks as essential, for a set that becomes a system.
    pub essential: bool,
    /// Keep only packages whose name starts with one of these; the others are not part of the image.
    pub only: Vec<String>,
}

/// Writes a file for its owner alone, also where one is that others could read.
fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut options = File::options();
    let options = options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(path)?;
    file.set_permissions(Permissions::from_mode(0o600))?;
    file.write_all(text.as_bytes())
}

/// Copies a key into `root` if apt would misread it: apt takes the format from the extension, rejects CRLF, and
/// splits `signed-by` at spaces and commas even if they are escaped.
fn with_readable_key(archive: &Archive, root: &Path) -> Result<Archive> {
    let mut archive = archive.clone();
    let Some(path) = &mut archive.keyring else {
        return Ok(archive);
    };
    let key = fs::read(&*path).with_context(|| format!("reading {}", path.display()))?;
    let text = String::from_utf8_lossy(&key).replace('\r', "");
    let armored = text
        .find("-----BEGIN PGP PUBLIC KEY BLOCK-----")
        .map(|start| &text.as_bytes()[start..]);
    let (content, extension) = armored.map_or((&key[..], "gpg"), |armored| (armored, "asc"));
    if content != key
        || path.extension().is_some_and(|given| given == "asc") != armored.is_some()
        || path.to_string_lossy().contains([' ', '\t', '\n', ','])
    {
        *path = root.join(sha256_hex(content)).with_extension(extension);
        fs::write(&*path, content).with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(archive)
}

impl Resolver {
    /// Makes the root for these archives, with local packages beside them, and updates it. The archives named in
    /// `snapshots` may have expired Release files.
    ///
    /// # Errors
    /// apt is missing, an archive can't be reached, or its signature does not hold.
    pub fn update(
        architecture: Architecture,
        cache: &Cache,
        archives: &[Archive],
        snapshots: &[&str],
        site: &Path,
        debs: &[String],
    ) -> Result<Self> {
        let lines = |archive: &Archive| match snapshots.contains(&archive.name.as_str()) {
            true => archive.sources(architecture, " check-valid-until=no"),
            false => archive.sources(architecture, ""),
        };
        let sources: String = archives.iter().map(lines).collect();
        let mut inputs = Inputs::default().text("sources", &sources);
        if !debs.is_empty() {
            // Another site may have files of the same names.
            inputs = inputs.text("site", site.to_string_lossy());
        }
        for deb in debs {
            inputs = inputs.text("deb", deb);
        }
        let root = cache.apt(&inputs.key());
        // apt keeps what it fetched before as long as it has not changed, so the root stays between runs.
        for dir in ["lists/partial", "archives/partial", "local"] {
            fs::create_dir_all(root.join(dir))
                .with_context(|| format!("making {}", root.join(dir).display()))?;
        }
        let _turn = apt::turn(&root)?;
        let write = |name: &str, text: &str| {
            fs::write(root.join(name), text)
                .with_context(|| format!("writing {}", root.join(name).display()))
        };
        write("status", "")?;
        write("preferences", "")?;
        write(apt::CONFIG, apt::CLEARED)?;
        let mut resolver = Self {
            root: root.clone(),
            architecture,
            archives: archives.to_vec(),
            locals: BTreeMap::new(),
            local_names: Vec::new(),
        };
        let local_line = resolver.index_local(site, debs)?;
        let linked = archives
            .iter()
            .map(|archive| Ok(lines(&with_readable_key(archive, &root)?)));
        let sources = linked.collect::<Result<String>>()?;
        // A mirror may ask for a login, which stands there.
        let list = root.join("sources.list");
        write_private(&list, &format!("{sources}{local_line}"))
            .with_context(|| format!("writing {}", list.display()))?;
        // apt validates its binary cache by the size and time of each index, which only a local
        // archive can leave unchanged. Otherwise the update need not discard it.
        let has_local = !debs.is_empty() || archives.iter().any(|a| a.url.starts_with("file:"));
        apt::get(&root, architecture, "update")
            .args(["-o", &format!("pkgCacheFile::Generate={has_local}")])
            .output()
            .map_err(|e| apt::update_error(e, archives))?;
        Ok(resolver)
    }

    /// Describes local packages to apt as a flat archive of their own.
    fn index_local(&mut self, site: &Path, debs: &[String]) -> Result<String> {
        if debs.is_empty() {
            return Ok(String::new());
        }
        let mut packages = Vec::new();
        for relative in debs {
            let path = fs::canonicalize(site.join(relative)).with_context(|| {
                format!("the package file `{relative}` named in the inventory can't be read")
            })?;
            let deb = Deb::open(&path)?;
            let (sha256, size) =
                sha256_file(&path).with_context(|| format!("reading {}", path.display()))?;
            let link = format!("{sha256}.deb");
            let place = self.root.join("local").join(&link);
            if fs::symlink_metadata(&place).is_err() {
                symlink(&path, &place).with_context(|| format!("linking {}", place.display()))?;
            }
            write!(
                packages,
                "{}\nFilename: ./{link}\nSize: {size}\nSHA256: {sha256}\n\n",
                deb.control.text().trim_end()
            )
            .context("describing local packages")?;
            self.locals.insert(link, relative.clone());
            self.local_names.push(deb.control.package().to_owned());
        }
        let release = format!(
            "Label: {LOCAL_LABEL}\nSHA256:\n {} {} Packages\n",
            sha256_hex(&packages),
            packages.len()
        );
        for (name, text) in [("Packages", packages), ("Release", release.into_bytes())] {
            let index = self.root.join("local").join(name);
            fs::write(&index, text).with_context(|| format!("writing {}", index.display()))?;
        }
        Ok(format!(
            "deb [trusted=yes] file:{}/local ./\n",
            super::archive::escape(&self.root)
        ))
    }

    /// Resolves a request. Packages of `keep` stay at their version as long as an archive still has it. Of
    /// the others, those named in `backports` come from there.
    ///
    /// # Errors
    /// A package does not exist, or the set can't be installed together.
    pub fn resolve(
        &self,
        request: &Request,
        keep: &[LockedPackage],
        backports: &[&str],
    ) -> Result<Vec<LockedPackage>> {
        let _turn = apt::turn(&self.root)?;
        let mut pins = pins(&self.local_names, keep);
        for name in backports {
            pins += &format!("Package: {name}\nPin: release n=*-backports\nPin-Priority: 990\n\n");
        }
        let preferences = self.root.join("preferences");
        fs::write(&preferences, pins)
            .with_context(|| format!("writing {}", preferences.display()))?;
        let mut install = apt::get(&self.root, self.architecture, "install")
            .args(["-y", "--print-uris", "--no-remove"])
            .args(&request.names);
        if request.essential {
            install = install.arg("?essential");
        }
        let listing = install
            .text()
            .map_err(|e| apt::resolve_error(&install, e, &self.archives))?;
        let mut packages = Vec::new();
        for line in listing.lines().filter(|l| l.starts_with('\'')) {
            let package = self.package(line)?;
            let wanted =
                request.only.is_empty() || request.only.iter().any(|p| package.name.starts_with(p));
            if wanted {
                packages.push(package);
            }
        }
        if packages.is_empty() {
            bail!("apt resolved {:?} to no package at all", request.names);
        }
        Ok(packages)
    }

    /// The changed packages of which the security archive has a version newer than the locked one.
    /// A download's origin does not show this, because point releases include security updates.
    pub(crate) fn security_updates(&self, changes: &[Change]) -> Result<Vec<String>> {
        let security = self
            .archives
            .iter()
            .find(|archive| archive.name == SECURITY);
        let Some(security) = security.filter(|_| !changes.is_empty()) else {
            return Ok(Vec::new());
        };
        let _guard = apt::turn(&self.root)?;
        let listing = apt::cache(&self.root, self.architecture, "madison")
            .args(changes.iter().map(|change| &change.name))
            .text()?;
        let mut names = Vec::new();
        // NAME | VERSION | URL SUITE/COMPONENT ARCHITECTURE Packages
        for line in listing.lines() {
            let [name, version, origin] = line.split('|').map(str::trim).collect::<Vec<_>>()[..]
            else {
                continue;
            };
            if !security
                .suites
                .iter()
                .any(|suite| origin.contains(&format!(" {suite}/")))
            {
                continue;
            }
            if let Some(change) = changes
                .iter()
                .find(|change| change.name == name && change.to.is_some())
                && is_newer(version, change.from.as_deref().unwrap_or_default())?
            {
                names.push(name.to_owned());
            }
        }
        Ok(names)
    }

    /// One line of `--print-uris`: `'URI' NAME_VERSION_ARCH.deb SIZE SHA256:HEX`.
    fn package(&self, line: &str) -> Result<LockedPackage> {
        let read = || {
            let (uri, rest) = line.strip_prefix('\'')?.split_once('\'')?;
            let mut words = rest.split_whitespace();
            let file = words.next()?;
            let size = words.next()?.parse().ok()?;
            let sha256 = words.next()?.strip_prefix("SHA256:")?;
            let mut parts = file.strip_suffix(".deb")?.splitn(3, '_');
            let (name, version) = (parts.next()?, parts.next()?);
            Some((uri, name, percent_decoded(version), size, sha256))
        };
        let (uri, name, version, size, sha256) = read().with_context(|| {
            format!("apt named a package in a way that is not understood: {line}")
        })?;
        let (archive, path) =
            if let Some(link) = self.locals.keys().find(|l| uri.ends_with(l.as_str())) {
                (LOCAL.to_owned(), self.locals[link].clone())
            } else {
                let archive = self
                    .archives
                    .iter()
                    .filter(|a| uri.starts_with(&a.url))
                    .max_by_key(|a| a.url.len())
                    .with_context(|| {
                        format!(
                            "apt takes {name} from an archive that the site does not name: {}",
                            apt::without_logins(uri)
                        )
                    })?;
                (
                    archive.name.clone(),
                    percent_decoded(&uri[archive.url.len()..]),
                )
            };
        Ok(LockedPackage {
            name: name.to_owned(),
            version,
            archive,
            path,
            size,
            sha256: sha256.to_owned(),
            sets: [].into(),
        })
    }

    /// What the archives said of themselves, for the lock.
    ///
    /// # Errors
    /// A Release file that apt has just checked is not where apt keeps it.
    pub fn releases(&self) -> Result<Vec<LockedArchive>> {
        let mut found = Vec::new();
        let lists = self.root.join("lists");
        for archive in self.archives.iter().filter(|a| a.keyring.is_some()) {
            for suite in &archive.suites {
                let place = archive
                    .url
                    .split_once(':')
                    .map_or(archive.url.as_str(), |(_, rest)| rest);
                let place = place.trim_start_matches("//");
                // A login is not part of the name.
                let place = match place.split_once('@') {
                    Some((login, rest)) if !login.contains('/') => rest,
                    _ => place,
                };
                let directory = match suite.as_str() {
                    "/" => String::new(),
                    flat if flat.ends_with('/') => flat.to_owned(),
                    suite => format!("dists/{suite}/"),
                };
                let prefix = list_name(&format!("{}/{directory}", place.trim_end_matches('/')));
                let read = |name: &str| {
                    let path = lists.join(format!("{prefix}{name}"));
                    fs::read_to_string(&path).with_context(|| {
                        format!(
                            "reading the signed Release of {} {suite} ({})",
                            archive.name,
                            path.display()
                        )
                    })
                };
                let (text, signed) = match (read("InRelease"), read("Release.gpg")) {
                    (Err(_), Ok(detached)) => (read("Release")?, Some(detached)),
                    (inline, _) => (inline?, None),
                };
                let date = text
                    .lines()
                    .find_map(|l| l.strip_prefix("Date: "))
                    .unwrap_or_default();
                found.push(LockedArchive {
                    name: archive.name.clone(),
                    suite: suite.clone(),
                    date: date.to_owned(),
                    release_sha256: sha256_hex(text.as_bytes()),
                    signed_by: signature::issuers(signed.as_ref().unwrap_or(&text)),
                });
            }
        }
        Ok(found)
    }
}

/// Compares Debian versions. An empty one is older than any other.
fn is_newer(version: &str, than: &str) -> Result<bool> {
    let program = Program::new("dpkg").args(["--compare-versions", version, "gt", than]);
    let output = program
        .command()
        .output()
        .map_err(|error| program.start_error(error))?;
    Ok(output.status.success())
}

/// apt's preferences (apt_preferences(5)). A package file that the site names comes before what was
/// locked, and before what an archive has of the same or a later version.
fn pins(local: &[String], keep: &[LockedPackage]) -> String {
    let stanza = |package: &str, pin: &str, priority: u32| {
        format!("Package: {package}\nPin: {pin}\nPin-Priority: {priority}\n\n")
    };
    let locked = keep
        .iter()
        .map(|p| stanza(&p.name, &format!("version {}", p.version), 1001));
    let local = local
        .iter()
        .map(|name| stanza(name, &format!("release l={LOCAL_LABEL}"), 1002));
    local.chain(locked).collect()
}

/// Which packages of `lock` must stay as they are when `set` is resolved again.
///
/// `update`: `None` keeps everything; an empty list moves everything; names move these packages and
/// the others built from the same sources, which often require each other's exact version.
pub fn kept<'a>(lock: &'a Lock, set: &str, update: Option<&[String]>) -> Vec<&'a LockedPackage> {
    let Some(names) = update else {
        return lock.set(set);
    };
    if names.is_empty() {
        return Vec::new();
    }
    let mut packages = lock.set(set);
    let sources: Vec<&str> = packages
        .iter()
        .filter(|p| names.contains(&p.name))
        .filter_map(|p| source_name(p))
        .collect();
    packages.retain(|p| {
        !names.contains(&p.name) && source_name(p).is_none_or(|source| !sources.contains(&source))
    });
    packages
}

/// The source package, from a path in Debian's pool layout: `pool/main/o/openssh/FILE`.
pub(crate) fn source_name(package: &LockedPackage) -> Option<&str> {
    let mut directories = package.path.strip_prefix("pool/")?.rsplit('/').skip(1);
    let (source, prefix) = (directories.next()?, directories.next()?);
    source.starts_with(prefix).then_some(source)
}

/// A part of an address in the names of apt's lists (`URItoFileName` of apt-pkg). Its escapes are in lower
/// case, unlike those of `percent_encoding`.
fn list_name(address: &str) -> String {
    let letter = |byte: u8| match byte {
        b'/' => "_".to_owned(),
        byte if !byte.is_ascii_graphic() || b"\\|{}[]<>\"^~_=!@#$%&*".contains(&byte) => {
            format!("%{byte:02x}")
        }
        byte => char::from(byte).to_string(),
    };
    address.bytes().map(letter).collect()
}

fn percent_decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use hive_system::Program;

    use super::*;

    fn resolver() -> Resolver {
        let archive = |name: &str, url: &str| Archive {
            name: name.into(),
            url: url.into(),
            suites: vec!["trixie".into()],
            components: vec!["main".into()],
            keyring: None,
        };
        Resolver {
            root: PathBuf::from("/nowhere"),
            architecture: Architecture::Amd64,
            archives: vec![
                archive("debian", "http://m.test/debian/"),
                archive("security", "http://m.test/debian-security/"),
            ],
            locals: BTreeMap::new(),
            local_names: Vec::new(),
        }
    }

    #[test]
    fn a_line_of_apt_becomes_a_locked_package() {
        let line = "'http://m.test/debian/pool/main/p/passwd/passwd_4.17-2%2bb1_amd64.deb' passwd_1%3a4.17-2+b1_amd64.deb 1228860 SHA256:00ff";
        let package = resolver().package(line).unwrap();
        assert_eq!(package.version, "1:4.17-2+b1");
        assert_eq!(package.archive, "debian");
        assert_eq!(
            package.path,
            "pool/main/p/passwd/passwd_4.17-2+b1_amd64.deb"
        );
        assert_eq!((package.size, package.sha256.as_str()), (1_228_860, "00ff"));
    }

    #[test]
    fn lists_are_named_as_apt_names_them() {
        assert_eq!(list_name("m.test/~my_team/apt"), "m.test_%7emy%5fteam_apt");
    }

    #[test]
    fn another_archive_is_refused() {
        let line = "'http://evil.test/x_1_amd64.deb' x_1_amd64.deb 1 SHA256:00";
        let error = resolver().package(line).unwrap_err().to_string();
        assert!(error.contains("does not name"), "{error}");
    }

    #[test]
    fn package_files_of_the_site_come_before_what_was_locked() {
        let line = "'http://m.test/debian/a_1_amd64.deb' a_1_amd64.deb 1 SHA256:00";
        let text = pins(&["own".to_owned()], &[resolver().package(line).unwrap()]);
        assert_eq!(
            text,
            "Package: own\nPin: release l=package files of the site\nPin-Priority: 1002\n\nPackage: a\nPin: version 1\nPin-Priority: 1001\n\n"
        );
    }

    #[test]
    fn a_package_file_of_the_site_wins_over_a_mirror_or_names_its_unmet_dependency() {
        let dir = tempfile::tempdir().unwrap();
        let script = r#"
            set -e
            package() {
              mkdir -p "$1/DEBIAN"
              printf 'Package: greeting\nVersion: %s\nArchitecture: amd64\nMaintainer: x <x@hive.example>\nDescription: x\n' "$1" > "$1/DEBIAN/control"
              dpkg-deb --root-owner-group -b "$1" "$2" > /dev/null
            }
            package 1.0 own.deb
            echo 'Depends: absent (>= 2)' >> 1.0/DEBIAN/control
            dpkg-deb --root-owner-group -b 1.0 needy.deb > /dev/null
            index=mirror/dists/trixie/main/binary-amd64
            mkdir -p "$index"
            package 2.0 mirror/greeting.deb
            ( cat 2.0/DEBIAN/control; echo "Filename: greeting.deb"
              echo "Size: $(stat -c %s mirror/greeting.deb)"
              echo "SHA256: $(sha256sum mirror/greeting.deb | cut -d' ' -f1)" ) > $index/Packages
            p=main/binary-amd64/Packages; cd mirror/dists/trixie
            printf 'Codename: trixie\nSHA256:\n %s %s %s\n' "$(sha256sum $p | cut -d' ' -f1)" "$(stat -c %s $p)" $p > Release
        "#;
        let made = Program::new("sh").args(["-c", script]).dir(dir.path());
        let here = |name: &&str| Path::new("/usr/bin").join(name).exists();
        if !["apt-get", "dpkg-deb"].iter().all(here) {
            hive_testkit::skip("apt or dpkg is missing");
            return;
        }
        made.output().unwrap();
        let cache = Cache::open(Some(&dir.path().join("cache"))).unwrap();
        let mirror = Archive {
            name: "debian".into(),
            url: format!("file:{}/mirror/", dir.path().display()),
            suites: vec!["trixie".into()],
            components: vec!["main".into()],
            keyring: None,
        };
        let resolve = |debs: &[String]| {
            let resolver = Resolver::update(
                Architecture::Amd64,
                &cache,
                std::slice::from_ref(&mirror),
                &[],
                dir.path(),
                debs,
            )
            .unwrap();
            let request = Request {
                names: vec!["greeting".into()],
                essential: false,
                only: Vec::new(),
            };
            resolver.resolve(&request, &[], &[])
        };
        let version = |debs: &[String]| {
            let [package] = resolve(debs).unwrap().try_into().unwrap();
            (package.archive, package.version)
        };
        assert_eq!(version(&[]), ("debian".into(), "2.0".into()));
        assert_eq!(version(&["own.deb".into()]), (LOCAL.into(), "1.0".into()));
        let error = format!("{:#}", resolve(&["needy.deb".into()]).unwrap_err());
        assert!(error.contains("Depends: absent (>= 2)"), "{error}");
    }

    #[test]
    fn what_is_kept() {
        let mut lock = Lock {
            version: 1,
            ..Lock::default()
        };
        let set = super::super::LockedSet {
            name: "s".into(),
            suite: "trixie".into(),
            request: vec![],
        };
        let mut p = resolver()
            .package("'http://m.test/debian/a_1_amd64.deb' a_1_amd64.deb 1 SHA256:00")
            .unwrap();
        lock.replace_set(
            set.clone(),
            vec![p.clone(), {
                p.name = "b".into();
                p.sha256 = "01".into();
                p
            }],
        );
        let names = |u: Option<&[String]>| {
            kept(&lock, "s", u)
                .iter()
                .map(|p| p.name.clone())
                .collect::<Vec<_>>()
        };
        assert_eq!(names(None), ["a", "b"]);
        assert!(names(Some(&[])).is_empty());
        assert_eq!(names(Some(&["a".to_owned()])), ["b"]);
    }
}
