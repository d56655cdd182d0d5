//! `hive lock` for registry images: lists the tags that have moved, takes them, or keeps what runs.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use anyhow::anyhow;
use hive_access::operators::Role;
use hive_builder::bake::outdated::Update;
use hive_builder::lock::Change;
use hive_builder::lock::images::{ImageLock, Key, Pin};
use hive_site::Stage;

use crate::access::guard::{Effect, Guard, Need, Options};
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::site::phase_context::{self, Context};
use crate::site::site_folder::SiteFolder;
use crate::site::{outside, service_names};
use crate::swarm::cluster::{Cluster, session};
use crate::workloads::deployment::connected::Connected;
use crate::workloads::images;
use crate::workloads::pins::lookup::{self, Found};
use crate::workloads::pins::{self, describe, record};

/// Marks a name as that of a service or stack, if a package has it too.
pub const PREFIX: &str = "image:";

/// The stages whose images a command concerns.
pub struct ImageUpdates<'a> {
    global: &'a Global,
    folder: &'a SiteFolder,
    stages: &'a [&'a Stage],
}

/// The result of a check.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Outdated {
    /// The tags that have moved, each with its service and stages.
    pub updates: Vec<Update>,
    /// Why other tags could not be checked.
    pub errors: Vec<String>,
}

fn change(key: &Key, old: Option<&Pin>, new: &Pin) -> Change {
    let kind = if key.base { "base " } else { "" };
    let text = |pin: &Pin| format!("{kind}{}@{}", key.reference, describe::text(pin));
    Change {
        name: key.service.clone(),
        from: old.map(text),
        to: Some(text(new)),
    }
}

/// The service of this name, and those of the stack of this name.
fn members(context: &Context<'_>, name: &str) -> Result<BTreeSet<String>> {
    let site = &context.folder.site;
    let evaluation = outside::evaluation(site, &context.variables)?;
    let mut members = BTreeSet::from([name.to_owned()]);
    let stacks = site.declarations(&evaluation)?.stacks;
    if let Some(stack) = stacks.iter().find(|stack| stack.name == name) {
        let expansion = hive_compose::project::expand(stack, evaluation.surroundings().as_ref());
        members.extend(expansion.services.into_values().map(|service| service.name));
    }
    Ok(members)
}

