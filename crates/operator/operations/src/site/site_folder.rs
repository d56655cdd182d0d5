//! The site folder: where it is, and what its inventory says.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use hive_providers::cloud::recorded_subnets;
use hive_runner::copy::Settings;
use hive_site::{InMemory, Outside, Site, SourceFile, Stage, StageName, Warning};

use crate::context_folder::ContextFolder;
use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::invocation::dry_run::Network;
use crate::invocation::variables::{Given, Variables, store};
use crate::output;
use crate::site::outside;

/// The folder with the definitions, inside the site folder.
pub(crate) const INVENTORY: &str = "inventory";
/// Folders below it that are read to the bottom: files about groups and about hosts.
pub(crate) const VARIABLES: [&str; 2] = ["group_vars", "host_vars"];

/// The size limit of a file in the inventory.
const MAX_FILE_BYTES: u64 = 128 << 20;

/// A site on disk.
#[derive(Debug)]
pub struct SiteFolder {
    /// Its folder, an absolute path.
    pub root: PathBuf,
    /// What its inventory says.
    pub site: Site,
    /// The variables of the stage that the command works on.
    pub variables: Variables,
}

impl SiteFolder {
    /// Finds and reads the site that the options mean; warnings go to standard error.
    ///
    /// # Errors
    /// There is none, a file can't be read, or what is written there is wrong.
    pub fn open(global: &Global) -> Result<Self> {
        let variables = variables(global)?;
        variables.warn_of_strangers();
        let outside = outside::of(&variables)?;
        Self::tell(Self::read(global, variables, outside)?)
    }

    /// The same for a command that works on all stages, whose templates count then, too.
    pub fn open_all_stages(global: &Global) -> Result<Self> {
        let variables = variables(global)?;
        variables.warn_of_strangers();
        let mut outside = outside::of(&variables)?;
        outside.stage = None;
        Self::tell(Self::read(global, variables, outside)?)
    }

    /// The same without a word, and without what lookups may do (make a password, say): for completion.
    pub fn open_quietly(global: &Global) -> Result<Self> {
        let variables = variables(global)?;
        let mut outside = outside::of(&variables)?;
        outside.surroundings = Arc::new(InMemory::new());
        Ok(Self::read(global, variables, outside)?.0)
    }

    /// The same for a [dry run](crate::invocation::dry_run). Warnings are returned instead of printed.
    pub fn open_dry(global: &Global, network: Network) -> Result<(Self, Vec<Warning>)> {
        let variables = variables(global)?.into_dry_run(network);
        let outside = outside::of(&variables)?;
        Self::read(global, variables, outside)
    }

    /// The files of the inventory, without evaluating them.
    pub fn sources(variables: &Variables) -> Result<Vec<SourceFile>> {
        let root = variables.root();
        let inventory = variables.directory("inventory_path");
        read(root, &inventory.unwrap_or_else(|| root.join(INVENTORY)))
    }

    fn tell((folder, warnings): (Self, Vec<Warning>)) -> Result<Self> {
        for warning in &warnings {
            output::say(warning.to_string().trim_end());
        }
        Ok(folder)
    }

    fn read(
        global: &Global,
        variables: Variables,
        mut outside: Outside,
    ) -> Result<(Self, Vec<Warning>)> {
        let root = variables.root().to_owned();
        for stage in StageName::ALL {
            let subnets = match stage == variables.stage() {
                true if !global.default_subnets.is_empty() => global.default_subnets.clone(),
                true => recorded_subnets(&context(&variables))?,
                // The commands of another stage report its errors.
                false => Variables::load(&root, stage)
                    .and_then(|other| recorded_subnets(&context(&other)))
                    .unwrap_or_default(),
            };
            outside.injected = outside.injected.with_default_subnets(stage, subnets);
        }
        let files = Self::sources(&variables)?;
        let parsed =
            hive_site::parse_with_stacks(&files, &outside, Some(hive_compose::project::expand))?;
        let folder = Self {
            root,
            site: parsed.site,
            variables,
        };
        Ok((folder, parsed.warnings))
    }

    /// The stage that the options or the site's variables mean.
    pub fn stage(&self, _: &Global) -> Result<&Stage> {
        let name = self.variables.stage();
        self.site.stage(&name).ok_or_else(|| {
            let have: Vec<_> = self.site.stages.keys().map(|s| s.name()).collect();
            let has = format!(
                "the site {} has no stage `{name}`; it has {}",
                self.site.name,
                have.join(", ")
            );
            CommandError::from(Usage(has))
                .hint("choose another with `-s STAGE`, or define it in inventory/hive.yml")
        })
    }

    /// The private folder of the command's stage, whether it is there or not.
    pub fn context(&self) -> ContextFolder {
        let context = context(&self.variables);
        // Roles written for hive-builder pass the CA key to servers that read only RSA.
        let has_roles = self.root.join("roles").is_dir()
            || context.path("roles").is_dir()
            || self.variables.text("roles_path").is_some();
        context.with_rsa(has_roles)
    }

