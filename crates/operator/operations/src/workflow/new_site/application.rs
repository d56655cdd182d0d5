//! Reads the application that `hive init` is given, and finds the files that its stack needs.
//!
//! Its place in the site is not known until then, so it is read as if the file system's root were the site.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use hive_compose::project::passwords::{has_private_key, passwords};
use hive_compose::project::proposal::{Build, Purpose, Survey, is_data_file, survey};
use hive_compose::project::{COMPOSE_NAMES, override_file};
use hive_inventory::architecture::Architecture;
use hive_roles::image::Dockerfile;
use hive_site::service::DockerfileOptions;
use hive_site::stacks::Stack;
use hive_site::{Diagnostics, OnDisk};

use super::draft::{Ask, Draft, Question, Topic};
use crate::error::{CommandError, Result};
use crate::site::clear_text::COPIES;
use crate::site::git;

const ROOT: &str = "/";
/// Of a build context that is copied. More is probably data, or the wrong directory.
const MAX_FILES: usize = 5000;
/// Larger files are not searched for passwords.
const MAX_TEXT_BYTES: u64 = 400 * 1024;

/// What selects an application's services, as with `docker compose`.
#[derive(Debug, Default)]
pub struct Selection {
    /// Compose files, or one directory.
    pub files: Vec<PathBuf>,
    /// Variable files, in place of `.env`.
    pub env_files: Vec<PathBuf>,
    /// The active profiles, in place of `COMPOSE_PROFILES`.
    pub profiles: Vec<String>,
}

/// Compose files that have been read.
pub struct Application {
    pub(super) survey: Survey,
    pub(super) profiles: Vec<String>,
    /// The override file that is not deployed.
    left_out: Option<String>,
    /// The site directory, if the application is inside it.
    site: Option<PathBuf>,
}

/// The application's files in the site, by their paths there.
#[derive(Default)]
pub(super) struct Placed {
    pub compose_files: Vec<String>,
    pub env_files: Vec<String>,
    pub copies: BTreeMap<PathBuf, PathBuf>,
    pub encrypted: BTreeMap<String, Vec<u8>>,
    /// Local data, which neither Git nor the site's backup needs.
    pub data: Vec<String>,
}

/// A path of the survey on this machine.
pub(super) fn absolute(path: &str) -> PathBuf {
    Path::new(ROOT).join(path)
}

/// The Compose file with a default name in `directory`.
pub fn compose_file(directory: &Path) -> Option<PathBuf> {
    let mut paths = COMPOSE_NAMES.iter().map(|name| directory.join(name));
    paths.find(|path| path.exists())
}

/// A linked file keeps its name and directory.
fn from_root(path: &Path) -> Result<String> {
    let reading = || format!("reading {}", path.display());
    let mut real = fs::canonicalize(path).with_context(reading)?;
    if let Some(name) = path.file_name().filter(|_| !real.is_dir()) {
        real = fs::canonicalize(Path::new(".").join(path).with_file_name("."))?.join(name);
    } else if compose_file(&real).is_none() && !real.join(".env").exists() {
        return Err(anyhow!(
            "{} has no compose.yaml; name the Compose file itself",
            path.display()
        )
        .into());
    }
    Ok(real.to_string_lossy().trim_start_matches(ROOT).to_owned())
}

/// Makes the errors refer to the operator's own files, since there is no site yet.
fn explain(mut errors: Diagnostics) -> CommandError {
    for error in &mut errors.0 {
        if let Some(excerpt) = &mut error.excerpt {
            excerpt.path.insert_str(0, ROOT);
        }
        let help = error.help.as_deref().unwrap_or_default();
        if let Some((name, _)) = help
            .strip_prefix("set it: ")
            .and_then(|rest| rest.split_once('='))
        {
            error.help = Some(format!(
                "set {name} in `.env` beside the Compose file, or in a file that you pass with `--env-file`"
            ));
        } else if let Some(directory) = help.strip_prefix("paths start from .") {
            error.help = Some(format!("create it; paths start from {directory}"));
        }
    }
    errors.into()
}

/// The content of a small text file.
pub(super) fn text_of(path: &Path) -> Option<String> {
    path.metadata()
        .ok()
        .filter(|it| it.is_file() && it.len() <= MAX_TEXT_BYTES)?;
    fs::read_to_string(path)
        .ok()
        .filter(|text| !text.contains('\0'))
}

