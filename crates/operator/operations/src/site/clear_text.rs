//! Finds the files of stacks that have passwords in clear text, and moves them into the encrypted store.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context as _, anyhow};
use hive_compose::project::passwords::{has_private_key, passwords};
use hive_compose::project::proposal::{Purpose, Survey, survey};
use hive_site::stacks::{Stack, Storage};
use hive_site::{StageName, Surroundings, ansible_vault};
use hive_system::Program;

use super::encrypted::{self, Store};
use super::site_folder::SiteFolder;
use super::{git, outside};
use crate::context_folder::write;
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::invocation::dry_run::Network;

/// Where `hive init` puts its copies of an application, which no `docker compose` reads.
pub const COPIES: &str = "apps";
const IGNORE_FILE: &str = ".gitignore";
/// Keeps the application's own `secrets` ignored, but not hive's files in it.
const STORE_PATTERNS: [&str; 7] = [
    "!/secrets/",
    "/secrets/**",
    "!/secrets/*/",
    "!/secrets/*/_files/",
    "!/secrets/*/_files/*",
    "!/secrets/*/_supplied/",
    "!/secrets/*/_supplied/*",
];

/// A password that Git has, or would get.
pub struct Exposure {
    /// The file, relative to the site.
    pub path: String,
    /// What is wrong.
    pub message: String,
    /// The next step.
    pub help: String,
}

/// The files of a stack that have a password, a key or the content of a secret, each with its content.
fn confidential(
    stack: &Stack,
    survey: &Survey,
    site: &dyn Surroundings,
) -> BTreeMap<String, Vec<u8>> {
    let mounts = survey.services.values().flat_map(|service| &service.mounts);
    let shipped = mounts.filter(|mount| {
        matches!(
            stack.storage.get(&mount.source),
            None | Some(Storage::Files)
        )
    });
    let mounted = shipped
        .flat_map(|mount| &mount.files)
        .map(|path| (path, &Purpose::Config));
    let content = |(path, purpose): (&String, &Purpose)| {
        let bytes = site.read_file(path).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let is_confidential = match purpose {
            Purpose::Compose => false,
            Purpose::Variables => has_private_key(&text) || !passwords(&text).is_empty(),
            Purpose::Secret => true,
            Purpose::Config => has_private_key(&text),
        };
        let is_clear = !ansible_vault::is_encrypted(&text);
        (is_confidential && is_clear).then(|| (path.clone(), bytes))
    };
    mounted.chain(&survey.files).filter_map(content).collect()
}

/// The passwords of a stack that the repository of the site in `root` has in clear text.
pub fn exposures(
    root: &Path,
    stage: StageName,
    stack: &Stack,
    site: &dyn Surroundings,
) -> Vec<Exposure> {
    // The expansion of the stack reports its errors.
    let survey = survey(stack, site).unwrap_or_default();
    let exposure = |(path, deployed): (String, Vec<u8>)| {
        let clear = fs::read(root.join(&path)).ok()?;
        git::is_published(root, &path).then_some(())?;
        let (message, help) = if site.is_encrypted(&path) {
            let [clear, deployed] = [&clear, &deployed].map(|bytes| String::from_utf8_lossy(bytes));
            (clear == deployed || !passwords(&clear).is_disjoint(&passwords(&deployed)))
                .then_some(())?;
            (
                format!(
                    "{path} has a password of stage {stage} in clear text, and Git does not ignore it"
                ),
                format!("give the stage its own with `hive -s {stage} secret edit {path}`"),
            )
        } else {
            (
                format!("{path} has a password in clear text, and Git does not ignore it"),
                "run `hive secret encrypt`, and change the passwords that were pushed".to_owned(),
            )
        };
        Some(Exposure {
            path,
            message,
            help,
        })
    };
    confidential(stack, &survey, site)
        .into_iter()
        .filter_map(exposure)
        .collect()
}

/// What [`encrypt`] did.
#[derive(Debug, Default)]
pub struct Converted {
    /// The files that are now encrypted.
    pub files: Vec<String>,
    /// The stages that have them.
    pub stages: Vec<StageName>,
    /// The files whose clear text stays, for `docker compose`.
    pub kept: Vec<String>,
    /// The files that Git tracked.
    pub untracked: Vec<String>,
}

