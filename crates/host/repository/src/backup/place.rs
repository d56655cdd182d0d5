//! Where the data of a directory or volume is while its services are stopped.

use std::collections::BTreeSet;
use std::path::Path;

use hive_inventory::seed::Peer;
use serde::{Deserialize, Serialize};

use crate::backup::services::{Mount, Services, Swarm};
use crate::backup::shell::tools;
use crate::backup::{RESTORE_PREFIX, volume};
use crate::error::{Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

/// The tools container has the mounts below this directory.
pub const ROOT: &str = "/target";
const DRIVER: &str = "drbd";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    pub directory: String,
    /// The mounts that hold the directory's content.
    pub mounts: Vec<Mount>,
    /// The host that has the data; `None` if all of it is mirrored.
    pub host: Option<String>,
}

fn is_mirrored(mount: &Mount) -> bool {
    mount.volume_options.driver_config.name == DRIVER
}

/// Names the driver of mirrored volumes, which a service may leave out once Docker knows the volume.
fn with_drivers(stage: &Stage, mut mounts: Vec<Mount>) -> Vec<Mount> {
    let mirrored = volume::names(stage);
    for mount in &mut mounts {
        let unnamed = mount.volume_options.driver_config.name.is_empty();
        if unnamed && mount.is_named_volume() && mirrored.contains(&mount.source) {
            mount.volume_options.driver_config.name = DRIVER.into();
        }
    }
    mounts
}

/// The persistent mount that contains `directory`, followed by the writable ones below it.
pub fn mounts_of(all: &[Mount], directory: &str) -> Vec<Mount> {
    let containing = all.iter().filter(|mount| mount.contains(directory));
    let below = all
        .iter()
        .filter(|mount| mount.is_below(directory) && !mount.contains(directory))
        .filter(|mount| !mount.read_only);
    containing
        .max_by_key(|mount| mount.target.len())
        .into_iter()
        .chain(below)
        .filter(|mount| mount.is_persistent())
        .cloned()
        .collect()
}

impl Place {
    pub fn of_volume(name: &str) -> Self {
        let mut mount = Mount {
            r#type: "volume".into(),
            source: name.into(),
            target: volume::MOUNT_POINT.into(),
            ..Mount::default()
        };
        mount.volume_options.driver_config.name = DRIVER.into();
        Self {
            directory: mount.target.clone(),
            mounts: vec![mount],
            host: None,
        }
    }

    /// `None` if the directory exists only in the running task.
    pub fn of_directory(
        host: &Host,
        stage: &Stage,
        service: &str,
        directory: &str,
    ) -> Result<Option<Self>> {
        let mut directory = directory.to_owned();
        let (mut mounts, peer) = match stage.task(service, 0) {
            Ok((peer, container)) => {
                // Unlike the service's, the container's mounts have their templates expanded.
                let format = "--format={{json .HostConfig.Mounts}}";
                let inspect = ["container", "inspect", format, container];
                let text = host.docker(peer).args(inspect).text()?;
                let all = serde_json::from_str::<Option<Vec<Mount>>>(&text)?.unwrap_or_default();
                if mounts_of(&all, &directory).is_empty() {
                    directory = tools::resolve(&tools::beside(host, peer, container)?, &directory)?;
                }
                match mounts_of(&all, &directory) {
                    mounts if mounts.is_empty() => return Ok(None),
                    mounts => (mounts, Some(peer)),
                }
            }
            Err(error) => {
                let swarm = Swarm::connect(host, stage)?;
                let Some(spec) = swarm.services()?.remove(service) else {
                    fail!("service {service} is not deployed; run `hive apply` first");
                };
                let mounts = mounts_of(&spec.mounts, &directory);
                if mounts.is_empty() || mounts.iter().any(|mount| mount.source.contains("{{")) {
                    return Err(error);
                }
                let mut nodes = host.peers.iter().filter(|peer| peer.member.is_some());
                let only_node = nodes.next().filter(|_| nodes.next().is_none());
                let last = swarm.last_host(stage, service)?;
                (mounts, last.or(only_node))
            }
        };
        mounts = with_drivers(stage, mounts);
        for mount in &mut mounts {
            let subpath = std::mem::take(&mut mount.volume_options.subpath);
            match Path::new(&directory).strip_prefix(&mount.target) {
                _ if subpath.is_empty() => {}
                Ok(rest) => directory = format!("{}/{subpath}/{}", mount.target, rest.display()),
                Err(_) => fail!(
                    "{} is a subpath of volume {}; give it an item of its own in backup_scripts",
                    mount.target,
                    mount.source
                ),
            }
        }
        let host = match peer {
            _ if mounts.iter().all(is_mirrored) => None,
            Some(peer) => Some(peer.host.clone()),
            None => fail!(
                "service {service} has no task, so the host that has {directory} is unknown; run `hive apply` first"
            ),
        };
        let place = Self {
            directory,
            mounts,
            host,
        };
        if !place.is_persistent() {
            log(format_args!(
                "warning: {service}: only the mounts in {} are restored; its other files end with the task",
                place.directory
            ));
        }
        Ok(Some(place))
    }

