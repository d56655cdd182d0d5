//! Writes a site for the operator's own servers and Compose file.
//!
//! Only an error that the operator repairs in the options or in the application's files stops it. For any other, the site
//! is written, so that the advice of `hive check` can be followed.

mod application;
mod draft;
mod dumps;
mod inventory;
mod network;
mod services;
mod storage;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use hive_compose::project::proposal::Survey;
use hive_site::{Diagnostics, StageName, sample};

use self::application::Placed;
use self::draft::Draft;
use super::check::{self, Finding};
use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::invocation::variables::Variables;
use crate::site::encrypted::{self, Store};
use crate::site::site_folder::INVENTORY;
use crate::site::{clear_text, git};
pub use application::{Application, Selection, compose_file};
pub use draft::{Ask, Question, Topic};

const MAX_NAME: usize = 20;
const IGNORE_FILE: &str = ".gitignore";
const STAGES_FILE: &str = "inventory/hive.yml";
const SERVICES_FILE: &str = "inventory/services.yml";

/// What the operator has chosen.
#[derive(Default)]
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

/// A site that has been written.
#[derive(Debug)]
pub struct Written {
    /// Its new files, relative to its directory.
    pub files: Vec<PathBuf>,
    /// What was decided about the application.
    pub summary: BTreeMap<Topic, Vec<String>>,
    /// What `hive check` reports.
    pub findings: Vec<Finding>,
    /// Whether the servers share a private network.
    pub is_on_lan: bool,
}

