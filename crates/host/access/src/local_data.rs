//! Data that a new task of a service would not get: local volumes and directories, which stay on their node, and anonymous
//! volumes.
//!
//! A single task is pinned to its *data host*, the node that has its local volumes. Any other service needs a decision.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::jobs;
use hive_docker::{Engine, Error, Result, filter};

/// The label that marks data as disposable: `true`, or paths in the container, separated by commas.
pub const DISPOSABLE_LABEL: &str = "hive.local-data";
/// The label that names the data host. It distinguishes hive's [`constraint`] from those of the site.
pub const HOST_LABEL: &str = "hive.data-host";
const STACK_LABEL: &str = "com.docker.stack.namespace";
const OWNER_LABEL: &str = "hive.owner";
/// Paths that hold the state of the host or temporary files, and not the data of a service.
const NOT_DATA: [&str; 11] = [
    "/dev",
    "/etc/localtime",
    "/etc/machine-id",
    "/etc/timezone",
    "/lib/modules",
    "/proc",
    "/run",
    "/sys",
    "/tmp",
    "/var/lib/docker",
    "/var/run",
];

/// Whether a path may hold the data of a service.
pub fn is_data(path: &str) -> bool {
    !path.ends_with(".sock") && !NOT_DATA.iter().any(|it| Path::new(path).starts_with(it))
}

/// The placement constraint of a service with this data host.
pub fn constraint(host: &str) -> String {
    format!("node.hostname == {host}")
}

/// Pins a specification to its data host. Swarm keeps a task that already runs there.
pub fn pin(spec: &mut Value, host: &str) {
    spec["Labels"][HOST_LABEL] = host.into();
    let constraints = &mut spec["TaskTemplate"]["Placement"]["Constraints"];
    let mut all = constraints.as_array().cloned().unwrap_or_default();
    all.retain(|it| *it != constraint(host));
    all.push(constraint(host).into());
    *constraints = all.into();
}

/// Whether a volume with this driver and this option `type` keeps nothing on its node's disk.
pub fn is_remote(driver: &str, kind: Option<&str>) -> bool {
    !["", "local"].contains(&driver)
        || kind.is_some_and(|kind| !["", "none", "bind", "btrfs", "ext4", "xfs"].contains(&kind))
}

/// A mount of a volume or a directory of the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    /// Its kind.
    pub kind: Kind,
    /// The volume's name or the host's path.
    pub source: String,
    /// The path in the container, without a slash at its end.
    pub target: String,
    /// Whether the container may write to it.
    pub is_writable: bool,
    /// Whether the site has marked its data as disposable.
    pub is_disposable: bool,
}

impl Mount {
    /// Whether it may have data that only its node has: a named volume, or a directory that the service writes to.
    pub fn is_on_node(&self) -> bool {
        self.kind == Kind::Named
            || self.kind == Kind::Bind && self.is_writable && is_data(&self.source)
    }
}

/// Where a mount's data is, as far as the specification shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A named volume. It is local unless it was created with other options than the mount has.
    Named,
    /// A volume that Docker creates for each task.
    Anonymous,
    /// A mirrored volume.
    Mirrored,
    /// A directory of the host.
    Bind,
    /// Memory, a file server or a volume plugin.
    Other,
}

/// What a service's specification says about its data.
#[derive(Debug, Clone, Default)]
pub struct Service {
    /// Its name.
    pub name: String,
    /// Its mounts.
    pub mounts: Vec<Mount>,
    /// Its placement constraints, without that of its data host.
    pub constraints: Vec<String>,
    /// The host to which it is pinned.
    pub data_host: Option<String>,
    /// `None` for a global service or a job.
    pub replicas: Option<u64>,
    labels: BTreeMap<String, String>,
    disposable: Vec<String>,
}

