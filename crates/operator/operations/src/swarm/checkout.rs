//! The git checkout that holds the site.

use std::path::Path;

use anyhow::anyhow;
use hive_access::history::Entry;
use hive_system::Program;

use super::edits::Edits;
use crate::error::{CommandError, Result};

/// What git prints; `None` if it fails.
pub(crate) fn git_output(root: &Path, arguments: &[&str]) -> Option<Vec<u8>> {
    let program = Program::new("git").dir(root).env("GIT_OPTIONAL_LOCKS", "0");
    Some(program.args(arguments).output().ok()?.stdout)
}

pub(crate) fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let output = git_output(root, arguments)?;
    Some(String::from_utf8_lossy(&output).trim().to_owned())
}

/// `None` outside a repository, or without git.
pub(crate) fn commit(root: &Path) -> Option<String> {
    git(root, &["rev-parse", "--verify", "HEAD"])
}

/// Whether tracked files of the site have uncommitted changes.
pub(crate) fn is_dirty(root: &Path) -> bool {
    let status = git(
        root,
        &["status", "--porcelain", "--untracked-files=no", "."],
    );
    status.is_some_and(|changes| !changes.is_empty())
}

/// Fails unless the checkout contains the commit that was `applied` last, and the `edits` that were applied with it.
pub(super) fn require(root: &Path, applied: &Entry, edits: Option<&Edits>) -> Result<()> {
    let is_hash = |text: &&str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let Some(hash) = applied.commit.as_deref().filter(is_hash) else {
        return Ok(());
    };
    if git(root, &["merge-base", "--is-ancestor", hash, "HEAD"]).is_some() {
        return require_edits(root, applied, hash, edits);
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

fn require_edits(root: &Path, applied: &Entry, hash: &str, edits: Option<&Edits>) -> Result<()> {
    let files = match edits {
        Some(edits) => edits.missing(root, hash).join(", "),
        // Release 0.3.0 recorded only that there were edits, which an unchanged checkout of its commit cannot have.
        None if applied.dirty
            && commit(root).as_deref() == Some(hash)
            && Edits::of(root).is_none() =>
        {
            "the site".to_owned()
        }
        None => String::new(),
    };
    if files.is_empty() {
        return Ok(());
    }
    let operator = &applied.operator;
    let error = anyhow!(
        "this checkout lacks the uncommitted edits of {files}, which {operator} applied last, and may undo them"
    );
    Err(CommandError::from(error).hint(format!(
        "once {operator} has committed and pushed them, run `git pull`, or merge them into this branch"
    )))
}
