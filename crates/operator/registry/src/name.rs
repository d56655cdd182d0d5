//! Image references.

use anyhow::{Context, Result};
use hive_inventory::image_name::DEFAULT_REGISTRY as HUB;
use oci_client::Reference;

/// A parsed image reference, with Docker's defaults applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name(pub(crate) Reference);

impl Name {
    /// Parses `[REGISTRY/]NAME[:TAG][@DIGEST]`.
    pub fn parse(text: &str) -> Result<Self> {
        let invalid = || format!("invalid image reference {text:?}; expected lowercase NAME[:TAG]");
        text.parse().map(Self).with_context(invalid)
    }

    /// Host and port of the registry.
    pub fn registry(&self) -> &str {
        self.0.registry()
    }

    /// The repository in its registry, such as `library/postgres`.
    pub fn repository(&self) -> &str {
        self.0.repository()
    }

    /// The same repository with a digest.
    pub fn with_digest(&self, digest: &str) -> Result<Self> {
        // Parsing validates the digest, which may come from a registry.
        let name = Self::parse(&format!("image@{digest}"))?;
        let digest = name.0.digest().unwrap_or_default();
        Ok(Self(self.0.clone_with_digest(digest.to_owned())))
    }

    /// The same image at the address of a mirror.
    pub fn at(&self, mirror: &str) -> Self {
        let mut reference = self.0.clone();
        reference.set_mirror_registry(mirror.to_owned());
        Self(reference)
    }

    /// `NAME:TAG` without the registry. A digest becomes a tag, since only one platform is copied.
    pub fn short(&self) -> String {
        format!("{}:{}", self.path(), self.tag())
    }

    /// The image's `NAME:TAG` in the site registry at `site`. Images from elsewhere are prefixed
    /// with their registry, so that equal names do not collide.
    pub fn mirrored(&self, site: &str) -> String {
        if self.registry() == site {
            return self.short();
        }
        let origin = self.registry().to_lowercase().replace(':', "_");
        format!("{origin}/{}", self.short())
    }

    /// The repository as `docker images` shows it.
    pub(crate) fn familiar(&self) -> String {
        match self.registry() {
            HUB => self.path().into(),
            registry => format!("{registry}/{}", self.path()),
        }
    }

    pub(crate) fn tag(&self) -> String {
        self.0
            .digest()
            .or(self.0.tag())
            .unwrap_or("latest")
            .replace(':', "-")
    }

    fn path(&self) -> &str {
        let path = self.0.repository();
        let official = path
            .strip_prefix("library/")
            .filter(|_| self.registry() == HUB);
        official.unwrap_or(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirrored_names_are_valid_and_keep_their_origin() {
        let hex = "a".repeat(64);
        for (reference, expected) in [
            ("nginx", format!("{HUB}/nginx:latest")),
            ("example.com:444/a/b:1", "example.com_444/a/b:1".into()),
            ("site:5000/image_web", "image_web:latest".into()),
            (
                &format!("example.com/a:1@sha256:{hex}"),
                format!("example.com/a:sha256-{hex}"),
            ),
        ] {
            assert_eq!(
                Name::parse(reference).unwrap().mirrored("site:5000"),
                expected
            );
            Name::parse(&format!("site:5000/{expected}")).unwrap();
        }
        assert!(Name::parse("two words").is_err());
    }
}
