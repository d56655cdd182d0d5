//! The files of a stack: which they are, what the stack is called, and what they may refer to.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context as _, anyhow};
use hive_compose::{SourceFile, Surroundings};

use hive_site::{OnDisk, ansible_vault};

use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::output;
use crate::site::{outside, site_folder};

/// The word for standard input.
const STDIN: &str = "-";

/// The variable in an `--env-file` that stands for `--profile`.
const PROFILES: &str = "COMPOSE_PROFILES";

/// Options that select the services and variables of Compose files.
#[derive(Debug, Default, clap::Args)]
pub struct Selection {
    /// Select only the services of this profile and those without one; repeatable [default: all services]
    #[arg(long = "profile", value_name = "NAME")]
    profiles: Vec<String>,
    /// Read variables for interpolation from a file such as .env; repeatable
    #[arg(long = "env-file", value_name = "FILE")]
    env_files: Vec<PathBuf>,
}

impl Selection {
    /// The variables of all `--env-file` options, if there is one.
    fn variables(&self) -> Result<Option<BTreeMap<String, String>>> {
        let mut variables = BTreeMap::new();
        for path in &self.env_files {
            let reading = || format!("reading {}", path.display());
            let text = fs::read_to_string(path).with_context(reading)?;
            hive_compose::read_dotenv(&text, &|name| env::var(name).ok(), &mut variables)
                .with_context(reading)?;
        }
        Ok((!self.env_files.is_empty()).then_some(variables))
    }
}

/// Files and name of a stack.
#[derive(Debug)]
pub struct Sources {
    /// The stack's name.
    pub name: String,
    /// The Compose files, in order.
    pub files: Vec<SourceFile>,
    /// What the files may refer to.
    pub beside: Beside,
}

/// The folder of the first file, and this command's environment.
#[derive(Debug)]
pub struct Beside {
    folder: PathBuf,
    /// The variables of `--env-file`.
    variables: Option<BTreeMap<String, String>>,
    profiles: Vec<String>,
    /// Selects the site that has the vault password.
    global: Global,
    /// What was read: the files of a stack are mapped twice, and a pipe tells its content once.
    read: RefCell<HashMap<PathBuf, Vec<u8>>>,
}

impl Surroundings for Beside {
    fn variable(&self, name: &str) -> Option<String> {
        env::var(name)
            .ok()
            .or_else(|| self.variables.as_ref()?.get(name).cloned())
    }

    fn profiles(&self) -> Option<Vec<String>> {
        if !self.profiles.is_empty() {
            return Some(self.profiles.clone());
        }
        self.variables.as_ref()?.get(PROFILES)?;
        Some(
            self.variable(PROFILES)?
                .split(',')
                .map(|name| name.trim().to_owned())
                .collect(),
        )
    }

    fn has_env_files(&self) -> bool {
        self.variables.is_some()
    }

    fn decrypt(&self, content: Vec<u8>) -> io::Result<Vec<u8>> {
        // Without a site, the password can still come from the environment.
        let disk = match site_folder::variables(&self.global) {
            Ok(site) => OnDisk::new(site.root())
                .with_vault_password_file(outside::vault_password_file(&site).as_deref()),
            Err(_) => OnDisk::new(Path::new(".")),
        };
        ansible_vault::content("the file", content, &disk).map_err(|error| {
            io::Error::other(format!(
                "{}; {}",
                error.message(),
                error.next_step().unwrap_or_default()
            ))
        })
    }

    fn read_file(&self, path: &Path) -> io::Result<Vec<u8>> {
        let path = match (path.strip_prefix("~"), self.home()) {
            (Ok(below), Some(home)) => home.join(below),
            _ => self.folder.join(path),
        };
        if let Some(bytes) = self.read.borrow().get(&path) {
            return Ok(bytes.clone());
        }
        let bytes = fs::read(&path)?;
        self.read.borrow_mut().insert(path, bytes.clone());
        Ok(bytes)
    }

    fn folder(&self) -> PathBuf {
        self.folder.clone()
    }

    fn home(&self) -> Option<PathBuf> {
        env::var_os("HOME").map(PathBuf::from)
    }
}

impl Sources {
    /// Reads what the words of the command line mean: `FILE [NAME]`, or `NAME` with `-f FILE`.
    ///
    /// # Errors
    /// No file is named, one can't be read, or the stack has no name.
    pub fn read(words: &[String], more: &[String]) -> Result<Self> {
        Self::select(words, more, &Selection::default(), &Global::default())
    }

    /// Like [`Self::read`], with profiles, files of variables and the site's vault password.
    ///
    /// # Errors
    /// As [`Self::read`], or a file of variables is invalid.
    pub fn select(
        words: &[String],
        more: &[String],
        selection: &Selection,
        global: &Global,
    ) -> Result<Self> {
        let (paths, name) = meant(words, more)?;
        let mut files = Vec::new();
        for path in &paths {
            files.push(SourceFile {
                path: path.clone(),
                text: text(path)?,
            });
        }
        let here = env::current_dir().context("finding the current directory")?;
        let first = Path::new(&paths[0]);
        let folder = match (paths[0].as_str(), first.parent()) {
            (STDIN, _) | (_, None) => here,
            // A pipe, as in `-c <(envsubst < stack.yml)`, has no directory of its own.
            _ if !first.is_file() => here,
            (_, Some(folder)) => here.join(folder),
        };
        // `join` of nothing leaves a slash at the end.
        let folder: PathBuf = folder.components().collect();
        let beside = Beside {
            folder,
            variables: selection.variables()?,
            profiles: selection.profiles.clone(),
            global: global.clone(),
            read: RefCell::default(),
        };
        let project = beside
            .variable("COMPOSE_PROJECT_NAME")
            .filter(|_| name.is_none());
        let name = match name.or_else(|| hive_compose::name_of(&files, &beside)) {
            Some(name) => name,
            None => from_folder(&beside.folder).ok_or_else(|| {
                CommandError::from(Usage("the stack has no name".into()))
                    .hint("name it: `hive stack deploy FILE NAME`")
            })?,
        };
        // Following Docker Compose in these two cases would change deployed stacks.
        if let Some(project) = project.filter(|project| !project.is_empty() && *project != name) {
            output::warn(&format!(
                "the stack is named `{name}`, although COMPOSE_PROJECT_NAME is `{project}`; give the intended name on the command line"
            ));
        }
        if more.is_empty()
            && let Some(file) = override_file(first)
        {
            output::warn(&format!(
                "{1} is not read by default; write `-f {0} -f {1}`, or only `-f {0}` to leave it out",
                first.display(),
                file.display()
            ));
        }
        Ok(Self {
            name,
            files,
            beside,
        })
    }

