//! Pins the registry images of services in `hive.lock`. Start at [`Selection`].
//!
//! | File | Content |
//! |---|---|
//! | `choice.rs` | Which image a service gets |
//! | `fetch.rs` | Pulls the chosen images |
//! | `copies.rs` | Images that have vanished from their registry |
//! | `record.rs` | Writes what the swarm runs to the lock |
//! | `describe.rs` | Images in a plan |
//! | `reverts.rs` | Changes that would undo a release, a rollback or an update |
//! | `bases.rs` | The base images of builds |
//! | `lookup.rs` | What a tag points to now |

pub(crate) mod bases;
mod choice;
pub(crate) mod copies;
pub(crate) mod describe;
mod fetch;
pub(crate) mod lookup;
pub(crate) mod record;
mod reverts;

use std::collections::{BTreeMap, BTreeSet};

use hive_builder::lock::images::{ImageLock, Key};
use hive_deploy::actual::Actual;
use hive_deploy::desired::DesiredService;
use hive_deploy::images::{HostImages, Pull};
use hive_deploy::plan::Images;
use hive_deploy::split_image;

use crate::error::Result;
use crate::site::phase_context::Context;
use crate::workloads::deployment::connected::{Connected, told};
use crate::workloads::deployment::pulls;
use crate::workloads::desired::Wanted;
use crate::workloads::images;
use choice::{Choice, Facts, Origin};
pub(crate) use fetch::Tags;

/// The image of each service in the swarm.
pub(crate) type Running = BTreeMap<String, String>;

pub(crate) fn running(actual: &Actual) -> Running {
    let image = |(name, found): (
        &String,
        &hive_deploy::actual::Found<bollard::models::ServiceSpec>,
    )| {
        let container = found.spec.task_template.as_ref()?.container_spec.as_ref()?;
        Some((name.clone(), container.image.clone()?))
    };
    actual.services.iter().filter_map(image).collect()
}

/// The lock's key for the image that a service runs.
pub(crate) fn key(service: &str, reference: &str) -> Key {
    Key {
        service: service.to_owned(),
        base: false,
        reference: split_image(reference).0,
    }
}

struct Selected {
    key: Key,
    /// As the definition writes it.
    reference: String,
    origin: Origin,
    /// Whether that stands in for the definition's image, as during a rebuild. The lock keeps the latter.
    is_substitute: bool,
    choice: Choice,
    /// The digest that the service runs under that tag.
    running_digest: Option<String>,
}

/// The image that each service of a stage gets.
pub(crate) struct Selection {
    stage: &'static str,
    /// The address of the site registry.
    registry: String,
    lock: ImageLock,
    hosts: HostImages,
    running: Running,
    services: BTreeMap<String, Selected>,
    /// The services whose tag has been pulled for them.
    refreshed: BTreeSet<String>,
}

impl Selection {
    /// Compares the lock with the services in the swarm and the images on the hosts. No registry is contacted.
    pub async fn read(
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        wanted: &mut Wanted,
        running: Running,
    ) -> Result<Self> {
        let hosts = host_images(connected).await?;
        Self::new(context, wanted, running, hosts)
    }

    /// The selection for a swarm that does not exist yet.
    pub fn for_new_swarm(context: &Context<'_>, wanted: &mut Wanted) -> Result<Self> {
        Self::new(context, wanted, Running::new(), HostImages::default())
    }

    fn new(
        context: &Context<'_>,
        wanted: &mut Wanted,
        running: Running,
        hosts: HostImages,
    ) -> Result<Self> {
        let (stage, lock) = (context.stage.name, ImageLock::load(&context.folder.root)?);
        let registry = images::registry::address(context)?;
        let imported = copies::use_imported(
            context,
            (&lock, &registry),
            &running,
            &mut wanted.desired.services,
        )?;
        let built = wanted.services.services.values();
        let built = built.filter(|service| service.build_on(stage).is_some());
        let built = BTreeSet::from_iter(built.map(|it| split_image(it.image.reference()).0));
        let tags = hosts.resolve(&wanted.desired.services, &[]);
        let mut services = BTreeMap::new();
        for service in &wanted.desired.services {
            let (reference, key) = (service.image(), key(&service.name, service.image()));
            let defined = wanted.services.services.get(&service.name);
            let is_kept = context.stage.keep_running_tag.contains(&service.name);
            let is_substitute =
                !is_kept && defined.is_some_and(|it| it.image.reference() != reference);
            let origin = if reference.contains('@') {
                Origin::Digest
            } else if imported.contains(&key.reference) {
                Origin::Imported
            } else if built.contains(&key.reference) {
                Origin::Built
            } else if is_kept || is_substitute {
                Origin::Released
            } else {
                Origin::Registry
            };
            let image = running.get(&service.name);
            let image = image.map(|image| copies::original(image, &key.reference));
            let [own, inherited] = [ImageLock::own, ImageLock::inherited]
                .map(|find| Some(find(&lock, &key, stage.name())?.pin().digest));
            let facts = Facts {
                origin,
                name: &key.reference,
                running: image.as_deref(),
                own: own.as_deref(),
                inherited: inherited.as_deref(),
                on_hosts: tags.digests.get(reference).map(String::as_str),
                is_loaded: hosts.is_loaded(&key.reference),
                is_outdated: tags.outdated.contains_key(&service.name),
            };
            let selected = Selected {
                reference: reference.to_owned(),
                origin,
                is_substitute,
                choice: facts.choose(),
                running_digest: facts.running_digest(),
                key,
            };
            services.insert(service.name.clone(), selected);
        }
        Ok(Self {
            stage: stage.name(),
            registry,
            lock,
            hosts,
            running,
            services,
            refreshed: BTreeSet::new(),
        })
    }

