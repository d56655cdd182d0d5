//! Reads a logical volume with `O_DIRECT`. DRBD's writes bypass that device's page cache, which may therefore be stale.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use rustix::fs::OFlags;

/// The largest logical block size. Buffers, offsets and lengths must be multiples of it.
pub const BLOCK: usize = 4096;

pub struct DirectReader {
    file: File,
    buffer: Vec<u8>,
}

impl DirectReader {
    pub fn open(path: &Path) -> io::Result<Self> {
        let direct = OFlags::DIRECT.bits().cast_signed();
        let mut options = OpenOptions::new();
        let file = options.read(true).custom_flags(direct).open(path)?;
        let buffer = Vec::new();
        Ok(Self { file, buffer })
    }

    pub fn read(&mut self, offset: u64, length: usize) -> io::Result<&[u8]> {
        self.buffer.resize(length + BLOCK, 0);
        let address = self.buffer.as_ptr().addr();
        let start = address.next_multiple_of(BLOCK) - address;
        let aligned = &mut self.buffer[start..start + length];
        self.file.read_exact_at(aligned, offset)?;
        Ok(aligned)
    }
}
