//! Where archives are: Debian's own at the builder's mirror, and those that the site names.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use hive_inventory::architecture::Architecture;
use hive_inventory::image::ImageSettings;
use hive_inventory::mirror::Mirror;
use hive_system::{Failure, Program};

/// Debian's keyring as the distribution installs it.
const DEBIAN_KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";
/// The archive of Debian's security updates.
pub const SECURITY: &str = "debian-security";
/// Suites of Debian's own archive, to tell it from other archives in the builder's configuration.
const DEBIAN_SUITES: [&str; 9] = [
    "bookworm",
    "trixie",
    "forky",
    "duke",
    "sid",
    "stable",
    "testing",
    "unstable",
    "oldstable",
];

/// An archive that packages are resolved in and fetched from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Archive {
    /// Name that the lock uses.
    pub name: String,
    /// Base address with a trailing slash.
    pub url: String,
    /// Suites.
    pub suites: Vec<String>,
    /// Components.
    pub components: Vec<String>,
    /// File with the keys that may sign it; `None`: a local folder of packages that the site named itself.
    pub keyring: Option<PathBuf>,
}

impl Archive {
    /// The archive's lines for apt's `sources.list` (sources.list(5)). Each of the `options` is preceded by a space.
    pub fn sources(&self, architecture: Architecture, options: &str) -> String {
        let trust = match &self.keyring {
            Some(keyring) => format!("signed-by={}", escape(keyring)),
            None => "trusted=yes".to_owned(),
        };
        let line = |suite: &String| {
            format!(
                "deb [arch={architecture} {trust}{options}] {} {suite} {}\n",
                self.url,
                self.components.join(" ")
            )
        };
        self.suites.iter().map(line).collect()
    }
}

/// Percent-encodes a path so that it stays one word in `sources.list`.
pub(super) fn escape(path: &Path) -> String {
    let encode = |byte: &u8| match byte.is_ascii_graphic() && !b"%#[]\"".contains(byte) {
        true => char::from(*byte).to_string(),
        false => format!("%{byte:02x}"),
    };
    path.as_os_str()
        .as_encoded_bytes()
        .iter()
        .map(encode)
        .collect()
}

/// The names of the archives whose Release files may have expired.
pub fn snapshots(image: &ImageSettings) -> Vec<&'static str> {
    [
        ("debian", &image.mirror),
        (SECURITY, &image.security_mirror),
    ]
    .into_iter()
    .filter(|(_, mirror)| {
        mirror
            .as_deref()
            .is_some_and(|text| !Mirror::parse(text).check_valid_until)
    })
    .map(|(name, _)| name)
    .collect()
}

/// The archives of a stage's image: `debian`, `debian-security`, then the site's own.
///
/// # Errors
/// No mirror is known, or a key file is missing.
pub fn archives(site: &Path, image: &ImageSettings) -> Result<Vec<Archive>> {
    let mirrors = Mirrors::of(image)?;
    let debian = mirrors.debian.context(
        "no Debian mirror is known: this machine's apt configuration names none. Give its address as `mirror:` in inventory/hive.yml, and that of the security updates as `security_mirror:` below `image:` there (Debian's list of mirrors is on its web site, or ask whoever runs your network)",
    )?;
    let keyring = image
        .keyring
        .as_ref()
        .map_or_else(|| PathBuf::from(DEBIAN_KEYRING), |k| site.join(k));
    if !keyring.is_file() {
        bail!(
            "there are no keys to check Debian's archive with: {} is missing; install it with `apt-get install debian-archive-keyring`, or name the file as `keyring:` in the stage's `image:`",
            keyring.display()
        );
    }
    let mut components = vec!["main".to_owned()];
    if !image.firmware.is_empty() {
        components.push("non-free-firmware".to_owned());
    }
    let suite = &image.suite;
    let mut suites = vec![suite.clone()];
    if image
        .mirror
        .as_deref()
        .is_none_or(|text| Mirror::parse(text).updates)
    {
        suites.push(format!("{suite}-updates"));
    }
    let mut archives = vec![Archive {
        name: "debian".into(),
        url: debian,
        suites,
        components: components.clone(),
        keyring: Some(keyring.clone()),
    }];
    if let Some(url) = mirrors.security {
        archives.push(Archive {
            name: SECURITY.into(),
            url,
            suites: vec![format!("{suite}-security")],
            components,
            keyring: Some(keyring),
        });
    }
    for extra in &image.archives {
        let key = site.join(&extra.key);
        if !key.is_file() {
            bail!(
                "the key of archive `{}` is missing: {} (path `key:` is relative to the site directory)",
                extra.name,
                key.display()
            );
        }
        archives.push(Archive {
            name: extra.name.clone(),
            url: with_slash(&extra.url),
            suites: vec![extra.suite.clone()],
            components: extra.components.clone(),
            keyring: Some(key),
        });
    }
    Ok(archives)
}

