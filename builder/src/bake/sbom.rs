//! The software bill of materials of an image, in CycloneDX 1.6. It has no timestamp, so that it
//! is as reproducible as the image.

use std::fs;

use anyhow::{Context, Result};
use hive_inventory::architecture::Architecture;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde::Serialize;

use super::packages::shipped;
use super::record::Record;
use super::{BakeRequest, Format};
use crate::format::guid;
use crate::lock::archive::SECURITY;
use crate::lock::resolve::source_name;
use crate::lock::{Lock, LockedPackage};

/// The file's name in the images directory.
pub const FILE: &str = "sbom.cdx.json";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Bom<'a> {
    bom_format: &'a str,
    spec_version: &'a str,
    serial_number: String,
    version: u32,
    metadata: Metadata<'a>,
    components: Vec<Component<'a>>,
}

#[derive(Serialize)]
struct Metadata<'a> {
    component: Component<'a>,
}

#[derive(Serialize)]
struct Component<'a> {
    #[serde(rename = "type")]
    kind: Kind,
    #[serde(rename = "bom-ref")]
    reference: String,
    name: &'a str,
    version: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    purl: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    hashes: Vec<Hash<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Application,
    Firmware,
    Library,
    OperatingSystem,
}

#[derive(Serialize)]
struct Hash<'a> {
    alg: &'a str,
    content: &'a str,
}

impl<'a> Component<'a> {
    fn new(kind: Kind, name: &'a str, version: &'a str, sha256: Option<&'a str>) -> Self {
        let hash = sha256.map(|content| Hash {
            alg: "SHA-256",
            content,
        });
        Self {
            kind,
            reference: format!("{name}@{version}"),
            name,
            version,
            purl: None,
            hashes: hash.into_iter().collect(),
        }
    }
}

/// Writes the SBOM of a finished image, unless it is up to date.
pub(super) fn write(request: &BakeRequest, lock: &Lock, record: &Record) -> Result<()> {
    // Vulnerability scanners select their database by the release number.
    let release = match request.image.suite.as_str() {
        "bookworm" => "12",
        "trixie" => "13",
        other => other,
    };
    let mut components = vec![
        Component::new(Kind::OperatingSystem, "debian", release, None),
        Component::new(Kind::Application, "hive", env!("CARGO_PKG_VERSION"), None),
    ];
    components.extend(
        shipped(lock, &request.stage)
            .into_iter()
            .map(|package| Component {
                purl: Some(purl(package, release, request.image.architecture)),
                ..Component::new(
                    Kind::Library,
                    &package.name,
                    &package.version,
                    Some(&package.sha256),
                )
            }),
    );
    let (name, version) = (
        format!("{}/{}", request.name, request.stage),
        &record.image.image_version,
    );
    let raw = record.files.iter().find(|file| file.format == Format::Raw);
    let text = serde_json::to_vec_pretty(&Bom {
        bom_format: "CycloneDX",
        spec_version: "1.6",
        serial_number: guid::derived("sbom", version.as_bytes()).urn().to_string(),
        version: 1,
        metadata: Metadata {
            component: Component::new(
                Kind::Firmware,
                &name,
                version,
                raw.map(|raw| raw.sha256.as_str()),
            ),
        },
        components,
    })?;
    let path = request.out.join(FILE);
    if fs::read(&path).is_ok_and(|old| old == text) {
        return Ok(());
    }
    let scratch = crate::cache::Scratch::after_sweep(&request.out, ".baking-")?;
    let new = scratch.path().join(FILE);
    fs::write(&new, text)
        .and_then(|()| fs::rename(&new, &path))
        .with_context(|| format!("writing {}", path.display()))
}

/// The package URL. `upstream` names the source package, by which Debian tracks vulnerabilities.
fn purl(package: &LockedPackage, release: &str, architecture: Architecture) -> String {
    let vendor = if package.archive == SECURITY {
        "debian"
    } else {
        &package.archive
    };
    let architecture = if package.path.ends_with("_all.deb") {
        "all"
    } else {
        architecture.name()
    };
    let upstream = source_name(package).filter(|source| *source != package.name);
    let upstream = upstream
        .map(|source| format!("&upstream={}", encode(source)))
        .unwrap_or_default();
    let [vendor, name, version] = [vendor, &package.name, &package.version].map(encode);
    format!(
        "pkg:deb/{vendor}/{name}@{version}?arch={architecture}&distro=debian-{release}{upstream}"
    )
}

fn encode(text: &str) -> PercentEncode<'_> {
    const WORD: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');
    const SET: &AsciiSet = &WORD.remove(b'~').remove(b':');
    utf8_percent_encode(text, SET)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_shipped_packages_and_no_build_tools() {
        let lock: Lock = toml::from_str(include_str!("../../fixtures/ee73908/hive.lock")).unwrap();
        let all = shipped(&lock, "private");
        let find = |name: &str| all.iter().find(|package| package.name == name).copied();
        assert!(find("systemd-boot-efi").is_some() && find("linux-image-cloud-amd64").is_some());
        assert!(find("qemu-utils").is_none() && shipped(&lock, "production").is_empty());
        let package = LockedPackage {
            version: "1:2+b1".into(),
            archive: SECURITY.into(),
            ..find("libstdc++6").unwrap().clone()
        };
        assert_eq!(
            purl(&package, "13", Architecture::Amd64),
            "pkg:deb/debian/libstdc%2B%2B6@1:2%2Bb1?arch=amd64&distro=debian-13&upstream=gcc-14"
        );
    }
}
