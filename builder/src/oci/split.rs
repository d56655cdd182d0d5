//! Splits an installed system into layers that other images and later versions share.
//!
//! The first layer has the files of Debian's essential packages, and each large package has its own. The last has
//! everything else, including all directories and what package scripts wrote outside `/usr`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::Result;
use flate2::read::GzDecoder;
use tar::{Archive, Builder, Entry, EntryType, Header};

use super::Blob;
use super::blob::Hashing;
use super::layer::{Format, Summary};
use crate::deb::Control;
use crate::tree::database::ADMIN_DIR;

/// In KiB. Docker's cost per layer outweighs the sharing of a smaller package.
const LARGE: u64 = 16 << 10;
/// Leaves most of overlay2's 128 layers to images that are built on top.
const MAX_LARGE: usize = 16;

/// Writes the layers of `whole` to `out`, named by their digests.
pub(crate) fn split(whole: &Blob, format: Format, out: &Path) -> Result<Vec<Summary>> {
    let open = || anyhow::Ok(Archive::new(GzDecoder::new(whole.open()?)));
    let (owners, last) = owners(open()?)?;
    let mut layers = Vec::new();
    for index in 0..=last {
        let file = BufWriter::new(File::create(out.join(index.to_string()))?);
        layers.push((Builder::new(Hashing::new(file)), BTreeSet::new()));
    }
    let mut directories = BTreeMap::<PathBuf, Header>::new();
    for entry in open()?.entries()? {
        let entry = entry?;
        let path = entry.path()?.into_owned();
        let owner = match entry.header().entry_type() {
            EntryType::Directory => {
                directories.insert(path.clone(), entry.header().clone());
                layers[last].1.insert(path.clone());
                None
            }
            // A hard link cannot span layers.
            EntryType::Link => entry.link_name()?.and_then(|target| owners.get(&*target)),
            _ => owners.get(&path),
        };
        let (tar, written) = &mut layers[owner.copied().unwrap_or(last)];
        for parent in Vec::from_iter(path.ancestors().skip(1)).into_iter().rev() {
            if let Some(header) = directories.get(parent)
                && written.insert(parent.to_owned())
            {
                tar.append_data(&mut header.clone(), parent, io::empty())?;
            }
        }
        copy(entry, &path, tar)?;
    }
    let mut summaries = Vec::new();
    for (index, (tar, _)) in layers.into_iter().enumerate() {
        let (mut file, diff_id) = tar.into_inner()?.finish();
        file.flush()?;
        let (archive, path) = (out.join(index.to_string()), out.join("compressed"));
        format.compress(File::open(&archive)?, File::create(&path)?)?;
        std::fs::remove_file(archive)?;
        let Blob { digest, size, .. } = Blob::from_file(&path)?;
        std::fs::rename(path, out.join(digest.hex()))?;
        summaries.push(Summary {
            digest,
            size,
            diff_id,
        });
    }
    Ok(summaries)
}

fn copy(mut entry: Entry<'_, impl Read>, path: &Path, tar: &mut Builder<impl Write>) -> Result<()> {
    let mut attributes = Vec::new();
    for extension in entry.pax_extensions()?.into_iter().flatten() {
        let extension = extension?;
        attributes.push((extension.key()?, extension.value_bytes()));
    }
    tar.append_pax_extensions(attributes)?;
    let mut header = entry.header().clone();
    match entry.link_name()?.map(|target| target.into_owned()) {
        Some(target) => tar.append_link(&mut header, path, target)?,
        None => tar.append_data(&mut header, path, entry)?,
    }
    Ok(())
}

