//! Which services and volumes belong to the checkpoint of an update.

use std::collections::{BTreeMap, BTreeSet};

use hive_inventory::checkpoints::DEPENDS_ON_LABEL;
use hive_inventory::jobs::RUNNER_LABEL;
use serde_json::Value;

use super::{Checkpoint, SETTING_LABEL, Snapshots, VERSION};
use hive_docker::{Engine, Error, Result, Service};

/// The services that the migration in a specification needs.
pub type Needs = fn(&Value) -> Result<Vec<String>>;

/// A service that is about to be changed or created.
#[derive(Debug, Clone)]
pub struct Update {
    /// Its new specification.
    pub spec: Value,
    /// Whether it gets another image, or its `pre_deploy` job runs.
    pub may_migrate: bool,
    /// The mirrored volumes of `spec` that may have data, even if no service mounts them yet.
    pub existing: BTreeSet<String>,
}

impl Update {
    fn name(&self) -> &str {
        self.spec["Name"].as_str().unwrap_or_default()
    }

    fn setting(&self) -> Option<&str> {
        self.spec["Labels"][SETTING_LABEL].as_str()
    }

    /// Whether it gets a checkpoint if it has data.
    pub fn may_need_snapshot(&self) -> bool {
        self.may_migrate && self.setting() != Some("false")
    }
}

pub(super) fn stack(spec: &Value) -> Option<&str> {
    spec["Labels"]["com.docker.stack.namespace"].as_str()
}

pub(super) fn image(spec: &Value) -> Option<&str> {
    spec["TaskTemplate"]["ContainerSpec"]["Image"].as_str()
}

pub(super) fn mounts(spec: &Value) -> impl Iterator<Item = &Value> {
    let mounts = spec["TaskTemplate"]["ContainerSpec"]["Mounts"].as_array();
    mounts.into_iter().flatten()
}

/// The sources of all its mounts. It may leave out the driver of a volume that Docker knows.
pub(crate) fn volumes_of(spec: &Value) -> impl Iterator<Item = &str> {
    mounts(spec).filter_map(|mount| mount["Source"].as_str())
}

fn mirrored_volumes(spec: &Value) -> impl Iterator<Item = &str> {
    let is_mirrored = |mount: &&Value| mount["VolumeOptions"]["DriverConfig"]["Name"] == "drbd";
    (mounts(spec).filter(is_mirrored)).filter_map(|mount| mount["Source"].as_str())
}

/// Writing the specification of a job again would run it.
fn is_job(spec: &Value) -> bool {
    let modes = ["ReplicatedJob", "GlobalJob"];
    spec["Labels"][RUNNER_LABEL].is_string()
        || modes.iter().any(|mode| spec["Mode"][mode].is_object())
}

/// The specifications of the swarm's services, without jobs.
pub fn definitions(engine: &Engine) -> Result<BTreeMap<String, Value>> {
    let services = Service::all(engine)?.into_iter();
    let services = services.filter(|service| !is_job(&service.spec));
    Ok(services
        .map(|service| (service.name().to_owned(), service.spec))
        .collect())
}

/// A service, the others of its stack and those that it needs, and so on for each of them.
fn dependencies(specs: &[(&str, &Value)], name: &str, needs: Needs) -> Result<BTreeSet<String>> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![name.to_owned()]);
    let mut stacks = BTreeSet::new();
    while let Some(name) = pending.pop() {
        if found.contains(&name) {
            continue;
        }
        for (_, spec) in specs.iter().filter(|(other, _)| *other == name) {
            found.insert(name.clone());
            pending.extend(needs(spec)?);
            let depends_on = spec["Labels"][DEPENDS_ON_LABEL]
                .as_str()
                .unwrap_or_default();
            pending.extend(depends_on.split_whitespace().map(str::to_owned));
            if let Some(own) = stack(spec).filter(|own| stacks.insert(*own)) {
                let others = specs.iter().filter(|(_, spec)| stack(spec) == Some(own));
                pending.extend(others.map(|(name, _)| (*name).to_owned()));
            }
        }
    }
    Ok(found)
}

/// Updates that share a service or a volume get one checkpoint, which also has those that would need none by themselves.
pub(super) fn checkpoints(
    running: &BTreeMap<String, Value>,
    updates: &[Update],
    needs: Needs,
) -> Result<Vec<Checkpoint>> {
    let old = running.iter().map(|(name, spec)| (name.as_str(), spec));
    let new = updates.iter().map(|update| (update.name(), &update.spec));
    let specs = Vec::from_iter(old.chain(new));
    let is_stack = |name: &str| specs.iter().any(|(_, spec)| stack(spec) == Some(name));
    let mut all = Vec::<Checkpoint>::new();
    for update in updates {
        let name = update.name();
        if let Some(value) = update
            .setting()
            .filter(|it| !["true", "false"].contains(it))
        {
            return Err(Error::Refused(format!(
                "the label {SETTING_LABEL} of service {name} is {value:?}; write true or false"
            )));
        }
        let mut own = Checkpoint {
            version: VERSION,
            ..Checkpoint::default()
        };
        for name in dependencies(&specs, name, needs)? {
            let spec = running.get(&name);
            let volumes = spec.into_iter().flat_map(mirrored_volumes);
            (own.volumes).extend(volumes.map(|it| (it.to_owned(), Snapshots::default())));
            own.services.insert(name, spec.cloned());
        }
        let existing = update.existing.iter().cloned();
        (own.volumes).extend(existing.map(|it| (it, Snapshots::default())));
        if update.may_migrate {
            let image = image(&update.spec).unwrap_or_default();
            own.updates.insert(name.to_owned(), image.to_owned());
        }
        if update.may_need_snapshot() {
            own.name = stack(&update.spec).unwrap_or(name).to_owned();
            own.is_required = update.setting().is_some();
        }
        let related = Vec::from_iter(all.extract_if(.., |other| other.overlaps(&own)));
        for other in related {
            // A stack names the snapshot rather than a service outside it.
            if !other.name.is_empty() && (is_stack(&other.name) || !is_stack(&own.name)) {
                own.name = other.name;
            }
            own.is_required |= other.is_required;
            own.services.extend(other.services);
            own.volumes.extend(other.volumes);
            own.updates.extend(other.updates);
        }
        all.push(own);
    }
    for checkpoint in &mut all {
        let jobs = updates.iter().filter(|update| is_job(&update.spec));
        jobs.for_each(|job| drop(checkpoint.services.remove(job.name())));
    }
    // A setting that has no effect is reported.
    let is_idle = |it: &Checkpoint| it.is_required && it.services.values().any(Option::is_some);
    all.retain(|it| !it.name.is_empty() && (!it.volumes.is_empty() || is_idle(it)));
    Ok(all)
}

