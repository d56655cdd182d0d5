//! Compose files as what is wanted of a swarm.
//!
//! ```text
//! texts ─► load (interpolation, include, extends, merge) ─► service, network, material ─► hive_site's `Service`
//! ```
//!
//! [`map`] does all of it; files and variables come through [`Surroundings`]. What docker does with a
//! file, `docker stack deploy`, is the measure; where hive does otherwise, the place says so. [`project`] reads the
//! stacks of a site.

mod attachment;
mod config;
mod dotenv;
mod env_file;
mod fields;
mod grant;
mod ignored;
mod interpolation;
mod load;
mod material;
mod merge;
mod network;
mod number;
mod one_shot;
mod profiles;
pub mod project;
mod scalar;
mod service;
mod shell;
mod stack;
mod volume;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use hive_deploy::desired::Desired;
pub use hive_site::{Diagnostic, Diagnostics, SourceFile};

pub use config::{config, config_without_interpolation};
pub use dotenv::{Error as DotenvError, read as read_dotenv};
pub use profiles::unknown as unknown_profiles;
pub use stack::name_of;

/// Label of services: the image as the file names it.
pub const IMAGE_LABEL: &str = "com.docker.stack.image";
/// Label of secrets and configs that a file gives a fixed name: the keyed hash of their content.
pub const CONTENT_LABEL: &str = "hive.content";

/// The world that a file may refer to.
pub trait Surroundings {
    /// An environment variable.
    fn variable(&self, name: &str) -> Option<String>;
    /// A file; relative paths lie below [`Self::folder`].
    fn read_file(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// The folder that relative paths start from: that of the first file, absolute.
    fn folder(&self) -> PathBuf;
    /// The home folder, for paths with `~`.
    fn home(&self) -> Option<PathBuf>;
    /// The active profiles. With `None`, all services are deployed.
    fn profiles(&self) -> Option<Vec<String>> {
        None
    }
    /// Whether the operator chose the files that variables come from.
    fn has_env_files(&self) -> bool {
        false
    }
    /// Whether to follow Docker Compose where `docker stack deploy` differs: in `env_file` and `version`.
    fn follows_compose(&self) -> bool {
        false
    }
    /// With [`Self::follows_compose`], the value that replaces a variable's in an `env_file`.
    fn replacement(&self, _name: &str) -> Option<String> {
        None
    }
    /// Decrypts the content of a file that ansible-vault encrypted.
    fn decrypt(&self, _content: Vec<u8>) -> io::Result<Vec<u8>> {
        Err(io::Error::other("the file is encrypted by ansible-vault"))
    }
}

/// Reads a file whose content goes to containers.
fn read_content(surroundings: &dyn Surroundings, path: &str) -> io::Result<Vec<u8>> {
    let bytes = surroundings.read_file(Path::new(path))?;
    match std::str::from_utf8(&bytes).is_ok_and(hive_site::ansible_vault::is_encrypted) {
        true => surroundings.decrypt(bytes),
        false => Ok(bytes),
    }
}

/// A stack.
#[derive(Debug, Clone)]
pub struct Stack {
    /// What is wanted of the swarm.
    pub desired: Desired,
    /// What has no effect, or surprises.
    pub warnings: Vec<Diagnostic>,
    /// Names of volumes that somebody else makes.
    pub external_volumes: BTreeSet<String>,
}

/// Maps the files of a stack, later ones over earlier ones. `key` is that of the hash in the names of
/// secrets and configs.
///
/// # Errors
/// All that is wrong in the files, with places.
pub fn map(
    name: &str,
    files: &[SourceFile],
    surroundings: &dyn Surroundings,
    key: &[u8],
) -> Result<Stack, Diagnostics> {
    stack::map(name, files, surroundings, key)
}
