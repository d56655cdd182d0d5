//! The git checkout that holds the site.

use std::path::Path;

use anyhow::anyhow;
use hive_access::history::Entry;
use hive_system::Program;

use crate::error::{CommandError, Result};

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let program = Program::new("git").dir(root).env("GIT_OPTIONAL_LOCKS", "0");
    Some(program.args(arguments).text().ok()?.trim().to_owned())
}

/// `None` outside a repository, or without git.
pub(super) fn commit(root: &Path) -> Option<String> {
    git(root, &["rev-parse", "--verify", "HEAD"])
}

/// Whether tracked files of the site have uncommitted changes.
pub(super) fn is_dirty(root: &Path) -> bool {
    let status = git(
        root,
        &["status", "--porcelain", "--untracked-files=no", "."],
    );
    status.is_some_and(|changes| !changes.is_empty())
}

/// Fails unless the checkout contains the commit that was `applied` last.
pub(super) fn require(root: &Path, applied: &Entry) -> Result<()> {
    let is_hash = |text: &&str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let Some(hash) = applied.commit.as_deref().filter(is_hash) else {
        return Ok(());
    };
    if git(root, &["merge-base", "--is-ancestor", hash, "HEAD"]).is_some() {
        return Ok(());
    }
    let remedy = if commit(root).is_none() {
        "run hive in a git checkout of the site, where `git status` works"
    } else if git(root, &["rev-parse", "--is-shallow-repository"]).as_deref() == Some("true") {
        "the clone is shallow; run `git fetch --unshallow` and `git pull`"
    } else {
        "run `git pull`"
    };
    let error = anyhow!(
        "this checkout lacks commit {hash:.12}, which {} applied last, and may undo its changes",
        applied.operator
    );
    Err(CommandError::from(error).hint(remedy))
}
