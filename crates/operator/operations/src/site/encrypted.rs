//! Files of the site that each stage has in its encrypted store, such as `.env`.
//!
//! [`LIST`] names them. A listed file is never read from its own path, where a developer may keep other values, so a
//! checkout that lacks the store or its key fails and deploys no fallback.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, anyhow};
use hive_site::{StageName, Surroundings};

use super::vault::{FILES, SUPPLIED, Vault};
use super::{secrets, site_folder};
use crate::context_folder::{ContextFolder, write};
use crate::error::{CommandError, Result, Usage};
use crate::invocation::variables::Variables;

/// In the site: one path for each line.
pub const LIST: &str = "inventory/encrypted-files.txt";
const LIST_HEADER: &str =
    "# hive reads these files from secrets/STAGE. Change one with `hive secret edit FILE`.\n";

/// The listed files, relative to the site in `root`.
pub fn listed(root: &Path) -> Result<BTreeSet<String>> {
    let text = match fs::read_to_string(root.join(LIST)) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        text => text.with_context(|| format!("reading {LIST}"))?,
    };
    let lines = hive_system::text::without_bom(&text).lines().map(str::trim);
    let paths = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    paths
        .map(|path| check_path(path).map_err(|error| error.about(&format!("reading {LIST}"))))
        .collect()
}

/// Adds files to [`LIST`].
pub(crate) fn add_to_list(root: &Path, paths: impl IntoIterator<Item = String>) -> Result<()> {
    let mut all = listed(root)?;
    all.extend(paths);
    let lines = String::from_iter(all.iter().map(|path| format!("{path}\n")));
    write(
        &root.join(LIST),
        0o644,
        (LIST_HEADER.to_owned() + &lines).as_bytes(),
    )
}

/// Without `.` and `..`; `None` if the path leaves the site.
fn normalize(path: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in Path::new(path).components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir => drop(parts.pop()?),
            Component::Normal(name) => parts.push(name.to_str()?),
            Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    Some(parts.join("/"))
}

/// The path as [`LIST`] has it.
pub(crate) fn check_path(path: &str) -> Result<String> {
    let is_listable = |it: &String| {
        !it.is_empty() && it.trim() == it && !it.starts_with('#') && !it.contains(char::is_control)
    };
    normalize(path).filter(is_listable).ok_or_else(|| {
        Usage(format!("{path:?} is not a file of the site; write its path from the site directory, such as `.env`")).into()
    })
}

/// Without dots, patterns such as `.env*` and `*.key` in the application's `.gitignore` do not match it.
fn stored_name(path: &str) -> String {
    path.replace('%', "%25")
        .replace('/', "%2F")
        .replace('.', "%2E")
}

/// Where the stage has a file, relative to the site.
pub fn location(stage: StageName, path: &str) -> String {
    format!("secrets/{stage}/{FILES}/{}", stored_name(path))
}

/// The encrypted store of a stage.
#[derive(Clone)]
pub struct Store {
    root: PathBuf,
    stage: StageName,
    private: ContextFolder,
}

impl Store {
    /// That of the stage that `variables` belong to.
    pub fn of(variables: &Variables) -> Self {
        Self {
            root: variables.root().to_owned(),
            stage: variables.stage(),
            private: site_folder::context(variables),
        }
    }

    /// Its stage.
    pub fn stage(&self) -> StageName {
        self.stage
    }

    fn vault(&self, make: bool) -> Result<Vault> {
        Vault::open(
            &self.private,
            secrets::directory_of(&self.root, self.stage),
            make,
        )
    }

    /// Refuses to create a key for a stage whose operators share one.
    pub(crate) fn require_own_key(&self) -> Result<()> {
        let stage = self.stage;
        if hive_seeds::shared_state::path(&self.root, stage).exists()
            && !Vault::has_key(&self.private)
        {
            let error =
                anyhow!("this checkout lacks the key of stage {stage}; nothing was changed");
            return Err(CommandError::from(error).hint(format!("as an administrator of that stage, run `hive -s {stage} keys list`, which decrypts its keys")));
        }
        Ok(())
    }

    /// The content of a file, if the stage has it.
    pub fn read(&self, path: &str) -> Result<Option<Vec<u8>>> {
        self.vault(false)?.read(FILES, &stored_name(path))
    }

    /// Stores or replaces a file.
    pub fn write(&self, path: &str, content: &[u8]) -> Result<()> {
        self.vault(true)?.store(FILES, &stored_name(path), content)
    }