/// The layer of each shared file, and the number of shared layers.
fn owners(mut archive: Archive<impl Read>) -> Result<(BTreeMap<PathBuf, usize>, usize)> {
    let mut database = BTreeMap::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = entry.path()?.to_string_lossy().into_owned();
        if let Some(name) = path
            .strip_prefix(ADMIN_DIR)
            .filter(|name| *name == "/status" || name.ends_with(".list"))
        {
            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes)?;
            database.insert(
                name.to_owned(),
                String::from_utf8_lossy(&bytes).into_owned(),
            );
        }
    }
    let read = |name: &str| database.get(name).map_or("", String::as_str);
    let packages = Vec::from_iter(
        read("/status")
            .split("\n\n")
            .map(|stanza| Control(stanza.into())),
    );
    let (groups, mut owners) = (groups(&packages), BTreeMap::new());
    for (index, group) in groups.iter().enumerate() {
        for path in group
            .iter()
            .flat_map(|package| read(&format!("/info/{}.list", package.info_name())).lines())
        {
            // Before Debian 13, packages list `/bin` and `/lib`, which are links into `/usr`.
            owners.insert(
                format!("usr{}", path.strip_prefix("/usr").unwrap_or(path)).into(),
                index,
            );
        }
    }
    Ok((owners, groups.len()))
}

/// The packages of each shared layer. Docker reuses a layer only on top of the same ones, so the largest come first.
fn groups(packages: &[Control]) -> Vec<Vec<&Control>> {
    let (mut base, mut others): (Vec<_>, Vec<_>) = packages
        .iter()
        .partition(|package| package.field("Essential") == Some("yes"));
    let mut next = 0;
    while let Some(&package) = base.get(next) {
        let relations = ["Pre-Depends", "Depends"]
            .into_iter()
            .filter_map(|name| package.field(name))
            .flat_map(|list| list.split(','));
        // Which alternative is installed depends on the image.
        let names = Vec::from_iter(
            relations
                .filter(|relation| !relation.contains('|'))
                .filter_map(|relation| relation.trim().split([' ', ':']).next()),
        );
        base.extend(others.extract_if(.., |other| names.contains(&other.package())));
        next += 1;
    }
    let size = |package: &Control| {
        package
            .field("Installed-Size")
            .and_then(|size| size.parse::<u64>().ok())
    };
    others.retain(|package| size(package) >= Some(LARGE));
    others.sort_by_key(|package| Reverse(size(package)));
    [base]
        .into_iter()
        .chain(
            others
                .into_iter()
                .take(MAX_LARGE)
                .map(|package| vec![package]),
        )
        .collect()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::oci::layer;

    /// `$0` is the version of the small package.
    const TREE: &str = r#"mkdir -p usr/bin etc empty var/lib/dpkg/info
        package() {
            printf "Package: $1\n$3\n\n" >>var/lib/dpkg/status
            printf "/usr/bin\n/bin/$1\n/usr/$1/$long\n/etc/$1\n" >var/lib/dpkg/info/$1.list
            mkdir -m 710 usr/$1; echo $2 >usr/bin/$1; ln -s /$long usr/$1/$long; echo $0 >etc/$1
        }
        long=$(printf %0120d 0)
        package shell 1 'Essential: yes\nDepends: libc (>= 1), small | other'
        package libc 1 'Installed-Size: 99999'
        package large 1 'Installed-Size: 99999'
        package small $0 'Installed-Size: 1'
        ln usr/bin/large usr/bin/linked"#;

    /// Checks that the layers add up to the tree.
    fn layers(version: &str, format: Format) -> Vec<Summary> {
        let [tree, out, merged] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let run = |command: &mut Command| assert!(command.status().unwrap().success());
        run(Command::new("sh")
            .args(["-ec", TREE, version])
            .current_dir(&tree));
        let file = out.path().join("whole");
        let whole = layer::from_tree(tree.path(), &file).unwrap();
        let layers = split(&Blob::from_file(&file).unwrap(), format, out.path()).unwrap();
        for layer in &layers {
            run(Command::new("tar")
                .arg("-xpf")
                .arg(out.path().join(layer.digest.hex()))
                .current_dir(&merged));
        }
        assert_eq!(layer::from_tree(merged.path(), &file).unwrap(), whole);
        layers
    }

    #[test]
    fn a_change_to_a_small_package_changes_only_the_last_layer() {
        for format in [Format::Gzip, Format::Zstd] {
            let (old, new) = (layers("1", format), layers("2", format));
            assert_eq!(
                Vec::from_iter(old.iter().zip(&new).map(|(old, new)| old == new)),
                [true, true, false]
            );
        }
    }
}
