//! The mirrored volumes as the swarm records them.
//!
//! A worker is not trusted, so backups take from its report only the state of the replicas that a record gives it.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_inventory::seed::Peer;
use hive_volumes::lease::Lease;
use hive_volumes::record::Birth;
use hive_volumes::record::document::{self, CONFIG_PREFIX};
use serde::{Deserialize, Serialize};

use crate::agent::may_control;
use crate::config::validate_volume;
use crate::error::log;
use crate::files;
use crate::host::{Host, short_name};
use crate::report::{Report, Stage};

/// The last records that were read, since backups continue without quorum.
const CACHE: &str = "/var/lib/hive/repository/volumes-v1.json";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declared {
    pub size: u64,
    pub group: String,
    pub pool: String,
    /// The short names of the hosts that may use it, and of those with a replica.
    members: BTreeSet<String>,
    pub replicas: BTreeSet<String>,
    /// `None` unless it was just read.
    #[serde(skip)]
    pub lease: Option<Lease>,
}

/// By name.
pub type Volumes = BTreeMap<String, Declared>;

/// Like [`Stage::gather`], with the records, and without what workers report against them.
pub fn gather(host: &Host) -> Stage {
    let mut stage = Stage::gather(host);
    let has_volumes = |report: &Report| {
        let volumes = report.status.iter().flat_map(|status| &status.volumes);
        volumes.into_iter().any(|all| !all.volumes.is_empty())
    };
    if stage.reports().any(|(_, report)| has_volumes(report)) {
        stage.1 = load(host, &stage);
    }
    for (peer, report) in &mut stage.0 {
        if let Ok(report) = report {
            restrict(peer, report, &stage.1);
        }
    }
    stage
}

/// The records, or without quorum those that were read last.
pub fn load(host: &Host, stage: &Stage) -> Volumes {
    let cached = files::read(&host.path(CACHE))
        .ok()
        .flatten()
        .unwrap_or_default();
    let mut trusted = stage.reports().filter(|(peer, _)| may_control(peer));
    let configs = trusted.find_map(|(_, report)| report.volume_records.clone());
    let read = configs.map(|configs| configs.iter().filter_map(Spec::read).collect::<Volumes>());
    let Some(volumes) = read else {
        return serde_json::from_str(&cached).unwrap_or_default();
    };
    if let Some(json) = serde_json::to_string(&volumes)
        .ok()
        .filter(|json| *json != cached)
    {
        files::write(&host.path(CACHE), 0o600, json.as_bytes()).unwrap_or_else(log);
    }
    volumes
}

/// The specification of a Docker config.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Spec {
    name: String,
    labels: Option<BTreeMap<String, String>>,
    #[serde(default)]
    data: String,
}

impl Spec {
    /// Docker's filter also matches other configs, whose content must not be passed on.
    pub fn is_record(&self) -> bool {
        self.name.starts_with(CONFIG_PREFIX)
    }

    /// Whether it is the record of this volume, and the volume has no file system yet.
    pub fn is_initializing(&self, volume: &str) -> bool {
        #[derive(Deserialize)]
        struct State {
            birth: Birth,
        }
        let labels = self
            .labels
            .as_ref()
            .filter(|_| self.name.strip_prefix(CONFIG_PREFIX) == Some(volume));
        let state =
            labels.and_then(|labels| serde_json::from_str(labels.get(document::STATE_LABEL)?).ok());
        state.is_some_and(|State { birth }| birth != Birth::Formatted)
    }

    /// hived reports a record that cannot be read, and does not act on it.
    fn read(&self) -> Option<(String, Declared)> {
        let record = document::read(document::Config {
            id: "",
            version: 0,
            name: &self.name,
            data: &STANDARD.decode(&self.data).ok()?,
            labels: self.labels.as_ref()?,
        });
        let hive_volumes::Record {
            identity, state, ..
        } = record.ok()?;
        let declared = Declared {
            size: state.size,
            group: identity.group,
            pool: identity.pool,
            members: state.present().map(|(host, _)| host.to_owned()).collect(),
            replicas: state.copies().map(str::to_owned).collect(),
            lease: Some(state.lease),
        };
        Some((identity.name.to_string(), declared))
    }
}

fn restrict(peer: &Peer, report: &mut Report, records: &Volumes) {
    let Some(reported) = report.status.as_mut().and_then(|s| s.volumes.as_mut()) else {
        return;
    };
    reported.volumes.retain(|name, volume| {
        if may_control(peer) {
            return validate_volume(name).is_ok();
        }
        let host = short_name(peer);
        let Some(record) = records.get(name).filter(|r| r.members.contains(host)) else {
            return false;
        };
        volume.size = record.size;
        if let Some(mounted) = &mut volume.mounted {
            mounted.bytes = mounted.bytes.min(record.size);
            mounted.used = mounted.used.min(mounted.bytes);
        }
        if let Some(resource) = volume
            .resource
            .as_mut()
            .filter(|_| !record.replicas.contains(host))
        {
            resource.disk = "Diskless".into();
        }
        true
    });
}