impl Checkpoint {
    /// Whether they share a service or a volume.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        (self.services.keys()).any(|name| other.services.contains_key(name))
            || (self.volumes.keys()).any(|name| other.volumes.contains_key(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// `NAME [stack=S] [needs=N] [depends=N] [setting=V] [VOLUME]...`; a volume in upper case is local.
    fn spec(line: &str) -> Value {
        let mut words = line.split(' ');
        let mut spec = json!({"Name": words.next(), "Labels": {}});
        let mut mounts = Vec::new();
        for word in words {
            let labels = &mut spec["Labels"];
            match word.split_once('=') {
                Some(("stack", name)) => labels["com.docker.stack.namespace"] = name.into(),
                Some(("depends", name)) => labels[DEPENDS_ON_LABEL] = name.into(),
                Some(("setting", value)) => labels[SETTING_LABEL] = value.into(),
                Some((_, name)) => labels["needs"] = name.into(),
                None => {
                    let driver = if word == word.to_lowercase() {
                        "drbd"
                    } else {
                        ""
                    };
                    let options = json!({"DriverConfig": {"Name": driver}});
                    mounts.push(json!({"Source": word, "VolumeOptions": options}));
                }
            }
        }
        spec["TaskTemplate"] = json!({"ContainerSpec": {"Image": "image", "Mounts": mounts}});
        spec
    }

    /// An update that ends with `!` may migrate. The volume `kept` has data, and no service.
    fn plan(updates: &[&str]) -> Result<String> {
        let running = [
            "shop_web stack=shop uploads CACHE",
            "shop_db stack=shop rows",
            "blog_web stack=blog",
            "api needs=db",
            "db depends=queue data",
            "queue jobs",
            "worker needs=db",
            "lone",
        ];
        let running = running.map(|line| (line.split(' ').next().unwrap().to_owned(), spec(line)));
        let updates = updates.iter().map(|line| Update {
            spec: spec(line.trim_end_matches('!')),
            may_migrate: line.ends_with('!'),
            existing: line
                .contains(" kept")
                .then(|| "kept".into())
                .into_iter()
                .collect(),
        });
        let describe = |it: Checkpoint| {
            let services = (it.services.iter()).map(|(name, spec)| match spec {
                Some(_) => name.clone(),
                None => format!("+{name}"),
            });
            let words = services.chain(it.volumes.keys().map(|name| format!("[{name}]")));
            let words = words.chain(it.unsaved().into_iter().map(|name| format!("-{name}")));
            format!("{}: {}", it.name, Vec::from_iter(words).join(" "))
        };
        let needs: Needs = |spec| {
            Ok(Vec::from_iter(
                spec["Labels"]["needs"].as_str().map(str::to_owned),
            ))
        };
        let all = checkpoints(&running.into(), &Vec::from_iter(updates), needs)?;
        Ok(Vec::from_iter(all.into_iter().map(describe)).join("; "))
    }

    #[test]
    fn a_checkpoint_has_the_stack_the_dependencies_and_what_changes_with_them() {
        const SHOP: &str = "shop: shop_db shop_web [rows] [uploads] -CACHE";
        for (updates, expected) in [
            (&["shop_web stack=shop!"][..], SHOP),
            (&["shop_web stack=shop!", "shop_db stack=shop!"], SHOP),
            (&["shop_web stack=shop"], ""),
            (&["shop_web stack=shop setting=false!"], ""),
            (&["blog_web stack=blog!"], ""),
            (&["new_web stack=new setting=true data!"], ""),
            (&["api needs=db!"], "api: api db queue [data] [jobs]"),
            (&["db setting=false data!"], ""),
            (&["lone!"], ""),
            (
                &["old_db stack=old kept!", "old_migrate stack=old!"],
                "old: +old_db +old_migrate [kept]",
            ),
            (&["lone setting=true!"], "lone: lone"),
            (&["api setting=true!"], "api: api db queue [data] [jobs]"),
            (
                &["worker!", "lone!", "api setting=true!"],
                "worker: api db queue worker [data] [jobs]",
            ),
            (
                &["shop_init stack=shop!", "queue setting=true!"],
                "shop: shop_db +shop_init shop_web [rows] [uploads] -CACHE; queue: queue [jobs]",
            ),
        ] {
            assert_eq!(plan(updates).unwrap(), expected, "{updates:?}");
        }
        let error = plan(&["shop_web stack=shop setting=no!"]).unwrap_err();
        assert!(error.to_string().contains("write true or false"));
    }
}
