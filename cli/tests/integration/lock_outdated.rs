//! `hive lock --outdated` with the real apt and signed archives in a directory.

#![allow(clippy::unwrap_used, reason = "tests")]

use crate::site;

use std::fs;
use std::process::Command;

use hive_builder::recipe;
use hive_inventory::image::KernelFlavour;
use site::Site;

/// Arguments: the suite, which is also the archive's directory unless `ARCHIVE` is set, then NAME=VERSION to add to it.
/// `DAYS` dates the index back.
pub const PUBLISH: &str = r#"
set -e
export GNUPGHOME="$PWD/gpg"
trap 'gpgconf --kill gpg-agent' EXIT
if [ ! -d gpg ]; then
    mkdir -m 700 gpg
    gpg -q --batch --passphrase '' --quick-gen-key test ed25519 sign never
    gpg --export > archive.gpg
fi
mkdir -p ${ARCHIVE:=$0}/dists/$0/main/binary-amd64
cd $ARCHIVE/dists/$0
index=main/binary-amd64/Packages
for package; do
    printf 'Package: %s\nVersion: %s\nArchitecture: amd64\nFilename: %s.deb\nSize: 1\nSHA256: %.64s\n\n' \
        ${package%=*} ${package#*=} $package "$(echo $package | sha256sum)"
done >> $index
size=$(stat -c %s $index)
printf 'Codename: %s\nDate: %s\nSHA256:\n %.64s %s %s\n' $0 "$(date -Rud "${DAYS:-0} days ago")" "$(sha256sum $index)" $size $index |
    gpg --clearsign > InRelease
"#;

fn publish(site: &Site, suite: &str, packages: &str) {
    let output = Command::new("sh")
        .args(["-c", PUBLISH, suite])
        .args(packages.split(' '))
        .current_dir(site.path(""))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn lists_updates_marks_security_fixes_and_leaves_the_lock_alone() {
    if let Some(reason) = hive_testkit::missing(&["apt-get", "gpg"]) {
        return hive_testkit::skip(reason);
    }
    let site = Site::sample();
    fs::remove_file(site.path("inventory/services.yml")).unwrap();
    let root = site.path("");
    let security = format!(
        "  security_mirror: file://{}trixie-security\n",
        root.display()
    );
    site.edit("\nstages:\n", &format!(
        "\nimage:\n  mirror: {{url: 'file://{}trixie', updates: false}}\n{security}  keyring: archive.gpg\n  packages: [fixed, merged, plain]\nstages:\n",
        root.display()
    ));
    let recipe = [
        recipe::packages(&Default::default()),
        recipe::kernel_packages(KernelFlavour::Cloud, Default::default()),
        recipe::boot_packages(),
        recipe::tool_packages(),
    ];
    publish(
        &site,
        "trixie",
        &(recipe.concat().join("=1 ") + "=1 fixed=1 merged=1"),
    );
    publish(&site, "trixie-security", "plain=1");
    let expect = |args: &[&str], start: &str| {
        let text = site.hive(&[&["lock"], args].concat());
        assert!(text.starts_with(start), "{text}");
        text
    };
    assert!(expect(&["--outdated"], "exit 1\n").contains("no hive.lock"));
    expect(&[], "exit 0\n");
    let lock = fs::read(site.path("hive.lock")).unwrap();
    assert_eq!(expect(&["--outdated"], ""), "exit 0\n--- out\n--- err\n");

    // A point release supersedes the security update of `merged`.
    publish(&site, "trixie", "merged=3 plain=2");
    publish(&site, "trixie-security", "fixed=2 merged=2");
    let fixes = "exit 100\n--- out\nfixed: 1 → 2 [security] (private.host)\nmerged: 1 → 3 [security] (private.host)\n";
    expect(
        &["--outdated"],
        &format!("{fixes}plain: 1 → 2 (private.host)\n--- err"),
    );
    expect(&["--outdated", "--security"], &format!("{fixes}--- err"));
    assert_eq!(fs::read(site.path("hive.lock")).unwrap(), lock);

    site.edit(&security, "");
    assert!(expect(&["--outdated", "--security"], "exit 1\n").contains("no security archive"));
}
