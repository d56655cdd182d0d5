//! Recognizing and decompressing the formats of archives.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write};
use std::os::unix::fs::FileExt as _;

use anyhow::{Result, bail};

const BUFFER_BYTES: usize = 256 << 10;
/// The largest window of `zstd --long`.
const MAX_ZSTD_WINDOW_LOG: u32 = 31;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compression {
    None,
    Gzip,
    Zstd,
    Xz,
}

impl Compression {
    /// Recognizes a format by its first bytes. One that hive does not read is an error that says how to convert it.
    pub fn of(head: &[u8]) -> Result<Self> {
        const REPACK: &str = "extract it as root, and run `tar --xattrs -C DIRECTORY -cf FILE .`";
        // A member's name can start like any format.
        if is_tar_header(head) {
            return Ok(Self::None);
        }
        let (format, advice) = match head {
            [0x1f, 0x8b, ..] => return Ok(Self::Gzip),
            // pzstd starts with a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
                return Ok(Self::Zstd);
            }
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => return Ok(Self::Xz),
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => ("compressed with bzip2", "run `bunzip2` on it"),
            [0x04, 0x22, 0x4d, 0x18, ..] => ("compressed with lz4", "run `unlz4` on it"),
            [b'L', b'Z', b'I', b'P', ..] => ("compressed with lzip", "run `lzip -d` on it"),
            [0x89, b'L', b'Z', b'O', ..] => ("compressed with lzop", "run `lzop -d` on it"),
            [0x5d, 0, 0, ..] => ("compressed with lzma", "run `unlzma` on it"),
            [0x1f, 0x9d, ..] => ("compressed with compress", "run `gunzip` on it"),
            [b'P', b'K', 3 | 5, 4 | 6, ..] => ("a zip archive", REPACK),
            [b'7', b'z', 0xbc, 0xaf, ..] => ("a 7z archive", REPACK),
            [0xff, 0xfe, ..] => (
                "UTF-16 text",
                "PowerShell's `>` damages archives, so create it again with `tar -f FILE`",
            ),
            _ => return Ok(Self::None),
        };
        bail!("it is {format}, which hive does not read; {advice}")
    }

    pub fn of_file(file: &File) -> Result<Self> {
        let mut head = [0; 512];
        let count = file.read_at(&mut head, 0)?;
        Self::of(&head[..count])
    }

    /// Writes the content of `file` from its current position, and verifies the format's checksums.
    pub fn decompress(self, file: &File, out: &mut impl Write) -> io::Result<()> {
        let mut input = BufReader::with_capacity(BUFFER_BYTES, file);
        let mut out = io::BufWriter::with_capacity(BUFFER_BYTES, out);
        loop {
            let input = &mut input;
            match self {
                Self::None => io::copy(input, &mut out),
                Self::Gzip => io::copy(&mut flate2::bufread::GzDecoder::new(&mut *input), &mut out),
                Self::Zstd => {
                    let mut frame = zstd::Decoder::with_buffer(&mut *input)?.single_frame();
                    frame.window_log_max(MAX_ZSTD_WINDOW_LOG)?;
                    io::copy(&mut frame, &mut out)
                }
                Self::Xz => {
                    let mut streams = liblzma::bufread::XzDecoder::new_multi_decoder(&mut *input);
                    io::copy(&mut streams, &mut out)
                }
            }?;
            // bsdtar pads what it writes to a pipe with zeros. No member starts with one.
            if input.fill_buf()?.first().is_none_or(|byte| *byte == 0) {
                return match skip_zeros(input)? {
                    true => Err(io::Error::other("data follows its padding")),
                    false => out.flush(),
                };
            }
        }
    }
}

/// Whether a block has the magic number of the POSIX or GNU format.
pub fn is_tar_header(block: &[u8]) -> bool {
    block.get(257..262) == Some(b"ustar")
}

/// Returns whether other data follows.
fn skip_zeros(input: &mut impl io::BufRead) -> io::Result<bool> {
    loop {
        let buffer = input.fill_buf()?;
        let count = buffer.len();
        if count == 0 || buffer.iter().any(|byte| *byte != 0) {
            return Ok(count > 0);
        }
        input.consume(count);
    }
}
