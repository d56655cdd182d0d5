//! Checks of what a bake needs on the build machine. Each error names the fix.

use std::path::Path;

use anyhow::{Context, Result};
use hive_inventory::image::ImageSettings;
use hive_system::Program;

use crate::cache::Cache;
use crate::lock::archive;

/// Free space that a cold bake needs: packages, the unpacked root and the image.
const FREE_GIB: u64 = 3;

/// Checks that apt, Debian's keyring and a default mirror are available. Returns the mirror.
pub fn mirror() -> Result<String> {
    Program::new("apt-get")
        .package("apt")
        .arg("--version")
        .output()?;
    let archives = archive::archives(Path::new("."), &ImageSettings::default())?;
    let debian = archives.first().context("no Debian mirror is configured")?;
    // Without credentials: this output gets pasted into bug reports.
    Ok(debian.url.rsplit('@').next().unwrap_or_default().to_owned())
}

/// Checks that the cache is writable and has free space. Returns its location and free space.
pub fn cache(root: Option<&Path>) -> Result<String> {
    let cache = Cache::open(root)?;
    cache.scratch("doctor")?;
    let stats = rustix::fs::statvfs(cache.root())?;
    let free = (stats.f_bavail * stats.f_frsize) >> 30;
    let found = format!("{}, {free} GiB free", cache.root().display());
    anyhow::ensure!(
        free >= FREE_GIB,
        "{found}; a bake needs about {FREE_GIB} GiB. Run `hive cache gc`, or set HIVE_CACHE to a larger file system"
    );
    Ok(found)
}
