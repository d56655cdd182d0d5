//! Checks the files that all stages share: the lock, roles and test scripts.

use std::fs;
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use hive_builder::lock::Lock;
use hive_runner::scripts;
use hive_site::SourceFile;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree;
use hive_system::{Failure, Program};

use super::Finding;

/// The directories of a role that hold only YAML.
const ROLE_DIRECTORIES: [&str; 5] = ["defaults", "handlers", "meta", "tasks", "vars"];

/// Checks the site in `root`.
pub fn check(root: &Path) -> Vec<Finding> {
    let name = |path: &Path| {
        path.strip_prefix(root)
            .unwrap_or(path)
            .to_string_lossy()
            .into_owned()
    };
    let mut findings = Vec::from_iter(lock(root));
    let mut list = |directory: PathBuf| {
        entries(&directory).unwrap_or_else(|error| {
            findings.push(
                Finding::error(format!("cannot list the directory: {error}"))
                    .at(&name(&directory), 1),
            );
            Vec::new()
        })
    };
    let roles = list(root.join("roles"));
    let directories = roles
        .iter()
        .flat_map(|role| ROLE_DIRECTORIES.map(|directory| role.join(directory)));
    let role_files = Vec::from_iter(directories.flat_map(&mut list));
    let mut tests = list(root.join(scripts::DIRECTORY));
    // In an application's repository, the files that are not executable are its own tests.
    let mut markers = hive_compose::project::COMPOSE_NAMES
        .iter()
        .chain(&["Dockerfile"]);
    if markers.any(|name| root.join(name).exists()) {
        tests.retain(|path| {
            path.metadata()
                .is_ok_and(|it| it.permissions().mode() & 0o111 != 0)
        });
    }
    for path in role_files {
        findings.extend(yaml(&path, name(&path)));
    }
    for path in tests.iter().filter(|path| !path.is_dir()) {
        findings.extend(script(path, &name(path)));
    }
    findings
}

/// The sorted entries of a directory that may be absent, without hidden files and backups.
pub(super) fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let listing = match fs::read_dir(directory) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        listing => listing?,
    };
    let mut paths = Vec::new();
    for entry in listing {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with('.') && !name.ends_with('~') {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

/// The first number after `marker`.
fn number_after(text: &str, marker: &str) -> Option<usize> {
    let (_, rest) = text.split_once(marker)?;
    rest.split(|c: char| !c.is_ascii_digit())
        .find(|digits| !digits.is_empty())?
        .parse()
        .ok()
}

fn lock(root: &Path) -> Option<Finding> {
    let error = Lock::load(root).err()?;
    let line = number_after(&error.root_cause().to_string(), "at line ");
    Some(Finding::error(error.to_string()).at("hive.lock", line.unwrap_or(1)))
}

fn yaml(path: &Path, name: String) -> Vec<Finding> {
    if !(name.ends_with(".yml") || name.ends_with(".yaml")) {
        return Vec::new();
    }
    let text = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) => {
            return vec![Finding::error(format!("cannot read the file: {error}")).at(&name, 1)];
        }
    };
    let is_blank =
        |line: &str| matches!(line.trim(), "" | "---" | "...") || line.trim().starts_with('#');
    if text.starts_with("$ANSIBLE_VAULT") || text.lines().all(is_blank) {
        return Vec::new();
    }
    let sources = [SourceFile { path: name, text }];
    let mut report = Report::new(&sources);
    tree::read(&sources, 0, true, &mut report);
    let errors = report
        .finish()
        .err()
        .into_iter()
        .flat_map(|errors| errors.0);
    errors.map(Finding::from).collect()
}

fn script(path: &Path, name: &str) -> Option<Finding> {
    let mut start = Vec::new();
    let mode = fs::File::open(path).and_then(|file| {
        (&file).take(256).read_to_end(&mut start)?;
        Ok(file.metadata()?.permissions().mode())
    });
    let finding = match mode {
        Err(error) => Finding::error(format!("cannot read the test: {error}")),
        Ok(mode) if mode & 0o111 == 0 => {
            (name.ends_with(".sh") || name.ends_with(".py")).then_some(())?;
            Finding::warning("the test is not executable and does not run")
                .help("use `chmod +x`, or move it to a subdirectory")
        }
        Ok(_) if start.starts_with(b"\x7fELF") => return None,
        Ok(_) => {
            let start = String::from_utf8_lossy(&start);
            match start.split('\n').next()?.strip_prefix("#!") {
                None => Finding::error("the test has no `#!` line")
                    .help("start it with a line such as `#!/bin/sh`"),
                Some(line) if line.ends_with('\r') => {
                    Finding::error("the test has CRLF line endings").help("convert them to LF")
                }
                Some(line) => return shell_syntax(path, name, line),
            }
        }
    };
    Some(finding.at(name, 1))
}

/// Lets the shell parse a script without running it.
fn shell_syntax(path: &Path, name: &str, interpreter: &str) -> Option<Finding> {
    let mut words = interpreter.split([' ', '/']);
    let shell = words.find(|word| ["sh", "bash", "dash"].contains(word))?;
    // A script can enable extglob itself only when it runs.
    let options: &[&str] = if shell == "bash" {
        &["-O", "extglob", "-n"]
    } else {
        &["-n"]
    };
    let Err(Failure::Failed { stderr, .. }) = Program::new(shell).args(options).arg(path).output()
    else {
        return None;
    };
    let first = stderr.lines().next().unwrap_or_default();
    let line = number_after(first, &path.to_string_lossy());
    let cause = first.splitn(3, ": ").last().unwrap_or(first);
    Some(
        Finding::error(format!("{shell} cannot parse the test: {cause}"))
            .at(name, line.unwrap_or(1)),
    )
}
