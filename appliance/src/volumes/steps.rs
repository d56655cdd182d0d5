//! Carries out the steps of the upkeep.

use std::fs;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use hive_system::drbd::{self, MetaData};
use hive_system::lvm;
use hive_volumes::upkeep::{BLANK, Backing, Seen, Step};
use hive_volumes::{Module, Part, PartKind, Record};

use super::act::DRBD;
use super::host::Host;
use crate::durable;
use crate::swarm::Written;

/// The bitmap of a large volume is written at once.
const META_DATA: Duration = Duration::from_secs(10 * 60);

impl Host {
    /// Carries out a step that was chosen by this record and what was seen.
    ///
    /// # Errors
    /// It can't be done, in words.
    pub(super) async fn carry_out(
        &self,
        record: &Record,
        seen: &Seen,
        file: &str,
        step: &Step,
    ) -> Result<(), String> {
        let identity = &record.identity;
        let (name, group) = (identity.name.as_str(), identity.group.as_str());
        match step {
            Step::CreateBacking { bytes } => {
                let tag = identity.tag();
                let tags = [tag.as_str(), BLANK];
                let create = lvm::create_thin(group, &identity.pool, name, *bytes, &tags);
                self.change_backing(name, create).await
            }
            Step::Activate => self.change_backing(name, lvm::activate(group, name)).await,
            Step::ExtendBacking { bytes } => {
                let extend = lvm::extend(group, name, *bytes);
                self.change_backing(name, extend).await
            }
            Step::CreateMetaData => {
                let kind = match identity.module {
                    Module::Drbd84 => MetaData::V84,
                    Module::Drbd9 => MetaData::V9 {
                        peers: identity.peers,
                    },
                };
                let create = drbd::create_meta_data(name, kind);
                self.bench.run(create, META_DATA).await?;
                let part = record.state.part(self.me());
                if let Some(tag) = part.and_then(Part::tag) {
                    let tag = lvm::tag(group, name, &tag);
                    self.change_backing(name, tag).await?;
                }
                // The last: a copy with meta data that is taken for blank would be made anew.
                let untag = lvm::untag(group, name, BLANK);
                self.change_backing(name, untag).await
            }
            Step::WriteFile => self.configure(record, seen, file).await,
            Step::Adjust | Step::ConnectAgain => self.adjust(record).await,
            Step::ConnectAndDiscard => {
                let connect = drbd::connect_and_discard(name);
                self.bench.run(connect, DRBD).await.map(drop)
            }
            Step::ConnectAnew { peer, .. } => {
                self.history(name, |history| history.tried(peer, Instant::now()));
                // Cut off in between, the connection is one that was given up.
                self.bench
                    .run(drbd::disconnect_from(name, peer), DRBD)
                    .await?;
                let connect = drbd::connect_to(name, peer);
                self.bench.run(connect, DRBD).await.map(drop)
            }
            Step::FillMarked { peer } => {
                self.history(name, |history| history.tried(peer, Instant::now()));
                let fill = drbd::fill_marked(identity.id, node_id(record, peer)?);
                self.bench.run(fill, DRBD).await.map(drop)
            }
            Step::GiveMarked { peer } => {
                self.history(name, |history| history.tried(peer, Instant::now()));
                let give = drbd::give_marked(name, node_id(record, peer)?);
                self.bench.run(give, DRBD).await.map(drop)
            }
            Step::MakeAnew => {
                // First, so that whatever comes between, the copy is not relied upon again.
                let blank = lvm::tag(group, name, BLANK);
                self.change_backing(name, blank).await?;
                self.bench.run(drbd::down(name), DRBD).await.map(drop)
            }
            Step::Mint => self.bench.run(drbd::mint(name), DRBD).await.map(drop),
            Step::Promote => self.promote(record, seen).await,
            Step::Format => self.format(record).await,
            Step::Demote => self.demote(record).await,
            Step::Resize => self.resize(record, seen).await,
            Step::GrowFileSystem => self.grow(record).await,
            Step::CreateDockerVolume => self.engine.create_docker_volume(name).await,
            Step::RemoveDockerVolume => self.engine.remove_docker_volume(name).await,
            Step::Down => self.bench.run(drbd::down(name), DRBD).await.map(drop),
            Step::RemoveBacking => self.change_backing(name, lvm::remove(group, name)).await,
            Step::RemoveFile => self.remove_files(record),
            Step::Write(state) => match self.write(record, state).await? {
                // Somebody was faster: the next look tells what is left to do.
                Written::Done | Written::Overtaken => Ok(()),
            },
            Step::Forget => self.forget(record).await,
        }
    }

