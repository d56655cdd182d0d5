//! The swarm through a manager, and the engines of all hosts.

use std::collections::{BTreeMap, BTreeSet};

use bollard::Docker;
use hive_deploy::actual::Actual;
use hive_deploy::managers::Swarm;

use crate::error::{CommandError, Result};
use crate::output;
use crate::swarm::cluster::everyone::Everyone;
use crate::swarm::cluster::{Cluster, json};

/// A swarm that can be asked and changed.
pub struct Connected<'c> {
    /// Through a manager; through another one when that goes down.
    pub swarm: Swarm<&'c Cluster>,
    /// The hosts' engines by short name.
    pub engines: BTreeMap<String, Docker>,
    /// Keeps the engines in reach.
    everyone: Everyone,
    cluster: &'c Cluster,
}

impl<'c> Connected<'c> {
    /// To the swarm alone.
    pub async fn to_swarm(cluster: &'c Cluster) -> Self {
        let docker = cluster.manager().await.docker();
        Self {
            swarm: Swarm::new(docker, cluster),
            engines: BTreeMap::new(),
            everyone: Everyone::default(),
            cluster,
        }
    }

    /// To all hosts; those that are not in reach are warned of.
    pub async fn to_all(cluster: &'c Cluster, left_out: &str) -> Self {
        let everyone = cluster.everyone().await;
        for (host, why) in &everyone.absent {
            output::warn(&format!("{host} is unreachable ({why}); {left_out}"));
        }
        Self {
            engines: everyone.engines(),
            everyone,
            ..Self::to_swarm(cluster).await
        }
    }

    /// The engines that may run tasks, and so need images.
    pub(crate) fn service_engines(&self) -> BTreeMap<String, Docker> {
        let mut engines = self.engines.clone();
        engines.retain(|host, _| Some(host.as_str()) != self.cluster.witness());
        engines
    }

    /// The output of a shell command on a reachable host.
    pub(crate) async fn run(&self, host: &str, command: &str) -> anyhow::Result<String> {
        self.cluster
            .run(self.everyone.links[host].host(), command)
            .await
    }

    /// For each of these local volumes and directories, the reachable hosts on which it has content.
    ///
    /// Docker measures all volumes of a host at once, so only the hosts that have one of them are asked.
    pub(crate) async fn filled(
        &self,
        volumes: &BTreeSet<&str>,
    ) -> Result<BTreeMap<String, BTreeSet<String>>> {
        let mut hosts = Actual::default();
        hosts
            .read_volumes(&self.service_engines())
            .await
            .map_err(told)?;
        hosts
            .volumes
            .retain(|_, own| volumes.iter().any(|name| own.contains_key(*name)));
        let mut filled = BTreeMap::<_, BTreeSet<_>>::new();
        for path in volumes.iter().filter(|name| name.starts_with('/')) {
            let hosts = self.with_directory(path).await?;
            filled.extend((!hosts.is_empty()).then(|| ((*path).to_owned(), hosts)));
        }
        for (host, own) in &hosts.volumes {
            let link = &self.everyone.links[host];
            let usage =
                match json::ask(link.socket(), "GET /system/df?type=volume&verbose=1", "").await {
                    Ok(usage) => usage,
                    Err(error) => return Err(link.explain(error).await.into()),
                };
            // The list has moved in API 1.52.
            let measured = [&usage["Volumes"], &usage["VolumeUsage"]["Items"]];
            let measured = measured
                .into_iter()
                .filter_map(|it| it.as_array())
                .flatten();
            let empty = measured.filter(|it| it["UsageData"]["Size"] == 0);
            let empty = BTreeSet::from_iter(empty.filter_map(|it| it["Name"].as_str()));
            for name in volumes
                .difference(&empty)
                .filter(|name| own.contains_key(**name))
            {
                filled
                    .entry((*name).to_owned())
                    .or_default()
                    .insert(host.clone());
            }
        }
        Ok(filled)
    }

    /// The hosts on which a path has content. Swarm does not create it, so without any, one host on which it exists counts.
    async fn with_directory(&self, path: &str) -> Result<BTreeSet<String>> {
        let path = shlex::try_quote(path)?;
        let find = format!(
            "sudo -n find -H {path} -maxdepth 0 -empty -printf empty -o -printf filled 2>/dev/null || true"
        );
        let (mut filled, mut empty) = (BTreeSet::new(), None);
        for host in self.service_engines().into_keys() {
            match self.run(&host, &find).await?.trim() {
                "filled" => filled.extend([host]),
                "empty" => empty = empty.or(Some(host)),
                _ => {}
            }
        }
        Ok(if filled.is_empty() {
            empty.into_iter().collect()
        } else {
            filled
        })
    }

    /// Whether hosts are missing.
    pub fn is_whole(&self) -> bool {
        self.everyone.absent.is_empty()
    }

    /// What the swarm has, and the hosts' volumes if they are asked for.
    pub async fn actual(&mut self, volumes: bool) -> Result<Actual> {
        let read = self
            .swarm
            .attempt(async |docker| Actual::read(&docker).await);
        let mut actual = read.await.map_err(told)?;
        if volumes {
            actual.read_volumes(&self.engines).await.map_err(told)?;
        }
        Ok(actual)
    }
}

/// Docker's words, once.
pub fn told(error: hive_deploy::Error) -> CommandError {
    let passing = error.is_passing();
    let error = CommandError::from(anyhow::anyhow!(error.to_string()));
    match passing {
        true => error.hint(
            "lost the connection or the swarm leader; check `hive status`, then run the command again to resume",
        ),
        false => error,
    }
}
