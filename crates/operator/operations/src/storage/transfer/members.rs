//! What an archive's members would put into a volume.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use hive_repository::backup::RESTORE_HOLD;

/// How many top-level names are shown.
const SHOWN: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Directory,
    /// Anything else, with its size without holes.
    File(u64),
}

type Name = Vec<u8>;

/// A summary of the members, whose size does not grow with their number.
#[derive(Default)]
pub struct Members {
    strip: usize,
    /// The longest run of stripped components so far.
    stripped: Vec<Name>,
    /// The first names at the top of the volume, and one more if there are others.
    top: BTreeSet<String>,
    /// The deepest directory that contains all files, in the archive's own components.
    common: Option<Vec<Name>>,
    /// The size of the files without holes.
    pub bytes: u64,
}

fn shown(name: &[u8]) -> String {
    String::from_utf8_lossy(name).escape_debug().to_string()
}

fn shared_length(a: &[Name], b: &[Name]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

impl Members {
    /// `strip` is that of `tar --strip-components`, for which `.` is a component.
    pub fn new(strip: u8) -> Self {
        Self {
            strip: strip.into(),
            ..Self::default()
        }
    }

    /// Refuses a member that the extraction would fail on, leave out or mix with others.
    pub fn add(&mut self, name: &[u8], kind: Kind) -> Result<()> {
        let parts = name.split(|byte| *byte == b'/').filter(|p| !p.is_empty());
        let parts = Vec::from_iter(parts.map(<[u8]>::to_vec));
        ensure!(
            parts.iter().all(|part| part != b".."),
            "the name of its member `{}` contains `..`, which tar does not extract",
            shown(name)
        );
        let (stripped, kept) = parts.split_at(self.strip.min(parts.len()));
        let is_elsewhere =
            shared_length(stripped, &self.stripped) < stripped.len().min(self.stripped.len());
        if is_elsewhere || (self.strip > 0 && kept.is_empty() && kind != Kind::Directory) {
            bail!(
                "--strip-components {} needs all members in one directory of that depth, which `{}` is not",
                self.strip,
                shown(name)
            );
        }
        if stripped.len() > self.stripped.len() {
            self.stripped = stripped.to_vec();
        }
        let mut kept = kept.iter().filter(|part| *part != b".");
        let Some(first) = kept.next().filter(|first| *first != b"lost+found") else {
            return Ok(());
        };
        ensure!(
            first != RESTORE_HOLD.as_bytes(),
            "it holds an unfinished restore or import"
        );
        let is_directory = kind == Kind::Directory || kept.next().is_some();
        self.top
            .insert(shown(first) + if is_directory { "/" } else { "" });
        if self.top.len() > SHOWN + 1 {
            self.top.pop_last();
        }
        if let Kind::File(bytes) = kind {
            self.bytes = self.bytes.saturating_add(bytes);
            let parent = &parts[..parts.len() - 1];
            let common = self.common.get_or_insert_with(|| parent.to_vec());
            common.truncate(shared_length(common, parent));
        }
        Ok(())
    }

    pub fn require_files(&self) -> Result<()> {
        ensure!(
            self.common.is_some(),
            "it is empty, so an import would only erase the volume; check the directory that it was made from"
        );
        Ok(())
    }

    /// The names that the volume would have at its top.
    pub fn top_level(&self) -> String {
        let mut names = Vec::from_iter(self.top.iter().take(SHOWN).map(String::as_str));
        names.extend((self.top.len() > SHOWN).then_some("..."));
        names.join(" ")
    }

    /// The warning about an archive that has everything in one directory.
    pub fn nesting(&self) -> Option<String> {
        let mut below = self.common.as_ref()?.iter().enumerate().skip(self.strip);
        let (depth, directory) = below.find(|(_, part)| *part != b".")?;
        (self.top.len() == 1).then(|| {
            format!(
                "everything is in the directory `{}`; if its content belongs at the top of the volume, add `--strip-components {}`",
                shown(directory),
                depth + 1
            )
        })
    }
}