/// Whether the application's repository tracks a file at or below `path`, other than a placeholder. `None` without one.
pub(super) fn is_tracked(path: &Path) -> Option<bool> {
    let names = git::files(path.parent()?, &["--cached"], path.file_name())?;
    let placeholders = ["/.gitkeep", "/.keep", "/.gitignore"];
    Some(
        names
            .iter()
            .any(|name| !placeholders.iter().any(|it| name.ends_with(it))),
    )
}

pub(super) fn dockerfile(build: &Build) -> Result<Option<Dockerfile>> {
    let options = DockerfileOptions {
        file: (build.dockerfile.as_deref()).map(|path| absolute(path).display().to_string()),
        inline: build.dockerfile.is_none().then(String::new),
        ..DockerfileOptions::default()
    };
    Ok(Dockerfile::read(
        Architecture::NATIVE,
        &absolute(&build.context),
        &options,
    )?)
}

impl Application {
    /// Reads the application for the new `site`.
    pub fn read(selection: &Selection, site: &Path, ask: Ask<'_>) -> Result<Self> {
        let paths = |all: &[PathBuf]| {
            all.iter()
                .map(|path| from_root(path))
                .collect::<Result<Vec<_>>>()
        };
        let (disk, mut stack) = (OnDisk::new(ROOT), Stack::new(&super::name_of(site), ""));
        (stack.files, stack.is_file_list) = (paths(&selection.files)?, true);
        stack.env_files = Some(paths(&selection.env_files)?).filter(|all| !all.is_empty());
        stack.profiles = Some(selection.profiles.clone()).filter(|all| !all.is_empty());
        let (mut left_out, is_directory) = (None, selection.files.iter().all(|path| path.is_dir()));
        if let [only] = &stack.files[..] {
            let file =
                compose_file(&absolute(only)).map_or(Ok(only.clone()), |file| from_root(&file))?;
            left_out = override_file(&disk, &file).map(|other| (file, other));
        }
        if let Some((file, other)) = left_out.as_ref().filter(|_| is_directory) {
            let text = format!(
                "Deploy {} too? It usually has settings for development",
                absolute(other).display()
            );
            if ask(&Question::new(text, &["no", "yes"]))?.as_deref() == Some("yes") {
                stack.files = vec![file.clone(), other.clone()];
            }
        }
        let survey = survey(&stack, &disk).map_err(explain)?;
        let is_inside = |site: &PathBuf| {
            survey
                .compose_files
                .iter()
                .all(|file| absolute(file).starts_with(site))
        };
        Ok(Self {
            site: fs::canonicalize(site).ok().filter(is_inside),
            left_out: left_out
                .map(|(_, other)| other)
                .filter(|other| !survey.compose_files.contains(other)),
            profiles: selection.profiles.clone(),
            survey,
        })
    }

    /// Whether the site is written beside its files.
    pub(super) fn is_in_place(&self) -> bool {
        self.site.is_some()
    }