/// Base addresses of Debian's archives, as far as they are known.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Mirrors {
    debian: Option<String>,
    security: Option<String>,
}

impl Mirrors {
    /// What the site names, and of the rest what apt on this machine uses.
    fn of(image: &ImageSettings) -> Result<Self> {
        let url = |text| with_slash(Mirror::parse(text).url);
        let debian = image.mirror.as_deref().map(url);
        let security = image.security_mirror.as_deref().map(url);
        // Whoever names a folder wants to need no network.
        let local = debian.as_ref().is_some_and(|url| url.starts_with("file:"));
        if debian.is_some() && (security.is_some() || local) {
            return Ok(Self { debian, security });
        }
        let apt = Self::of_apt()?;
        Ok(Self {
            debian: debian.or(apt.debian),
            security: security.or(apt.security),
        })
    }

    fn of_apt() -> Result<Self> {
        // `indextargets` would name only what was fetched before: nothing in a new container.
        let listing = Program::new("apt-get")
            .args(["update", "--print-uris"])
            .text();
        let found = match listing {
            Ok(text) => from_uris(&text),
            Err(Failure::Missing { .. }) => Self::default(),
            Err(error) => {
                return Err(error).context("asking apt for this machine's package mirror");
            }
        };
        Ok(Self {
            debian: found.debian.map(|url| fetchable(&url)).transpose()?,
            security: found.security.map(|url| fetchable(&url)).transpose()?,
        })
    }
}

/// Picks Debian's own archives out of the addresses that apt would fetch indexes from: `'BASE/dists/SUITE/InRelease' …`.
fn from_uris(listing: &str) -> Mirrors {
    let suites: Vec<(&str, &str)> = listing.lines().filter_map(suite_of).collect();
    let is_debian = |suite: &str| {
        let base = suite.split(['-', '/']).next().unwrap_or(suite);
        DEBIAN_SUITES.contains(&base)
    };
    let is_security = |suite: &str| suite.ends_with("-security") || suite.ends_with("/updates");
    // Others call their suites like Debian's releases, too; updates of a release only Debian has.
    let has_updates = |base: &str, suite: &str| {
        let updates = format!("{suite}-updates");
        suites.contains(&(base, updates.as_str()))
    };
    let mut releases = suites
        .iter()
        .filter(|(_, suite)| DEBIAN_SUITES.contains(suite));
    // By these names most others call what they have.
    let is_anybodys = |suite: &str| ["stable", "testing", "unstable"].contains(&suite);
    let first = releases.clone().find(|(_, suite)| !is_anybodys(suite));
    let debian = releases
        .find(|(base, suite)| has_updates(base, suite))
        .or(first);
    let mut all = suites.iter();
    let security = all.find(|(_, suite)| is_debian(suite) && is_security(suite));
    Mirrors {
        debian: debian.map(|(base, _)| with_slash(base)),
        security: security.map(|(base, _)| with_slash(base)),
    }
}