/// The name of the site and of its stack, from its directory.
fn name_of(site: &Path) -> String {
    let absolute =
        (fs::canonicalize(site).or_else(|_| std::path::absolute(site))).unwrap_or_default();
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

type Contents = BTreeMap<PathBuf, Content>;

fn check_site(root: &Path) -> Result<Vec<Finding>> {
    check::site(&Global {
        root_dir: Some(root.to_owned()),
        ..Global::default()
    })
}

impl Request {
    /// Checks the addresses and the domain in a temporary site with one service.
    fn check_options(&self, draft: &Draft<'_>) -> Result<()> {
        check_addresses(&self.addresses)?;
        let mut service = serde_json::json!({"image": "web"});
        if let Some(domain) = &self.domain {
            if domain.contains('{') || domain.trim().is_empty() {
                return Err(Usage(format!(
                    "`{domain}` is not a domain name; write one such as www.example.com"
                ))
                .into());
            }
            service["domain"] = domain.as_str().into();
        }
        let texts = [
            (
                STAGES_FILE,
                inventory::stages("app", &self.addresses, draft),
            ),
            (
                SERVICES_FILE,
                format!("plugin: hive_services\nservices:\n  web: {service}\n"),
            ),
        ];
        let trial = tempfile::tempdir().context("creating a temporary directory")?;
        store(
            trial.path(),
            &texts
                .map(|(path, text)| (path.into(), Content::Text(text)))
                .into(),
        )?;
        let errors = check_site(trial.path())?
            .into_iter()
            .filter(Finding::is_error);
        let errors = Diagnostics(errors.map(|finding| finding.diagnostic).collect());
        match errors.0.is_empty() {
            true => Ok(()),
            false => {
                Err(anyhow!("the site would be invalid, so nothing was written\n{errors}").into())
            }
        }
    }

    /// Writes the site into `site`. No file is overwritten, and `.gitignore` is only extended.
    pub fn write(&self, site: &Path, ask: Ask<'_>) -> Result<Written> {
        let (name, none) = (name_of(site), Survey::default());
        let survey = self.application.as_ref().map_or(&none, |it| &it.survey);
        let (mut draft, mut placed) = (Draft::new(survey, ask), Placed::default());
        self.check_options(&draft)?;
        let services = match &self.application {
            Some(application) => {
                services::decide(&mut draft, application, self.domain.is_some())?;
                network::decide(&mut draft, self.domain.as_deref(), self.service.as_deref())?;
                storage::decide(&mut draft, application, &name)?;
                placed = application.place(&name, &mut draft)?;
                inventory::stack(&name, &placed, &application.profiles, &draft)
            }
            // The sample's last lines restrict it to the local stage.
            None => sample::FILES[1]
                .text
                .split("    # Leave this out")
                .next()
                .unwrap_or_default()
                .to_owned(),
        };
        let is_in_place = self
            .application
            .as_ref()
            .is_some_and(Application::is_in_place);
        let mut texts = vec![
            (
                STAGES_FILE,
                inventory::stages(&name, &self.addresses, &draft),
            ),
            (SERVICES_FILE, services),
            (
                "inventory/group_vars/all.yml",
                variables(site, &placed, is_in_place),
            ),
        ];
        texts.extend((!site.join(IGNORE_FILE).exists()).then(|| (IGNORE_FILE, ".hive/\n".into())));
        let mut contents = Contents::from_iter(
            texts
                .into_iter()
                .map(|(path, text)| (path.into(), Content::Text(text))),
        );
        contents.extend(
            (placed.copies.iter())
                .map(|(path, source)| (path.clone(), Content::CopyOf(source.clone()))),
        );
        refuse_existing(site, &contents)?;
        let mut files = Vec::from_iter(contents.keys().cloned());
        let written = store(site, &contents).and_then(|()| self.protect(site, &placed));
        files.extend(written.inspect_err(|_| {
            // None of them existed before.
            contents
                .keys()
                .for_each(|path| drop(fs::remove_file(site.join(path))));
        })?);
        Ok(Written {
            files,
            summary: draft.summary,
            findings: check_site(site)?,
            is_on_lan: inventory::common_network(&self.addresses).is_some(),
        })
    }

    /// Keeps the application's passwords and local data out of Git. Returns the new files.
    fn protect(&self, site: &Path, placed: &Placed) -> Result<Vec<PathBuf>> {
        let root = fs::canonicalize(site)?;
        let is_exposed = |path: &&String| {
            root.join(path).exists() && application::is_tracked(&root.join(path)) != Some(true)
        };
        clear_text::ignore(&root, placed.data.iter().filter(is_exposed))?;
        if placed.encrypted.is_empty() {
            return Ok(Vec::new());
        }
        let mut stages = vec![StageName::Private];
        stages.extend((!self.addresses.is_empty()).then_some(StageName::Production));
        let (mut stores, mut files) = (Vec::new(), vec![encrypted::LIST.into()]);
        for stage in stages {
            stores.push(Store::of(&Variables::load(&root, stage)?));
            files.extend(
                placed
                    .encrypted
                    .keys()
                    .map(|path| encrypted::location(stage, path).into()),
            );
        }
        clear_text::store(&root, &stores, &placed.encrypted)?;
        Ok(files)
    }
}

/// `inventory/group_vars/all.yml`.
fn variables(site: &Path, placed: &Placed, is_in_place: bool) -> String {
    let mut text =
        "# `true` adds a Zabbix server. Alerts and metrics work without it.\nhive_zabbix: false\n"
            .to_owned();
    let ignored = is_in_place
        .then(|| git::files(site, git::IGNORED, ["."]))
        .flatten();
    let ignored = ignored.into_iter().flatten().filter(|path| {
        site.join(path).is_dir()
            && !path.ends_with("__pycache__")
            && ![".", ".hive", "secrets"].contains(&path.as_str())
    });
    let excluded = BTreeSet::from_iter(ignored.chain(placed.data.iter().cloned()));
    if !excluded.is_empty() {
        text += &format!(
            "# The site's backup has this directory, except for these paths.\nhive_backup_site_exclude: {}\n",
            inventory::list(excluded)
        );
    }
    text
}

fn refuse_existing(site: &Path, contents: &Contents) -> Result<()> {
    // hive would read any other file there as part of the site.
    let inventory = fs::read_dir(site.join(INVENTORY))
        .into_iter()
        .flatten()
        .flatten();
    let others = inventory
        .map(|entry| entry.path())
        .filter(|path| path.is_file() && !path.ends_with(encrypted::LIST));
    let mut paths = contents.keys().map(|path| site.join(path)).chain(others);
    match paths.find(|path| path.symlink_metadata().is_ok()) {
        None => Ok(()),
        Some(existing) => {
            let error = anyhow!("{} already exists; nothing was written", existing.display());
            Err(CommandError::from(error).hint("choose an empty directory: `hive init DIR`"))
        }
    }
}

fn store(root: &Path, contents: &Contents) -> Result<()> {
    for (path, content) in contents {
        let path = root.join(path);
        let written = fs::create_dir_all(path.with_file_name("")).and_then(|()| match content {
            Content::Text(text) => fs::write(&path, text),
            Content::CopyOf(source) if source.is_file() => fs::copy(source, &path).map(drop),
            Content::CopyOf(link) => std::os::unix::fs::symlink(fs::read_link(link)?, &path),
        });
        written.with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(())
}
