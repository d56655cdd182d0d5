//! Collects the inputs of a decision. The record must have been read first. Unknown state is an error, never absence.

use std::time::Instant;

use hive_volumes::peers::{self, LeaseQuery, Peers as _, Replication};
use hive_volumes::upkeep::{DockerVolume, Here, Seen};
use hive_volumes::{Module, Record, repair};

use crate::volumes::drbd;
use crate::volumes::error::Result;
use crate::volumes::host::Host;
use crate::volumes::locks::locked;
use crate::volumes::storage::mounts;

/// The owned form of [`Here`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HereOwned {
    me: String,
    epoch: u64,
    file: String,
    unknown_member: Option<String>,
    peer_confirms: bool,
    is_peer_idle: bool,
    is_holder_down: bool,
}

impl HereOwned {
    /// The form that `hive_volumes` takes.
    pub fn borrow(&self) -> Here<'_> {
        Here {
            me: &self.me,
            epoch: self.epoch,
            file: &self.file,
            stranger: self.unknown_member.as_deref(),
            peer_agrees: self.peer_confirms,
            peer_is_met: self.is_peer_idle,
            holder_down: self.is_holder_down,
        }
    }
}

/// Such a host is not asked about DRBD, since it may run another version than the members.
fn is_uninvolved(host: &Host, record: &Record) -> bool {
    record.state.part(host.me()).is_none() && !host.drbd.files.exists(&record.identity.name)
}

/// Observes DRBD, LVM, the mount and Docker.
pub(in crate::volumes) async fn full(host: &Host, record: &Record) -> Result<Seen> {
    let (identity, name) = (&record.identity, record.identity.name.as_str());
    if is_uninvolved(host, record) {
        return Ok(Seen {
            backing: host.lvm.backing(record).await?.volume,
            ..Seen::default()
        });
    }
    let resource = host.drbd.resource(record).await?;
    let now = Instant::now();
    let lasting = (host.drbd).history(name, |history| history.look(resource.as_ref(), now));
    let (mut left_over, mut half_agreed) = (None, None);
    if let Some(resource) = resource
        .as_ref()
        .filter(|_| identity.module == Module::Drbd9)
    {
        let access = host.access();
        half_agreed = peers::stalled_bitmap_exchange(access, record, resource, &lasting).await;
        if let Some(stayed) = &lasting.stayed
            && peers::may_clear_out_of_sync(access, record, host.me(), resource, stayed).await
        {
            left_over = Some(stayed.peer.clone());
        }
    }
    let lookup = host.lvm.backing(record).await?;
    Ok(Seen {
        backing: lookup.volume,
        no_group: lookup.is_group_missing,
        file: host.drbd.files.read(&identity.name)?,
        device: (resource.as_ref()).and_then(|_| mounts::device_size(identity.id)),
        resource,
        mount: host.file_systems.mounted(identity)?,
        users: host.users.read(name)?.count(),
        // An unresponsive Docker must not block the other steps. The node status reports it.
        docker: (host.engine.docker_volume(name).await).unwrap_or(DockerVolume::Ours),
        left_over,
        stands_still: lasting.stands_still,
        nothing_came: lasting.nothing_came,
        half_agreed,
    })
}

/// Observes only DRBD and the mount. It queries neither LVM nor Docker, which may be waiting for the caller.
pub(in crate::volumes) async fn quick(host: &Host, record: &Record) -> Result<Seen> {
    if is_uninvolved(host, record) {
        return Ok(Seen::default());
    }
    let name = record.identity.name.as_str();
    let resource = host.drbd.resource(record).await?;
    let now = Instant::now();
    let lasting = (host.drbd).history(name, |history| history.look(resource.as_ref(), now));
    Ok(Seen {
        resource,
        mount: host.file_systems.mounted(&record.identity)?,
        users: host.users.read(name)?.count(),
        nothing_came: lasting.nothing_came,
        ..Seen::default()
    })
}

/// Adds the swarm's and, if needed, the peer's view.
pub(in crate::volumes) async fn context(
    host: &Host,
    record: &Record,
    seen: &Seen,
) -> Result<HereOwned> {
    let (access, me) = (host.access(), host.me());
    let epoch = access.epoch()?;
    let (mut peer_confirms, mut is_peer_idle) = (false, false);
    match peers::lease_query(record, me, epoch, seen) {
        Some(LeaseQuery::Confirmation(peer)) => {
            peer_confirms =
                access.agrees(peer, record).await && !is_forgotten(host, record, epoch).await;
        }
        Some(LeaseQuery::Replication(peer)) => {
            is_peer_idle = is_in_sync(host, record, seen, peer).await;
        }
        None if peers::needs_own_confirmation(record, epoch) => {
            peer_confirms = !is_forgotten(host, record, epoch).await;
        }
        None => {}
    }
    let cached = host.store.cached();
    let live = cached.live.as_ref();
    let unknown_member = peers::unknown_member(record, |name| access.has_address(name), live);
    Ok(HereOwned {
        me: me.to_owned(),
        epoch,
        file: resource_file(host, record)?,
        unknown_member: unknown_member.map(str::to_owned),
        peer_confirms,
        is_peer_idle,
        is_holder_down: peers::is_holder_down(record, me, live),
    })
}

/// The same before a promotion, when it always matters that DRBD is connected to the record's peer and no other host.
pub(super) async fn context_for_promotion(
    host: &Host,
    record: &Record,
    seen: &Seen,
) -> Result<HereOwned> {
    let mut context = context(host, record, seen).await?;
    if !context.is_peer_idle
        && let Some(peer) = peers::up_to_date_peer(record, host.me(), seen)
    {
        context.is_peer_idle = is_in_sync(host, record, seen, peer).await;
    }
    Ok(context)
}

/// Whether `peer` reports that it is connected to this host and `UpToDate`.
async fn is_in_sync(host: &Host, record: &Record, seen: &Seen, peer: &str) -> bool {
    let access = host.access();
    let is_verifying = (seen.resource.iter()).any(|r| r.verifying_with().next().is_some());
    // Releases up to 0.3.0 are not idle during a verify, but do confirm the connection.
    access.replication(peer, record).await == Replication::Idle
        || (is_verifying && access.agrees(peer, record).await)
}

/// The resource file that this host should have.
pub(super) fn resource_file(host: &Host, record: &Record) -> Result<String> {
    let addresses = host.access().addresses();
    let addresses = (addresses.map(|(name, address)| (name.to_owned(), address))).collect();
    let secrets = &host.store.cached().secrets;
    let rate = *locked(&host.resync_min_rate);
    Ok(drbd::render(record, host.me(), &addresses, secrets, rate)?)
}

/// Whether the swarm has forgotten a change of replicas, or LVM cannot rule that out.
pub(in crate::volumes) async fn is_forgotten(host: &Host, record: &Record, epoch: u64) -> bool {
    let group = host.lvm.group(record).await;
    group.map_or(true, |group| repair::is_forgotten(record, epoch, &group))
}
