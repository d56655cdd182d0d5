//! Manifests, indexes, and the image that they describe.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use hive_inventory::architecture::Architecture;
use serde::{Deserialize, Serialize};

use super::layer::Format;
use super::{Blob, Digest, RunConfig, layer};
use crate::recipe::TreeFile;

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
/// Old Docker versions wrote the last.
const CONFIG_TYPES: [&str; 3] = [
    CONFIG,
    "application/vnd.docker.container.image.v1+json",
    "application/octet-stream",
];
/// The media types that [`Manifest`] parses.
pub const MANIFEST_TYPES: [&str; 4] = [
    MANIFEST,
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
];
const MAX_INDEX_DEPTH: usize = 4;

/// A reference to a blob.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Descriptor {
    /// Media type of the blob.
    pub media_type: String,
    /// Digest of the blob.
    pub digest: Digest,
    /// Size in bytes.
    pub size: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    platform: Option<Platform>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) annotations: BTreeMap<String, String>,
}

impl Descriptor {
    fn of(media_type: &str, blob: &Blob) -> Self {
        Self {
            media_type: media_type.into(),
            digest: blob.digest.clone(),
            size: blob.size,
            platform: None,
            annotations: BTreeMap::new(),
        }
    }

    /// How well an index entry suits the hosts; lower is better. As in containerd, the baseline comes before
    /// an entry without a platform. Variants that need a newer CPU are the last resort.
    pub(super) fn rank(&self, architecture: Architecture) -> Option<u8> {
        let Some(platform) = &self.platform else {
            return Some(1);
        };
        platform
            .is(architecture)
            .then_some(match platform.variant.as_deref() {
                None | Some("" | "v1" | "v8") => 0,
                Some("v2") => 2,
                Some("v3") => 3,
                Some(_) => 4,
            })
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Platform {
    os: String,
    architecture: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    variant: Option<String>,
}

impl Platform {
    fn is(&self, architecture: Architecture) -> bool {
        self.os.eq_ignore_ascii_case("linux")
            && Architecture::parse(&self.architecture) == Some(architecture)
    }
}

/// Why hosts cannot run an image that is not damaged.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unusable {
    #[error(
        "the image is for {0}, but hosts run linux/{1}; build or pull it with `--platform linux/{1}`"
    )]
    Platform(String, Architecture),
    #[error("the manifest lists no image for linux/{0}")]
    NoPlatform(Architecture),
    #[error("it is an artifact, such as an SBOM or a signature, not a container image")]
    Artifact,
    #[error(
        "the image has a foreign (non-distributable) layer, which the site registry cannot store"
    )]
    ForeignLayer,
    #[error(
        "the archive lacks blob {0} of the image; pull it with `--platform linux/{1}` and save it again"
    )]
    Incomplete(Digest, Architecture),
}

/// An image manifest or an index of manifests.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Manifest {
    schema_version: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    media_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    config: Option<Descriptor>,
    /// Layers of an image; empty in an index.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub layers: Vec<Descriptor>,
    /// Entries of an index; empty in an image manifest.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub manifests: Vec<Descriptor>,
}

impl Manifest {
    /// Parses a manifest or index.
    pub fn parse(blob: &Blob) -> Result<Self> {
        serde_json::from_slice(&blob.bytes()?).with_context(|| format!("parsing manifest {blob}"))
    }

    pub(super) fn index(manifests: Vec<Descriptor>) -> Self {
        Self {
            schema_version: 2,
            manifests,
            ..Self::default()
        }
    }
}

/// A container image for one platform.
#[derive(Debug, Clone)]
pub struct Image {
    /// The manifest.
    pub manifest: Blob,
    /// The configuration.
    pub config: Blob,
    /// The layers, lowest first.
    pub layers: Vec<Blob>,
    media_type: String,
}

impl Image {
    /// Creates an amd64 image that contains only `files`.
    pub fn from_files(files: &[TreeFile], config: &RunConfig) -> Result<Self> {
        let (layer, diff_id) = layer::from_files(files)?;
        Self::assemble(
            config.render(&[diff_id], Architecture::Amd64, None),
            vec![(Format::Gzip, layer)],
        )
    }

