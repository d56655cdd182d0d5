//! The signed list of an image's content-defined chunks.

use std::io::Read;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use fastcdc::v2020::StreamCDC;
use hive_inventory::image::BakedImage;
use hive_inventory::seed::{SigningKey, VerifyingKey};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// The length and SHA-256 of a chunk.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Chunk(u32, String);

impl Chunk {
    pub(crate) fn of(data: &[u8]) -> Self {
        Self(
            data.len() as u32,
            STANDARD_NO_PAD.encode(digest(&SHA256, data)),
        )
    }

    /// The length in bytes.
    pub fn bytes(&self) -> u64 {
        self.0.into()
    }
}

/// Splits a stream. Other sizes would still work, but share no chunks with hosts that use these.
pub(crate) fn split(source: impl Read) -> Result<Vec<Chunk>> {
    StreamCDC::new(source, 8 << 10, 16 << 10, 64 << 10)
        .map(|chunk| Ok(Chunk::of(&chunk?.data)))
        .collect()
}

/// Pairs consecutive chunks with their offsets.
pub(crate) fn located<'a>(
    chunks: impl IntoIterator<Item = &'a Chunk>,
) -> impl Iterator<Item = (u64, &'a Chunk)> {
    chunks.into_iter().scan(0, |end, chunk| {
        *end += chunk.bytes();
        Some((*end - chunk.bytes(), chunk))
    })
}

pub(crate) fn total(chunks: &[Chunk]) -> u64 {
    chunks.iter().map(Chunk::bytes).sum()
}

/// Everything that an upgrade installs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Manifest {
    /// What was baked.
    pub image: BakedImage,
    /// The root with its dm-verity tree.
    pub root: Vec<Chunk>,
    /// The UKI.
    pub uki: Vec<Chunk>,
    /// The boot loader.
    pub loader: Vec<Chunk>,
}

/// A manifest as it is sent.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SignedManifest {
    /// The [`Manifest`] as JSON.
    pub text: String,
    /// Signature by the stage's seed key.
    pub signature: String,
}

impl Manifest {
    /// All chunks with their offsets in the payload: the root, the UKI, then the boot loader.
    pub fn payload(&self) -> impl Iterator<Item = (u64, &Chunk)> {
        located(self.root.iter().chain(&self.uki).chain(&self.loader))
    }

    /// Signs the manifest.
    pub fn sign(&self, key: &SigningKey) -> Result<SignedManifest> {
        let text = serde_json::to_string(self)?;
        Ok(SignedManifest {
            signature: key.sign_manifest(&text),
            text,
        })
    }
}

impl SignedManifest {
    /// Checks that the manifest is meant for a host that runs `running` and trusts `key`.
    pub fn verify(&self, key: &VerifyingKey, running: &BakedImage) -> Result<Manifest> {
        let manifest: Manifest =
            serde_json::from_str(&self.text).context("parsing the manifest")?;
        let BakedImage { site, stage, .. } = &manifest.image;
        ensure!(
            (site, stage) == (&running.site, &running.stage),
            "the image is for stage {stage:?} of site {site:?}, but the host belongs to stage {:?} of site {:?}",
            running.stage,
            running.site
        );
        ensure!(
            key.verifies_manifest(&self.text, &self.signature),
            "the manifest's signature is invalid; use the seed-key.pk8 that the host was installed with, or install a new one with `hive keys rotate seed`"
        );
        Ok(manifest)
    }
}