impl Service {
    /// Reads Docker's specification.
    pub fn of(spec: &impl Serialize) -> Self {
        let spec = serde_json::to_value(spec).unwrap_or_default();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (task, labels) = (&spec["TaskTemplate"], jobs::labels(&spec));
        let container = &task["ContainerSpec"];
        let marks = [&spec, container].map(|it| text(&it["Labels"][DISPOSABLE_LABEL]));
        let disposable = marks.iter().flat_map(|paths| paths.split(','));
        let mut constraints =
            Vec::deserialize(&task["Placement"]["Constraints"]).unwrap_or_default();
        let data_host = labels
            .get(HOST_LABEL)
            .filter(|it| constraints.contains(&constraint(it)));
        constraints.retain(|it| data_host.is_none_or(|host| *it != constraint(host)));
        let mut modes = ["Global", "GlobalJob", "ReplicatedJob"].iter();
        let mut service = Self {
            name: text(&spec["Name"]),
            mounts: Vec::new(),
            constraints,
            data_host: data_host.cloned(),
            replicas: (!modes.any(|mode| spec["Mode"][mode].is_object()))
                .then(|| spec["Mode"]["Replicated"]["Replicas"].as_u64().unwrap_or(1)),
            disposable: disposable.map(|path| path.trim().to_owned()).collect(),
            labels,
        };
        for mount in container["Mounts"].as_array().into_iter().flatten() {
            let (source, target) = (text(&mount["Source"]), text(&mount["Target"]));
            let config = &mount["VolumeOptions"]["DriverConfig"];
            let kind = match (mount["Type"].as_str(), text(&config["Name"]).as_str()) {
                (Some("bind"), _) => Kind::Bind,
                (Some("volume"), "drbd") => Kind::Mirrored,
                (Some("volume"), driver)
                    if !is_remote(driver, config["Options"]["type"].as_str()) =>
                {
                    match source.is_empty() {
                        true => Kind::Anonymous,
                        false => Kind::Named,
                    }
                }
                _ => Kind::Other,
            };
            service.mounts.push(Mount {
                kind,
                source,
                is_writable: mount["ReadOnly"] != true,
                is_disposable: service.is_disposable(&target),
                target: target.trim_end_matches('/').to_owned(),
            });
        }
        service
    }

    /// Whether the site has marked the data at a path in the container as disposable.
    pub fn is_disposable(&self, target: &str) -> bool {
        let covers = |it: &String| !it.is_empty() && Path::new(it) == Path::new(target);
        self.is_all_disposable() || self.disposable.iter().any(covers)
    }

    /// Whether the label is `true`.
    pub fn is_all_disposable(&self) -> bool {
        (self.disposable.iter()).any(|it| it.eq_ignore_ascii_case("true"))
    }

    /// Its stack, and its name in the Compose file.
    pub fn stack(&self) -> Option<(&str, &str)> {
        let stack = self.labels.get(STACK_LABEL)?;
        let key = self.name.strip_prefix(&format!("{stack}_"));
        Some((stack, key.unwrap_or(&self.name)))
    }

    /// [`Self::stack`], if the site declares that stack.
    pub fn declared_stack(&self) -> Option<(&str, &str)> {
        self.stack()
            .filter(|_| self.labels.contains_key(OWNER_LABEL))
    }

    /// Whether it belongs to the site or to a stack.
    pub fn is_managed(&self) -> bool {
        (self.labels.contains_key(OWNER_LABEL) || self.stack().is_some())
            && !self.labels.contains_key(hive_inventory::jobs::RUNNER_LABEL)
    }

    /// The node label that follows its task.
    pub fn mark(&self) -> Option<&str> {
        self.labels.get("HIVE_MARK").map(|name| name.trim())
    }

    /// The local volumes and directories whose data has to be kept. `remote` names the volumes that are not local.
    pub fn local<'s>(&'s self, remote: &'s BTreeSet<String>) -> impl Iterator<Item = &'s Mount> {
        let mounts = self.mounts.iter();
        mounts.filter(|it| it.is_on_node() && !it.is_disposable && !remote.contains(&it.source))
    }

