//! The description of an image that is built from Debian packages.

use super::RunConfig;
use crate::recipe::TreeFile;

/// What an image is built from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageSpec {
    /// Names the package set; see [`set_name`].
    pub name: String,
    /// Packages to install in addition to Debian's essential ones.
    pub packages: Vec<String>,
    /// The Debian suite of the packages, instead of the hosts'.
    pub suite: Option<String>,
    /// Scripts (name and content) that run in the tree after the packages are configured.
    pub scripts: Vec<(String, Vec<u8>)>,
    /// Files for a further layer.
    pub files: Vec<TreeFile>,
    /// Defaults for containers.
    pub config: RunConfig,
}

impl ImageSpec {
    /// An image that contains only packages.
    pub fn new(name: &str, packages: Vec<String>) -> Self {
        Self {
            name: name.into(),
            packages,
            ..Self::default()
        }
    }

    /// Sets [`Self::suite`].
    #[must_use]
    pub fn with_suite(mut self, suite: Option<&str>) -> Self {
        self.suite = suite.map(str::to_owned);
        self
    }
}

/// The name of an image's package set in the lock.
pub fn set_name(stage: &str, image: &str) -> String {
    format!("{stage}.image.{image}")
}
