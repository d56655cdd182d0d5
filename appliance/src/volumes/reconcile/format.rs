//! Creates a volume's file system. This is the one step that can destroy data, and it happens once per volume.

use hive_volumes::{Birth, Record};

use crate::swarm::Written;
use crate::volumes::error::{Error, Result};
use crate::volumes::host::Host;
use crate::volumes::records::ATTEMPTS;

/// Claims the formatting in the record, runs `mkfs`, and records its completion.
///
/// The record is read after the promotion. While this host is primary no other can write to the device, whatever the
/// record says by then.
pub(super) async fn format(host: &Host, record: &Record) -> Result<()> {
    let volume = record.identity.name.clone();
    let record = host.store.refresh(record).await?;
    if !record.state.may_format() {
        return Err(Error::NotFormattable(volume));
    }
    let resource = host.drbd.resource(&record).await?;
    if !resource.is_some_and(|resource| resource.primary) {
        let host = host.me().to_owned();
        return Err(Error::NotPrimary { volume, host });
    }
    let formatting = Birth::Formatting(host.me().to_owned());
    let claim = record.state.changed(|next| next.birth = formatting.clone());
    if host.store.write(&record, &claim).await? == Written::Overtaken {
        return Err(Error::Conflict(volume));
    }
    host.file_systems.create(&record.identity).await?;
    for _ in 0..ATTEMPTS {
        let record = host.store.refresh(&record).await?;
        if record.state.birth != formatting {
            return Err(Error::FormatTakenOver(volume));
        }
        let done = record.state.changed(|next| next.birth = Birth::Formatted);
        if host.store.write(&record, &done).await? == Written::Done {
            return Ok(());
        }
    }
    Err(Error::Conflict(volume))
}
