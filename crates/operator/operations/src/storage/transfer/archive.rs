//! Checking an archive before it replaces a volume's data.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Seek as _};
use std::process::Stdio;

use anyhow::{Result, anyhow, bail, ensure};
use hive_repository::backup::transfer::Pass;
use hive_system::Program;

use super::compression::{Compression, is_tar_header};
use super::members::{Kind, Members};
use super::spawn;

const BLOCK_BYTES: usize = 512;

pub struct Archive {
    file: File,
    compression: Compression,
    pub members: Members,
}

impl Archive {
    /// Reads the whole archive. `strip` is the number of leading components that the extraction removes.
    pub fn open(path: &str, strip: u8) -> Result<Self> {
        const SAVE: &str = "hive reads an archive twice, so save it to a file first";
        ensure!(path != "-", SAVE);
        let metadata = std::fs::metadata(path)?;
        ensure!(
            !metadata.is_dir(),
            "it is a directory; name it as HOST:/PATH, or pack it with `tar --xattrs -C DIRECTORY -cf FILE .`"
        );
        ensure!(metadata.is_file(), "it is not a regular file; {SAVE}");
        let mut file = File::open(path)?;
        let compression = Compression::of_file(&file)?;
        let (reader, mut writer) = io::pipe()?;
        let (decompressed, scanned) = std::thread::scope(|scope| {
            let file = &file;
            let thread = scope.spawn(move || compression.decompress(file, &mut writer));
            let scanned = scan(reader, strip);
            (thread.join(), scanned)
        });
        match decompressed.unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => bail!(incomplete(error)),
            _ => {}
        }
        let members = scanned?;
        members.require_files()?;
        file.rewind()?;
        Ok(Self {
            file,
            compression,
            members,
        })
    }

    /// The hosts read only tar and tar.gz.
    pub fn pass(&self) -> Pass {
        match self.compression {
            Compression::Gzip => Pass::ExtractGzip,
            _ => Pass::Extract,
        }
    }

    /// Runs the receiving side of [`Self::pass`].
    pub fn send(self, receiver: &Program) -> crate::error::Result<()> {
        let (status, sent) = match self.compression {
            Compression::None | Compression::Gzip => {
                (spawn(receiver, self.file, Stdio::null())?.wait()?, Ok(()))
            }
            compression => {
                let (reader, mut writer) = io::pipe()?;
                let mut child = spawn(receiver, reader, Stdio::null())?;
                let sent = compression.decompress(&self.file, &mut writer);
                drop(writer);
                (child.wait()?, sent)
            }
        };
        match sent {
            _ if !status.success() => Err(anyhow!("the extraction failed ({status})").into()),
            // tar need not read beyond the end marker.
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
            _ => Ok(()),
        }
    }
}

fn incomplete(cause: impl ToString) -> anyhow::Error {
    // The cause may quote binary data.
    let cause = cause.to_string().escape_default().to_string();
    anyhow!("it is not a complete tar archive: {cause:.80}")
}

fn scan(input: impl Read, strip: u8) -> Result<Members> {
    let mut input = BufReader::with_capacity(256 << 10, input);
    ensure!(
        Compression::of(input.fill_buf()?)? == Compression::None,
        "it is compressed twice; decompress it once"
    );
    // The header of `tar --label` has an empty size field, which the parser rejects.
    if matches!(input.fill_buf()?.get(..BLOCK_BYTES), Some(block) if block[156] == b'V' && block[124] == 0)
    {
        input.consume(BLOCK_BYTES);
    }
    let (mut archive, mut members) = (tar::Archive::new(input), Members::new(strip));
    for (index, entry) in archive.entries()?.enumerate() {
        let entry = entry.map_err(|error| match index {
            0 => incomplete("it does not start with a tar header"),
            _ => incomplete(error),
        })?;
        add(&mut members, entry)?;
    }
    // Two zero blocks end an archive. GNU tar does not require them, so it accepts one that is cut between members.
    let (mut rest, mut block) = (archive.into_inner(), [0; BLOCK_BYTES]);
    if rest.read_exact(&mut block).is_err() || block != [0; BLOCK_BYTES] {
        return Err(incomplete("its end marker is missing"));
    }
    while rest.read_exact(&mut block).is_ok() {
        ensure!(
            !is_tar_header(&block),
            "another archive follows its end, and tar would ignore that; join them with `tar --concatenate`"
        );
    }
    Ok(members)
}

