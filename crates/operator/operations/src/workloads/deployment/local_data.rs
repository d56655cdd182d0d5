//! Finds data that a service loses when its task moves to another node or is replaced.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use bollard::Docker;
use bollard::models::{Mount, MountType, ServiceSpec};
use futures_util::future::join_all;
use hive_deploy::actual::Actual;
use hive_deploy::desired::DesiredService;
use hive_inventory::seed::Member;
use hive_site::service::model::{Services, VolumeKind};
use hive_site::{Host, Stage};

use super::first_mount::mounts;
use crate::output;
use crate::workloads::stack::declared::{key, label, stack_of};

/// The label that marks local data as intended: `true`, or paths in the container, separated by commas.
const LABEL: &str = "hive.local-data";
/// Paths that hold the state of the host or temporary files, and not the data of a service.
const NOT_DATA: [&str; 10] = [
    "/dev",
    "/etc/localtime",
    "/etc/timezone",
    "/lib/modules",
    "/proc",
    "/run",
    "/sys",
    "/tmp",
    "/var/lib/docker",
    "/var/run",
];

/// Data that may be lost.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Risk {
    /// The path in the container.
    pub target: String,
    /// What happens to the data.
    pub message: String,
    /// How to keep it, or to mark it as intended.
    pub help: String,
}

impl Risk {
    fn new(service: &DesiredService, target: &str, cause: &str, remedy: &str) -> Self {
        Self {
            target: target.to_owned(),
            message: format!("service {}: {cause}", service.name),
            help: format!(
                "{remedy}; if this is intended, add the label `{LABEL}: {target}` to the service"
            ),
        }
    }
}

impl std::fmt::Display for Risk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}; {}", self.message, self.help)
    }
}

/// Where the data of a named volume is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Storage {
    /// On every node that may run the service.
    Shared,
    /// On one node, unless the mount's driver says otherwise.
    Local,
    /// It is declared external, but no host has it.
    Missing,
}

/// Prints each warning once, although `hive apply` both plans and deploys.
pub fn warn(risks: impl IntoIterator<Item = Risk>) {
    static PRINTED: Mutex<BTreeSet<Risk>> = Mutex::new(BTreeSet::new());
    for risk in risks {
        let text = risk.to_string();
        if PRINTED
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(risk)
        {
            output::warn(&text);
        }
    }
}

/// The risks in the mounts of a service of the inventory.
pub fn of_site(service: &DesiredService, services: &Services, stage: &Stage) -> Vec<Risk> {
    let mut risks = of_mounts(service, stage, |name| {
        match services.volumes.get(name).map(|volume| &volume.kind) {
            Some(VolumeKind::Drbd { .. } | VolumeKind::Nfs { .. }) => Storage::Shared,
            _ => Storage::Local,
        }
    });
    let Some(stack) = stack_of(&service.spec) else {
        return risks;
    };
    for risk in &mut risks {
        let mount = mounts(&service.spec).find(|mount| mount.target.as_ref() == Some(&risk.target));
        risk.help = match mount.map(|mount| (mount.typ, &mount.source)) {
            Some((Some(MountType::BIND), Some(path))) => {
                format!("in `volumes` of the stack, write `{path}: 10G` for a mirrored volume, or `none` to omit it")
            }
            Some((_, Some(_))) => "list it in `volumes` of the stack by its name in the Compose file, with a size to mirror it, or as `local`".into(),
            _ => decisions(&service.spec, stack, &risk.target),
        };
    }
    for risk in shared(service, services, stage) {
        risks.retain(|other| other.target != risk.target);
        risks.push(risk);
    }
    risks
}

/// What the site can do about a volume without a name in one of its stacks.
pub(super) fn decisions(spec: &ServiceSpec, stack: &str, path: &str) -> String {
    let key = key(spec.name.as_deref().unwrap_or_default(), stack);
    format!(
        "in `volumes` of stack {stack}, write `{key}:{path}: 10G` to mirror it, `local` for a cache, or `none` to discard it"
    )
}