    /// The settings of the site if it is a copy made by `hive test`.
    pub fn test_copy(&self) -> Result<Option<Settings>> {
        Settings::of(&self.root)
    }

    /// The private folder of any stage.
    ///
    /// # Errors
    /// What is persisted for that stage can't be read.
    pub fn context_of(&self, stage: StageName) -> Result<ContextFolder> {
        if stage == self.variables.stage() {
            return Ok(self.context());
        }
        Ok(context(&Variables::load(&self.root, stage)?))
    }
}

pub(crate) fn context(variables: &Variables) -> ContextFolder {
    let (root, stage) = (variables.root(), variables.stage());
    let context = match variables.directory("context_dir") {
        Some(dir) => ContextFolder::at(dir),
        None => ContextFolder::of(root, stage),
    };
    context.with_secrets(root.join("secrets").join(stage.name()))
}

/// The variables of the site that the options mean, from its `.hive` folder; its inventory is not read.
///
/// # Errors
/// There is no site, or what it has persisted can't be read.
pub fn variables(global: &Global) -> Result<Variables> {
    let mut given = Given::new()
        .folder(
            "inventory_path",
            absolute(global.inventory_path.as_deref())?.as_deref(),
        )
        .folder(
            "context_dir",
            absolute(global.context_dir.as_deref())?.as_deref(),
        )
        .folder("temp_dir", absolute(global.temp_dir.as_deref())?.as_deref())
        .folder("playbooks_dir", global.playbooks_dir.as_deref());
    if let Some(stage) = global.stage {
        given = given.with("stage", stage.name());
    }
    if global.verbose {
        given = given.with("verbose", true);
    }
    let variables = Variables::resolve(&locate(global)?, &given)?;
    match Settings::of(variables.root())? {
        Some(copy) if copy.stage != variables.stage().name() => {
            let (copied, wanted) = (copy.stage, variables.stage());
            Err(Usage(format!(
                "this is a test copy of stage {copied}; it has no stage {wanted}"
            ))
            .into())
        }
        _ => Ok(variables),
    }
}

/// A path of the command line counts from the current folder.
fn absolute(path: Option<&Path>) -> Result<Option<PathBuf>> {
    let whole = path.map(|path| {
        std::path::absolute(path)
            .with_context(|| format!("finding the directory {}", path.display()))
    });
    Ok(whole.transpose()?)
}

/// The folder named, or the nearest one from here upwards that has an inventory or persisted variables.
pub fn locate(global: &Global) -> Result<PathBuf> {
    if let Some(named) = &global.root_dir {
        let root = fs::canonicalize(named)
            .with_context(|| format!("opening the site directory {}", named.display()))?;
        return Ok(root);
    }
    let here = std::env::current_dir().context("finding the current directory")?;
    let is_site = |dir: &&Path| dir.join(INVENTORY).is_dir() || store::is_there(dir);
    if let Some(found) = here.ancestors().find(is_site) {
        return Ok(found.to_owned());
    }
    if global.inventory_path.is_some() {
        return Ok(here);
    }
    let none = format!(
        "there is no site in {}: no `{INVENTORY}` directory here or above",
        here.display()
    );
    Err(CommandError::from(anyhow::anyhow!(none))
        .hint("create a site with `hive init DIR`, or select one with `-r DIR`"))
}

/// Reads the files that make the site model, with paths as errors shall show them.
fn read(root: &Path, inventory: &Path) -> Result<Vec<SourceFile>> {
    // A single file is read alone, with the variables that lie beside it.
    let (folder, only) = match inventory.is_file() {
        true => (inventory.parent().unwrap_or(root), Some(inventory)),
        false => (inventory, None),
    };
    let mut paths = Vec::new();
    let mut visited = Vec::from_iter(fs::canonicalize(folder));
    for path in list(folder)? {
        let name = file_name(&path);
        if is_inventory(&name) && only.is_none() {
            require_target(&path)?;
        }
        if path.is_dir() && VARIABLES.contains(&name.as_str()) {
            below(&path, is_about_variables, &mut paths)?;
        } else if path.is_dir() && only.is_none() {
            nested_definitions(&path, &mut visited, &mut paths)?;
        } else if path.is_file() && is_inventory(&name) && only.is_none_or(|only| only == path) {
            paths.push(path);
        }
    }
    paths
        .into_iter()
        .map(|path| {
            let reading = || format!("reading {}", path.display());
            let bytes = read_file(&path)?;
            let text = match path.parent() == Some(folder) && !is_yaml(&file_name(&path)) {
                // Not ours; it is only told of.
                true => String::from_utf8_lossy(&bytes).into_owned(),
                false => String::from_utf8(bytes).with_context(reading)?,
            };
            let shown = path
                .strip_prefix(root)
                .unwrap_or(&path)
                .to_string_lossy()
                .into_owned();
            Ok(SourceFile { path: shown, text })
        })
        .collect()
}