/// Encrypts `paths` for every stage, or without any, the files of stacks that have passwords. It can be repeated.
pub fn encrypt(global: &Global, folder: &SiteFolder, paths: &[String]) -> Result<Converted> {
    let root = &folder.root;
    let named = paths.iter().map(|path| encrypted::check_path(path));
    let mut wanted = named.collect::<Result<BTreeSet<_>>>()?;
    let mut stores = Vec::new();
    for &stage in folder.site.stages.keys() {
        let global = Global {
            stage: Some(stage),
            context_dir: (global.context_dir.clone()).filter(|_| stage == folder.variables.stage()),
            ..global.clone()
        };
        let (own, _) = SiteFolder::open_dry(&global, Network::Offline)?;
        stores.push(Store::of(&own.variables));
        if paths.is_empty() {
            let evaluation = outside::evaluation(&own.site, &own.variables)?;
            let site = evaluation.surroundings().as_ref();
            for stack in own.site.declarations(&evaluation)?.stacks {
                let found = confidential(&stack, &survey(&stack, site)?, site).into_keys();
                wanted.extend(found.filter(|path| !site.is_encrypted(path)));
            }
        }
    }
    let site = outside::of(&folder.variables)?.surroundings;
    let mut contents = BTreeMap::new();
    for path in wanted {
        let bytes = fs::read(root.join(&path)).with_context(|| format!("reading {path}"))?;
        let bytes = ansible_vault::content(&path, bytes, site.as_ref()).map_err(|error| {
            CommandError::from(anyhow!("{}", error.message()))
                .hint(error.next_step().unwrap_or_default())
        })?;
        contents.insert(path, bytes);
    }
    let mut converted = Converted::default();
    if contents.is_empty() {
        return Ok(converted);
    }
    store(root, &stores, &contents)?;
    converted.untracked = git::files(root, &["--cached"], contents.keys()).unwrap_or_default();
    if !converted.untracked.is_empty() {
        let git = Program::new("git").arg("-C").arg(root);
        let git = git.args([
            "--literal-pathspecs",
            "rm",
            "--quiet",
            "--force",
            "--cached",
            "--",
        ]);
        git.args(&converted.untracked).output()?;
    }
    for path in contents.into_keys() {
        match Path::new(&path).starts_with(COPIES) {
            true => {
                fs::remove_file(root.join(&path)).with_context(|| format!("removing {path}"))?
            }
            false => converted.kept.push(path.clone()),
        }
        converted.files.push(path);
    }
    converted.stages = stores.iter().map(Store::stage).collect();
    Ok(converted)
}

/// Stores files for all `stores`, lists them, and makes Git ignore their clear text. No stored value is replaced.
pub(crate) fn store(
    root: &Path,
    stores: &[Store],
    contents: &BTreeMap<String, Vec<u8>>,
) -> Result<()> {
    let mut missing = Vec::new();
    for store in stores {
        store.require_own_key()?;
        for (path, content) in contents {
            match store.read(path)? {
                None => missing.push((store, path, content)),
                Some(stored) if stored == *content => {}
                Some(_) => {
                    let stage = store.stage();
                    let error = anyhow!(
                        "stage {stage} already has another version of {path}; nothing was encrypted"
                    );
                    return Err(CommandError::from(error).hint(format!(
                        "change it with `hive -s {stage} secret edit {path}`, or delete {} to replace it",
                        encrypted::location(stage, path)
                    )));
                }
            }
        }
    }
    for (store, path, content) in missing {
        store.write(path, content)?;
    }
    let clear = contents.keys().filter(|path| root.join(path).exists());
    ignore(
        root,
        clear.filter(|path| !Path::new(path).starts_with(COPIES)),
    )?;
    encrypted::add_to_list(root, contents.keys().cloned())
}

/// Adds to `.gitignore` the `paths` that it does not cover, and exceptions if it covers the store.
pub(crate) fn ignore<'p>(root: &Path, paths: impl Iterator<Item = &'p String>) -> Result<()> {
    let file = root.join(IGNORE_FILE);
    let text = match fs::read_to_string(&file) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        text => text.with_context(|| format!("reading {}", file.display()))?,
    };
    let mut lines = Vec::new();
    if text
        .lines()
        .any(|line| line.trim().trim_matches(['/', '*']) == "secrets")
    {
        lines.extend(STORE_PATTERNS.map(str::to_owned));
    }
    for path in paths {
        let git = Program::new("git").arg("-C").arg(root);
        let is_ignored = git
            .args(["check-ignore", "--no-index", "--"])
            .arg(path)
            .output()
            .is_ok();
        if !is_ignored && !text.lines().any(|line| line == path) {
            let escape = |c: char| (r"*?[\".contains(c).then_some('\\').into_iter()).chain([c]);
            lines.push(format!(
                "/{}",
                String::from_iter(path.chars().flat_map(escape))
            ));
        }
    }
    lines.retain(|new| text.lines().all(|line| line != new));
    if lines.is_empty() {
        return Ok(());
    }
    let separator = if text.is_empty() || text.ends_with('\n') {
        ""
    } else {
        "\n"
    };
    write(
        &file,
        0o644,
        format!("{text}{separator}{}\n", lines.join("\n")).as_bytes(),
    )
}
