//! Writes a site for the operator's own servers and Compose file.
//!
//! The site is checked in a temporary directory first, so bad input leaves nothing behind.

mod dumps;
mod inventory;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use hive_compose::project::proposal::{Proposal, propose};
use hive_site::{Diagnostics, OnDisk, sample};

use super::check::{self, Finding};
use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;

const COMPOSE_NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];
/// Of a build context or a mounted directory. More is probably data, or the wrong directory.
const MAX_FILES: usize = 5000;
const MAX_NAME: usize = 20;
const IGNORE_FILE: &str = ".gitignore";

/// What the operator has chosen.
#[derive(Debug, Default)]
pub struct Request {
    /// The servers of the stage `production`. Without any, the site has only local VMs.
    pub addresses: Vec<Ipv4Addr>,
    /// The application. Without one, the site has the sample service.
    pub application: Option<Application>,
    /// The name under which it is served with HTTPS.
    pub domain: Option<String>,
    /// The service of the Compose file that gets the domain, if that is not evident.
    pub service: Option<String>,
}

/// A Compose file that has been read.
#[derive(Debug)]
pub struct Application {
    directory: PathBuf,
    file: String,
    proposal: Proposal,
}

/// A site that has been written.
#[derive(Debug)]
pub struct Written {
    /// Its new files, relative to its directory.
    pub files: Vec<PathBuf>,
    /// What `hive check` reports.
    pub warnings: Vec<Finding>,
    /// Directories beside the Compose file whose content was not copied into the volumes.
    pub existing_data: Vec<PathBuf>,
    /// Whether the servers share a private network.
    pub is_on_lan: bool,
}

/// The name of the site and of its stack, from its directory.
fn name_of(site: &Path) -> String {
    let absolute = std::path::absolute(site).unwrap_or_default();
    let text = absolute
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let words = text.split(|c: char| !c.is_ascii_alphanumeric());
    let name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("-");
    let is_usable = name.starts_with(char::is_alphabetic) && name.len() <= MAX_NAME;
    if is_usable { name } else { "app".into() }
}

impl Application {
    /// Reads a Compose file, or the one in a directory, for the new `site`.
    pub fn read(path: &Path, site: &Path) -> Result<Self> {
        let mut path =
            fs::canonicalize(path).with_context(|| format!("reading {}", path.display()))?;
        if path.is_dir() {
            let found = COMPOSE_NAMES
                .iter()
                .map(|name| path.join(name))
                .find(|file| file.exists());
            path = found.with_context(|| {
                format!(
                    "{} has no compose.yaml; name the Compose file itself",
                    path.display()
                )
            })?;
        }
        let file = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        let directory = path.with_file_name("");
        let proposal = propose(&name_of(site), &file, &OnDisk::new(&directory))
            .map_err(anyhow::Error::from)?;
        Ok(Self {
            directory,
            file,
            proposal,
        })
    }

    /// The services that could get the domain: those that publish a port for HTTP, or else all but databases.
    pub fn web_services(&self) -> Vec<&str> {
        let services = || {
            self.proposal
                .services
                .iter()
                .filter(|(_, service)| service.database.is_none())
        };
        let has_web = services().any(|(_, service)| service.is_web);
        let candidates = services().filter(|(_, service)| service.is_web || !has_web);
        candidates.map(|(name, _)| name.as_str()).collect()
    }

    fn web_service<'a>(&'a self, chosen: Option<&'a str>) -> Result<&'a str> {
        let names = Vec::from_iter(self.proposal.services.keys().map(String::as_str)).join(", ");
        match (chosen, &self.web_services()[..]) {
            (Some(name), _) if self.proposal.services.contains_key(name) => Ok(name),
            (None, [only]) => Ok(only),
            (Some(name), _) => Err(Usage(format!(
                "{} has no service `{name}`; it has {names}",
                self.file
            ))
            .into()),
            (None, _) => Err(CommandError::from(Usage(format!(
                "it is not evident which service of {} gets the domain",
                self.file
            )))
            .hint(format!("pass `--service` with one of {names}"))),
        }
    }

    /// Where its files are in the site. Those that are inside it already stay.
    fn place_in(&self, site: &Path) -> PathBuf {
        let root = fs::canonicalize(site).ok();
        let inside = root.and_then(|root| Some(self.directory.strip_prefix(root).ok()?.to_owned()));
        inside.unwrap_or_else(|| Path::new("apps").join(name_of(site)))
    }

    /// The files that the stack needs, relative to its directory.
    fn files(&self) -> Result<BTreeSet<PathBuf>> {
        let is_omitted = |path: &Path| {
            let is_data = self
                .proposal
                .with_content
                .iter()
                .any(|data| Path::new(".").join(path) == Path::new(data));
            is_data || path.ends_with(".git") || path.ends_with(".hive")
        };
        let (mut files, mut pending) = (
            BTreeSet::new(),
            Vec::from_iter(self.proposal.paths.iter().map(PathBuf::from)),
        );
        for _ in 0..MAX_FILES {
            let Some(path) = pending.pop() else {
                return Ok(files);
            };
            let path = path.strip_prefix(".").unwrap_or(&path);
            let whole = self.directory.join(path);
            if !whole.is_dir() {
                files.insert(path.to_owned());
            } else if !is_omitted(path) {
                for entry in
                    fs::read_dir(&whole).with_context(|| format!("listing {}", whole.display()))?
                {
                    pending.push(path.join(entry?.file_name()));
                }
            }
        }
        let error = anyhow!(
            "{} builds or mounts more than {MAX_FILES} files; nothing was written",
            self.file
        );
        Err(CommandError::from(error).hint("build that image elsewhere, and name it in `image`"))
    }
}