/// The local volumes through which a service passes files to another, or gets them. Listing one as `local` does not
/// bring both to one node.
fn shared(service: &DesiredService, services: &Services, stage: &Stage) -> Vec<Risk> {
    if !can_move(service, stage) || label(&service.spec, LABEL) == Some("true") {
        return Vec::new();
    }
    let risk = |mount: &Mount| {
        let (source, target) = (mount.source.as_ref()?, mount.target.as_ref()?);
        let driver = mount
            .volume_options
            .as_ref()
            .and_then(|options| options.driver_config.as_ref());
        let kind = services.volumes.get(source).map(|volume| &volume.kind);
        let is_local = mount.typ == Some(MountType::VOLUME)
            && !matches!(kind, Some(VolumeKind::Drbd { .. } | VolumeKind::Nfs { .. }))
            && !driver
                .is_some_and(|driver| is_shared(driver.name.as_ref(), driver.options.as_ref()));
        let mounts = services.services.values().flat_map(|other| {
            let same = other
                .mounts
                .iter()
                .filter(|theirs| theirs.source == *source);
            same.map(|theirs| (other.name.as_str(), theirs.read_only))
        });
        let (names, modes): (BTreeSet<_>, BTreeSet<_>) = mounts.unzip();
        (is_local && names.len() > 1 && modes.contains(&false)).then(|| Risk {
            target: target.clone(),
            message: format!(
                "services {} share the local volume {source}, but each node has its own",
                Vec::from_iter(names).join(", ")
            ),
            help: format!(
                "give it a size in `volumes` of the stack to mirror it; if they need not see each other's files, add the label `{LABEL}: true` to each"
            ),
        })
    };
    mounts(&service.spec).filter_map(risk).collect()
}

/// The same for a service of a stack. `actual` must include the hosts' volumes if any is `external`.
pub fn of_stack(
    service: &DesiredService,
    external: &BTreeSet<String>,
    actual: &Actual,
    stage: &Stage,
) -> Vec<Risk> {
    of_mounts(service, stage, |name| {
        let found = Vec::from_iter(
            actual
                .volumes
                .values()
                .filter_map(|volumes| volumes.get(name)),
        );
        if super::missing::has_record(name, actual)
            || found
                .iter()
                .any(|volume| is_shared(Some(&volume.driver), Some(&volume.options)))
        {
            Storage::Shared
        } else if found.is_empty() && external.contains(name) {
            Storage::Missing
        } else {
            Storage::Local
        }
    })
}

/// Whether a volume with this driver keeps nothing on its node's disk.
fn is_shared(driver: Option<&String>, options: Option<&HashMap<String, String>>) -> bool {
    let kind = options.and_then(|options| options.get("type"));
    driver.is_some_and(|driver| !["", "local"].contains(&driver.as_str()))
        || kind.is_some_and(|kind| {
            !["", "none", "bind", "btrfs", "ext4", "xfs"].contains(&kind.as_str())
        })
}

pub(crate) fn is_data(path: &str) -> bool {
    !path.ends_with(".sock")
        && !NOT_DATA
            .iter()
            .any(|other| Path::new(path).starts_with(other))
}

/// Whether the service runs no task, or its label covers `target`.
pub(super) fn is_exempt(spec: &ServiceSpec, target: &str) -> bool {
    let containers = spec
        .task_template
        .iter()
        .flat_map(|task| &task.container_spec);
    let labels = spec
        .labels
        .iter()
        .chain(containers.flat_map(|container| &container.labels));
    let mut marked = labels
        .filter_map(|labels| labels.get(LABEL))
        .flat_map(|value| value.split(','));
    let replicas = spec
        .mode
        .as_ref()
        .and_then(|mode| mode.replicated.as_ref()?.replicas);
    replicas == Some(0)
        || marked.any(|item| {
            item.trim().eq_ignore_ascii_case("true") || Path::new(item.trim()) == Path::new(target)
        })
}

/// Whether more than one node may run a replicated service. Labels can change, so constraints on them do not count.
fn can_move(service: &DesiredService, stage: &Stage) -> bool {
    let spec = &service.spec;
    let placements = spec.task_template.iter().flat_map(|task| &task.placement);
    let constraints =
        Vec::from_iter(placements.flat_map(|placement| placement.constraints.iter().flatten()));
    let allows = |host: &Host, constraint: &str| {
        let is_equality = constraint.contains("==");
        let (key, value) = constraint
            .split_once(if is_equality { "==" } else { "!=" })
            .unwrap_or_default();
        let actual = match key.trim().to_lowercase().as_str() {
            "node.hostname" => host.short_name().to_owned(),
            "node.ip" if !value.contains('/') => host.private_ip.to_string(),
            "node.role" if host.member() == Some(Member::Manager) => "manager".to_owned(),
            "node.role" => "worker".to_owned(),
            // An ID matches one node at most.
            "node.id" => return !is_equality,
            _ => return true,
        };
        actual.eq_ignore_ascii_case(value.trim()) == is_equality
    };
    let nodes = stage.service_nodes();
    let is_global = spec
        .mode
        .as_ref()
        .is_some_and(|mode| mode.global.is_some() || mode.global_job.is_some());
    !is_global
        && nodes
            .filter(|host| {
                constraints
                    .iter()
                    .all(|constraint| allows(host, constraint))
            })
            .count()
            > 1
}

