//! The uncommitted edits that a command applied, so that a checkout which lacks them can be recognized.
//!
//! Edits are described by line rather than by file, because people often edit a file further before they commit it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use hive_builder::cache::sha256_hex;
use hive_builder::lock::LOCK_FILE;
use serde::{Deserialize, Serialize};

use super::checkout::{commit, git, git_output};

/// With [`MAX_LINES`], this keeps the record well below the size limit of a Docker config.
const MAX_FILES: usize = 100;
const MAX_LINES: usize = 50;
/// Where a file counts before git tracks it. Elsewhere, it is more likely a note or a log.
const READ_DIRECTORIES: [&str; 3] = ["inventory", "secrets", "roles"];
/// The shared state has versions of its own, and documents are not applied.
const IGNORED: [&str; 2] = [":!operators", ":!*.md"];

/// The edits of one checkout.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Edits {
    /// Identifies the working tree.
    tree: String,
    /// `None` on a detached HEAD.
    branch: Option<String>,
    /// By path below the site.
    files: BTreeMap<String, Difference>,
}

/// How an edit changed a file.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Difference {
    /// How often a line occurred before and after, by its digest.
    lines: BTreeMap<String, (usize, usize)>,
    /// The digest of the new content, if lines were only moved.
    reordered: Option<String>,
}

/// The digest of each line. Line endings differ between machines.
fn lines(content: &[u8]) -> Vec<String> {
    let lines = content.split(|byte| *byte == b'\n');
    let lines = lines
        .map(<[u8]>::trim_ascii_end)
        .filter(|line| !line.is_empty());
    lines
        .map(|line| format!("{:.12}", sha256_hex(line)))
        .collect()
}

fn digest(lines: &[String]) -> String {
    sha256_hex(lines.concat().as_bytes())
}

impl Difference {
    fn between(old: &[u8], new: &[u8]) -> Option<Self> {
        let (old, new) = (lines(old), lines(new));
        let mut counts = BTreeMap::<String, (usize, usize)>::new();
        for line in &old {
            counts.entry(line.clone()).or_default().0 += 1;
        }
        for line in &new {
            counts.entry(line.clone()).or_default().1 += 1;
        }
        counts.retain(|_, (before, after)| before != after);
        (old != new).then(|| Self {
            reordered: counts.is_empty().then(|| digest(&new)),
            lines: counts.into_iter().take(MAX_LINES).collect(),
        })
    }

    /// Whether each line was added to or removed from `content` too.
    fn is_in(&self, content: &[u8]) -> bool {
        let all = lines(content);
        let has_changed = |(line, (before, after)): (&String, &(usize, usize))| {
            let count = all.iter().filter(|other| *other == line).count();
            count.cmp(before) == after.cmp(before)
        };
        self.lines.iter().all(has_changed)
            && (self.reordered.as_ref()).is_none_or(|wanted| *wanted == digest(&all))
    }
}

/// A fresh clone in the same place is another tree.
fn tree(root: &Path) -> String {
    let directory = fs::metadata(root).ok();
    let directory = directory.map(|metadata| (metadata.ino(), metadata.created().ok()));
    let machine = rustix::system::uname();
    sha256_hex(format!("{:?} {directory:?}", machine.nodename()).as_bytes())
}

fn branch(root: &Path) -> Option<String> {
    git(root, &["symbolic-ref", "--quiet", "HEAD"])
}

/// A missing file counts as empty.
fn in_commit(root: &Path, commit: &str, path: &str) -> Vec<u8> {
    let name = format!("{commit}:./{path}");
    git_output(root, &["cat-file", "--filters", &name]).unwrap_or_default()
}

fn in_tree(root: &Path, path: &str) -> Vec<u8> {
    let path = root.join(path);
    match fs::read_link(&path) {
        Ok(target) => target.into_os_string().into_encoded_bytes(),
        Err(_) => fs::read(path).unwrap_or_default(),
    }
}

fn uncommitted(root: &Path, path: &str) -> Option<Difference> {
    let contents = [in_commit(root, "HEAD", path), in_tree(root, path)];
    let [old, new] = contents.map(|content| match path == LOCK_FILE {
        true => packages(&content),
        false => content,
    });
    Difference::between(&old, &new)
}

/// A lock without its images. A deployment writes those itself, and `hive apply` recognizes a checkout that lacks them.
fn packages(lock: &[u8]) -> Vec<u8> {
    let text = String::from_utf8_lossy(lock);
    let tables = text.lines().skip_while(|line| !line.starts_with('['));
    let tables = tables.take_while(|line| line.trim_end() != "[[image]]");
    Vec::from_iter(tables).join("\n").into_bytes()
}

impl Edits {
    /// `None` if the site has no uncommitted edits.
    pub fn of(root: &Path) -> Option<Self> {
        let changed = [
            "diff-index",
            "--name-only",
            "-z",
            "--relative",
            "HEAD",
            "--",
            ".",
        ];
        let changed = git_output(root, &[&changed[..], &IGNORED].concat())?;
        let new = ["ls-files", "-z", "--others", "--exclude-standard", "--"];
        let new = git_output(root, &[&new[..], &READ_DIRECTORIES, &IGNORED].concat())?;
        let paths = String::from_utf8_lossy(&[changed, new].concat()).into_owned();
        let paths = BTreeSet::from_iter(paths.split_terminator('\0')).into_iter();
        let files = paths.filter_map(|path| Some((path.to_owned(), uncommitted(root, path)?)));
        let files = BTreeMap::from_iter(files.take(MAX_FILES));
        (!files.is_empty()).then(|| Self {
            tree: tree(root),
            branch: branch(root),
            files,
        })
    }

