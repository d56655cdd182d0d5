//! Stores a volume's snapshot in its local repository if it fits there, and otherwise off site.

use super::forecast;
use super::session::Session;
use super::upload::{Summary, Upload};
use crate::agent::may_control;
use crate::backup::storage::incremental;
use crate::backup::storage::incremental::Listed;
use crate::backup::storage::incremental::access::Access;
use crate::backup::storage::incremental::gateway::{Gateway, Permission};
use crate::backup::storage::incremental::local::Repository;
use crate::backup::storage::record::Snapshot;
use crate::backup::storage::store::Store;
use crate::backup::storage::{offsite, restic_locks};
use crate::config::Restic;
use crate::error::{Context as _, Result, fail, log};
use crate::files;
use crate::host::Host;

pub struct Destination<'a> {
    pub host: &'a Host,
    pub store: &'a Store,
    pub volume: &'a str,
    pub previous: Option<Snapshot>,
    /// The space that the new snapshot will probably take alone.
    pub expected: i64,
    /// The space that it may take alone.
    pub available: i64,
    /// The size in the swarm's record. All other figures come from the volume's host.
    pub size: i64,
}

impl Destination<'_> {
    pub fn upload(&self, session: &mut Session) -> Result<Snapshot> {
        let settings = self.host.stored_config()?.restic;
        let was_direct = self.previous.iter().any(|s| s.local_id.is_none());
        // A volume near the limit must not alternate.
        let limit = forecast::threshold(self.available) / if was_direct { 2 } else { 1 };
        // A worker gets the off-site credentials only for a volume that can be too large.
        let may_go_offsite = may_control(&session.peer) || self.size > limit;
        if (settings.is_none() || !may_go_offsite || self.expected <= limit)
            && let Some(snapshot) = self.local(session)?
        {
            return Ok(snapshot);
        }
        let Some(settings) = settings else {
            fail!(
                "no space left in {} for volume {} and its changes ({} MiB are available); set hive_backup_restic, which takes volumes of any size, or raise hive_backup_max_megabytes",
                self.store.directory.display(),
                self.volume,
                self.available.max(0) >> 20
            );
        };
        if !may_go_offsite {
            fail!(
                "{} sent more data than volume {} can hold; see `journalctl -u hive-agent` there",
                session.peer.host,
                self.volume
            );
        }
        self.offsite(session, &settings).context(format_args!(
            "volume {} is too large for the repository host, so {} uploads it off site",
            self.volume, session.peer.host
        ))
    }

    /// The previous snapshot, if its files' timestamps can be trusted.
    fn parent(&self, session: &Session) -> Option<&Snapshot> {
        let previous = self.previous.as_ref();
        previous.filter(|s| session.taken.continues(self.volume, s.mount.as_deref()))
    }

    fn request(&self, access: &Access, parent: Option<&str>, dry_run: bool) -> Upload {
        Upload {
            volume: self.volume.into(),
            owner: self.host.me.host.clone(),
            environment: access.environment.clone(),
            parent: parent.map(str::to_owned),
            dry_run,
        }
    }

    /// `None` if it does not fit. The budget may be exceeded until the new backup has replaced the old ones.
    fn local(&self, session: &mut Session) -> Result<Option<Snapshot>> {
        let (store, repository) = (self.store, Repository::of(self.store, self.volume));
        let permission = Permission::Append {
            quota: self.available,
            reserve: store.reserve(files::space(&store.directory)?.total),
        };
        let parent = self.parent(session).filter(|_| !repository.is_damaged());
        let parent = parent.and_then(|snapshot| repository.id_of(snapshot));
        let mut attempt = |dry_run| {
            let access = Access::directory(self.host, &session.peer, &repository.path, permission)?;
            match repository.write(|| session.upload(self.request(&access, parent, dry_run))) {
                Err(_) if access.gateway.iter().any(Gateway::is_full) => {
                    repository.collect().map(|()| None)
                }
                outcome => outcome.map(Some).inspect_err(|_| repository.check_soon()),
            }
        };
        let mut summary = attempt(false)?;
        // If the disk was the limit, older backups can make space, but only for one that then fits.
        if summary.is_none() && store.room()?.unreserved < self.available {
            let needed = attempt(true)?.map_or(0, |s| s.data_added_packed.cast_signed());
            if needed <= self.available && store.make_disk_room(needed + needed / 20)? {
                summary = attempt(false)?;
            }
        }
        let Some(summary) = summary else {
            return Ok(None);
        };
        let id = summary.snapshot_id.clone();
        let stored = match self.estimate(&summary) {
            Some(stored) if repository.bytes() <= self.available => stored,
            _ => repository.stored_bytes(&id)?,
        };
        if stored.cast_signed() > self.available {
            return repository.collect().map(|()| None);
        }
        Ok(Some(self.snapshot(session, summary, Some(id), stored)))
    }

    fn offsite(&self, session: &mut Session, settings: &Restic) -> Result<Snapshot> {
        offsite::require_writable(self.host, settings)?;
        let restic = offsite::with_environment(self.host, settings, "restic");
        restic_locks::remove_stale(&restic).unwrap_or_else(log);
        // Reading all files stores again what a repair has removed.
        let is_damaged = offsite::is_damaged(self.host)?;
        let parent = match self.parent(session).filter(|_| !is_damaged) {
            Some(parent) => Listed::find(restic.clone(), &parent.id)?,
            None => None,
        };
        let (quota, reserve) = (i64::MAX, 0);
        let permission = Permission::Append { quota, reserve };
        let access = Access::offsite(self.host, &session.peer, settings, permission)?;
        let summary = session.upload(self.request(&access, parent.as_deref(), false))?;
        // This also shows that both hosts mean the same repository.
        let stored = incremental::stored_bytes(restic, &summary.snapshot_id)?;
        Ok(self.snapshot(session, summary, None, stored))
    }

    /// Measuring a snapshot reads all of its directories, which a small change does not justify.
    fn estimate(&self, summary: &Summary) -> Option<u64> {
        let (previous, bytes) = (self.previous.as_ref()?, summary.total_bytes_processed);
        let is_similar = summary.data_added_packed < previous.stored / 20
            && bytes.abs_diff(previous.bytes) < previous.bytes / 20;
        is_similar.then(|| (previous.stored as f64 * bytes as f64 / previous.bytes as f64) as u64)
    }

    fn snapshot(
        &self,
        session: &Session,
        summary: Summary,
        local_id: Option<String>,
        stored: u64,
    ) -> Snapshot {
        log(format_args!(
            "volume:{}: added {} MiB{} for {} MiB of files",
            self.volume,
            summary.data_added_packed.div_ceil(1 << 20),
            if local_id.is_some() { "" } else { " off site" },
            summary.total_bytes_processed.div_ceil(1 << 20)
        ));
        Snapshot {
            entries: summary.entries(),
            id: summary.snapshot_id,
            local_id,
            bytes: summary.total_bytes_processed,
            stored,
            mount: session.taken.mount(self.volume),
        }
    }
}