    /// Why it cannot be pinned to one host. `marks` are those of all services.
    pub fn mobility(&self, marks: &BTreeSet<&str>) -> Option<String> {
        let follows = |constraint: &String| {
            let (key, _) = constraint.split_once("==")?;
            marks.get(key.trim().strip_prefix("node.labels.")?)
        };
        let mut labels = self.labels.iter();
        if let Some(count @ 2..) = self.replicas {
            Some(format!("it has {count} replicas"))
        } else if self.mounts.iter().any(|it| it.kind == Kind::Mirrored) {
            Some("it fails over with a mirrored volume".into())
        } else if labels.any(|(name, value)| name.starts_with("HIVE_VIP") && !value.is_empty()) {
            Some("it fails over with a virtual IP".into())
        } else {
            let mark = self.constraints.iter().find_map(follows)?;
            Some(format!("it follows the mark {mark}"))
        }
    }

    /// The paths of its anonymous volumes with data. `declared` are the `VOLUME` paths of its image.
    ///
    /// Only a mount at the same path keeps Docker from creating such a volume; one above it does not.
    pub fn anonymous(&self, declared: &[String]) -> BTreeSet<String> {
        let is_mounted = |path: &&str| {
            self.mounts
                .iter()
                .any(|it| Path::new(&it.target) == Path::new(path))
        };
        let uncovered = declared.iter().map(|path| path.trim_end_matches('/'));
        let unnamed = self
            .mounts
            .iter()
            .filter(|it| it.kind == Kind::Anonymous && it.is_writable);
        let paths = unnamed.map(|it| it.target.as_str());
        (paths.chain(uncovered.filter(|path| !is_mounted(path))))
            .filter(|path| self.replicas != Some(0) && is_data(path) && !self.is_disposable(path))
            .map(str::to_owned)
            .collect()
    }

    /// The line that marks these paths as disposable, besides those that already are.
    pub fn disposal<'p>(&'p self, paths: impl IntoIterator<Item = &'p String>) -> String {
        let all = self
            .disposable
            .iter()
            .filter(|it| !it.is_empty())
            .chain(paths);
        let all = Vec::from_iter(all.map(String::as_str)).join(",");
        let key = if self.stack().is_some() {
            "deploy.labels"
        } else {
            "labels"
        };
        format!(
            "if the data is disposable, add `{DISPOSABLE_LABEL}: {all}` to `{key}` of the service"
        )
    }

    /// The objection to the anonymous volumes at `paths`, unless there are none.
    pub fn undecided_anonymous(&self, paths: &BTreeSet<String>) -> Option<Undecided> {
        let target = paths.first()?.clone();
        let list = Vec::from_iter(paths.iter().map(String::as_str)).join(", ");
        let remedy = match self.declared_stack() {
            Some((stack, key)) => {
                let entries =
                    Vec::from_iter(paths.iter().map(|path| format!("`{key}:{path}: 10G`")));
                format!(
                    "in `volumes` of stack {stack}, write {} to mirror it, `local` for a cache, or `none` to discard it",
                    entries.join(" and ")
                )
            }
            None => format!(
                "mount a named volume at exactly that path; {}",
                self.disposal(paths)
            ),
        };
        let cause =
            format!("its data at {list} is in volumes without a name, which every restart empties");
        Some(Undecided {
            target,
            cause,
            remedy,
        })
    }

    /// The objection to local volumes of a service that has [`Self::mobility`], unless there are none.
    pub fn undecided_local(&self, mounts: &[&Mount], mobility: &str) -> Option<Undecided> {
        let first = mounts.first()?;
        let list = Vec::from_iter(
            mounts
                .iter()
                .map(|it| format!("{} at {}", it.source, it.target)),
        );
        let remedy = match self.declared_stack() {
            Some((stack, _)) => format!(
                "list it in `volumes` of stack {stack} by its name in the Compose file, with a size to mirror it, or as `local` if the data is disposable"
            ),
            None => format!(
                "use a mirrored volume, or constrain the service to one node; {}",
                self.disposal(mounts.iter().map(|it| &it.target))
            ),
        };
        Some(Undecided {
            target: first.target.clone(),
            cause: format!(
                "{mobility}, but the local {} {} stays on its node",
                if first.kind == Kind::Bind {
                    "directory"
                } else {
                    "volume"
                },
                list.join(" and ")
            ),
            remedy,
        })
    }
}