    /// Writes the configuration, and has DRBD take it over if the resource is up. One that is about to get new meta data
    /// goes down first.
    async fn configure(&self, record: &Record, seen: &Seen, file: &str) -> Result<(), String> {
        let path = self.resource_file(record);
        let write =
            |text: &str| durable::replace_secret(&path, text.as_bytes()).map_err(|e| e.to_string());
        let blank = |backing: &Backing| backing.tags.iter().any(|tag| tag == BLANK);
        if seen.resource.is_some() && !seen.backing.as_ref().is_some_and(blank) {
            // Whoever is killed before the last line finds this text, which is not the one that is wanted.
            write(&format!("{file}# DRBD has not taken this over yet.\n"))?;
            self.adjust(record).await?;
        }
        write(file)
    }

    /// Has DRBD take over the configuration.
    async fn adjust(&self, record: &Record) -> Result<(), String> {
        let name = record.identity.name.as_str();
        self.bench.run(drbd::adjust(name), DRBD).await?;
        self.forget_gone(record).await
    }

    /// Has DRBD 9 forget hosts that have no part any more. They would go on counting for the majority: of three that are left
    /// of four, none could be missed. A peer that still knows of one brings it back as it connects.
    pub(super) async fn forget_gone(&self, record: &Record) -> Result<(), String> {
        let parts = record.state.hosts.values();
        let gone = parts.filter(|part| part.kind == PartKind::Gone);
        for part in gone.filter(|_| record.identity.module == Module::Drbd9) {
            let forget = drbd::forget_peer(record.identity.name.as_str(), part.node_id);
            self.bench.run(forget, DRBD).await?;
        }
        Ok(())
    }

    /// The configuration last: while it is there, the host has something of the volume.
    fn remove_files(&self, record: &Record) -> Result<(), String> {
        let name = record.identity.name.as_str();
        let notes = [
            self.users_file(name),
            self.grown_file(name),
            self.cleared_file(name),
        ];
        for file in notes {
            gone(&file, fs::remove_file(&file))?;
        }
        let folder = self.mount_point(&record.identity.name);
        gone(&folder, fs::remove_dir(&folder))?;
        let file = self.resource_file(record);
        gone(&file, fs::remove_file(&file))
    }
}

fn node_id(record: &Record, host: &str) -> Result<u8, String> {
    let part = record.state.part(host);
    let missing = || format!("{host} is not a member of volume {}", record.identity.name);
    part.map(|part| part.node_id).ok_or_else(missing)
}

fn gone(path: &Path, removed: io::Result<()>) -> Result<(), String> {
    match removed {
        Err(e) if e.kind() != io::ErrorKind::NotFound => {
            Err(format!("removing {}: {e}", path.display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{host, sample};
    use super::*;
    use crate::member::View;
    use std::os::unix::fs::PermissionsExt as _;
    use tokio::sync::watch;

    #[tokio::test]
    async fn the_resource_file_is_written_for_root_only_and_goes_last() {
        let dir = tempfile::tempdir().unwrap();
        let host = host::tests::host(dir.path(), watch::channel(View::default()).1);
        let record = sample::pair("db", 2);
        let (seen, file) = (Seen::default(), "resource \"db\" {}");
        let step = Step::WriteFile;
        host.carry_out(&record, &seen, file, &step).await.unwrap();
        let path = dir.path().join("etc/drbd.d/db.res");
        assert_eq!(fs::read_to_string(&path).unwrap(), file);
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        // Here is no DRBD that could take it over, so the next look finds another text.
        let up = Seen {
            resource: Some(sample::resource(&["h1"])),
            ..Seen::default()
        };
        let taken = host.carry_out(&record, &up, file, &step).await;
        assert!(taken.is_err());
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.starts_with(file) && text != file, "{text}");
        let folder = host.mount_point(&record.identity.name);
        fs::create_dir_all(folder.join("data")).unwrap();
        let remove = Step::RemoveFile;
        let kept = host.carry_out(&record, &seen, "", &remove).await;
        assert!(kept.unwrap_err().contains("volumes/db"), "data stay");
        assert!(path.exists());
        fs::remove_dir(folder.join("data")).unwrap();
        host.carry_out(&record, &seen, "", &remove).await.unwrap();
        assert!(!path.exists() && !folder.exists());
        host.carry_out(&record, &seen, "", &remove).await.unwrap();
    }
}
