//! Executes the steps of [`hive_volumes::upkeep`]. The caller holds the volume's lock.

use std::time::{Duration, Instant};

use hive_system::{drbd, lvm};
use hive_volumes::upkeep::{BLANK, Backing, Seen, Step};
use hive_volumes::{Part, Record};
use tokio::time::{sleep, timeout};

use super::{format, recovery, role};
use crate::volumes::drbd::{has_no_peer, node_id};
use crate::volumes::error::{Error, Result};
use crate::volumes::host::Host;
use crate::volumes::storage::{self, mounts};

/// For the peers to agree on a new size, which is one round trip.
const RESIZE_TIMEOUT: Duration = Duration::from_secs(5);
const RESIZE_POLL: Duration = Duration::from_millis(20);

/// Executes a step that was chosen from `record` and `seen`. `file` is the wanted resource file.
pub(super) async fn execute(
    host: &Host,
    record: &Record,
    seen: &Seen,
    file: &str,
    step: &Step,
) -> Result<()> {
    let identity = &record.identity;
    let (name, group) = (identity.name.as_str(), identity.group.as_str());
    let run_lvm = |command| host.lvm.change(name, command);
    let run_drbd = |command| host.drbd.run(command);
    let attempted = |peer| (host.drbd).history(name, |history| history.tried(peer, Instant::now()));
    match step {
        Step::CreateBacking { bytes } => {
            let tags = [&identity.tag(), BLANK];
            run_lvm(lvm::create_thin(group, &identity.pool, name, *bytes, &tags)).await?;
        }
        Step::Activate => run_lvm(lvm::activate(group, name)).await?,
        Step::ExtendBacking { bytes } => run_lvm(lvm::extend(group, name, *bytes)).await?,
        Step::CreateMetaData => {
            host.drbd.create_metadata(record).await?;
            if let Some(tag) = record.state.part(host.me()).and_then(Part::tag) {
                run_lvm(lvm::tag(group, name, &tag)).await?;
            }
            // Last, so that an interruption repeats the whole step.
            run_lvm(lvm::untag(group, name, BLANK)).await?;
        }
        Step::WriteFile => configure(host, record, seen, file).await?,
        Step::Adjust | Step::ConnectAgain => host.drbd.adjust(record).await?,
        Step::ConnectAndDiscard => {
            recovery::keep_if_diverged(host, record, seen).await?;
            run_drbd(drbd::connect_and_discard(name)).await?;
        }
        Step::ConnectAnew { peer, .. } => {
            attempted(peer);
            // An interruption leaves the connection `StandAlone`, which the next pass reconnects.
            run_drbd(drbd::disconnect_from(name, peer)).await?;
            run_drbd(drbd::connect_to(name, peer)).await?;
        }
        Step::FillMarked { peer } => {
            attempted(peer);
            run_drbd(drbd::fill_marked(identity.id, node_id(record, peer)?)).await?;
        }
        Step::GiveMarked { peer } => {
            attempted(peer);
            run_drbd(drbd::give_marked(name, node_id(record, peer)?)).await?;
        }
        Step::MakeAnew => {
            // First, so that the replica is never trusted again after an interruption.
            run_lvm(lvm::tag(group, name, BLANK)).await?;
            run_drbd(drbd::down(name)).await?;
        }
        Step::Mint if has_no_peer(record) => {
            // DRBD skips the initial sync only between two hosts. The next step brings the resource up again.
            run_drbd(drbd::down(name)).await?;
            host.drbd.declare_up_to_date(identity).await?;
        }
        Step::Mint => run_drbd(drbd::mint(name)).await?,
        Step::Promote => role::promote(host, record, seen).await?,
        Step::Format => format::format(host, record).await?,
        Step::Demote => role::demote(host, record).await?,
        Step::Resize => resize(host, record, seen).await?,
        Step::GrowFileSystem => host.file_systems.grow(identity).await?,
        Step::CreateDockerVolume => {
            (host.engine.create_docker_volume(name).await).map_err(Error::Docker)?;
        }
        Step::RemoveDockerVolume => {
            (host.engine.remove_docker_volume(name).await).map_err(Error::Docker)?;
        }
        Step::Down => run_drbd(drbd::down(name)).await?,
        Step::RemoveBacking => run_lvm(lvm::remove(group, name)).await?,
        Step::RemoveFile => {
            host.users.remove(name)?;
            host.file_systems.remove_files(&identity.name)?;
            // Last, since it marks the host as having something of the volume.
            host.drbd.files.remove(&identity.name)?;
        }
        Step::Write(state) => {
            // After a conflict, the next observation shows what is left to do.
            host.store.write(record, state).await?;
        }
        Step::Forget => host.store.remove(record).await?,
    }
    Ok(())
}

