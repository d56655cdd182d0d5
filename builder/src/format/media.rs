//! The kinds of install media, and their files in the images directory.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use hive_inventory::architecture::Architecture;
use serde::{Deserialize, Serialize};

/// The file that firmware loads in a network boot.
pub(crate) const BOOT_FILE: &str = "installer.efi";

/// A kind of install media.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum MediaFormat {
    /// A hybrid ISO for CDs, virtual media and USB drives.
    Iso,
    /// A directory for a TFTP or HTTP server.
    Pxe,
}

impl MediaFormat {
    /// Its name, which is also the name of its bake step.
    pub fn name(self) -> &'static str {
        match self {
            Self::Iso => "iso",
            Self::Pxe => "pxe",
        }
    }

    /// Checks that hosts of this architecture can be installed from it.
    pub fn check(self, architecture: Architecture) -> Result<()> {
        ensure!(
            self != Self::Pxe || architecture == Architecture::Amd64,
            "network boot is not supported on {architecture}; use `--format iso`"
        );
        Ok(())
    }

    /// The file or directory in the images directory.
    pub(crate) fn output(self) -> &'static str {
        match self {
            Self::Iso => "hive.iso",
            Self::Pxe => "pxe",
        }
    }

    pub(crate) fn main_file(self, out: &Path) -> PathBuf {
        match self {
            Self::Iso => out.join(self.output()),
            Self::Pxe => out.join(self.output()).join(BOOT_FILE),
        }
    }
}

/// The record of when the media were written.
pub(crate) fn record_path(out: &Path, format: MediaFormat) -> PathBuf {
    out.join(format!("{}.json", format.name()))
}

/// Removes the media and their record.
pub(crate) fn remove(out: &Path, format: MediaFormat) -> Result<()> {
    for path in [record_path(out, format), out.join(format.output())] {
        match if path.is_dir() {
            fs::remove_dir_all(&path)
        } else {
            fs::remove_file(&path)
        } {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            other => other.with_context(|| format!("removing {}", path.display()))?,
        }
    }
    Ok(())
}

/// Removes media from the images directory, so that none outlive the image they install.
pub(crate) fn remove_all(out: &Path) -> Result<()> {
    [MediaFormat::Iso, MediaFormat::Pxe]
        .into_iter()
        .try_for_each(|format| remove(out, format))
}