    /// Creates the manifest for a configuration and layers.
    pub(crate) fn assemble(config: Blob, layers: Vec<(Format, Blob)>) -> Result<Self> {
        let manifest = Manifest {
            schema_version: 2,
            media_type: Some(MANIFEST.into()),
            config: Some(Descriptor::of(CONFIG, &config)),
            layers: layers
                .iter()
                .map(|(format, layer)| Descriptor::of(format.media_type(), layer))
                .collect(),
            manifests: Vec::new(),
        };
        let manifest = Blob::from_bytes(&serde_json::to_vec(&manifest)?);
        Ok(Self {
            manifest,
            config,
            layers: layers.into_iter().map(|(_, layer)| layer).collect(),
            media_type: MANIFEST.into(),
        })
    }

    /// Follows a manifest or index to the image for `architecture`, getting blobs through `fetch`.
    pub fn resolve(
        architecture: Architecture,
        mut manifest: Blob,
        fetch: &dyn Fn(&Descriptor) -> Result<Blob>,
    ) -> Result<Self> {
        for _ in 0..MAX_INDEX_DEPTH {
            let parsed = Manifest::parse(&manifest)?;
            if let Some(config) = &parsed.config {
                ensure!(
                    CONFIG_TYPES.contains(&config.media_type.as_str()),
                    Unusable::Artifact
                );
                let config = fetch(config)?;
                check_platform(&config, architecture)?;
                let is_foreign = |layer: &Descriptor| {
                    [".foreign.", ".nondistributable."]
                        .iter()
                        .any(|part| layer.media_type.contains(part))
                };
                ensure!(
                    !parsed.layers.iter().any(is_foreign),
                    Unusable::ForeignLayer
                );
                return Ok(Self {
                    manifest,
                    config,
                    layers: parsed.layers.iter().map(fetch).collect::<Result<_>>()?,
                    media_type: parsed.media_type.unwrap_or_else(|| MANIFEST.into()),
                });
            }
            let suitable = parsed
                .manifests
                .iter()
                .filter(|entry| entry.rank(architecture).is_some());
            manifest = fetch(
                suitable
                    .min_by_key(|entry| entry.rank(architecture))
                    .ok_or(Unusable::NoPlatform(architecture))?,
            )?;
        }
        bail!("image indexes are nested more than {MAX_INDEX_DEPTH} levels deep")
    }

    /// Opens an image whose blobs are in `dir/blobs/sha256`.
    pub fn from_layout(
        architecture: Architecture,
        dir: &Path,
        manifest: &Descriptor,
    ) -> Result<Self> {
        let fetch = |entry: &Descriptor| {
            let blob = Blob::at(
                dir.join(entry.digest.path()),
                entry.digest.clone(),
                entry.size,
            );
            blob.open().map(|_| blob)
        };
        Self::resolve(architecture, fetch(manifest)?, &fetch)
    }

    /// The image ID, which is the digest of the configuration.
    pub fn id(&self) -> &str {
        self.config.digest.as_str()
    }

    /// The digest of the manifest, by which a registry identifies the image.
    pub fn digest(&self) -> &str {
        self.manifest.digest.as_str()
    }

    /// A reference to the manifest.
    pub fn descriptor(&self) -> Descriptor {
        Descriptor::of(&self.media_type, &self.manifest)
    }

    /// Layers, configuration and manifest.
    pub fn blobs(&self) -> impl Iterator<Item = &Blob> {
        self.layers.iter().chain([&self.config, &self.manifest])
    }
}

pub(super) fn check_platform(config: &Blob, architecture: Architecture) -> Result<()> {
    let platform: Platform =
        serde_json::from_slice(&config.bytes()?).context("parsing the image configuration")?;
    // BuildKit's attestations.
    ensure!(platform.os != "unknown", Unusable::Artifact);
    ensure!(
        platform.is(architecture),
        Unusable::Platform(
            format!("{}/{}", platform.os, platform.architecture),
            architecture
        )
    );
    Ok(())
}