    /// A service's image, or `None` if its tag determines it.
    fn fixed(&self, service: &str) -> Option<String> {
        let selected = self.services.get(service)?;
        let image = match &selected.choice {
            _ if self.refreshed.contains(service) => return None,
            Choice::HostTag | Choice::Newest => return None,
            Choice::Written => return Some(selected.reference.clone()),
            Choice::Running => self.running.get(service)?.clone(),
            Choice::Digest(digest) => format!("{}@{digest}", selected.reference),
        };
        let copy = (selected.origin == Origin::Registry)
            .then(|| copies::replacement(&image, &self.registry, &self.hosts));
        Some(copy.flatten().unwrap_or(image))
    }

    /// Writes the chosen images into `services`. Returns what a plan needs to know about the remaining tags.
    pub fn pin(&self, services: &mut [DesiredService], pulled: &[Pull]) -> Images {
        let mut fixed = BTreeSet::new();
        for service in &mut *services {
            if let Some(image) = self.fixed(&service.name) {
                service.set_image(image);
                fixed.insert(service.name.clone());
            }
        }
        let mut images = self.hosts.resolve(services, pulled);
        images.outdated.retain(|name, _| !fixed.contains(name));
        images.held_back.retain(|name, _| !fixed.contains(name));
        pulls::warn(&self.hosts.conflicts(services), &images);
        images
    }

    /// Like [`Self::pin`], for a plan that is confirmed before anything is pulled. It names no digest that a pull may
    /// change, or the build of the `rebuilt` services.
    pub fn preview(&self, services: &mut [DesiredService], rebuilt: &BTreeSet<String>) -> Images {
        let mut images = self.pin(services, &[]);
        for name in self.unresolved().chain(rebuilt) {
            images.digests.remove(&self.services[name].reference);
        }
        images
    }

    /// The services whose image is known only after a pull.
    pub fn unresolved(&self) -> impl Iterator<Item = &String> {
        let all = self.services.iter();
        all.filter_map(|(name, it)| (it.choice == Choice::Newest).then_some(name))
    }

    /// The services that run the image which the site builds or imports for one of `names`.
    pub fn sharing<'n>(&self, names: impl IntoIterator<Item = &'n String>) -> BTreeSet<String> {
        let selected = names.into_iter().filter_map(|name| self.services.get(name));
        let own = selected.filter(|it| matches!(it.origin, Origin::Built | Origin::Imported));
        let references = BTreeSet::from_iter(own.map(|it| &it.key.reference));
        self.names(|it| it.origin != Origin::Digest && references.contains(&it.key.reference))
    }

    /// The services whose image comes from an imported bundle.
    pub fn imported(&self) -> BTreeSet<String> {
        self.names(|it| it.origin == Origin::Imported)
    }

    /// Whether a service's image has a digest, so that pulling it cannot change it.
    pub fn has_digest(&self, service: &str) -> bool {
        self.fixed(service).is_some_and(|image| image.contains('@'))
    }

    fn names(&self, is_wanted: impl Fn(&Selected) -> bool) -> BTreeSet<String> {
        let wanted = self.services.iter().filter(|(_, it)| is_wanted(it));
        wanted.map(|(name, _)| name.clone()).collect()
    }
}

async fn host_images(connected: &mut Connected<'_>) -> Result<HostImages> {
    let engines = connected.service_engines();
    (HostImages::read(&mut connected.swarm, &engines).await).map_err(told)
}
