//! The encrypted copy of the site directory that goes off site, and recreating the directory from it.

mod archive;
pub mod drill;
mod packages;
pub(crate) mod releases;
pub mod secret;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context as _, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_builder::cache::Cache;
use hive_repository::backup::{KIT_FILE, Kit, OffsiteSnapshot, offsite_snapshots};
use hive_repository::request::Request;
use hive_system::Program;

use super::Remote;
use super::config::setting;
use crate::context_folder::{self, ContextFolder};
use crate::error::{CommandError, Result, Usage};
use crate::invocation::variables::store::Store;
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::{output, ssh_files};
use archive::Archive;
pub use releases::forget_recovered_tags;
use secret::Secret;

/// In the context directory; exists once the secret has been printed.
const SHOWN: &str = "recovery_secret_shown";
/// What the context directory holds besides keys and settings: it is large and can be built again, or it describes
/// the lost machines. New hosts would wait forever for the swarm in `swarm.json`.
const NOT_NEEDED: [&str; 12] = [
    outside::SINGLE_NODE,
    releases::FILE,
    "ansible",
    "clock.json",
    "reboot.json",
    "images",
    "run",
    "seeds",
    "bundle",
    "payload",
    "collections",
    "swarm.json",
];
/// Generated with absolute paths.
const SSH_FILES: [&str; 2] = ["ssh_config", "known_hosts"];
/// Where the kit has the variable `vault_password_file`.
const VAULT_PASSWORD: &str = ".hive/vault_password";
/// In the kit only; holds the name of its stage.
const STAGE_FILE: &str = ".hive/recovered_stage";
/// In the kit only, except in those of release 0.4.0; holds the release of the CLI that sent it.
const RELEASE_FILE: &str = ".hive/recovered_release";
const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Reads `hive_backup_site_exclude`, and refuses what would exclude nothing or make the copy useless.
pub(super) fn excluded(variables: &Variables<'_>, root: &Path) -> Result<Vec<PathBuf>> {
    const NAME: &str = "hive_backup_site_exclude";
    const NEEDED: [&str; 6] = [
        "",
        ".hive",
        ".hive/persistents.yml",
        "hive.lock",
        "inventory",
        "inventory/hive.yml",
    ];
    let paths: Vec<String> = setting(variables, NAME)?.unwrap_or_default();
    for path in &paths {
        let is_outside = path.starts_with('/') || path.split('/').any(|part| part == "..");
        let is_pattern = path.contains(['*', '?', '[']) || path.starts_with(['!', '~']);
        let is_needed = |name: &&str| Path::new(".").join(name) == Path::new(".").join(path);
        let cause = if is_outside {
            "is not below the site directory; write a relative path, such as `files/large`"
        } else if is_pattern && root.join(path).symlink_metadata().is_err() {
            "is a pattern; list each file or directory"
        } else if NEEDED.iter().any(is_needed) {
            "is needed for a rebuild; remove it from the list"
        } else {
            continue;
        };
        return Err(variables.invalid(NAME, &[], &format!("`{path}` {cause}")));
    }
    Ok(paths.into_iter().map(PathBuf::from).collect())
}

fn pack(context: &Context<'_>) -> Result<Vec<u8>> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let variables = Variables::new(context, &evaluation);
    let excluded = excluded(&variables, &context.folder.root)?;
    let (root, stage) = (&context.folder.root, context.stage.name.name());
    let private: PathBuf = context.private.path("").components().collect();
    let stored = Path::new(".hive").join(stage);
    let is_custom = ssh_files::is_custom(&context.private);
    let is_excluded = |name: &Path| {
        name.ends_with(".git")
            || excluded
                .iter()
                .any(|path| Path::new(".").join(name) == Path::new(".").join(path))
    };
    let mut archive = Archive::new(root)?;
    archive.add(&private, &stored, &|_, name| {
        let top = name
            .strip_prefix(&stored)
            .ok()
            .and_then(Path::to_str)
            .unwrap_or_default();
        let is_generated = SSH_FILES.contains(&top) && !is_custom;
        is_excluded(name) || NOT_NEEDED.contains(&top) || is_generated || top.starts_with('.')
    })?;
    let mut add = |source: &Path, name: &str| {
        archive.add(source, name.as_ref(), &|_, name| is_excluded(name))
    };
    for name in [".hive/persistents.yml", ".hive/persistent_values.yml"] {
        if root.join(name).exists() {
            add(&root.join(name), name)?;
        }
    }
    if let Some(file) = context.variables.text("vault_password_file") {
        add(&root.join(file), VAULT_PASSWORD)?;
    }
    let inventory = context.variables.directory("inventory_path");
    if let Some(path) = inventory.filter(|path| *path != root.join("inventory")) {
        // A single file is read with the variables beside it.
        match path.parent().filter(|_| path.is_file()) {
            None => add(&path, "inventory")?,
            Some(parent) => {
                add(&path, "inventory/hive.yml")?;
                for name in ["group_vars", "host_vars"]
                    .into_iter()
                    .filter(|n| parent.join(n).exists())
                {
                    add(&parent.join(name), &format!("inventory/{name}"))?;
                }
            }
        }
    }
    let generated = tempfile::tempdir()?;
    for (index, (name, text)) in [(STAGE_FILE, stage), (RELEASE_FILE, RELEASE)]
        .iter()
        .enumerate()
    {
        let path = generated.path().join(index.to_string());
        context_folder::write(&path, 0o600, text.as_bytes())?;
        add(&path, name)?;
    }
    // Other stages' keys must not be recoverable with this stage's secret.
    let mut contexts = vec![root.join(".hive"), private];
    for stage in context.folder.site.stages.keys() {
        contexts.push(context.folder.context_of(*stage)?.path(""));
    }
    archive.add(root, Path::new(""), &|source, name| {
        is_excluded(name) || contexts.iter().any(|directory| directory == source)
    })?;
    Ok(archive.pack()?)
}