    /// A misspelled profile would make pruning remove the services of the intended one.
    pub(super) fn refuse_unknown_profiles(&self) -> Result<()> {
        match hive_compose::unknown_profiles(&self.files, &self.beside).first() {
            Some(name) => Err(anyhow!(
                "--prune is refused, because no service has the profile `{name}`"
            )
            .into()),
            None => Ok(()),
        }
    }
}

fn meant(words: &[String], more: &[String]) -> Result<(Vec<String>, Option<String>)> {
    let (first, name) = match (words, more.is_empty()) {
        ([file], true) => (Some(file), None),
        ([file, name], _) => (Some(file), Some(name)),
        ([name], false) => (None, Some(name)),
        ([], false) => (None, None),
        _ => {
            let none = "missing Compose file: `hive stack deploy FILE [NAME]`";
            return Err(Usage(none.into()).into());
        }
    };
    let paths = first.into_iter().chain(more).cloned().collect();
    Ok((paths, name.cloned()))
}

/// The file that `docker compose` without `-f` would merge into `first`.
fn override_file(first: &Path) -> Option<PathBuf> {
    let stems = ["compose", "docker-compose"];
    if !stems.contains(&first.file_stem()?.to_str()?) {
        return None;
    }
    stems
        .into_iter()
        .flat_map(|stem| ["yml", "yaml"].map(|suffix| format!("{stem}.override.{suffix}")))
        .map(|name| first.with_file_name(name))
        .find(|path| path.is_file())
}

fn text(path: &str) -> Result<String> {
    if path == STDIN {
        let mut text = String::new();
        let read = io::stdin().read_to_string(&mut text);
        read.context("reading standard input")?;
        return Ok(text);
    }
    let bytes = fs::read(path).with_context(|| format!("reading {path}"))?;
    String::from_utf8(bytes).map_err(|_| anyhow!("{path} is not UTF-8").into())
}

/// As compose names a project after its folder.
fn from_folder(folder: &Path) -> Option<String> {
    let name = folder.file_name()?.to_string_lossy().to_lowercase();
    let good = |c: &char| c.is_ascii_alphanumeric() || "_-".contains(*c);
    let name: String = name.chars().filter(good).collect();
    let name = name.trim_start_matches(['_', '-']);
    (!name.is_empty()).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_a_file_and_a_name_as_docker_or_hive_writes_them() {
        let words =
            |text: &str| -> Vec<String> { text.split_whitespace().map(str::to_owned).collect() };
        let read = |first: &str, more: &str| {
            let (paths, name) = meant(&words(first), &words(more)).unwrap();
            (paths.join(" "), name.unwrap_or_default())
        };
        let pair = |a: &str, b: &str| (a.to_owned(), b.to_owned());
        assert_eq!(read("a.yml", ""), pair("a.yml", ""));
        assert_eq!(read("a.yml shop", ""), pair("a.yml", "shop"));
        assert_eq!(read("shop", "a.yml b.yml"), pair("a.yml b.yml", "shop"));
        assert_eq!(read("a.yml shop", "b.yml"), pair("a.yml b.yml", "shop"));
        assert_eq!(read("", "a.yml"), pair("a.yml", ""));
        assert!(meant(&[], &[]).is_err());
    }

    #[test]
    fn a_folder_gives_the_name_when_nothing_else_does() {
        let name = |path: &str| from_folder(Path::new(path)).unwrap_or_default();
        assert_eq!(name("/srv/My Shop.v2"), "myshopv2");
        assert_eq!(name("/srv/_x"), "x");
        assert_eq!(name("/"), "");
    }

    #[test]
    fn paths_start_from_the_folder_of_the_first_file() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("shop")).unwrap();
        let file = dir.path().join("shop/compose.yml");
        fs::write(&file, "services: {web: {image: x}}").unwrap();
        fs::write(dir.path().join("shop/a.txt"), "a").unwrap();
        let sources = Sources::read(&[file.display().to_string()], &[]).unwrap();
        assert_eq!(sources.name, "shop");
        assert_eq!(sources.beside.folder(), dir.path().join("shop"));
        let read = || sources.beside.read_file(Path::new("./a.txt")).unwrap();
        assert_eq!(read(), b"a");
        // As from a pipe, which tells it once.
        fs::write(dir.path().join("shop/a.txt"), "").unwrap();
        assert_eq!(read(), b"a");
        fs::write(&file, "name: other\nservices: {}").unwrap();
        let sources = Sources::read(&[file.display().to_string()], &[]).unwrap();
        assert_eq!(sources.name, "other");
    }
}
