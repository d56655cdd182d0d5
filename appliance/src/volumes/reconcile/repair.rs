//! Executes the actions of [`hive_volumes::repair`].

use hive_system::{drbd, lvm};
use hive_volumes::health::findings::DIVERGED_TAG;
use hive_volumes::repair::Action;
use hive_volumes::storage::{self, Kind, SnapshotName};
use hive_volumes::upkeep::{BLANK, Seen};
use hive_volumes::{Part, Record};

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
        Action::Retire(snapshot) => {
            change(lvm::rename(group, name, &snapshot.logical_volume(name))).await?;
        }
        Action::Clone(snapshot) => {
            let generation = storage::generation_tag(membership(host, record)?.back);
            let (origin, tags) = (
                snapshot.logical_volume(name),
                [&identity.tag(), BLANK, &generation],
            );
            change(lvm::snapshot(group, &origin, name, &tags, true)).await?;
        }
        Action::TagSnapshot(snapshot, tag) => {
            change(lvm::tag(group, &snapshot.logical_volume(name), tag)).await?;
        }
        Action::Initialize(metadata) => {
            let tag = membership(host, record)?.tag().unwrap_or_default();
            change(lvm::activate(group, name)).await?;
            host.drbd
                .files
                .write(&identity.name, &observe::resource_file(host, record)?)?;
            host.drbd.initialize_clone(record, *metadata).await?;
            change(lvm::exchange_tag(group, name, BLANK, &tag)).await?;
        }
        Action::Declare => host.drbd.declare_up_to_date(identity).await?,
        other => return Err(Error::Unsupported(other.to_string())),
    }
    Ok(())
}

fn membership(host: &Host, record: &Record) -> Result<Part> {
    record.state.part(host.me()).ok_or_else(|| Error::Down {
        volume: record.identity.name.clone(),
        host: host.me().to_owned(),
    })
}