/// Sends the site directory and the locked packages to the repository host, unless it has the current ones.
pub fn deliver(context: &Context<'_>, remote: &Remote) -> Result<()> {
    deliver_site(context, remote)?;
    // The data is worth more than the packages, so their absence fails nothing. `hive status` reports it.
    if let Err(error) = packages::deliver(context, remote) {
        warn(error.about("adding the locked packages to the off-site copy"));
    }
    Ok(())
}

pub(super) fn deliver_site(context: &Context<'_>, remote: &Remote) -> Result<()> {
    let stored = remote.capabilities()?.kit;
    let path = context.private.path(secret::FILE);
    if stored.is_some() && !path.exists() {
        return Err(anyhow!(
            "the stage has a recovery secret, but {} is missing; put the secret there, or generate another with `hive backup secret`",
            path.display()
        )
        .into());
    }
    let secret = Secret::of(&context.private)?;
    if !context.private.path(SHOWN).exists() {
        warn_once(
            "rebuilding this stage from its off-site copy needs the recovery secret; print it with `hive backup secret` and store it away from this machine",
        );
    }
    let archive = pack(context)?;
    let kit = Kit {
        digest: secret.digest(&archive),
        password: secret.restic_password(),
    };
    if stored.as_ref() != Some(&kit.digest) {
        remote.call(&Request::StoreKit(
            kit,
            STANDARD.encode(secret.seal(archive)?),
        ))?;
    }
    Ok(())
}

pub(super) fn warn(error: CommandError) {
    warn_once(error.text().trim_end().trim_start_matches("error: "));
}

/// Several phases of one command update the copy.
fn warn_once(text: &str) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut printed = PRINTED.lock().unwrap_or_else(PoisonError::into_inner);
    if printed.insert(text.to_owned()) {
        output::warn(text);
    }
}

/// Prints the stage's recovery secret.
pub fn show_secret(private: &ContextFolder) -> Result<()> {
    output::data(&format!("{}\n", Secret::of(private)?.reveal()))?;
    context_folder::write(&private.path(SHOWN), 0o600, b"")
}

/// Replaces the recovery secret, and warns until the new one has been printed.
pub(crate) fn replace_secret(private: &ContextFolder) -> Result<()> {
    if private.path(SHOWN).exists() {
        fs::remove_file(private.path(SHOWN))?;
    }
    Secret::generate(private)?;
    output::warn(
        "the recovery secret was replaced; print it with `hive backup secret` and store it. Keep the old one for earlier snapshots",
    );
    Ok(())
}

/// The newest kit that the secret opens. Several stages may share a repository.
fn download(
    restic: &Program,
    secret: &Secret,
    id: Option<&str>,
) -> Result<(OffsiteSnapshot, Vec<u8>)> {
    let mut all = offsite_snapshots(restic)
        .context("opening the off-site repository with the recovery secret")?;
    if let Some(id) = id {
        // As for restic, any unique prefix selects a snapshot.
        all.retain(|s| id.starts_with(&s.short_id) || s.short_id.starts_with(id));
        if all.len() != 1 {
            let error = anyhow!(
                "{} snapshots of a site have an ID that starts with `{id}`",
                all.len()
            );
            return Err(CommandError::from(error).hint("leave out --snapshot to use the newest"));
        }
    }
    let by_host: BTreeMap<_, _> = all.into_iter().map(|s| (s.hostname.clone(), s)).collect();
    let mut newest = Vec::from_iter(by_host.into_values());
    newest.sort_by_key(|snapshot| std::cmp::Reverse(snapshot.time));
    let mut reasons = String::new();
    for snapshot in newest {
        let dump = [
            "--no-lock",
            "dump",
            &snapshot.short_id,
            &format!("/{KIT_FILE}"),
        ];
        let kit = restic
            .clone()
            .args(dump)
            .output()
            .map_err(anyhow::Error::from);
        match kit.and_then(|kit| secret.open(&kit.stdout)) {
            Ok(archive) => return Ok((snapshot, archive)),
            Err(error) => {
                reasons += &format!(
                    "\n  {} of {}: {error}",
                    snapshot.short_id, snapshot.hostname
                )
            }
        }
    }
    let error =
        anyhow!("no matching snapshot has a site directory that this secret opens{reasons}");
    Err(CommandError::from(error).hint("choose an earlier snapshot with --snapshot"))
}

