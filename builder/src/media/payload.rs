//! Extra files that the media carry to every host.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use hive_inventory::install::{MEDIA_PAYLOAD, MediaFile};

#[derive(Debug)]
pub struct PayloadFile {
    pub source: PathBuf,
    pub file: MediaFile,
}

/// Hashes the files under `directory`, following symbolic links, and sorts them by path.
pub fn list(directory: &Path) -> Result<Vec<PayloadFile>> {
    let mut files = Vec::new();
    if directory.symlink_metadata().is_ok() {
        collect(directory, MEDIA_PAYLOAD, &mut files)?;
    }
    files.sort();
    files
        .into_iter()
        .map(|(path, source)| {
            Ok(PayloadFile {
                file: super::describe(&source, path)?,
                source,
            })
        })
        .collect()
}

fn collect(directory: &Path, prefix: &str, files: &mut Vec<(String, PathBuf)>) -> Result<()> {
    for entry in fs::read_dir(directory)
        .with_context(|| format!("listing the payload {}", directory.display()))?
    {
        let entry = entry?;
        let source = entry.path();
        let shown = source.display();
        let path = format!("{prefix}{}", entry.file_name().to_string_lossy());
        // Paths become URLs and TFTP requests as they are.
        ensure!(
            path.len() <= 200
                && path
                    .bytes()
                    .all(|b| b.is_ascii_alphanumeric() || b"/._+-".contains(&b)),
            "payload {shown}: a path may have up to 200 letters, digits and `._+-`; rename it"
        );
        let metadata = source
            .metadata()
            .with_context(|| format!("reading the payload {shown}"))?;
        if metadata.is_dir() {
            collect(&source, &(path + "/"), files)?;
        } else {
            ensure!(
                metadata.is_file(),
                "payload {shown} is not a regular file; remove it"
            );
            files.push((path, source));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn follows_links_and_rejects_what_cannot_be_served() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        assert!(list(&at("absent")).unwrap().is_empty());
        fs::create_dir(at("a")).unwrap();
        fs::write(at("z"), "abc").unwrap();
        symlink("../z", at("a/link")).unwrap();
        let files = list(dir.path()).unwrap();
        let found: Vec<_> = files
            .iter()
            .map(|f| (f.file.path.as_str(), f.file.size))
            .collect();
        assert_eq!(found, [("payload/a/link", 3), ("payload/z", 3)]);
        for (name, target) in [
            ("with space", "z"),
            ("dangling", "absent"),
            ("loop", "."),
            ("device", "/dev/null"),
        ] {
            symlink(target, at(name)).unwrap();
            assert!(list(dir.path()).unwrap_err().to_string().contains(name));
            fs::remove_file(at(name)).unwrap();
        }
    }
}