fn of_mounts(
    service: &DesiredService,
    stage: &Stage,
    storage: impl Fn(&str) -> Storage,
) -> Vec<Risk> {
    const REMEDY: &str = "use a mirrored volume, or constrain the service to one node";
    let can_move = can_move(service, stage);
    let risk = |mount: &Mount| {
        let target = mount
            .target
            .as_deref()
            .filter(|target| !is_exempt(&service.spec, target))?;
        let source = mount.source.as_deref().unwrap_or_default();
        let driver = mount
            .volume_options
            .as_ref()
            .and_then(|options| options.driver_config.as_ref());
        let is_writable = mount.read_only != Some(true);
        let stays = |what: &str| {
            format!(
                "{what} at {target} stays on its node, so a task that moves starts without the data"
            )
        };
        let (cause, remedy) = match (mount.typ?, storage(source)) {
            (MountType::BIND, _) if is_writable && can_move && is_data(source) => {
                (stays(&format!("the bind mount {source}")), REMEDY)
            }
            (MountType::VOLUME, _)
                if driver.is_some_and(|driver| {
                    is_shared(driver.name.as_ref(), driver.options.as_ref())
                }) =>
            {
                return None;
            }
            (MountType::VOLUME, Storage::Missing) => (
                format!(
                    "no host has the external volume {source}, so Docker creates it empty on each node"
                ),
                "correct the name, or define the volume in the inventory and run `hive apply`",
            ),
            (MountType::VOLUME, _) if is_writable && source.is_empty() && is_data(target) => (
                format!(
                    "the volume at {target} has no name, so every new task starts without the data"
                ),
                "mount a named volume there",
            ),
            (MountType::VOLUME, Storage::Local)
                if is_writable && can_move && !source.is_empty() =>
            {
                (stays(&format!("the local volume {source}")), REMEDY)
            }
            _ => return None,
        };
        Some(Risk::new(service, target, &cause, remedy))
    };
    mounts(&service.spec).filter_map(risk).collect()
}

/// The `VOLUME` paths of the services' images that have no mount. Images that no host has are skipped.
pub async fn of_images<'s>(
    engines: &BTreeMap<String, Docker>,
    services: impl IntoIterator<Item = &'s DesiredService>,
) -> Vec<Risk> {
    let services = Vec::from_iter(services);
    let images = BTreeSet::from_iter(services.iter().map(|service| service.image()));
    let inspections = images
        .into_iter()
        .map(async |image| (image, declared(engines, image).await.unwrap_or_default()));
    let declared = BTreeMap::from_iter(join_all(inspections).await);
    let mut risks = Vec::new();
    for service in services {
        for path in uncovered(&service.spec, &declared[service.image()]) {
            let cause = format!(
                "its image declares the volume {path}, which has no mount, so every new task starts without the data"
            );
            let mut risk = Risk::new(service, path, &cause, "mount a volume at exactly that path");
            if let Some(stack) = stack_of(&service.spec) {
                risk.help = decisions(&service.spec, stack, path)
                    + "; if it runs, see `hive status` before you change it";
            }
            risks.push(risk);
        }
    }
    risks
}

/// The `VOLUME` paths of an image, if an engine has it.
pub(super) async fn declared(
    engines: &BTreeMap<String, Docker>,
    image: &str,
) -> Option<Vec<String>> {
    for engine in engines.values() {
        if let Ok(found) = engine.inspect_image(image).await {
            return Some(
                found
                    .config
                    .and_then(|config| config.volumes)
                    .unwrap_or_default(),
            );
        }
    }
    None
}

/// Only a mount at the same path keeps Docker from creating an anonymous volume; one above it does not.
fn uncovered<'p>(spec: &ServiceSpec, declared: &'p [String]) -> impl Iterator<Item = &'p str> {
    let is_mounted = |path: &str| {
        mounts(spec).any(|mount| mount.target.as_deref().map(Path::new) == Some(Path::new(path)))
    };
    let paths = declared.iter().map(|path| path.trim_end_matches('/'));
    paths.filter(move |path| is_data(path) && !is_mounted(path) && !is_exempt(spec, path))
}

/// The sorted paths at which a service has data in a volume without a name, be it of its image or its definition.
pub(super) fn anonymous(spec: &ServiceSpec, declared: &[String]) -> Vec<String> {
    let unnamed = mounts(spec).filter(|mount| {
        mount.typ == Some(MountType::VOLUME)
            && mount.read_only != Some(true)
            && mount.source.as_ref().is_none_or(String::is_empty)
    });
    let targets = unnamed.filter_map(|mount| Some(mount.target.as_ref()?.trim_end_matches('/')));
    let targets = targets.filter(|path| is_data(path) && !is_exempt(spec, path));
    BTreeSet::from_iter(targets.chain(uncovered(spec, declared)).map(str::to_owned))
        .into_iter()
        .collect()
}