    /// How a service is built. A copy leaves out the source of an image that Docker Compose would pull.
    pub(super) fn build<'s>(&self, build: &'s Option<Build>) -> Option<&'s Build> {
        build
            .as_ref()
            .filter(|build| self.is_in_place() || build.published.is_none())
    }

    /// Decides which files are copied and which are encrypted, once the mounts are known.
    pub(super) fn place(&self, name: &str, draft: &mut Draft<'_>) -> Result<Placed> {
        let mounted = draft
            .shipped
            .iter()
            .map(|path| (absolute(path), Purpose::Config));
        let named = self
            .survey
            .files
            .iter()
            .map(|(path, purpose)| (absolute(path), *purpose));
        let files = BTreeMap::from_iter(mounted.chain(named));
        let builds = Vec::from_iter(
            draft
                .services()
                .filter_map(|(_, service)| self.build(&service.build)),
        );
        let mut directories = Vec::from_iter(files.keys().map(|path| path.with_file_name("")));
        for build in &builds {
            directories.push(absolute(&build.context));
            directories.extend(
                build
                    .dockerfile
                    .iter()
                    .map(|path| absolute(path).with_file_name("")),
            );
        }
        let first = directories.first().cloned().unwrap_or_default();
        let common = first
            .ancestors()
            .find(|parent| directories.iter().all(|it| it.starts_with(parent)));
        let common = common.unwrap_or(&first);
        let (from, to) = match &self.site {
            Some(site) if !common.starts_with(site) => {
                let error = anyhow!(
                    "the application needs files above {}; nothing was written",
                    site.display()
                );
                return Err(CommandError::from(error).hint(format!(
                    "run `hive init` in {}, and name the Compose file with `--compose`",
                    common.display()
                )));
            }
            Some(site) => (site.as_path(), PathBuf::new()),
            None => (common, Path::new(COPIES).join(name)),
        };
        let in_site = |path: &Path| {
            to.join(path.strip_prefix(from).unwrap_or(path))
                .display()
                .to_string()
        };
        let all_in_site =
            |paths: &[String]| Vec::from_iter(paths.iter().map(|path| in_site(&absolute(path))));
        let mut placed = Placed {
            compose_files: all_in_site(&self.survey.compose_files),
            env_files: all_in_site(&self.survey.env_files),
            ..Placed::default()
        };
        draft.note(Topic::Files, placed.compose_files.join(", "));
        if let Some(other) = &self.left_out {
            let other = absolute(other);
            draft.note(
                Topic::Files,
                format!(
                    "{} is left out; a second `--compose` adds it",
                    other.display()
                ),
            );
        }

        let mut copied = BTreeSet::new();
        for (path, purpose) in &files {
            let (text, shown) = (text_of(path).unwrap_or_default(), in_site(path));
            let has_password = !passwords(&text).is_empty();
            let is_confidential = match purpose {
                Purpose::Compose => false,
                _ if hive_site::ansible_vault::is_encrypted(&text) => false,
                Purpose::Secret => true,
                _ if has_private_key(&text) => true,
                // Later commits must still reach a tracked file that has only settings.
                Purpose::Variables => {
                    has_password || !self.is_in_place() || is_tracked(path) != Some(true)
                }
                Purpose::Config => {
                    let is_source = builds
                        .iter()
                        .any(|it| path.starts_with(absolute(&it.context)));
                    ((has_password && !is_source) || is_data_file(&shown))
                        && is_tracked(path) != Some(true)
                }
            };
            if is_confidential {
                draft.note(
                    Topic::Secrets,
                    format!("{shown} is encrypted for each stage"),
                );
                let content =
                    fs::read(path).with_context(|| format!("reading {}", path.display()))?;
                placed.encrypted.insert(shown, content);
                continue;
            }
            copied.insert(path.clone());
        }
        for (service, name) in &self.survey.stated_passwords {
            if !draft.ignore.contains(service) {
                draft.note(
                    Topic::Secrets,
                    format!("{service}: {name} is in the Compose file, in clear text"),
                );
            }
        }
        let data = BTreeSet::from_iter(draft.data.iter().map(|path| absolute(path)));
        if self.is_in_place() {
            placed.data = data
                .iter()
                .filter(|path| path.starts_with(from))
                .map(|path| in_site(path))
                .collect();
            return Ok(placed);
        }
        for build in builds {
            let context = context_files(build, &data)?.into_iter();
            for path in context.filter(|path| !files.contains_key(path)) {
                let text = text_of(&path).unwrap_or_default();
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                let is_variables = (name.starts_with(".env") || name.ends_with(".env"))
                    && !passwords(&text).is_empty();
                if (is_variables || has_private_key(&text)) && is_tracked(&path) != Some(true) {
                    draft.note(
                        Topic::Secrets,
                        format!("{} is left out of the build context", path.display()),
                    );
                } else {
                    copied.insert(path);
                }
            }
            draft.note(Topic::Files, "the source is copied, so later commits do not arrive; to deploy them, run `hive init` in the application's repository instead".into());
        }
        placed.copies = copied
            .into_iter()
            .map(|path| (in_site(&path).into(), path))
            .collect();
        Ok(placed)
    }
}

/// The files that a build needs, without `data`.
fn context_files(build: &Build, data: &BTreeSet<PathBuf>) -> Result<Vec<PathBuf>> {
    let (context, Some(dockerfile)) = (absolute(&build.context), dockerfile(build)?) else {
        return Ok(Vec::new());
    };
    let omitted = data | &BTreeSet::from([context.join(".git")]);
    let entries = dockerfile
        .entries(&omitted)?
        .into_iter()
        .map(|name| context.join(name));
    let mut files = Vec::from_iter(entries.filter(|path| path.is_file() || path.is_symlink()));
    if files.len() > MAX_FILES {
        let error = anyhow!(
            "the build context {} has more than {MAX_FILES} files to copy; nothing was written",
            context.display()
        );
        return Err(CommandError::from(error).hint("run `hive init` in the application's repository, which copies nothing, or exclude files in .dockerignore"));
    }
    files.extend(dockerfile.ignore_file());
    files.extend(dockerfile.path);
    Ok(files)
}
