//! `cargo xtask e2e --changed`: the suites that cover the files changed since a commit.

use std::collections::BTreeSet;

use crate::cases::Resume;
use crate::step::{self, Parts, Result, program, root};
use crate::suites::{self, Suite};
use crate::test;

/// Lists the affected suites, and runs them unless `only_list`. `base` defaults to the upstream branch, or else to `HEAD`.
pub fn run(base: Option<&str>, only_list: bool) -> Result {
    let upstream = || git(&["merge-base", "HEAD", "@{upstream}"]).unwrap_or_else(|_| "HEAD".into());
    let base = base.map_or_else(upstream, str::to_owned);
    let changed = git(&[
        "diff",
        "--name-only",
        "--no-renames",
        "--end-of-options",
        base.trim(),
        "--",
    ])?;
    let untracked = git(&["ls-files", "--others", "--exclude-standard"])?;
    let files = BTreeSet::from_iter(changed.lines().chain(untracked.lines()));
    let affected = affected(&files);
    if affected.is_empty() {
        println!(
            "No suite covers the files changed since {}. `./test.sh` is enough.",
            base.trim()
        );
    }
    for (suite, file) in &affected {
        println!("{:<12}{:<9}{file}", suite.name, suite.duration());
    }
    if only_list {
        return Ok(());
    }
    let mut parts = Parts::default();
    for (suite, _) in affected {
        parts.run(&format!("suite {}", suite.name), || {
            test::e2e(suite.name, "", Resume::Since(None))
        });
    }
    parts.finish()
}

/// Each suite that covers one of `files`, with the first such file.
fn affected<'a>(files: &BTreeSet<&'a str>) -> Vec<(&'static Suite, &'a str)> {
    let first =
        |suite: &'static Suite| Some((suite, *files.iter().find(|file| suite.covers_file(file))?));
    suites::SUITES.iter().filter_map(first).collect()
}

fn git(arguments: &[&str]) -> Result<String> {
    step::read(program("git", arguments).current_dir(root()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_selects_the_suites_that_cover_its_directory() {
        let names =
            |file| Vec::from_iter(affected(&[file].into()).iter().map(|(suite, _)| suite.name));
        assert_eq!(names("crates/host/lease/src/voter.rs"), ["ordinary", "vip"]);
        assert_eq!(names("crates/host/leases.rs"), [""; 0]);
        assert_eq!(names("docs/support.md"), [""; 0]);
        assert_eq!(names("examples/https/README.md"), [""; 0]);
    }
}
