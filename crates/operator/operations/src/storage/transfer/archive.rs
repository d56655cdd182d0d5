//! Checking an archive before it replaces a volume's data.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Seek as _};

use anyhow::{Result, anyhow, ensure};
use flate2::bufread::MultiGzDecoder;
use hive_repository::backup::transfer::Pass;

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
const BLOCK_BYTES: usize = 512;

pub struct Archive {
    pub file: File,
    pub pass: Pass,
    /// The size of its files without holes.
    pub bytes: u64,
}

impl Archive {
    pub fn open(path: &str) -> Result<Self> {
        ensure!(
            std::fs::metadata(path)?.is_file(),
            "it is not a regular file; name a directory as HOST:/PATH"
        );
        let mut file = File::open(path)?;
        let mut reader = BufReader::new(&file);
        let (pass, bytes) = match reader.fill_buf()?.starts_with(&GZIP_MAGIC) {
            true => (Pass::ExtractGzip, scan(&mut MultiGzDecoder::new(reader))),
            false => (Pass::Extract, scan(&mut reader)),
        };
        let bytes = bytes.map_err(|error| {
            // The error may quote binary data.
            let cause = error.to_string().escape_default().to_string();
            anyhow!("it is not a complete tar or tar.gz archive: {cause:.80}")
        })?;
        file.rewind()?;
        Ok(Self { file, pass, bytes })
    }
}

fn scan(input: &mut dyn Read) -> Result<u64> {
    let (mut archive, mut bytes) = (tar::Archive::new(input), None);
    for entry in archive.entries()? {
        let entry = entry?;
        let size = match entry.header().entry_type().is_gnu_sparse() {
            true => entry.header().entry_size()?,
            false => entry.size(),
        };
        bytes = Some(size.saturating_add(bytes.unwrap_or(0)));
    }
    // Two zero blocks end an archive. GNU tar does not require them, so it accepts one that is cut between members.
    let (rest, mut block) = (archive.into_inner(), [0; BLOCK_BYTES]);
    let has_end = rest.read_exact(&mut block).is_ok() && block == [0; BLOCK_BYTES];
    ensure!(has_end, "its end marker is missing");
    // Reaches gzip's checksum.
    io::copy(rest, &mut io::sink())?;
    bytes.ok_or_else(|| anyhow!("it has no members"))
}
