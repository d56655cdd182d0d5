//! Packs the context of a Dockerfile without the site's keys, secrets and state, and adds its build secrets.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use hive_compose::project::{self, proposal};
use hive_roles::image::{BuildContext, Dockerfile};
use hive_site::service::model::Service;
use hive_site::service::{BuildSecret, DockerfileOptions};
use hive_site::stacks::{Stack, Storage};
use hive_site::{StageName, Surroundings};

use crate::error::Result;
use crate::site::phase_context::Context;
use crate::site::{encrypted, git, outside, secrets};
use crate::workloads::desired::contents;

/// In the site directory. Each has credentials, or changes without a change of the application.
const OF_SITE: [&str; 6] = [
    ".git",
    "clouds.yaml",
    "gcp_credential.json",
    "hive.lock",
    "inventory",
    "secure.yaml",
];

/// `directory` is the context, relative to the site.
pub(super) fn pack(
    context: &Context<'_>,
    service: &Service,
    directory: &str,
    options: &DockerfileOptions,
) -> Result<BuildContext> {
    let (site, directory) = (&context.folder.site, context.folder.root.join(directory));
    let dockerfile = Dockerfile::read(context.stage.image.architecture, &directory, options)?;
    let dockerfile = dockerfile.with_context(|| {
        format!(
            "{} has no {}",
            directory.display(),
            options.file.as_deref().unwrap_or("Dockerfile")
        )
    })?;
    let evaluation = outside::evaluation(site, &context.variables)?;
    let (stacks, files) = (
        site.declarations(&evaluation)?.stacks,
        evaluation.surroundings().as_ref(),
    );
    let mut private = confidential(context, options)?;
    private.extend(
        stacks
            .iter()
            .flat_map(|stack| data(&context.folder.root, stack, files)),
    );
    let mut packed = dockerfile.pack(&context.private.path(""), &canonical(private))?;

    let (file, line) = &service.defined;
    let what = format!(
        "reading the build secrets of service {} ({file}:{line})",
        service.name
    );
    for (id, source) in &options.secrets {
        let own = format!("build secret `{id}`");
        let value = match source {
            BuildSecret::Stored(name) => secrets::value(context, name),
            BuildSecret::File(path) => contents::read_file(context, &own, path)
                .and_then(|bytes| contents::decrypt(context, &own, bytes)),
            BuildSecret::Variable { stack, name } => {
                let found = stacks.iter().find(|it| it.name == *stack);
                let value = found.and_then(|stack| project::variable(stack, files, name));
                (value.map(String::into_bytes))
                    .ok_or_else(|| anyhow!("stack `{stack}` has no variable {name}").into())
            }
        };
        let value = value.map_err(|error| error.about(&what))?;
        packed.add_secret(id, value).context(what.clone())?;
    }
    Ok(packed)
}

fn confidential(context: &Context<'_>, options: &DockerfileOptions) -> Result<Vec<PathBuf>> {
    let root = &context.folder.root;
    let mut names = Vec::from_iter(encrypted::listed(root)?);
    names.extend(OF_SITE.map(str::to_owned));
    names.extend(outside::vault_password_file(&context.variables));
    names.extend(options.secrets.values().filter_map(|source| match source {
        BuildSecret::File(path) => Some(path.clone()),
        _ => None,
    }));
    // A developer's own variable files, such as `.env.local`.
    let top = fs::read_dir(root)?
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok());
    let local = Vec::from_iter(top.filter(|name| name.starts_with(".env")));
    if !local.is_empty() {
        names.extend(git::files(root, git::IGNORED, local).unwrap_or_default());
    }
    let mut paths = Vec::from_iter(names.iter().map(|name| root.join(name)));
    for stage in StageName::ALL {
        paths.push(root.join("secrets").join(stage.name()));
        paths.push(hive_seeds::shared_state::path(root, stage));
        paths.push(context.folder.context_of(stage)?.path(""));
    }
    Ok(paths)
}

/// What a local `docker compose up` has written to the directories that are volumes on the hosts.
fn data(root: &Path, stack: &Stack, files: &dyn Surroundings) -> Vec<PathBuf> {
    let services = proposal::survey(stack, files).unwrap_or_default().services;
    let mounts = services.into_values().flat_map(|service| service.mounts);
    let volumes = mounts.filter(|it| {
        matches!(
            stack.storage.get(&it.source),
            Some(Storage::Mirrored(_) | Storage::Local)
        )
    });
    let directories = volumes
        .filter_map(|mount| mount.path)
        .filter(|path| path != ".");
    let untracked = |path: String| {
        git::files(root, &["--others", "--directory"], [&path]).unwrap_or(vec![path])
    };
    directories
        .flat_map(untracked)
        .map(|name| root.join(name))
        .collect()
}

/// Adds the directories that have nothing else, since a clone lacks them.
fn canonical(paths: Vec<PathBuf>) -> BTreeSet<PathBuf> {
    let mut all = BTreeSet::from_iter(paths.iter().flat_map(fs::canonicalize));
    for path in all.clone() {
        for parent in path.ancestors().skip(1) {
            if !fs::read_dir(parent)
                .is_ok_and(|it| it.flatten().all(|entry| all.contains(&entry.path())))
            {
                break;
            }
            all.insert(parent.to_owned());
        }
    }
    all
}