/// Data about which the site has to decide.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undecided {
    /// Its path in the container.
    pub target: String,
    /// What would happen to it.
    pub cause: String,
    /// The lines that decide it.
    pub remedy: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Volume {
    name: String,
    driver: String,
    options: Option<BTreeMap<String, String>>,
}

/// The swarm as it runs, for the commands that replace tasks without reading their definitions.
pub struct Swarm<'e> {
    engine: &'e Engine,
    services: Vec<(hive_docker::Service, Service)>,
    /// Host names by node ID.
    nodes: BTreeMap<String, String>,
    remote: BTreeSet<String>,
}

impl<'e> Swarm<'e> {
    /// Reads it through a manager.
    pub fn read(engine: &'e Engine) -> Result<Self> {
        let services: Vec<hive_docker::Service> = engine.call("GET /services", "")?;
        let services = Vec::from_iter(services.into_iter().map(|it| {
            let own = Service::of(&it.spec);
            (it, own)
        }));
        let (mut nodes, mut remote) = (BTreeMap::new(), BTreeSet::new());
        if services
            .iter()
            .any(|(_, it)| it.local(&remote).next().is_some())
        {
            for node in engine.call::<Vec<Value>>("GET /nodes", "")? {
                let names = node["ID"]
                    .as_str()
                    .zip(node["Description"]["Hostname"].as_str());
                nodes.extend(names.map(|(id, host)| (id.to_owned(), host.to_owned())));
            }
            let listed: Value = engine.call("GET /volumes", "")?;
            for volume in
                Option::<Vec<Volume>>::deserialize(&listed["Volumes"])?.unwrap_or_default()
            {
                let kind = volume.options.as_ref().and_then(|it| it.get("type"));
                if is_remote(&volume.driver, kind.map(String::as_str)) {
                    remote.insert(volume.name);
                }
            }
        }
        Ok(Self {
            engine,
            services,
            nodes,
            remote,
        })
    }

    /// Its services.
    pub fn services(&self) -> impl Iterator<Item = &Service> {
        self.services.iter().map(|(_, service)| service)
    }

    /// The hosts of a service's tasks that have had a container, the running and then the newest ones first.
    fn hosts(&self, service: &Service) -> Result<Vec<String>> {
        let request = format!("GET /tasks?{}", filter("service", &service.name));
        let mut tasks: Vec<Value> = self.engine.call(&request, "")?;
        tasks.retain(|it| {
            it["Status"]["ContainerStatus"]["ContainerID"]
                .as_str()
                .is_some_and(|id| !id.is_empty())
        });
        tasks.sort_by_key(|it| {
            (
                it["DesiredState"] == "running",
                it["Version"]["Index"].as_u64(),
            )
        });
        let hosts = tasks
            .iter()
            .rev()
            .filter_map(|it| self.nodes.get(it["NodeID"].as_str()?));
        Ok(hosts.cloned().collect())
    }

    /// The host that has the local volumes of a service with a single task, whether or not it is pinned.
    pub fn data_host(&self, service: &Service) -> Result<Option<String>> {
        let has_volumes = service.mounts.iter().any(Mount::is_on_node);
        if service.data_host.is_some() || !has_volumes || !matches!(service.replicas, Some(0 | 1)) {
            return Ok(service.data_host.clone());
        }
        Ok(self.hosts(service)?.into_iter().next())
    }

    /// The `VOLUME` paths of the first of `images` that the manager has.
    fn declared(&self, images: &[&str]) -> Vec<String> {
        let inspect = |image| {
            self.engine
                .call::<Value>(&format!("GET /images/{image}/json"), "")
                .ok()
        };
        let image = images.iter().find_map(inspect).unwrap_or_default();
        let paths = image["Config"]["Volumes"].as_object().into_iter().flatten();
        paths.map(|(path, _)| path.clone()).collect()
    }