    /// Lets `editor`, a shell command, change a file. Returns its path, and whether it has changed.
    pub fn edit(&self, path: Option<&str>, editor: &str) -> Result<(String, bool)> {
        let listed = listed(&self.root)?;
        let path = match (path, &Vec::from_iter(listed.iter().map(String::as_str))[..]) {
            (Some(path), _) | (None, &[path]) => check_path(path)?,
            (None, []) => {
                return Err(
                    Usage("the site has no encrypted file; name the one to create".into()).into(),
                );
            }
            (None, all) => {
                return Err(Usage(format!("name the file to edit: {}", all.join(", "))).into());
            }
        };
        if !listed.contains(&path) && self.root.join(&path).exists() {
            let error = Usage(format!("{path} is not encrypted"));
            return Err(
                CommandError::from(error).hint(format!("run `hive secret encrypt {path}` first"))
            );
        }
        let before = self.read(&path)?;
        // The name keeps it out of the site's backup.
        let directory = (tempfile::Builder::new().prefix(".edit"))
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(self.private.clone().made()?.path(""))?;
        let draft = directory
            .path()
            .join(Path::new(&path).file_name().unwrap_or_default());
        write(&draft, 0o600, before.as_deref().unwrap_or_default())?;
        let mut shell = Command::new("sh");
        shell
            .arg("-c")
            .arg(format!("{editor} \"$1\""))
            .arg("sh")
            .arg(&draft);
        if !shell.status().context("starting the editor")?.success() {
            let error = anyhow!("the editor `{editor}` failed; {path} was not changed");
            return Err(CommandError::from(error).hint("set EDITOR to the command of your editor"));
        }
        let after = fs::read(&draft).context("reading the edited file")?;
        let is_changed = before.as_deref().unwrap_or_default() != after;
        if is_changed && self.read(&path)? != before {
            return Err(anyhow!(
                "another command changed {path} in the meantime; your edit was not stored"
            )
            .into());
        } else if is_changed {
            self.write(&path, &after)?;
            add_to_list(&self.root, [path.clone()])?;
        }
        Ok((path, is_changed))
    }

    /// Gives a test copy, which has its own key, the files of the real stage.
    pub fn copy_to(&self, copy: &Self) -> Result<()> {
        for path in listed(&self.root)? {
            if let Some(content) = self.read(&path)? {
                copy.write(&path, &content)?;
            }
        }
        Ok(())
    }

    /// `disk` with the listed files and the stage's supplied secrets.
    pub(crate) fn over(self, disk: Arc<dyn Surroundings>) -> Result<Arc<dyn Surroundings>> {
        Ok(Arc::new(View {
            listed: listed(&self.root)?,
            store: self,
            disk,
        }))
    }
}

struct View {
    store: Store,
    listed: BTreeSet<String>,
    disk: Arc<dyn Surroundings>,
}

impl View {
    /// The names in a directory that lead to listed files.
    fn children(&self, path: &str) -> BTreeSet<String> {
        let Some(directory) = normalize(path) else {
            return BTreeSet::new();
        };
        let child = |file: &String| {
            let rest = Path::new(file).strip_prefix(&directory).ok()?;
            Some(rest.iter().next()?.to_str()?.to_owned())
        };
        self.listed.iter().filter_map(child).collect()
    }
}

/// The error is never `NotFound`, which would make an optional file count as absent.
fn required(value: Result<Option<Vec<u8>>>, absence: String) -> io::Result<Vec<u8>> {
    let describe = |error: CommandError| {
        let text = error
            .text()
            .replace("\n  cause:", ":")
            .replace("\n  hint:", ";");
        text.trim_start_matches("error: ").trim_end().to_owned()
    };
    (value
        .map_err(describe)
        .and_then(|value| value.ok_or(absence)))
    .map_err(io::Error::other)
}

impl Surroundings for View {
    fn read_file(&self, path: &str) -> io::Result<Vec<u8>> {
        let Some(path) = normalize(path).filter(|path| self.listed.contains(path)) else {
            return self.disk.read_file(path);
        };
        let stage = self.store.stage;
        let absence = format!(
            "it is encrypted, and stage {stage} has no version of it; restore {} from version control, or write it with `hive -s {stage} secret edit {path}`",
            location(stage, &path)
        );
        required(self.store.read(&path), absence)
    }

    fn secret(&self, name: &str) -> io::Result<Vec<u8>> {
        let stage = self.store.stage;
        let value =
            secrets::check_name(name).and_then(|()| self.store.vault(false)?.read(SUPPLIED, name));
        let absence = format!(
            "stage {stage} has no secret `{name}`; store it with `hive -s {stage} secret set {name}`"
        );
        required(value, absence)
    }

    fn is_encrypted(&self, path: &str) -> bool {
        normalize(path).is_some_and(|path| self.listed.contains(&path))
    }

    fn exists(&self, path: &str) -> bool {
        self.is_encrypted(path) || !self.children(path).is_empty() || self.disk.exists(path)
    }

    fn is_folder(&self, path: &str) -> bool {
        !self.children(path).is_empty() || self.disk.is_folder(path)
    }

    fn list_folder(&self, path: &str) -> io::Result<Vec<String>> {
        let mut names = self.children(path);
        match self.disk.list_folder(path) {
            Ok(others) => names.extend(others),
            Err(error) if error.kind() == ErrorKind::NotFound && !names.is_empty() => {}
            Err(error) => return Err(error),
        }
        Ok(Vec::from_iter(names))
    }

    fn create_file(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        self.disk.create_file(path, bytes)
    }

    fn env(&self, name: &str) -> Option<String> {
        self.disk.env(name)
    }

    fn random_bytes(&self, buffer: &mut [u8]) -> io::Result<()> {
        self.disk.random_bytes(buffer)
    }

    fn is_link(&self, path: &str) -> bool {
        self.disk.is_link(path)
    }

    fn vault_passwords(&self) -> io::Result<Vec<Vec<u8>>> {
        self.disk.vault_passwords()
    }
}
