//! The file of a dump: SQL for the database's own client, which comments divide into parts.
//!
//! ```text
//! -- hive dump 1 ENGINE BOUNDARY
//! -- BOUNDARY PART
//! -- BOUNDARY end
//! ```
//!
//! The boundary is random, so no data can imitate it.

use std::fs::File;
use std::io::{BufRead, BufReader, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::Engine;
use crate::error::{Result, fail};

const MAGIC: &str = "-- hive dump 1 ";
const END: &str = "end";
/// Longer than a line that starts a part.
const LINE_BYTES: u64 = 1024;
const TRUNCATED: &str = "it is truncated; choose another backup with --file";

pub fn header(engine: Engine, boundary: &str) -> String {
    format!("{MAGIC}{} {boundary}\n", engine.name())
}

pub fn trailer(boundary: &str) -> String {
    format!("\n-- {boundary} {END}\n")
}

/// A complete dump.
pub struct Dump {
    pub path: PathBuf,
    /// Whether it is the output of `pg_dump --format=custom`, which has no parts.
    pub is_archive: bool,
    parts: Vec<(String, Range<u64>)>,
}

impl Dump {
    /// Also accepts what the commands of release 0.5.0 wrote: an archive of `pg_dump`, or the output of `mysqldump`.
    pub fn open(engine: Engine, path: &Path) -> Result<Self> {
        let mut reader = BufReader::with_capacity(256 << 10, File::open(path)?);
        let start = String::from_utf8_lossy(reader.fill_buf()?).into_owned();
        let first = start.lines().next().unwrap_or_default();
        let is_archive = engine == Engine::Postgres && first.starts_with("PGDMP");
        let is_mysqldump = |line: &str| {
            engine == Engine::Mysql
                && (line.starts_with("-- MySQL dump") || line.starts_with("-- MariaDB dump"))
        };
        let parts = match first.strip_prefix(MAGIC).and_then(|it| it.split_once(' ')) {
            Some((name, boundary)) if name == engine.name() => parts(&mut reader, boundary)?,
            Some((name, _)) => fail!("it is a dump of {name}, not of {}", engine.name()),
            None if is_archive => Vec::new(),
            None if start.lines().take(2).any(is_mysqldump) => {
                let length = path.metadata()?.len();
                reader.seek(SeekFrom::Start(length.saturating_sub(64)))?;
                let mut end = Vec::new();
                reader.read_to_end(&mut end)?;
                if !String::from_utf8_lossy(&end).contains("\n-- Dump completed") {
                    fail!("{TRUNCATED}");
                }
                vec![("databases".to_owned(), 0..length)]
            }
            None => fail!("it is not a dump of {}", engine.name()),
        };
        Ok(Self {
            path: path.to_owned(),
            is_archive,
            parts,
        })
    }

    pub fn part_names(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().map(|(name, _)| name.as_str())
    }

    /// The content of a part, which is empty if the dump lacks it.
    pub fn read(&self, part: &str) -> Result<impl BufRead + use<>> {
        let found = self.parts.iter().find(|(name, _)| name == part);
        let range = found.map_or(0..0, |(_, range)| range.clone());
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(range.start))?;
        let content = file.take(range.end - range.start);
        Ok(BufReader::with_capacity(256 << 10, content))
    }
}

fn parts(reader: &mut impl BufRead, boundary: &str) -> Result<Vec<(String, Range<u64>)>> {
    let prefix = format!("-- {boundary} ");
    let (mut parts, mut line, mut position) = (Vec::<(String, Range<u64>)>::new(), Vec::new(), 0);
    loop {
        line.clear();
        let start = position;
        position += reader.take(LINE_BYTES).read_until(b'\n', &mut line)? as u64;
        let Some(text) = line.strip_suffix(b"\n") else {
            match reader.skip_until(b'\n')? {
                0 => fail!("{TRUNCATED}"),
                rest => position += rest as u64,
            }
            continue;
        };
        let Some(name) = text.strip_prefix(prefix.as_bytes()) else {
            continue;
        };
        if let Some((_, range)) = parts.last_mut() {
            range.end = start;
        }
        if name == END.as_bytes() {
            return Ok(parts);
        }
        parts.push((String::from_utf8_lossy(name).into(), position..position));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(engine: Engine, content: &str) -> (tempfile::NamedTempFile, Result<Dump>) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, content).unwrap();
        let dump = Dump::open(engine, file.path());
        (file, dump)
    }

    #[test]
    fn parts_are_found_and_every_truncation_is_refused() {
        let rows = format!("-- c end\n{}-- b end\n", "x".repeat(LINE_BYTES as usize));
        let (header, trailer) = (header(Engine::Postgres, "b"), trailer("b"));
        let content = format!("{header}-- b roles\nr\n-- b database a b\n{rows}{trailer}");
        let (_file, dump) = open(Engine::Postgres, &content);
        let dump = dump.unwrap();
        let read = |part| std::io::read_to_string(dump.read(part).unwrap()).unwrap();
        assert_eq!(read("roles"), "r\n");
        assert_eq!(read("database a b"), rows + "\n");
        for length in 0..content.len() {
            assert!(open(Engine::Postgres, &content[..length]).1.is_err());
        }
        assert!(open(Engine::Mysql, &content).1.is_err());
    }

    #[test]
    fn the_output_of_mysqldump_needs_its_last_line() {
        let start = "/*M!999999\\- enable the sandbox mode */ \n-- MariaDB dump 10.19\n";
        assert!(open(Engine::Mysql, start).1.is_err());
        let complete = format!("{start}\n-- Dump completed on 2027-01-09  1:00:00\n");
        assert!(open(Engine::Mysql, &complete).1.is_ok());
        assert!(open(Engine::Postgres, &complete).1.is_err());
    }
}
