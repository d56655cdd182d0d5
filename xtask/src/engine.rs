//! The host image's Docker and restic, for tests with real engines. They are unpacked beside the machine's own, which stay unchanged.

use std::path::Path;

use crate::debian;
use crate::step::{Result, program, run};

/// Hosts in namespaces hide `/home`, `/root` and `/var`, where the target directory may be.
const DIRECTORY: &str = "/opt/hive-test-engine";
/// A configuration directory in which the Docker CLI finds buildx.
pub const CONFIG_WITH_BUILDX: &str = "/opt/hive-test-engine/usr/libexec/docker";

/// runc is the machine's, since the image's needs a newer C library than Debian 12 has.
const UNPACK: &str = r#"work=$(mktemp -d "$0.XXXXXX"); trap 'rm -r "$work"' EXIT; cd "$work"
    mkdir -p lists/partial; echo "$APT_SOURCE" >sources.list
    apt() {
        apt-get -q -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::Cache="$work" \
            -o Dir::State::Lists="$work/lists" -o Dir::State::status=/dev/null -o APT::Sandbox::User=root "$@"
    }
    apt update --error-on=any
    apt download docker.io containerd "$@"
    for package in *.deb; do dpkg-deb --extract "$package" root; done
    root/usr/sbin/dockerd --version
    rm -rf "$0"; mv -T root "$0""#;

/// Downloads it, unless that was done before. This needs root, as the tests do.
pub fn install() -> Result {
    if Path::new(DIRECTORY).join("usr/bin/restic").exists() {
        return Ok(());
    }
    unpack(
        DIRECTORY,
        debian::IMAGE_SUITE,
        &["docker-cli", "docker-buildx", "restic"],
    )
}

/// Downloads the other engines of the support matrix, into `/opt/hive-test-engine-SUITE`.
pub fn install_others() -> Result {
    for suite in ["bookworm", "testing"] {
        let directory = format!("{DIRECTORY}-{suite}");
        if !Path::new(&directory).exists() {
            unpack(&directory, suite, &[])?;
        }
    }
    Ok(())
}

fn unpack(directory: &str, suite: &str, more_packages: &[&str]) -> Result {
    let mut shell = program("sh", &["-ec", UNPACK, directory]);
    run(shell
        .args(more_packages)
        .env("APT_SOURCE", debian::source("Debian", suite)?))
}

/// The directories to put first in `PATH`.
pub fn path() -> String {
    format!("{DIRECTORY}/usr/sbin:{DIRECTORY}/usr/bin")
}
