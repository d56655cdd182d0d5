//! The files that differ between the root file systems of two images.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use hive_gpt::blockdev::Window;
use hive_inventory::disk::{NAME_ROOT_A, SECTOR};

use crate::cache::{Cache, sha256_file};
use crate::chroot::ToolTask;
use crate::namespace::{self, Task};
use crate::progress::Progress;

/// The mode, and the content hash or link target, of each path.
type Listing = BTreeMap<PathBuf, (u32, String)>;

/// The paths that differ in presence, mode or content. Empty if the images have the same root hash, or are not raw
/// images. `program` is the `hive` command.
///
/// # Errors
/// The cache has no tool root, or a root file system cannot be extracted.
pub fn differing_files(
    a: &Path,
    b: &Path,
    cache: &Cache,
    program: &Path,
    progress: &dyn Progress,
) -> Result<Vec<PathBuf>> {
    // The partition GUID is derived from the root hash.
    let Some((root_a, root_b)) = root(a)
        .zip(root(b))
        .filter(|(a, b)| a.part_guid != b.part_guid)
    else {
        return Ok(Vec::new());
    };
    let tools =
        newest_tools(cache).context("the cache has no fsck.erofs yet; run `hive bake` once")?;
    let extract = |image: &Path, partition: gpt::partition::Partition| -> Result<Listing> {
        let scratch = cache.scratch("verify")?;
        let file = File::open(image)?;
        let length = (partition.last_lba + 1).saturating_sub(partition.first_lba) * SECTOR;
        io::copy(
            &mut Window::new(&file, partition.first_lba * SECTOR, length),
            &mut File::create(scratch.path().join("erofs"))?,
        )?;
        let task = ToolTask {
            tools: tools.clone(),
            binds: vec![(scratch.path().to_owned(), "out".into())],
            command: [
                "fsck.erofs",
                "--extract=/out/tree",
                "--no-preserve-owner",
                "/out/erofs",
            ]
            .map(str::to_owned)
            .to_vec(),
        };
        // The extracted tree has set-user-ID programs.
        fs::set_permissions(
            scratch.path(),
            std::os::unix::fs::PermissionsExt::from_mode(0o700),
        )?;
        namespace::run(program, &Task::Tool(task), progress)?;
        Ok(list(&scratch.path().join("tree"))?)
    };
    let context = |image: &Path| format!("extracting the root file system of {}", image.display());
    Ok(differences(
        &extract(a, root_a).with_context(|| context(a))?,
        &extract(b, root_b).with_context(|| context(b))?,
    ))
}

fn root(image: &Path) -> Option<gpt::partition::Partition> {
    let table = gpt::GptConfig::new().writable(false).open(image).ok()?;
    table
        .partitions()
        .values()
        .find(|partition| partition.name == NAME_ROOT_A)
        .cloned()
}

fn newest_tools(cache: &Cache) -> Option<PathBuf> {
    let steps = fs::read_dir(cache.root().join("steps").join(crate::tools::STEP)).ok()?;
    let used = |step: PathBuf| Some((step.join("inputs.json").metadata().ok()?.mtime(), step));
    Some(
        steps
            .flatten()
            .filter_map(|step| used(step.path()))
            .max()?
            .1
            .join(crate::tools::ROOT),
    )
}

fn list(tree: &Path) -> io::Result<Listing> {
    let mut listing = Listing::new();
    let mut directories = vec![(tree.to_owned(), PathBuf::from("/"))];
    while let Some((directory, inside)) = directories.pop() {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let (path, name, metadata) = (
                entry.path(),
                inside.join(entry.file_name()),
                entry.metadata()?,
            );
            let mut content = String::new();
            if metadata.is_file() {
                content = sha256_file(&path)?.0;
            } else if metadata.is_symlink() {
                content = fs::read_link(&path)?.display().to_string();
            } else if metadata.is_dir() {
                directories.push((path, name.clone()));
            }
            listing.insert(name, (metadata.mode(), content));
        }
    }
    Ok(listing)
}

fn differences(a: &Listing, b: &Listing) -> Vec<PathBuf> {
    let paths: BTreeSet<&PathBuf> = a.keys().chain(b.keys()).collect();
    paths
        .into_iter()
        .filter(|path| a.get(*path) != b.get(*path))
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_links_and_presence_are_compared() {
        let [a, b] = ["a", "b"].map(|name| {
            let tree = tempfile::tempdir().unwrap();
            let etc = tree.path().join("etc");
            fs::create_dir(&etc).unwrap();
            for (file, content) in [("same", "x"), ("hostid", name), (name, "")] {
                fs::write(etc.join(file), content).unwrap();
            }
            std::os::unix::fs::symlink(name, etc.join("link")).unwrap();
            list(tree.path()).unwrap()
        });
        assert_eq!(
            differences(&a, &b),
            ["/etc/a", "/etc/b", "/etc/hostid", "/etc/link"].map(PathBuf::from)
        );
    }
}