/// [`recover_with`] the default cache.
pub fn recover(
    directory: &Path,
    repository: &str,
    secret: &Secret,
    id: Option<&str>,
) -> Result<()> {
    recover_with(None, directory, repository, secret, id)
}

/// Recreates a site directory, which appears only when it is complete, and puts its locked packages into the cache.
/// The storage's credentials are in the environment.
pub fn recover_with(
    cache: Option<&Path>,
    directory: &Path,
    repository: &str,
    secret: &Secret,
    id: Option<&str>,
) -> Result<()> {
    if let Some(cause) = super::restic::address_problem(repository) {
        return Err(Usage(format!("the repository's address {cause}")).into());
    }
    let id = id.filter(|id| *id != "latest");
    if id.is_some_and(|id| id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_hexdigit())) {
        return Err(
            Usage("--snapshot takes the ID of a restic snapshot, or `latest`".into()).into(),
        );
    }
    if directory.symlink_metadata().is_ok() {
        let error = anyhow!(
            "{} already exists; nothing was written",
            directory.display()
        );
        return Err(CommandError::from(error).hint("name a new directory"));
    }
    let restic = (restic_client()?.env("RESTIC_REPOSITORY", repository))
        .env("RESTIC_PASSWORD", secret.restic_password());
    let cache = Cache::open(cache)?;
    let (snapshot, archive) = download(&restic, secret, id)?;
    let directory = std::path::absolute(directory)?;
    let stage = recover_into(&directory, &restic, (&snapshot, &archive), &cache)?;
    let chosen = id
        .map(|_| format!(" --snapshot {}", snapshot.short_id))
        .unwrap_or_default();
    output::say(&format!(
        "Recreated stage {stage} in {} from snapshot {} of {:.0}.\nNext, in that directory:\n  hive bake\n  hive build-infra\n  \
         hive setup-hosts\n  hive backup restore --offsite{chosen} -l hive-registry\n  hive all\n  \
         hive backup restore --offsite{chosen}\n  hive backup accept --offsite",
        directory.display(),
        snapshot.short_id,
        snapshot.time
    ));
    Ok(())
}

/// restic on this machine, without the operator's own repository and password.
fn restic_client() -> Result<Program> {
    Program::new("restic")
        .package("restic")
        .arg("version")
        .output()?;
    let names = ["PASSWORD_FILE", "PASSWORD_COMMAND", "REPOSITORY_FILE"];
    let names = names.map(|name| ["RESTIC", "RESTIC_FROM"].map(|it| format!("{it}_{name}")));
    let unset = names.iter().flatten().flat_map(|name| ["-u", name]);
    Ok(Program::new("env")
        .args(unset)
        .args(["restic", "--no-cache"]))
}

/// Unpacks a snapshot's site into an absolute path, and returns the name of its stage.
fn recover_into(
    directory: &Path,
    restic: &Program,
    (snapshot, archive): (&OffsiteSnapshot, &[u8]),
    cache: &Cache,
) -> Result<String> {
    let parent = directory.parent().context("the directory has no parent")?;
    fs::create_dir_all(parent)?;
    let scratch = tempfile::Builder::new()
        .prefix(".hive-recover-")
        .tempdir_in(parent)?;
    let root = scratch.path().join("site");
    fs::create_dir(&root)?;
    archive::unpack(archive, &root).context("extracting the site directory")?;
    let stage = fs::read_to_string(root.join(STAGE_FILE))?;
    fs::remove_file(root.join(STAGE_FILE))?;
    if let Ok(release) = fs::read_to_string(root.join(RELEASE_FILE)) {
        fs::remove_file(root.join(RELEASE_FILE))?;
        if release != RELEASE {
            output::warn(&format!(
                "the site was managed with hive {release}, and this is {RELEASE}; use that release if `hive bake` needs packages that hive.lock lacks"
            ));
        }
    }
    Store::update(&root, |store| {
        for scope in [stage.as_str(), "global"] {
            for name in [
                "start_phase",
                "context_dir",
                "inventory_path",
                "root_dir",
                "temp_dir",
            ] {
                store.unset(name, scope)?;
            }
        }
        if root.join(VAULT_PASSWORD).exists() {
            let path = directory.join(VAULT_PASSWORD).display().to_string();
            store.set("vault_password_file", "global", &path.into())?;
        }
        store.set("stage", "global", &stage.as_str().into())
    })?;
    let private = root.join(".hive").join(&stage);
    context_folder::write(&private.join(SHOWN), 0o600, b"")?;
    releases::recover(restic, &snapshot.short_id, &private)?;
    if let Err(error) = packages::recover(restic, &snapshot.short_id, (&root, &stage), cache) {
        warn(error);
    }
    fs::rename(&root, directory).with_context(|| format!("creating {}", directory.display()))?;
    Ok(stage)
}