/// Address and suite of an archive, by the line of its signed index.
fn suite_of(line: &str) -> Option<(&str, &str)> {
    let (url, _) = line.strip_prefix('\'')?.split_once('\'')?;
    url.strip_suffix("/InRelease")?.rsplit_once("/dists/")
}

/// The address itself, or the first of the list that it names, as on Debian's cloud images (apt-transport-mirror(1)).
fn fetchable(url: &str) -> Result<String> {
    let Some(path) = url.strip_prefix("mirror+file:") else {
        return Ok(url.to_owned());
    };
    let path = path.trim_end_matches('/');
    let list = std::fs::read_to_string(path)
        .with_context(|| format!("reading {path}, which apt takes its mirrors from"))?;
    let mut lines = list.lines().filter(|line| !line.starts_with('#'));
    let address = lines.find_map(|line| line.split_whitespace().next());
    let address = address
        .with_context(|| format!("{path}, which apt takes its mirrors from, names no mirror"))?;
    Ok(with_slash(address))
}

/// One spelling for one address: apt itself writes `file:/x` for `file:///x`.
fn with_slash(url: &str) -> String {
    let url = url.trim_end_matches('/');
    match url.strip_prefix("file:///") {
        Some(path) => format!("file:/{path}/"),
        None => format!("{url}/"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_builders_own_mirror_is_found_among_others() {
        let offered = |urls: &[&str]| {
            let line = |url: &&str| format!("'http://{url}/InRelease' name 0 \n");
            from_uris(&urls.iter().map(line).collect::<String>())
        };
        let mirrors = offered(&[
            "tools.test/apt/dists/bookworm",
            "flat.test/apt/.",
            "mirror.test/debian/dists/bookworm",
            "mirror.test/debian/dists/bookworm-updates",
            "mirror.test/debian-security/dists/bookworm-security",
        ]);
        assert_eq!(
            mirrors.debian.as_deref(),
            Some("http://mirror.test/debian/")
        );
        assert_eq!(
            mirrors.security.as_deref(),
            Some("http://mirror.test/debian-security/")
        );
        assert_eq!(with_slash("file:///srv/mirror"), "file:/srv/mirror/");
        assert_eq!(offered(&["node.test/dists/nodistro"]), Mirrors::default());
        let sid = offered(&["mirror.test/debian/dists/sid"]);
        assert_eq!(sid.debian.as_deref(), Some("http://mirror.test/debian/"));
        let browser = offered(&["browser.test/deb/dists/stable"]);
        assert_eq!(browser, Mirrors::default());
    }

    #[test]
    fn a_list_of_mirrors_gives_its_first() {
        let dir = tempfile::tempdir().unwrap();
        let list = dir.path().join("debian.list");
        let url = with_slash(&format!("mirror+file:{}", list.display()));
        let error = fetchable(&url).unwrap_err().to_string();
        assert!(error.contains("debian.list"), "{error}");
        let text = "# near\n\nhttps://mirror.test/debian\tpriority:1\nhttps://far.test/debian\n";
        std::fs::write(&list, text).unwrap();
        assert_eq!(fetchable(&url).unwrap(), "https://mirror.test/debian/");
        std::fs::write(&list, "# none\n").unwrap();
        let error = fetchable(&url).unwrap_err().to_string();
        assert!(error.contains("names no mirror"), "{error}");
        assert_eq!(fetchable("file:/x/").unwrap(), "file:/x/");
    }

    #[test]
    fn a_missing_key_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let image = ImageSettings {
            mirror: Some("http://mirror.test/debian".into()),
            keyring: Some("keys/debian.gpg".into()),
            ..ImageSettings::default()
        };
        let error = archives(dir.path(), &image).unwrap_err().to_string();
        assert!(error.contains("keys/debian.gpg is missing"), "{error}");
    }
}
