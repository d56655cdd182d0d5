//! The I/O of growing a file system. [`hive_volumes::growth`] explains why an area is zeroed first.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use super::error::{Error, Result, removed};
use crate::durable;

const CHUNK: u64 = 1 << 20;

/// A device size that is recorded in `/run`, since `resize2fs` and `xfs_growfs` may outlive `hived`.
pub(super) struct SizeFile(pub PathBuf);

impl SizeFile {
    /// 0 if none was recorded.
    pub fn read(&self) -> u64 {
        let text = fs::read_to_string(&self.0).unwrap_or_default();
        text.trim().parse().unwrap_or_default()
    }

    pub fn write(&self, bytes: u64) -> Result<()> {
        let written = durable::replace(&self.0, format!("{bytes}\n").as_bytes());
        written.map_err(|e| Error::io("updating", &self.0, e))
    }

    pub fn remove(&self) -> Result<()> {
        removed(&self.0, fs::remove_file(&self.0))
    }
}

/// Writes zeros. A discard would not do, since each host may implement it differently.
pub(super) fn zero(device: &Path, area: Range<u64>) -> Result<()> {
    let write = || -> io::Result<()> {
        let file = File::options().write(true).open(device)?;
        let zeros = vec![0; CHUNK as usize];
        for offset in area.clone().step_by(CHUNK as usize) {
            let length = CHUNK.min(area.end - offset);
            file.write_all_at(&zeros[..length as usize], offset)?;
        }
        file.sync_all()
    };
    write().map_err(|e| Error::io(&format!("writing zeros to bytes {area:?} of"), device, e))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_area_is_zeroed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), vec![7; 3 << 20]).unwrap();
        let area = 4096..(2 << 20) + 512;
        zero(file.path(), area.clone()).unwrap();
        let bytes = fs::read(file.path()).unwrap();
        assert_eq!(bytes.len(), 3 << 20);
        for (offset, byte) in (0..).zip(bytes) {
            assert_eq!(byte == 0, area.contains(&offset), "byte {offset}");
        }
    }

    #[test]
    fn a_size_that_was_never_recorded_is_zero() {
        let dir = tempfile::tempdir().unwrap();
        let file = SizeFile(dir.path().join("grown/web.txt"));
        assert_eq!(file.read(), 0);
        file.write(4096).unwrap();
        assert_eq!(file.read(), 4096);
    }
}
