//! Keeps package scripts from compiling Python bytecode that the scrub list would delete again.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Ends a compiler that is run as a program. It can still be imported.
const EXIT_EARLY: &[u8] = b"#!/bin/true\nif __name__ == '__main__': raise SystemExit\n";

/// Runs `work` while the bytecode compilers in `root` do nothing.
pub(super) fn disabled(root: &Path, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let mut originals = Vec::new();
    for path in compilers(root).context("searching for Python in the tree")? {
        let disabling = || format!("disabling {}", path.display());
        let original = fs::read(&path).with_context(disabling)?;
        fs::write(&path, [EXIT_EARLY, &original].concat()).with_context(disabling)?;
        originals.push((path, original));
    }
    work()?;
    for (path, original) in originals {
        fs::write(&path, original).with_context(|| format!("restoring {}", path.display()))?;
    }
    Ok(())
}

fn compilers(root: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut paths = vec![root.join("usr/bin/py3compile")];
    for entry in fs::read_dir(root.join("usr/lib"))? {
        let entry = entry?;
        if entry
            .file_name()
            .as_encoded_bytes()
            .starts_with(b"python3.")
            && entry.file_type()?.is_dir()
        {
            paths.push(entry.path().join("py_compile.py"));
        }
    }
    paths.retain(|path| {
        path.symlink_metadata()
            .is_ok_and(|metadata| metadata.is_file())
    });
    Ok(paths)
}
