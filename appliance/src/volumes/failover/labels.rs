//! The leader keeps the node label `hive.volume.NAME` on the members of each volume.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hive_membership::Action;
use hive_volumes::record::document::CONFIG_PREFIX;
use tokio::time::Instant;

use crate::swarm::{NodeEntry, Records};
use crate::volumes::error::{Error, Result};
use crate::volumes::host::Host;
use crate::volumes::locks::locked;

const TRUE: &str = "true";
/// How long labels are assumed to stay as they were set. Each check lists all nodes.
const MAX_AGE: Duration = Duration::from_secs(15);

/// What was reconciled last, and when.
#[derive(Debug, Default)]
pub struct Reconciled(Option<(Instant, Wanted)>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Wanted {
    /// By host.
    labels: BTreeMap<String, BTreeSet<String>>,
    /// Whether other volume labels may be removed. They may belong to an unreadable record.
    is_complete: bool,
}

impl Wanted {
    fn of(records: &Records) -> Self {
        let mut labels: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for record in records.volumes.values() {
            for (host, _) in record.state.present() {
                let label = format!("{CONFIG_PREFIX}{}", record.identity.name);
                labels.entry(host.to_owned()).or_default().insert(label);
            }
        }
        let is_complete = records.unreadable.is_empty();
        Self {
            labels,
            is_complete,
        }
    }

    /// The labels to set on a node or, with `None`, to remove.
    fn changes(&self, node: &NodeEntry) -> BTreeMap<String, Option<String>> {
        let wanted = self.labels.get(&node.host).cloned().unwrap_or_default();
        let is_set = |label: &String| node.labels.get(label).is_some_and(|value| value == TRUE);
        let added = wanted.iter().filter(|label| !is_set(label));
        let removed = node.labels.keys().filter(|label| {
            self.is_complete && label.starts_with(CONFIG_PREFIX) && !wanted.contains(*label)
        });
        (added.map(|label| (label.clone(), Some(TRUE.to_owned()))))
            .chain(removed.map(|label| (label.clone(), None)))
            .collect()
    }
}

/// Updates the labels if this host is the leader.
pub async fn reconcile(host: &Host, records: &Records, last: &mut Reconciled) -> Result<()> {
    let Some((own, true)) = host.access().node() else {
        return Ok(());
    };
    let (now, wanted) = (Instant::now(), Wanted::of(records));
    if (last.0.as_ref()).is_some_and(|(time, labels)| now - *time < MAX_AGE && *labels == wanted) {
        return Ok(());
    }
    let mut nodes = host.engine.nodes().await.map_err(Error::Docker)?;
    let evicted = locked(&host.evicted).clone();
    nodes.retain(|node| !evicted.contains(&node.host));
    if nodes.iter().any(|node| node.leader && node.id == own) {
        for node in nodes {
            let labels = wanted.changes(&node);
            if !labels.is_empty() {
                eprintln!("<6>hived: labels of {}: {labels:?}", node.host);
                let node = node.id;
                let action = Action::Label { node, labels };
                host.engine.act(&action).await.map_err(Error::Docker)?;
            }
        }
    }
    // The labels of an evicted host must be reset as soon as the eviction ends.
    last.0 = evicted.is_empty().then_some((now, wanted));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::sample;

    fn changes(records: &Records, host: &str, labels: &[(&str, &str)]) -> String {
        let node = NodeEntry {
            id: "id".into(),
            host: host.into(),
            leader: false,
            down: false,
            labels: (labels.iter().map(|(k, v)| (k.to_string(), v.to_string()))).collect(),
        };
        serde_json::to_string(&Wanted::of(records).changes(&node)).unwrap()
    }

    #[test]
    fn members_get_the_label_and_others_lose_it_unless_a_record_is_unreadable() {
        let mut records = Records {
            volumes: [("db".to_owned(), sample::pair("db", 2))].into(),
            unreadable: Vec::new(),
        };
        let labels = [("hives", TRUE), ("hive.volume.db", TRUE)];
        assert_eq!(changes(&records, "h0", &labels), "{}");
        let set = r#"{"hive.volume.db":"true"}"#;
        assert_eq!(changes(&records, "h1", &[]), set);
        assert_eq!(changes(&records, "h1", &[("hive.volume.db", "no")]), set);
        let removed = changes(&records, "h2", &labels);
        assert_eq!(removed, r#"{"hive.volume.db":null}"#);
        records.unreadable.push("x".into());
        assert_eq!(changes(&records, "h2", &labels), "{}");
    }
}