    /// The host to which a service must be pinned before its tasks are replaced, if any. `image` is that of the new tasks.
    ///
    /// # Errors
    /// Its data needs a decision.
    pub fn check(&self, name: &str, image: Option<&str>) -> Result<Option<String>> {
        let Some((raw, service)) = self.services.iter().find(|(_, it)| it.name == name) else {
            return Ok(None);
        };
        let refuse = |Undecided { cause, remedy, .. }| {
            Err(Error::Refused(format!(
                "service {name}: {cause}; {remedy}, and deploy its definition; nothing was changed"
            )))
        };
        let running = raw.spec["TaskTemplate"]["ContainerSpec"]["Image"].as_str();
        let declared = self.declared(&Vec::from_iter(image.into_iter().chain(running)));
        if let Some(undecided) = service.undecided_anonymous(&service.anonymous(&declared)) {
            return refuse(undecided);
        }
        let is_fixed = |constraint: &String| {
            let (key, value) = constraint.split_once("==").unwrap_or_default();
            let key = key.trim().to_lowercase();
            ["node.hostname", "node.id", "node.ip"].contains(&key.as_str()) && !value.contains('/')
        };
        let mut local = Vec::from_iter(service.local(&self.remote));
        if local.is_empty()
            || self.nodes.len() < 2
            || service.replicas.is_none()
            || service.data_host.is_some()
            || service.constraints.iter().any(is_fixed)
        {
            return Ok(None);
        }
        let marks = self.services().filter_map(Service::mark).collect();
        let Some(mobility) = service.mobility(&marks) else {
            return self.data_host(service);
        };
        local.retain(|it| it.is_writable);
        service
            .undecided_local(&local, &mobility)
            .map_or(Ok(None), refuse)
    }

    /// Pins a running service. No task restarts.
    pub fn pin(&self, name: &str, host: &str) -> Result<()> {
        let mut spec = hive_docker::Service::named(self.engine, name)?.spec;
        pin(&mut spec, host);
        hive_docker::Service::define(self.engine, name, Some(&spec))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn service(labels: Value, mounts: Value) -> Service {
        let task = json!({"ContainerSpec": {"Mounts": mounts}});
        Service::of(&json!({"Name": "db", "Labels": labels, "TaskTemplate": task}))
    }

    #[test]
    fn only_a_mount_at_the_same_path_or_the_label_decides_about_a_volume_of_the_image() {
        let declared = ["/db/data/", "/covered", "/cache", "/tmp", "/run/x"].map(String::from);
        let mounts = json!([
            {"Type": "volume", "Source": "a", "Target": "/db"},
            {"Type": "tmpfs", "Target": "/covered/"},
            {"Type": "volume", "Target": "/unnamed"},
        ]);
        let db = service(json!({DISPOSABLE_LABEL: "/cache/"}), mounts.clone());
        let paths = db.anonymous(&declared);
        assert_eq!(Vec::from_iter(&paths), ["/db/data", "/unnamed"]);
        let remedy = db.undecided_anonymous(&paths).unwrap().remedy;
        assert!(
            remedy.contains("`hive.local-data: /cache/,/db/data,/unnamed`"),
            "{remedy}"
        );
        let decided = service(
            json!({DISPOSABLE_LABEL: "/cache/,/db/data,/unnamed"}),
            mounts,
        );
        assert_eq!(decided.anonymous(&declared), BTreeSet::new());
    }

    #[test]
    fn a_pin_is_distinguished_from_the_constraints_of_the_site() {
        let mut spec =
            json!({"TaskTemplate": {"Placement": {"Constraints": ["node.role == manager"]}}});
        for _ in 0..2 {
            pin(&mut spec, "hive1");
        }
        let pinned = Service::of(&spec);
        assert_eq!(pinned.data_host.as_deref(), Some("hive1"));
        assert_eq!(pinned.constraints, ["node.role == manager"]);
        spec["TaskTemplate"]["Placement"] = Value::Null;
        assert_eq!(Service::of(&spec).data_host, None);
    }
}