/// Checks the number of servers.
pub fn check_addresses(addresses: &[Ipv4Addr]) -> Result<()> {
    let mut seen = BTreeSet::new();
    if let Some(twice) = addresses.iter().find(|address| !seen.insert(**address)) {
        return Err(Usage(format!("the address {twice} is listed twice")).into());
    }
    if addresses.len() == 2 {
        let error = Usage(
            "two servers cannot fail over, since neither has quorum without the other".into(),
        );
        return Err(CommandError::from(error).hint("list one or three; the third can be a small one, which you then name as `witness` in the stage"));
    }
    Ok(())
}

enum Content {
    Text(String),
    CopyOf(PathBuf),
}

impl Request {
    fn contents(&self, site: &Path) -> Result<BTreeMap<PathBuf, Content>> {
        let (name, none) = (name_of(site), Proposal::default());
        let proposal = self
            .application
            .as_ref()
            .map_or(&none, |application| &application.proposal);
        let mut contents = BTreeMap::new();
        let services = match &self.application {
            Some(application) => {
                let place = application.place_in(site);
                for file in application.files()? {
                    contents.insert(
                        place.join(&file),
                        Content::CopyOf(application.directory.join(file)),
                    );
                }
                let web = |domain| {
                    Ok::<_, CommandError>((
                        application.web_service(self.service.as_deref())?,
                        domain,
                    ))
                };
                let web = self.domain.as_deref().map(web).transpose()?;
                inventory::stack(
                    &name,
                    &place.join(&application.file).to_string_lossy(),
                    proposal,
                    web,
                )
            }
            // The sample's last lines restrict it to the local stage.
            None => sample::FILES[1]
                .text
                .split("    # Leave this out")
                .next()
                .unwrap_or_default()
                .to_owned(),
        };
        let texts = [
            ("inventory/hive.yml", inventory::stages(&name, &self.addresses, proposal)),
            ("inventory/services.yml", services),
            ("inventory/group_vars/all.yml", "# `true` adds a Zabbix server. Alerts and metrics work without it.\nhive_zabbix: false\n".into()),
            (IGNORE_FILE, ".hive/\n".into()),
        ];
        contents.extend(texts.map(|(path, text)| (path.into(), Content::Text(text))));
        Ok(contents)
    }

    /// Writes the site into `site`. No file is overwritten.
    ///
    /// # Errors
    /// The request gives an invalid site, or one of its files exists.
    pub fn write(&self, site: &Path) -> Result<Written> {
        check_addresses(&self.addresses)?;
        if let Some(domain) = self
            .domain
            .as_ref()
            .filter(|domain| domain.contains('{') || domain.trim().is_empty())
        {
            return Err(Usage(format!(
                "`{domain}` is not a domain name; write one such as www.example.com"
            ))
            .into());
        }
        let mut contents = self.contents(site)?;
        let trial = tempfile::tempdir().context("creating a temporary directory")?;
        store(trial.path(), &contents)?;
        let global = Global {
            root_dir: Some(trial.path().to_owned()),
            ..Global::default()
        };
        let (errors, warnings): (Vec<_>, _) = check::site(&global)?
            .into_iter()
            .partition(Finding::is_error);
        if !errors.is_empty() {
            let errors = Diagnostics(
                errors
                    .into_iter()
                    .map(|finding| finding.diagnostic)
                    .collect(),
            );
            return Err(
                anyhow!("the site would be invalid, so nothing was written\n{errors}").into(),
            );
        }

        contents.retain(|path, content| match content {
            Content::CopyOf(source) => {
                fs::canonicalize(site.join(path)).ok() != fs::canonicalize(source).ok()
            }
            Content::Text(_) => path != Path::new(IGNORE_FILE) || !site.join(path).exists(),
        });
        if let Some(existing) = contents
            .keys()
            .map(|path| site.join(path))
            .find(|path| path.exists())
        {
            let error = anyhow!("{} already exists; nothing was written", existing.display());
            return Err(
                CommandError::from(error).hint("choose an empty directory: `hive init DIR`")
            );
        }
        store(site, &contents).inspect_err(|_| {
            // None of them existed before.
            contents
                .keys()
                .for_each(|path| drop(fs::remove_file(site.join(path))));
        })?;
        let data = self.application.iter().flat_map(|application| {
            let directories = application.proposal.with_content.iter();
            directories.map(|path| application.directory.join(path.trim_start_matches("./")))
        });
        Ok(Written {
            files: contents.into_keys().collect(),
            warnings,
            existing_data: data.collect(),
            is_on_lan: inventory::common_network(&self.addresses).is_some(),
        })
    }
}

fn store(root: &Path, contents: &BTreeMap<PathBuf, Content>) -> Result<()> {
    for (path, content) in contents {
        let path = root.join(path);
        let written = fs::create_dir_all(path.with_file_name("")).and_then(|()| match content {
            Content::Text(text) => fs::write(&path, text),
            Content::CopyOf(source) => fs::copy(source, &path).map(drop),
        });
        written.with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(())
}
