//! Carries out the actions of [`hive_volumes::repair`].

use std::time::{SystemTime, UNIX_EPOCH};

use hive_system::{drbd, lvm};
use hive_volumes::repair::{self, Action};
use hive_volumes::storage::{self, Kind, SnapshotName};
use hive_volumes::upkeep::{BLANK, Here, Seen};
use hive_volumes::{Module, Record};

use super::act::DRBD;
use super::host::Host;
use crate::calendar;

impl Host {
    /// What takes precedence over reconciliation. LVM's listing is the one that `seen` was made from, or newer.
    pub(super) async fn next_repair(
        &self,
        record: &Record,
        here: &Here<'_>,
        seen: &Seen,
    ) -> Option<repair::Next> {
        if record.identity.module != Module::Drbd84 {
            return None;
        }
        // The rules that protect data need only `seen`.
        let group = self.group_lately(record).await.unwrap_or_default();
        let mut seen = seen.clone();
        let snapshots = group.snapshots(&record.identity);
        if snapshots.iter().any(|s| s.name.kind() == Kind::Resync) && seen.resource.is_some() {
            // A resync may have begun since DRBD was queried.
            seen.resource = self.resource(record).await.ok()?;
        }
        repair::next(record, here.me, here.epoch, &seen, &group)
    }

    /// Whether the swarm has forgotten a change of replicas, or LVM cannot rule that out.
    pub(super) async fn is_forgotten(&self, record: &Record, epoch: u64) -> bool {
        let group = self.group_lately(record).await;
        group.map_or(true, |group| repair::is_forgotten(record, epoch, &group))
    }

    /// Carries out an action. The caller holds the volume's lock.
    pub(super) async fn repair(&self, record: &Record, action: &Action) -> Result<(), String> {
        let identity = &record.identity;
        let (name, group) = (identity.name.as_str(), identity.group.as_str());
        let change = |program| self.change_backing(name, program);
        match action {
            Action::Step(step) => {
                let file = self.wanted_file(record)?;
                self.carry_out(record, &Seen::default(), &file, step).await
            }
            Action::SetAside => {
                change(lvm::activate(group, name)).await?;
                let query = drbd::generation_identifiers(identity.id, &identity.backing());
                if !drbd::is_consistent(&self.bench.run(query, DRBD).await?) {
                    change(lvm::tag(group, name, storage::INCONSISTENT_TAG)).await?;
                }
                let now = calendar::now();
                change(lvm::tag(group, name, &storage::created_tag(now))).await?;
                let former = SnapshotName::generated(Kind::Former, now);
                change(lvm::rename(group, name, &former.logical_volume(name))).await
            }
            Action::Tag(tag) => change(lvm::tag(group, name, tag)).await,
            Action::Delete(snapshot) => {
                change(lvm::remove(group, &snapshot.logical_volume(name))).await
            }
            Action::Clone(snapshot) => {
                let (origin, tag) = (snapshot.logical_volume(name), identity.tag());
                change(lvm::snapshot(group, &origin, name, &[&tag, BLANK], true)).await?;
                change(lvm::activate(group, name)).await
            }
            Action::Declare => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH);
                let uuid = now.unwrap_or_default().as_nanos() as u64;
                let declare = drbd::declare_up_to_date(identity.id, &identity.backing(), uuid);
                self.bench.run(declare, DRBD).await.map(drop)
            }
            other => Err(format!("this release does not support {other}")),
        }
    }
}
