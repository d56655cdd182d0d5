//! The files that rebuilding a stage needs, as a reproducible tar.gz archive.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use flate2::Compression;
use flate2::write::GzEncoder;

/// The kit passes through memory on both sides.
const MAX_BYTES: u64 = 64 << 20;
/// Ends a cycle of symbolic links outside the site.
const MAX_DEPTH: usize = 64;

enum Item {
    File(PathBuf, u64, u32),
    Link(PathBuf),
    Directory(u32),
}

/// Files by their path in the archive.
pub struct Archive {
    root: PathBuf,
    items: BTreeMap<PathBuf, Item>,
    bytes: u64,
}

impl Archive {
    /// Symbolic links that stay within `root` are kept, and others are followed.
    pub fn new(root: &Path) -> Result<Self> {
        Ok(Self {
            root: fs::canonicalize(root)?,
            items: BTreeMap::new(),
            bytes: 0,
        })
    }

    /// Adds `source` and everything below it as `name`, except what `skip` matches by its source and its name.
    pub fn add(
        &mut self,
        source: &Path,
        name: &Path,
        skip: &dyn Fn(&Path, &Path) -> bool,
    ) -> Result<()> {
        if skip(source, name) || self.items.contains_key(name) {
            return Ok(());
        }
        if let Ok(target) = fs::read_link(source) {
            let is_in_place = self.root.join(name) == source && !name.starts_with(".hive");
            let resolved = fs::canonicalize(source).ok();
            let is_inside = |path: &PathBuf| {
                is_in_place && target.is_relative() && path.starts_with(&self.root)
            };
            if resolved.as_ref().is_none_or(is_inside) {
                self.items.insert(name.to_owned(), Item::Link(target));
                return Ok(());
            }
        }
        let reading = || format!("reading {}", source.display());
        let metadata = fs::metadata(source).with_context(reading)?;
        let mode = metadata.permissions().mode() & 0o777;
        if metadata.is_file() {
            self.bytes += metadata.len();
            let file = Item::File(source.to_owned(), metadata.len(), mode);
            self.items.insert(name.to_owned(), file);
            if self.bytes > MAX_BYTES {
                bail!(
                    "it exceeds {} MiB at {}; list large paths in hive_backup_site_exclude",
                    MAX_BYTES >> 20,
                    self.largest().display()
                );
            }
        } else if metadata.is_dir() {
            if name.components().count() > MAX_DEPTH {
                bail!("{} is nested too deeply", source.display());
            }
            if name != Path::new("") {
                self.items.insert(name.to_owned(), Item::Directory(mode));
            }
            for entry in fs::read_dir(source).with_context(reading)? {
                let child = entry.with_context(reading)?.file_name();
                self.add(&source.join(&child), &name.join(&child), skip)?;
            }
        }
        Ok(())
    }

    /// The largest entry of the site directory, or of the context directory.
    fn largest(&self) -> PathBuf {
        let mut sizes = BTreeMap::<PathBuf, u64>::new();
        for (name, item) in &self.items {
            if let Item::File(_, bytes, _) = item {
                let depth = if name.starts_with(".hive") { 3 } else { 1 };
                *sizes.entry(name.iter().take(depth).collect()).or_default() += bytes;
            }
        }
        let largest = sizes.into_iter().max_by_key(|(_, bytes)| *bytes);
        largest.unwrap_or_default().0
    }

    pub fn pack(&self) -> Result<Vec<u8>> {
        let mut builder = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        for (name, item) in &self.items {
            let mut header = tar::Header::new_gnu();
            header.set_size(0);
            match item {
                Item::File(source, _, mode) => {
                    let reading = || format!("reading {}", source.display());
                    let content = fs::read(source).with_context(reading)?;
                    header.set_mode(*mode);
                    header.set_size(content.len() as u64);
                    builder.append_data(&mut header, name, content.as_slice())?;
                }
                Item::Link(target) => {
                    header.set_entry_type(tar::EntryType::Symlink);
                    builder.append_link(&mut header, name, target)?;
                }
                Item::Directory(mode) => {
                    header.set_entry_type(tar::EntryType::Directory);
                    header.set_mode(*mode);
                    builder.append_data(&mut header, name, std::io::empty())?;
                }
            }
        }
        Ok(builder.into_inner()?.finish()?)
    }
}

/// Extracts an archive into an existing directory, durably.
pub fn unpack(archive: &[u8], directory: &Path) -> Result<()> {
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(archive));
    archive.set_preserve_mtime(false);
    archive.unpack(directory)?;
    Ok(rustix::fs::syncfs(File::open(directory)?)?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_out_of_the_site_are_followed_and_large_sites_are_refused() {
        let top = tempfile::tempdir().unwrap();
        let top = top.path().canonicalize().unwrap();
        let (site, copy) = (top.join("site"), top.join("copy"));
        for path in ["site/roles", "site/.git", "shared", "copy"] {
            fs::create_dir_all(top.join(path)).unwrap();
        }
        fs::write(top.join("shared/main.yml"), "tasks").unwrap();
        symlink("../../shared", site.join("roles/shared")).unwrap();
        symlink("roles", site.join("alias")).unwrap();
        let pack = || {
            let mut archive = Archive::new(&site)?;
            archive.add(&site, Path::new(""), &|_, name| name.ends_with(".git"))?;
            archive.pack()
        };
        assert_eq!(pack().unwrap(), pack().unwrap());
        unpack(&pack().unwrap(), &copy).unwrap();
        fs::remove_dir_all(top.join("shared")).unwrap();
        assert_eq!(
            fs::read(copy.join("alias/shared/main.yml")).unwrap(),
            b"tasks"
        );
        assert!(copy.join("alias").is_symlink() && !copy.join(".git").exists());
        let large = File::create(site.join("roles/large")).unwrap();
        large.set_len(MAX_BYTES + 1).unwrap();
        assert!(pack().unwrap_err().to_string().contains("at roles;"));
    }
}