impl<'a> ImageUpdates<'a> {
    /// For these stages of a site.
    pub fn new(global: &'a Global, folder: &'a SiteFolder, stages: &'a [&'a Stage]) -> Self {
        Self {
            global,
            folder,
            stages,
        }
    }

    /// Whether a stage has a service or stack of this name, or a stack that may have such a service.
    pub fn knows(&self, name: &str) -> bool {
        self.stages.iter().any(|stage| {
            let declared = |key| service_names::declared(&self.folder.site, stage.name, key);
            let has = |stack: &String| name == stack || name.starts_with(&format!("{stack}_"));
            declared("services").iter().any(|own| own == name) || declared("stacks").iter().any(has)
        })
    }

    /// Runs `work` with the operator's login to a stage's hosts.
    fn logged_in<T>(
        &self,
        stage: &Stage,
        work: impl FnOnce(&Context<'_>) -> Result<T>,
    ) -> Result<T> {
        let mut global = self.global.clone();
        global.stage = Some(stage.name);
        let guard = Guard {
            global: &global,
            options: &Options {
                lock_timeout: 0,
                allow_stale_checkout: false,
                break_lock: false,
            },
            command: "lock",
            effect: Effect::Unlocked,
            need: Need::Role(Role::Admin),
            phase_options: phase_context::Options::default(),
        };
        let mut result = None;
        guard.run(|global| {
            result = Some(work(&images::context(global, self.folder, stage)?)?);
            Ok(ExitCode::SUCCESS)
        })?;
        Ok(result.ok_or_else(|| anyhow!("no login to stage {}", stage.name))?)
    }

    /// Resolves each tag once, so that all stages get the same image. Hosts are asked for those that this machine cannot reach.
    fn resolve(&self, keys: &[(&Stage, Vec<Key>)], pulls: bool) -> Result<Found> {
        let (mut found, lock) = (Found::new(), ImageLock::load(&self.folder.root)?);
        let tags = |keys: &[Key]| BTreeSet::from_iter(keys.iter().map(|key| key.reference.clone()));
        for (stage, keys) in keys {
            let mut open = tags(keys);
            open.retain(|tag| !found.contains_key(tag));
            let context = images::context(self.global, self.folder, stage)?;
            found.extend(lookup::from_here(&context, &lock, &open));
        }
        for (stage, keys) in keys {
            let mut open = tags(keys);
            open.retain(|tag| found[tag].is_err());
            if open.is_empty() {
                continue;
            }
            let asked = self.logged_in(stage, |context| {
                lookup::through_hosts(context, &open, pulls)
            });
            let mut asked = match asked {
                Err(error) if error.downcast_ref::<crate::error::Interrupted>().is_some() => {
                    return Err(error);
                }
                asked => asked.map_err(|error| error.last_cause()),
            };
            for tag in open {
                let result = match &mut asked {
                    Ok(all) => all.remove(&tag).unwrap_or(Err(String::new())),
                    Err(cause) => Err(cause.clone()),
                };
                let earlier = found
                    .remove(&tag)
                    .and_then(|it| it.err())
                    .unwrap_or_default();
                let stage = stage.name;
                found.insert(
                    tag,
                    result.map_err(|cause| format!("{earlier}; through stage {stage}: {cause}")),
                );
            }
        }
        Ok(found)
    }

    /// Lists the pinned tags that point to another image now.
    pub fn outdated(&self) -> Result<Outdated> {
        let lock = ImageLock::load(&self.folder.root)?;
        let entries = |stage: &Stage| {
            let name = stage.name.name();
            let all = lock.entries().iter();
            all.filter(move |entry| entry.stages().is_empty() || entry.stages().contains(name))
        };
        let keys = self.stages.iter();
        let keys = keys.map(|stage| (*stage, entries(stage).map(|it| it.key()).collect()));
        let found = self.resolve(&Vec::from_iter(keys), false)?;
        let mut moved = BTreeMap::<_, Vec<String>>::new();
        for stage in self.stages {
            for entry in entries(stage) {
                if let Ok(new) = &found[&entry.key().reference]
                    && new.digest != entry.pin().digest
                {
                    let stages = moved.entry(entry).or_default();
                    stages.push(stage.name.to_string());
                }
            }
        }
        let updates = moved.into_iter().filter_map(|(entry, sets)| {
            let new = found[&entry.key().reference].as_ref().ok()?;
            let change = change(&entry.key(), Some(&entry.pin()), new);
            Some(Update::of_image(change, sets))
        });
        let errors = found.iter().filter_map(|(tag, result)| {
            Some(format!(
                "image {tag} was not checked: {}",
                result.as_ref().err()?
            ))
        });
        Ok(Outdated {
            updates: updates.collect(),
            errors: errors.collect(),
        })
    }

    /// The images of a stage that `name` selects and that the lock can pin.
    fn keys(&self, stage: &Stage, lock: &ImageLock, name: &str) -> Result<Vec<Key>> {
        let context = images::context(self.global, self.folder, stage)?;
        let services = images::services(&context)?;
        let pulled = images::sources::locked(&context, &services);
        let pulled = pulled.map(|service| pins::key(&service.name, service.image.reference()));
        let is_built = |name: &String| {
            services
                .services
                .get(name)
                .is_some_and(|it| it.build_on(stage.name).is_some())
        };
        let bases = lock.entries().iter().map(|entry| entry.key());
        let bases = bases.filter(|key| key.base && is_built(&key.service));
        let mut keys = Vec::from_iter(BTreeSet::from_iter(pulled.chain(bases)));
        let members = members(&context, name)?;
        keys.retain(|key| members.contains(&key.service));
        Ok(keys)
    }

    /// Pins the current images of these services or stacks. Nothing is written unless all are found.
    ///
    /// # Errors
    /// A name has no such image, or a tag cannot be resolved.
    pub fn update(&self, names: &[String]) -> Result<Vec<Change>> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let lock = ImageLock::load(&self.folder.root)?;
        let mut keys = Vec::new();
        for name in names {
            let count = keys.len();
            for stage in self.stages {
                let own = self.keys(stage, &lock, name)?;
                keys.extend((!own.is_empty()).then_some((*stage, own)));
            }
            if keys.len() == count {
                return Err(CommandError::from(anyhow!("{name} has no image that hive.lock pins")).hint(
                    "it pins tags from a registry, and the bases of images that have been built; not digests, `packages` or services in `keep_running_tag`",
                ));
            }
        }
        let mut found = BTreeMap::new();
        for (tag, result) in self.resolve(&keys, true)? {
            let pin = result.map_err(|cause| {
                let error = anyhow!(cause).context(format!("cannot resolve {tag}; hive.lock was not changed"));
                CommandError::from(error).hint("check the image's name, and the logins in `hive_ext_repositories`; -s limits this to one stage")
            })?;
            found.insert(tag, pin);
        }
        let mut changes = Vec::new();
        ImageLock::edit(&self.folder.root, |lock| {
            let before = lock.clone();
            for (stage, key) in keys
                .iter()
                .flat_map(|(stage, keys)| keys.iter().map(|key| (stage.name.name(), key)))
            {
                let (old, new) = (
                    before.inherited(key, stage).map(|it| it.pin()),
                    &found[&key.reference],
                );
                let change = change(key, old.as_ref(), new);
                if old.is_none_or(|old| old.digest != new.digest) && !changes.contains(&change) {
                    changes.push(change);
                }
                lock.update(key, stage, new.clone());
            }
        })?;
        Ok(changes)
    }

    /// Pins the images that these services or stacks run on the selected stage.
    ///
    /// # Errors
    /// A name is unknown, or the stage is unreachable.
    pub fn keep_running(&self, names: &[String]) -> Result<Vec<Change>> {
        if let Some(name) = names.iter().find(|name| !self.knows(name)) {
            return Err(anyhow!("the site has no service or stack {name}").into());
        }
        self.logged_in(self.folder.stage(self.global)?, |context| {
            let selected = names.iter().map(|name| members(context, name));
            let selected = selected.collect::<Result<Vec<_>>>()?;
            let work = async {
                let cluster = Cluster::connect(&context.private, context.stage).await?;
                let is_selected = |service: &str| selected.iter().any(|it| it.contains(service));
                keep(self.folder, context.stage, &cluster, is_selected).await
            };
            session::run_part(work, || "interrupted; hive.lock was not changed".into())
        })
    }

    /// Deletes the entries of stages that the inventory no longer has.
    pub fn forget_old_stages(&self) -> Result<()> {
        ImageLock::edit(&self.folder.root, |lock| {
            let all = BTreeSet::from_iter(lock.entries().iter().flat_map(|it| it.stages().clone()));
            for stage in all {
                if self
                    .folder
                    .site
                    .stages
                    .keys()
                    .all(|known| known.name() != stage)
                {
                    lock.forget(&stage, |_| true);
                }
            }
        })?;
        Ok(())
    }
}