    /// The files whose edits, made on top of commit `base`, are neither in this checkout nor in its history.
    pub fn missing(&self, root: &Path, base: &str) -> Vec<&str> {
        let is_same_tree = self.tree == tree(root);
        // Whoever made the edits may take them back.
        if is_same_tree && self.branch.is_some() && self.branch == branch(root) {
            return Vec::new();
        }
        let is_continued = is_same_tree && commit(root).as_deref() == Some(base);
        let range = format!("{base}..HEAD");
        let has = |path: &str, difference: &Difference| {
            let in_history = || {
                let list = [
                    "--literal-pathspecs",
                    "rev-list",
                    "--full-history",
                    &range,
                    "--",
                    path,
                ];
                let commits = git(root, &list).unwrap_or_default();
                (commits.lines()).any(|commit| difference.is_in(&in_commit(root, commit, path)))
            };
            difference.is_in(&in_tree(root, path))
                || is_continued && uncommitted(root, path).is_some()
                || in_history()
        };
        let files = self.files.iter();
        let missing = files.filter(|(path, difference)| !has(path, difference));
        missing.map(|(path, _)| path.as_str()).collect()
    }
}

#[cfg(test)]
mod tests {
    use hive_system::Program;

    use super::*;

    const SETUP: &str = "git init -q -b main a; cd a; mkdir -p site/inventory site/operators; cd site
        printf 'alice\\nvera\\nci\\n' >inventory/hive.yml; echo 1 >operators/private.json; commit; git branch old";
    const HIVE: [&str; 1] = ["inventory/hive.yml"];

    fn sh(directory: &Path, script: &str) {
        let commit = "commit() { git add -A; git -c user.name=a -c user.email=a@example.test commit -qm change; }";
        let shell = Program::new("sh").dir(directory).arg("-ec");
        shell.arg(format!("{commit}; {script}")).output().unwrap();
    }

    /// What is missing from the `checkout` in which `later` ends, after `edit` was applied in checkout `a`.
    fn missing(edit: &str, later: &str, checkout: &str) -> Vec<String> {
        let directory = tempfile::tempdir().unwrap();
        let site = |name: &str| directory.path().join(name).join("site");
        sh(directory.path(), &format!("{SETUP}; {edit}"));
        let (edits, base) = (Edits::of(&site("a")), commit(&site("a")).unwrap());
        sh(&site("a"), later);
        let missing = edits
            .iter()
            .flat_map(|edits| edits.missing(&site(checkout), &base));
        missing.map(str::to_owned).collect()
    }

    #[test]
    fn another_branch_or_clone_needs_the_edits_or_their_commit() {
        let (edit, clone) = (
            "sed -i /vera/d inventory/hive.yml",
            "git clone -q .. ../../b",
        );
        let more = "echo bob >>inventory/hive.yml";
        assert_eq!(missing(edit, "commit; git checkout -q old", "a"), HIVE);
        let diverged = format!("commit; git checkout -q old; {more}; commit");
        assert_eq!(missing(edit, &diverged, "a"), HIVE);
        assert_eq!(missing(edit, clone, "b"), HIVE);
        assert_eq!(
            missing(
                "sort -r -o inventory/hive.yml inventory/hive.yml",
                clone,
                "b"
            ),
            HIVE
        );
        assert_eq!(missing("rm inventory/hive.yml", clone, "b"), HIVE);
        assert_eq!(
            missing("echo x >'inventory/a b'", clone, "b"),
            ["inventory/a b"]
        );
        for (later, checkout) in [
            (format!("{more}; commit; {clone}"), "b"),
            (
                format!("commit; echo vera >>inventory/hive.yml; commit; {clone}"),
                "b",
            ),
            (format!("commit; {clone} -c core.autocrlf=true"), "b"),
            ("git checkout -q .".to_owned(), "a"),
            (
                "git checkout -qb new; echo vera >inventory/hive.yml".to_owned(),
                "a",
            ),
        ] {
            assert_eq!(missing(edit, &later, checkout), [""; 0], "{later}");
        }
    }

    #[test]
    fn only_the_packages_of_the_lock_count() {
        let lock = "printf 'version = 1\\n[[set]]\\na\\n' >hive.lock; commit";
        let images = "sed -i s/1/2/ hive.lock; printf '[[image]]\\nb\\n' >>hive.lock";
        for (edit, expected) in [(images, 0), ("sed -i s/a/c/ hive.lock", 1)] {
            let missing = missing(&format!("{lock}; {edit}"), "git clone -q .. ../../b", "b");
            assert_eq!(missing.len(), expected, "{edit}");
        }
    }

    #[test]
    fn files_that_are_not_applied_do_not_count() {
        let edit = "echo 2 >operators/private.json; echo x >log; echo x >inventory/README.md; touch inventory/hive.yml";
        assert_eq!(missing(edit, "git clone -q .. ../../b", "b"), [""; 0]);
    }
}