fn add(members: &mut Members, mut entry: tar::Entry<'_, impl Read>) -> Result<()> {
    let mut name = entry.path_bytes().into_owned();
    // The type flags are those of GNU tar's manual, "Basic Tar Format".
    let kind = match entry.header().entry_type().as_byte() {
        b'g' | b'V' => return Ok(()),
        b'M' => {
            bail!("it continues a multi-volume archive; extract all volumes, and pack them as one")
        }
        b'5' | b'D' => Kind::Directory,
        _ if name.ends_with(b"/") => Kind::Directory,
        b'S' => Kind::File(entry.header().entry_size()?),
        _ => Kind::File(entry.size()),
    };
    // Records with a line break, such as ACLs, do not parse.
    let records = entry.pax_extensions().map_err(incomplete)?;
    for record in records.into_iter().flatten().flatten() {
        if record.key_bytes() == b"GNU.sparse.name" {
            name = record.value_bytes().to_vec();
        }
    }
    members.add(&name, kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Opens the file `a` that `script` writes, and returns the top-level names and the warning, or the error.
    fn outcome(script: &str, strip: u8) -> String {
        let directory = tempfile::tempdir().unwrap();
        let setup = "mkdir -p empty/lost+found empty/sub srv/db/base; seq 5000 >srv/db/rows; touch empty/lost+found/1";
        let shell = Program::new("sh").args(["-ec", &format!("{setup}; {script}")]);
        shell.dir(directory.path()).output().unwrap();
        match Archive::open(directory.path().join("a").to_str().unwrap(), strip) {
            Ok(Archive { members, .. }) => {
                format!("[{}] {:?}", members.top_level(), members.nesting())
            }
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn complete_archives_are_read_and_truncated_ones_are_not() {
        for format in ["v7", "ustar", "gnu", "posix"] {
            for compress in ["cat", "gzip", "zstd", "xz"] {
                let tar = format!("tar -H {format} -C srv/db -c .");
                for script in [
                    format!("{tar} | {compress} >a"),
                    format!("{tar} | {compress} >a; truncate -s %10240 a"),
                    format!(
                        "{tar} >t; (head -c 999 t | {compress}; tail -c +1000 t | {compress}) >a"
                    ),
                ] {
                    assert_eq!(outcome(&script, 0), "[base/ rows] None", "{script}");
                }
                let cut = if compress == "cat" { "2048" } else { "-4" };
                let script = format!("{tar} | {compress} >t; head -c {cut} t >a");
                assert!(
                    outcome(&script, 0).contains("not a complete tar"),
                    "{script}"
                );
            }
        }
    }

    #[test]
    fn an_archive_is_taken_as_meant_or_refused() {
        for (script, strip, expected) in [
            ("tar -C empty/sub -czf a .", 0, "it is empty"),
            ("tar -C empty -cf a .", 0, "it is empty"),
            ("tar -cf a empty", 1, "it is empty"),
            ("tar -V label -cf a -T /dev/null", 0, "it is empty"),
            (
                "tar -H posix --pax-option comment=1 -cf a empty/sub",
                0,
                "it is empty",
            ),
            ("tar -C srv -cf a db", 0, "`--strip-components 1`"),
            ("tar -C srv -cf a .", 0, "`--strip-components 2`"),
            ("tar -cf a srv/db", 1, "`--strip-components 2`"),
            ("tar -cf a srv", 2, "[base/ rows] None"),
            (
                "tar -cPf a --transform s,^,/, srv/db",
                2,
                "[base/ rows] None",
            ),
            ("tar -cf a srv/db", 3, "which `srv/db/"),
            ("tar -cf a srv empty", 1, "which `empty/` is not"),
            (
                "truncate -s 1M hole; tar -H posix -Scf a hole",
                0,
                "[hole] None",
            ),
            ("tar -V label -C srv/db -cf a .", 0, "[base/ rows] None"),
            ("tar -g state -C srv/db -cf a .", 0, "[base/ rows] None"),
            ("touch BZh1; tar -cf a BZh1", 0, "[BZh1] None"),
            (
                "touch $(seq 9); tar -cf a $(seq 9)",
                0,
                "[1 2 3 4 5 6 7 8 ...]",
            ),
            ("tar -cPf a empty/../srv", 0, "contains `..`"),
            (
                "touch .hive-restoring; tar -cf a srv .hive-restoring",
                0,
                "unfinished",
            ),
            (
                "(tar -c srv; tar -c empty) >a",
                0,
                "another archive follows",
            ),
            ("tar -cz srv | gzip >a", 0, "compressed twice"),
            (
                "(tar -cz srv; head -c 9 /dev/zero; echo x) >a",
                0,
                "follows its padding",
            ),
            (
                "gzip <srv/db/rows >a",
                0,
                "does not start with a tar header",
            ),
            ("printf BZh91AY >a", 0, "run `bunzip2`"),
            (r"printf 'PK\003\004' >a", 0, "a zip archive"),
            ("mkdir a", 0, "it is a directory"),
            ("mkfifo a", 0, "save it to a file first"),
        ] {
            let found = outcome(script, strip);
            assert!(found.contains(expected), "{script}: {found}");
        }
    }
}