    fn is_persistent(&self) -> bool {
        self.mounts.iter().any(|m| m.contains(&self.directory))
    }

    /// Whether snapshots of [`Self::volumes`] cover all of the directory.
    pub fn is_mirrored(&self) -> bool {
        self.host.is_none() && self.is_persistent()
    }

    fn mirrored(&self) -> impl Iterator<Item = &Mount> {
        self.mounts.iter().filter(|mount| is_mirrored(mount))
    }

    /// Its mirrored volumes.
    pub fn volumes(&self) -> BTreeSet<String> {
        self.mirrored().map(|mount| mount.source.clone()).collect()
    }

    /// Where the tools container has its mirrored volumes.
    pub fn mount_points(&self) -> Vec<String> {
        let path = |mount: &Mount| format!("{ROOT}{}", mount.target);
        self.mirrored().map(path).collect()
    }

    /// The services that mount any of the data.
    pub fn users(&self, services: &Services) -> BTreeSet<String> {
        let uses = |used: &Mount| self.mounts.iter().any(|mount| used.is_part_of(mount));
        services
            .iter()
            .filter(|(_, service)| service.mounts.iter().any(uses))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// The host on which the data can be written.
    pub fn peer<'a>(&'a self, stage: &'a Stage) -> Result<&'a Peer> {
        let Some(name) = &self.host else {
            let first = self.mounts.first().map_or("", |mount| &mount.source);
            return volume::current_replica(stage, first);
        };
        match stage.reports().find(|(peer, _)| peer.host == *name) {
            Some((peer, _)) => Ok(peer),
            None => fail!("the data is on {name}{}", stage.unreachable()),
        }
    }

    /// The options of `docker run`. The driver refuses other mounts of mirrored volumes until they are released.
    pub fn options(&self) -> Vec<String> {
        let option = |mount: &Mount| {
            let driver = &mount.volume_options.driver_config;
            let prefix = match is_mirrored(mount) {
                true => RESTORE_PREFIX,
                false => "",
            };
            let mut fields = vec![
                format!("type={}", mount.r#type),
                format!("source={prefix}{}", mount.source),
                format!("target={ROOT}{}", mount.target),
            ];
            if mount.is_named_volume() {
                fields.push("volume-nocopy".into());
            }
            if !driver.name.is_empty() {
                fields.push(format!("volume-driver={}", driver.name));
            }
            let options = driver.options.iter();
            fields.extend(options.map(|(key, value)| format!("volume-opt={key}={value}")));
            let quote = |field: &String| format!("\"{}\"", field.replace('"', "\"\""));
            let record = Vec::from_iter(fields.iter().map(quote)).join(",");
            format!("--mount={record}")
        };
        self.mounts.iter().map(option).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_consists_of_its_innermost_mount_and_the_writable_ones_below() {
        let mounts: Vec<Mount> = serde_json::from_str(
            r#"[{"Type": "volume", "Source": "outer", "Target": "/srv"},
                {"Type": "volume", "Source": "data", "Target": "/srv/data"},
                {"Type": "bind", "Source": "/logs", "Target": "/srv/data/logs"},
                {"Type": "bind", "Source": "/conf", "Target": "/srv/data/conf", "ReadOnly": true},
                {"Type": "tmpfs", "Target": "/srv/tmp"},
                {"Type": "volume", "Target": "/anonymous"}]"#,
        )
        .unwrap();
        for (directory, expected) in [
            ("/srv/data/", "data /logs"),
            ("/srv/data/files", "data"),
            ("/srv/database", "outer"),
            ("/srv/tmp/x", ""),
            ("/anonymous", ""),
        ] {
            let found = mounts_of(&mounts, directory).into_iter().map(|m| m.source);
            assert_eq!(Vec::from_iter(found).join(" "), expected, "{directory}");
        }
    }
}
