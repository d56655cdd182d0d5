//! Copies files to and from containers as tar streams, with the rules of `docker cp`.

pub mod pack;
pub mod place;
pub mod stream;
pub mod unpack;

/// What was copied.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Copied {
    /// The number of files.
    pub files: u64,
    /// Their total size.
    pub bytes: u64,
}
