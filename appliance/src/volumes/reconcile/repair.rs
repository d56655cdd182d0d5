//! Executes the actions of [`hive_volumes::repair`].

use hive_system::{drbd, lvm};
use hive_volumes::Record;
use hive_volumes::health::findings::DIVERGED_TAG;
use hive_volumes::repair::Action;
use hive_volumes::storage::{self, Kind, SnapshotName};
use hive_volumes::upkeep::{BLANK, Seen};

use super::{observe, steps};
use crate::calendar;
use crate::volumes::error::{Error, Result};
use crate::volumes::host::Host;

/// The caller holds the volume's lock.
pub async fn execute(host: &Host, record: &Record, action: &Action) -> Result<()> {
    let identity = &record.identity;
    let (name, group) = (identity.name.as_str(), identity.group.as_str());
    let change = |command| host.lvm.change(name, command);
    match action {
        Action::Step(step) => {
            let file = observe::resource_file(host, record)?;
            steps::execute(host, record, &Seen::default(), &file, step).await?;
        }
        Action::SetAside => {
            change(lvm::activate(group, name)).await?;
            let query = drbd::generation_identifiers(identity.id, &identity.backing());
            let identifiers = host.drbd.query(query).await?;
            if !drbd::is_consistent(&identifiers) {
                change(lvm::tag(group, name, storage::INCONSISTENT_TAG)).await?;
            } else if drbd::own_generation(&identifiers).is_some() {
                change(lvm::tag(group, name, DIVERGED_TAG)).await?;
            }
            let now = calendar::now();
            change(lvm::tag(group, name, &storage::created_tag(now))).await?;
            let former = SnapshotName::generated(Kind::Former, now);
            change(lvm::rename(group, name, &former.logical_volume(name))).await?;
        }
        Action::Keep(snapshot) => {
            let (from, to) = (snapshot.logical_volume(name), snapshot.to_former());
            change(lvm::rename(group, &from, &to.logical_volume(name))).await?;
        }
        Action::Tag(tag) => change(lvm::tag(group, name, tag)).await?,
        Action::Delete(snapshot) => {
            change(lvm::remove(group, &snapshot.logical_volume(name))).await?;
        }
        Action::Clone(snapshot) => {
            let (origin, tag) = (snapshot.logical_volume(name), identity.tag());
            change(lvm::snapshot(group, &origin, name, &[&tag, BLANK], true)).await?;
            change(lvm::activate(group, name)).await?;
        }
        Action::Declare => host.drbd.declare_up_to_date(identity).await?,
        other => return Err(Error::Unsupported(other.to_string())),
    }
    Ok(())
}
