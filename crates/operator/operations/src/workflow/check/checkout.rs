//! Checks the working tree: what Git would publish, misplaced variables, and files as Windows leaves them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use hive_system::Program;

use super::Finding;
use super::files::entries;
use crate::invocation::variables::Variables;
use crate::site::site_folder::{INVENTORY, VARIABLES};
use crate::site::vault::FILES;

/// A build directory may hold a whole source tree, of which only the files nearest to the top are examined.
const MAX_FILES: usize = 2000;
/// The next step for [`windows_damage`].
pub const USE_LF: &str = "save it with LF and without a byte order mark; `* text=auto eol=lf` in .gitattributes keeps it so";

/// Checks what all stages share.
pub fn site(variables: &Variables) -> Vec<Finding> {
    let root = variables.root();
    let mut findings = Vec::from_iter(keys_in_git(root, variables.directory("context_dir")));
    let inventory = variables
        .directory("inventory_path")
        .unwrap_or_else(|| root.join(INVENTORY));
    if inventory.is_dir() {
        findings.extend(stray_variables(root, &inventory));
    }
    for role in entries(&root.join("roles")).unwrap_or_default() {
        for directory in ["files", "templates"] {
            findings.extend(scripts(root, &role.join(directory)));
        }
    }
    findings
}

fn shown(root: &Path, path: &Path) -> String {
    path.strip_prefix(root)
        .unwrap_or(path)
        .display()
        .to_string()
}

/// Without git or a repository, nothing can be published.
fn keys_in_git(root: &Path, context: Option<PathBuf>) -> Option<Finding> {
    let directories = [Some(root.join(".hive")), context];
    let mut directories = directories
        .iter()
        .flatten()
        .filter(|directory| directory.is_dir());
    directories.find_map(|directory| {
        let first = |options: &[&str]| {
            let git = Program::new("git").arg("-C").arg(root).args(["ls-files", "-z"]);
            let listing = git.args(options).arg("--").arg(directory).output().ok()?;
            let listing = listing.text();
let mut names = listing.split('\0');
            names.find(|name| !name.is_empty() && !name.ends_with(".gitignore")).map(str::to_owned)
        };
        let name = shown(root, directory);
        if let Some(file) = first(&["--cached"]) {
            let help = format!("run `git rm -r --cached {name}`; if keys were pushed, replace them with `hive keys rotate`");
            return Some(Finding::warning(format!("Git tracks files in {name}, which holds private keys")).help(help).at(&file, 1));
        }
        let file = first(&["--others", "--exclude-standard"])?;
        let finding = Finding::warning(format!("Git does not ignore {name}, which holds private keys"));
        Some(finding.help(format!("run `echo '*' > {name}/.gitignore`")).at(&file, 1))
    })
}

/// Warns of the `files` of a stack that a clone of the site would lack. Git is run in each file's directory, which may be
/// a clone of the application's repository.
pub fn ignored(root: &Path, stack: &str, files: &BTreeSet<String>) -> Vec<Finding> {
    let git = |directory: &Path| Program::new("git").arg("-C").arg(directory);
    if git(root).args(["rev-parse", "--git-dir"]).output().is_err() {
        return Vec::new();
    }
    let mut directories = BTreeMap::<&Path, Vec<&Path>>::new();
    for path in files
        .iter()
        .map(Path::new)
        .filter(|path| !path.starts_with(".hive"))
    {
        let names = directories
            .entry(path.parent().unwrap_or(path))
            .or_default();
        names.extend(path.file_name().map(Path::new));
    }
    let mut findings = Vec::new();
    for (directory, names) in directories {
        let arguments = [
            "--literal-pathspecs",
            "ls-files",
            "-z",
            "--others",
            "--ignored",
            "--exclude-standard",
            "--",
        ];
        let Ok(listing) = git(&root.join(directory))
            .args(arguments)
            .args(names)
            .output()
        else {
            continue;
        };
        for name in listing.text().split_terminator('\0') {
            let path = directory.join(name).display().to_string();
            let message = format!(
                "Git ignores {path}, so a clone of the site would deploy stack `{stack}` without it"
            );
            let help = match path.contains(FILES) {
                true => "it is encrypted; add it with `git add -f`".to_owned(),
                false => format!(
                    "if it has passwords, run `hive secret encrypt {path}`; otherwise add it with `git add -f`"
                ),
            };
            findings.push(Finding::warning(message).help(help).at(&path, 1));
        }
    }
    findings
}

/// The files in and below `top`, level by level. Unreadable directories are left to the step that needs them.
fn files_below(top: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let (mut paths, mut next) = (vec![top.to_owned()], 0);
    while next < paths.len() && paths.len() < MAX_FILES {
        paths.extend(entries(&paths[next]).unwrap_or_default());
        next += 1;
    }
    paths
        .into_iter()
        .take(MAX_FILES)
        .filter(|path| path.is_file())
}

fn start_of(path: &Path, length: u64) -> Vec<u8> {
    let mut start = Vec::new();
    File::open(path)
        .and_then(|file| file.take(length).read_to_end(&mut start))
        .map_or(Vec::new(), |_| start)
}

/// Settings in variable directories beside the inventory or in its subdirectories.
fn stray_variables(root: &Path, inventory: &Path) -> Vec<Finding> {
    let mut parents = entries(inventory).unwrap_or_default();
    parents.retain(|path| !VARIABLES.iter().any(|name| path.ends_with(name)));
    parents.push(root.to_owned());
    let mut findings = Vec::new();
    for (parent, name) in parents
        .iter()
        .flat_map(|parent| VARIABLES.map(|name| (parent, name)))
    {
        let (stray, proper) = (parent.join(name), inventory.join(name));
        if fs::canonicalize(&stray).ok() == fs::canonicalize(&proper).ok() {
            continue;
        }
        for path in files_below(&stray) {
            let text = String::from_utf8_lossy(&start_of(&path, 1 << 20)).into_owned();
            for (number, line) in (1..).zip(text.lines()) {
                if let Some((key, _)) = line.split_once(':').filter(|_| line.starts_with("hive_")) {
                    let finding = Finding::warning(format!(
                        "`{key}` is ignored: hive does not read {}",
                        shown(root, &stray)
                    ));
                    let help = format!("move it to {}", shown(root, &proper));
                    findings.push(finding.help(help).at(&shown(root, &path), number));
                }
            }
        }
    }
    findings
}

/// Why Linux cannot use a script or key with this content.
pub fn windows_damage(content: &[u8]) -> Option<&'static str> {
    let first = content.split(|byte| *byte == b'\n').next()?;
    if first.starts_with(b"\xef\xbb\xbf#!") {
        Some("a script with a byte order mark, which does not start on Linux")
    } else if !first.ends_with(b"\r") {
        None
    } else if first.starts_with(b"#!") {
        Some("a script with CRLF line endings, which does not start on Linux")
    } else {
        first
            .starts_with(b"-----BEGIN OPENSSH PRIVATE KEY")
            .then_some("a private key with CRLF line endings, which OpenSSH rejects")
    }
}

/// A warning for each damaged script or key at or below `top`.
pub fn scripts<'r>(root: &'r Path, top: &Path) -> impl Iterator<Item = Finding> + use<'r> {
    files_below(top).filter_map(move |path| {
        let damage = windows_damage(&start_of(&path, 256))?;
        Some(
            Finding::warning(format!("this is {damage}"))
                .help(USE_LF)
                .at(&shown(root, &path), 1),
        )
    })
}
