//! Queries the Git repository that a directory is in.

use std::ffi::OsStr;
use std::path::Path;

use hive_system::Program;

/// The files that are tracked, or that `git add -A` would add.
pub const PUBLISHED: &[&str] = &["--cached", "--others", "--exclude-standard"];
/// The untracked files that Git ignores, with whole directories as one entry.
pub const IGNORED: &[&str] = &["--others", "--ignored", "--exclude-standard", "--directory"];

/// The result of `git ls-files` for `paths`, relative to `directory`. `None` without Git or a repository.
pub fn files(
    directory: &Path,
    options: &[&str],
    paths: impl IntoIterator<Item = impl AsRef<OsStr>>,
) -> Option<Vec<String>> {
    let git = Program::new("git").arg("-C").arg(directory);
    let git = git.args(["--literal-pathspecs", "ls-files", "-z"]);
    let listing = git
        .args(options)
        .arg("--")
        .args(paths)
        .output()
        .ok()?
        .text();
    let names = listing.split_terminator('\0');
    Some(
        names
            .map(|name| name.trim_end_matches('/').to_owned())
            .collect(),
    )
}

/// Whether Git tracks a file, or would add it.
pub fn is_published(directory: &Path, path: &str) -> bool {
    files(directory, PUBLISHED, [path]).is_some_and(|found| !found.is_empty())
}