/// Writes the resource file, and applies it if the resource is up and is not about to get new metadata.
async fn configure(host: &Host, record: &Record, seen: &Seen, file: &str) -> Result<()> {
    let (name, files) = (&record.identity.name, &host.drbd.files);
    if has_no_peer(record) && seen.resource.as_ref().is_some_and(|r| !r.peers.is_empty()) {
        // The swarm has forgotten the peer. Only the old file can end the connection.
        host.drbd.run(drbd::force_disconnect(name.as_str())).await?;
    }
    let is_blank = |backing: &Backing| backing.tags.iter().any(|tag| tag == BLANK);
    if seen.resource.is_some() && !seen.backing.as_ref().is_some_and(is_blank) {
        // After an interruption the comment makes the file differ from the wanted one, so the step is repeated.
        // `hive keys rotate drbd` matches its text.
        files.write(
            name,
            &format!("{file}# DRBD has not taken this over yet.\n"),
        )?;
        host.drbd.adjust(record).await?;
    }
    Ok(files.write(name, file)?)
}

/// Grows the DRBD device to the size of the logical volumes.
async fn resize(host: &Host, record: &Record, seen: &Seen) -> Result<()> {
    let identity = &record.identity;
    let before = (seen.device).ok_or_else(|| storage::Error::NoDeviceSize(identity.device()))?;
    let resize = match has_no_peer(record) {
        true => drbd::resize_single(identity.name.as_str()),
        false => drbd::resize_assuming_clean(identity.name.as_str()),
    };
    host.drbd.run(resize).await?;
    // `drbdadm` 8.4 returns before the peer has reported its size.
    let grown = async {
        while mounts::device_size(identity.id).is_none_or(|size| size <= before) {
            sleep(RESIZE_POLL).await;
        }
    };
    // If the volume is mounted, or the device grows later, the area is zeroed before the file system grows.
    let is_idle_primary = seen.resource.as_ref().is_some_and(|r| r.primary) && seen.mount.is_none();
    if is_idle_primary && timeout(RESIZE_TIMEOUT, grown).await.is_ok() {
        (host.file_systems.zero_former_metadata(identity, before)).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::volumes::host::tests::host;
    use crate::volumes::sample;

    #[tokio::test]
    async fn the_resource_file_is_private_and_is_removed_last() {
        let dir = tempfile::tempdir().unwrap();
        let (host, record) = (host(dir.path()), sample::pair("db", 2));
        let (down, file) = (Seen::default(), "resource \"db\" {}");
        let run = async |seen, step| execute(&host, &record, seen, file, &step).await;
        run(&down, Step::WriteFile).await.unwrap();
        let path = dir.path().join("etc/drbd.d/db.res");
        assert_eq!(fs::read_to_string(&path).unwrap(), file);
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        // `drbdadm adjust` fails here, so the file must differ from the wanted one.
        let up = Seen {
            resource: Some(sample::resource(&["h1"])),
            ..Seen::default()
        };
        assert!(run(&up, Step::WriteFile).await.is_err());
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.starts_with(file) && text != file, "{text}");
        let mount_point = host.file_systems.mount_point(&record.identity.name);
        fs::create_dir_all(mount_point.join("data")).unwrap();
        let error = run(&down, Step::RemoveFile).await.unwrap_err();
        assert!(error.to_string().contains("volumes/db") && path.exists());
        fs::remove_dir(mount_point.join("data")).unwrap();
        run(&down, Step::RemoveFile).await.unwrap();
        assert!(!path.exists() && !mount_point.exists());
        run(&down, Step::RemoveFile).await.unwrap();
    }
}
