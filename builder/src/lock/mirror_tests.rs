//! Runs the real apt against a small signed mirror in a directory.

use std::fs;
use std::path::Path;

use hive_inventory::image::ImageSettings;
use hive_inventory::mirror::Mirror;
use hive_system::Program;

use super::resolve::{Request, Resolver, kept};
use super::{Lock, LockedSet, apt, archive};
use crate::bake::{BakeRequest, relock};
use crate::cache::Cache;
use crate::oci;
use crate::progress::Silent;

/// An expired snapshot without `-updates`. `server` needs the `client` of its own version.
const SNAPSHOT: &str = r#"
set -e
export GNUPGHOME="$PWD/gpg"
mkdir -m 700 gpg
trap 'gpgconf --kill gpg-agent' EXIT
gpg -q --batch --passphrase '' --quick-gen-key test ed25519 sign never
gpg --export > 'archive [key].gpg'
mkdir -p dists/trixie/main/binary-amd64
cd dists/trixie
index=main/binary-amd64/Packages
package() {
    printf 'Package: %s\nVersion: %s\nArchitecture: amd64\nFilename: pool/main/%s/%s_%s_amd64.deb\nSize: 1\nSHA256: %.64s\n%b\n' \
        $1 $v $2 $1 $v "$(echo $1$v | sha256sum)" "$3"
}
for v in 1 2; do
    package server s/shell "Depends: client (= $v)\n"
    package client s/shell
    package other o/other
done > $index
printf 'Codename: trixie\nDate: %s\nValid-Until: %s\nSHA256:\n %.64s %s %s\n' \
    "$(date -Rud 2020-01-01)" "$(date -Rud 2020-01-08)" "$(sha256sum $index)" "$(stat -c %s $index)" $index |
    gpg --clearsign > InRelease
"#;

fn resolver(site: &Path, check_valid_until: bool, updates: bool) -> anyhow::Result<Resolver> {
    let url = &format!("file://{}", site.display());
    let image = ImageSettings {
        mirror: Some(
            Mirror {
                url,
                check_valid_until,
                updates,
            }
            .to_string(),
        ),
        keyring: Some("archive [key].gpg".into()),
        ..ImageSettings::default()
    };
    let cache = Cache::open(Some(&site.join("cache")))?;
    Resolver::update(
        image.architecture,
        &cache,
        &archive::archives(site, &image)?,
        &archive::snapshots(&image),
        site,
        &[],
    )
}

#[test]
fn a_snapshot_resolves_and_an_update_moves_the_whole_source_package() {
    if let Some(reason) = hive_testkit::missing(&["apt-get", "gpg"]) {
        return hive_testkit::skip(reason);
    }
    let site = tempfile::tempdir().unwrap();
    // This machine's apt configuration may disable expiry checks, so the test reruns itself without it.
    if !std::env::var("APT_CONFIG").is_ok_and(|path| path.ends_with("isolated.conf")) {
        let config = site.path().join("isolated.conf");
        fs::write(
            &config,
            "Dir::Etc { parts \"/dev/null\"; main \"/dev/null\"; };\n",
        )
        .unwrap();
        let output = std::process::Command::new("/proc/self/exe")
            .arg("mirror_tests::a_snapshot_resolves")
            .env("APT_CONFIG", config)
            .output()
            .unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(stdout.contains(" 1 passed;"), "{stdout}");
        return;
    }
    Program::new("sh")
        .args(["-c", SNAPSHOT])
        .dir(site.path())
        .output()
        .unwrap();
    for (expiry, updates, hint) in [
        (true, false, "check_valid_until: false"),
        (false, true, "updates: false"),
    ] {
        let error = resolver(site.path(), expiry, updates).unwrap_err();
        assert!(error.to_string().contains(hint), "{error:?}");
    }
    let resolver = resolver(site.path(), false, false).unwrap();
    let request = |names: &str| Request {
        names: names.split(' ').map(str::to_owned).collect(),
        essential: false,
        only: Vec::new(),
    };
    let mut lock = Lock::default();
    let set = LockedSet {
        name: "s".into(),
        suite: "trixie".into(),
        request: Vec::new(),
    };
    lock.replace_set(
        set,
        resolver
            .resolve(&request("server=1 client=1 other=1"), &[], &[])
            .unwrap(),
    );
    let keep: Vec<_> = kept(&lock, "s", Some(&["server".into()]))
        .into_iter()
        .cloned()
        .collect();
    let packages = resolver
        .resolve(&request("server other"), &keep, &[])
        .unwrap();
    let mut versions: Vec<_> = packages
        .iter()
        .map(|p| format!("{}={}", p.name, p.version))
        .collect();
    versions.sort();
    assert_eq!(versions, ["client=2", "other=1", "server=2"]);
}