/// Reads a file of the inventory, unless it is too large.
pub(crate) fn read_file(path: &Path) -> Result<Vec<u8>> {
    let reading = || format!("reading {}", path.display());
    if path.metadata().with_context(reading)?.len() > MAX_FILE_BYTES {
        let error = anyhow::anyhow!(
            "{} exceeds the limit of {} MiB",
            path.display(),
            MAX_FILE_BYTES >> 20
        );
        return Err(CommandError::from(error).hint("move it out of the inventory, or split it"));
    }
    Ok(fs::read(path).with_context(reading)?)
}

/// Fails for a broken link, which would otherwise count as neither a file nor a directory.
fn require_target(path: &Path) -> Result<()> {
    path.metadata()
        .with_context(|| format!("reading {}", path.display()))
        .map(drop)
        .map_err(|error| {
            CommandError::from(error)
                .hint("if it is a link, check that its target is checked out or mounted")
        })
}

/// Collects the definitions in a subdirectory of the inventory. Like Ansible, this reads variable
/// directories only at the top. Other YAML files may be data for lookups and are left alone.
fn nested_definitions(
    directory: &Path,
    visited: &mut Vec<PathBuf>,
    paths: &mut Vec<PathBuf>,
) -> Result<()> {
    let name = file_name(directory);
    let real =
        fs::canonicalize(directory).with_context(|| format!("opening {}", directory.display()))?;
    if !is_inventory(&name) || VARIABLES.contains(&name.as_str()) || visited.contains(&real) {
        return Ok(());
    }
    visited.push(real);
    for path in list(directory)? {
        if is_yaml(&file_name(&path)) {
            require_target(&path)?;
        }
        if path.is_dir() {
            nested_definitions(&path, visited, paths)?;
        } else if path.is_file() && is_yaml(&file_name(&path)) {
            // Without the NULs, a definition in UTF-16 is recognized, and then refused.
            let text = String::from_utf8_lossy(&read_file(&path)?).replace('\0', "");
            if text.contains("plugin") && text.contains("hive") {
                paths.push(path);
            }
        }
    }
    Ok(())
}

/// The variable files below `group_vars` or `host_vars`. In the folder of a group or a host, as Ansible has it, other endings
/// are those of files that somebody put aside.
fn below(folder: &Path, counts: fn(&str) -> bool, paths: &mut Vec<PathBuf>) -> Result<()> {
    for path in list(folder)? {
        let name = file_name(&path);
        if path.is_dir() {
            below(&path, is_part, paths)?;
        } else if counts(&name) {
            paths.push(path);
        }
    }
    Ok(())
}

pub(super) fn list(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder).with_context(|| format!("listing {}", folder.display()))?;
    let mut paths = Vec::new();
    for entry in entries {
        paths.push(
            entry
                .with_context(|| format!("listing {}", folder.display()))?
                .path(),
        );
    }
    // Hidden files are those of editors and version control.
    paths.retain(|path| !file_name(path).starts_with('.'));
    paths.sort();
    Ok(paths)
}

pub(super) fn file_name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

/// Whether Ansible would take a file for an inventory. What is none of ours is told of.
pub(super) fn is_inventory(name: &str) -> bool {
    let passed_over = [
        "pyc", "pyo", "swp", "bak", "rpm", "md", "txt", "rst", "orig", "ini", "cfg", "retry",
    ];
    let ending = name.rsplit_once('.').map(|(_, ending)| ending);
    !name.ends_with('~') && !ending.is_some_and(|ending| passed_over.contains(&ending))
}

/// As Ansible has it, names without an ending count as well.
fn is_about_variables(name: &str) -> bool {
    is_part(name) || is_host(name)
}

/// Whether a file in the folder of a group or a host counts.
fn is_part(name: &str) -> bool {
    is_yaml(name) || name.ends_with(".json") || !name.contains('.') && !name.ends_with('~')
}

/// Whether a name may be that of a host, whose file in `host_vars/` needs no ending.
fn is_host(name: &str) -> bool {
    let endings = [".md", ".txt", ".orig", ".rej", ".bak", ".swp", ".retry"];
    !name.ends_with('~') && !endings.iter().any(|ending| name.ends_with(ending))
}

pub(super) fn is_yaml(name: &str) -> bool {
    name.ends_with(".yml") || name.ends_with(".yaml")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_of_the_inventory_are_read() {
        let dir = tempfile::tempdir().unwrap();
        for path in [
            "hive.yml",
            ".hive.yml.swp.yml",
            "notes.txt",
            "group_vars/all.yml",
            "host_vars/h/x.yaml",
            "host_vars/h/x.yaml.disabled",
            "other/x.yml",
        ] {
            let path = dir.path().join(INVENTORY).join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "a: 1\n").unwrap();
        }
        let files = read(dir.path(), &dir.path().join(INVENTORY)).unwrap();
        let paths: Vec<_> = files.iter().map(|f| f.path.as_str()).collect();
        assert_eq!(
            paths,
            [
                "inventory/group_vars/all.yml",
                "inventory/hive.yml",
                "inventory/host_vars/h/x.yaml"
            ]
        );
    }
}