async fn keep(
    folder: &SiteFolder,
    stage: &Stage,
    cluster: &Cluster,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Vec<Change>> {
    let mut connected = Connected::to_swarm(cluster).await;
    // A manager usually has the image, and the other hosts may be the reason for a rollback.
    let manager = cluster.manager().await;
    (connected.engines).insert(manager.host().to_owned(), manager.docker());
    let moved = record::keep_running(&folder.root, stage.name.name(), &mut connected, is_selected);
    let moved = moved.await?;
    Ok(moved
        .iter()
        .map(|(key, old, new)| change(key, Some(old), new))
        .collect())
}

/// Pins the image to which a service has been rolled back, if only its digest changed.
///
/// # Errors
/// No manager responds, or the lock cannot be written.
pub async fn record_rollback(
    global: &Global,
    cluster: &Cluster,
    service: &str,
) -> Result<Vec<Change>> {
    let folder = SiteFolder::open(global)?;
    keep(&folder, folder.stage(global)?, cluster, |name| {
        name == service
    })
    .await
}

/// The services of the stage that stay on another image than `digest`, which their tag `reference` has now.
pub fn pinned_to_other(
    context: &Context<'_>,
    reference: &str,
    digest: &str,
) -> Result<BTreeSet<String>> {
    let (lock, name) = (
        ImageLock::load(&context.folder.root)?,
        hive_deploy::split_image(reference).0,
    );
    let own = lock
        .entries()
        .iter()
        .filter(|it| it.stages().contains(context.stage.name.name()));
    let other = own.filter(|it| it.key().reference == name && it.pin().digest != digest);
    Ok(other.map(|entry| entry.key().service).collect())
}