/// Adds a suite to a mirror. Its arguments are the suite, the version of its packages, and further fields of its Release.
const PROXY_MIRROR: &str = r#"
set -e
export GNUPGHOME="$PWD/gpg"
trap 'gpgconf --kill gpg-agent' EXIT
if mkdir -m 700 gpg; then
    gpg -q --batch --passphrase '' --quick-gen-key test ed25519 sign never
    gpg --export >key.gpg
fi
mkdir -p dists/$0/main/binary-amd64
cd dists/$0
index=main/binary-amd64/Packages
for name in caddy mawk; do
    printf 'Package: %s\nVersion: %s\nEssential: yes\nArchitecture: amd64\nFilename: pool/%s_%s_amd64.deb\nSize: 1\nSHA256: %.64s\n\n' \
        $name $1 $name $1 "$(echo $name$1 | sha256sum)"
done >$index
printf 'Codename: %s\n%bDate: %s\nSHA256:\n %.64s %s %s\n' $0 "$2" "$(date -Ru)" "$(sha256sum $index)" "$(stat -c %s $index)" $index |
    gpg --clearsign >InRelease
"#;

#[test]
fn only_the_proxy_gets_a_backport_and_only_when_its_caddy_is_updated() {
    if let Some(reason) = hive_testkit::missing(&["apt-get", "gpg"]) {
        return hive_testkit::skip(reason);
    }
    let site = tempfile::tempdir().unwrap();
    let publish = |arguments: [&str; 3]| {
        let script = Program::new("sh")
            .args(["-c", PROXY_MIRROR])
            .args(arguments);
        script.dir(site.path()).output().unwrap();
    };
    let mirror = Mirror {
        url: &format!("file://{}", site.path().display()),
        check_valid_until: true,
        updates: false,
    };
    let request = BakeRequest {
        site: site.path().into(),
        name: "test".into(),
        stage: "private".into(),
        image: ImageSettings {
            mirror: Some(mirror.to_string()),
            keyring: Some("key.gpg".into()),
            ..ImageSettings::default()
        },
        drbd: Default::default(),
        settings: Default::default(),
        keys: None,
        out: site.path().into(),
        formats: Vec::new(),
        locked: false,
        offline: false,
    };
    let cache = Cache::open(Some(&site.path().join("cache"))).unwrap();
    let specs = ["hive-proxy", "web"].map(|name| oci::ImageSpec::new(name, vec!["caddy".into()]));
    let versions = |update: Option<&[String]>| {
        let lock =
            relock::container_images(&request, &specs, &cache, update, &[], &Silent).unwrap();
        let sets = specs
            .iter()
            .map(|spec| lock.set(&oci::set_name("private", &spec.name)));
        Vec::from_iter(sets.flatten().map(|package| package.version.clone())).join(" ")
    };
    publish(["trixie", "2.6.2", ""]);
    assert_eq!(versions(None), "2.6.2 2.6.2 2.6.2 2.6.2");
    publish([
        "trixie-backports",
        "2.11~bpo13",
        "NotAutomatic: yes\\nButAutomaticUpgrades: yes\\n",
    ]);
    assert_eq!(versions(None), "2.6.2 2.6.2 2.6.2 2.6.2");
    assert_eq!(versions(Some(&["mawk".into()])), "2.6.2 2.6.2 2.6.2 2.6.2");
    assert_eq!(
        versions(Some(&["caddy".into()])),
        "2.11~bpo13 2.6.2 2.6.2 2.6.2"
    );
    assert_eq!(versions(Some(&[])), "2.11~bpo13 2.6.2 2.6.2 2.6.2");
}

#[test]
fn hooks_of_the_build_machine_do_not_run() {
    if let Some(reason) = hive_testkit::missing(&["apt-get"]) {
        return hive_testkit::skip(reason);
    }
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    fs::create_dir_all(root.join("lists/partial")).unwrap();
    let marker = root.join("ran");
    let hooks = ["Pre-Invoke", "Post-Invoke", "Post-Invoke-Success"].map(|hook| {
        format!(
            "APT::Update::{hook} {{ \"touch {}\"; }};\n",
            marker.display()
        )
    });
    let machine = format!(
        "Dir::Etc::parts \"/dev/null\";\nDir::Etc::main \"/dev/null\";\n{}",
        hooks.concat()
    );
    for (name, text) in [
        ("status", ""),
        ("sources.list", ""),
        ("machine.conf", &machine),
    ] {
        fs::write(root.join(name), text).unwrap();
    }
    for (config, runs) in [(apt::CLEARED, false), ("", true)] {
        fs::write(root.join(apt::CONFIG), config).unwrap();
        apt::get(root, Default::default(), "update")
            .env("APT_CONFIG", root.join("machine.conf"))
            .output()
            .unwrap();
        assert_eq!(marker.exists(), runs);
    }
}
