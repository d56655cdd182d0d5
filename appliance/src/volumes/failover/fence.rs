//! DRBD 8.4's `fence-peer` handler.
//!
//! With `fencing resource-and-stonith`, the kernel suspends the I/O of a primary that loses its peer and starts
//! [`run`], which asks the daemon to [write the fence](hive_volumes::lease::fence). The kernel interprets the exit
//! status in `conn_try_outdate_peer` (drivers/block/drbd/drbd_nl.c):
//!
//! | Status | Meaning | Used |
//! |---|---|---|
//! | 4 | The peer is outdated; I/O resumes | After the fence is in Raft |
//! | 5 | The peer is unreachable | No: a replica that came up without its peer could not be promoted |
//! | 6 | The peer is primary | No: this host's disk would be outdated |
//! | Other | The handler is broken; I/O stays suspended until the peer connects | On a refusal |
//!
//! The kernel starts the handler once per lost connection, and ignores the result if there was another connection
//! since. A suspended primary's handler therefore retries indefinitely, also across restarts of `hived`; the image
//! turns off `drbdadm`'s `cmd-timeout-long`.
//!
//! `drbdadm primary` without a connection calls the handler too. There it fails at the first error, and so does the
//! promotion. The daemon holds the volume's lock meanwhile, so nothing here takes it.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use hive_volumes::health::takeover;
use hive_volumes::lease::{self, Refusal};
use hive_volumes::seen::{Resource, SeenError, proc_drbd};
use tokio::time::sleep;
use tracing::info;

use super::takeover::local;
use crate::logging::notice;
use crate::membership::requests::{self, AskError};
use crate::swarm::Written;
use crate::volumes::host::Host;
use crate::volumes::records::{self, ATTEMPTS};

const PEER_OUTDATED: u8 = 4;
const RETRY: Duration = Duration::from_secs(1);

/// Why a fence was not written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The lease does not allow it.
    #[error("volume {volume}: {why}")]
    Refused {
        /// The volume.
        volume: String,
        /// The cause.
        why: Refusal,
    },
    /// Raft may accept it later.
    #[error("volume {volume}: {why}; trying again")]
    NotYet {
        /// The volume.
        volume: String,
        /// The cause.
        why: String,
    },
}

#[derive(Debug, thiserror::Error)]
enum HandlerError {
    #[error("starting: {0}")]
    Runtime(std::io::Error),
    #[error(transparent)]
    Daemon(AskError),
    #[error("DRBD names no device in DRBD_MINOR")]
    NoMinor,
    #[error("/proc/drbd: {0}")]
    Read(std::io::Error),
    #[error(transparent)]
    Parse(#[from] SeenError),
}

/// `hived fence-peer`.
pub fn run(socket: &Path) -> ExitCode {
    let Ok(volume) = std::env::var("DRBD_RESOURCE") else {
        info!("fence-peer is for DRBD, which names the volume in DRBD_RESOURCE");
        return ExitCode::from(2);
    };
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().map_err(HandlerError::Runtime);
    match runtime.and_then(|runtime| runtime.block_on(request(socket, &volume))) {
        Ok(()) => ExitCode::from(PEER_OUTDATED),
        Err(error) => {
            info!("the peer of volume {volume} is not fenced: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Retries while I/O is suspended. Even a refusal ends when the holder releases the lease, and
/// [`takeover`](super::takeover) ends the I/O of a host that has lost the volume for good.
async fn request(socket: &Path, volume: &str) -> Result<(), HandlerError> {
    loop {
        match requests::fence(socket, volume).await {
            Ok(()) => return Ok(()),
            Err(_) if is_io_waiting()? => sleep(RETRY).await,
            Err(error) => return Err(HandlerError::Daemon(error)),
        }
    }
}

fn is_io_waiting() -> Result<bool, HandlerError> {
    let minor = std::env::var("DRBD_MINOR").ok();
    let minor: u8 = (minor.and_then(|minor| minor.parse().ok())).ok_or(HandlerError::NoMinor)?;
    let text = std::fs::read_to_string("/proc/drbd").map_err(HandlerError::Read)?;
    let resources = proc_drbd::read(&text, |_| "the peer".to_owned())?;
    Ok(resources.get(&minor).is_some_and(awaits_fence))
}

fn awaits_fence(resource: &Resource) -> bool {
    let is_disconnected = resource.peers.values().all(|peer| !peer.connection.is_up());
    resource.primary && resource.suspended && is_disconnected
}

/// The daemon's side: records that this host's replica is the only current one.
pub(in crate::volumes) async fn write(host: &Host, volume: &str) -> Result<(), Fault> {
    let not_yet = |why: &str| Fault::NotYet {
        volume: volume.to_owned(),
        why: why.to_owned(),
    };
    let unavailable = |error: records::Error| not_yet(&error.to_string());
    for _ in 0..ATTEMPTS {
        let record = host.store.get(volume).await.map_err(unavailable)?;
        let record = record.ok_or_else(|| not_yet("the swarm has no record of it"))?;
        let epoch = host.access().epoch().map_err(unavailable)?;
        let resource = host.drbd.resource(&record).await.ok().flatten();
        if !takeover::may_fence(
            &record.state,
            host.me(),
            &local(host, &record, resource.as_ref()),
        ) {
            return Err(not_yet(
                "this host is down in the swarm, or its disk hangs or has failed",
            ));
        }
        let state = lease::fence(&record.state, host.me(), epoch).map_err(|why| {
            let volume = volume.to_owned();
            Fault::Refused { volume, why }
        })?;
        let written = host.store.write(&record, &state).await;
        if written.map_err(unavailable)? == Written::Done {
            notice!(
                event = "fenced",
                %volume,
                "volume {volume}: the peer is unreachable and its replica is now \
                 outdated."
            );
            return Ok(());
        }
    }
    Err(not_yet("its record was changed by others"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_suspended_disconnected_primary_keeps_retrying() {
        let awaits = |line: &str| {
            let text = format!("version: 8.4.11 (api:1/proto:86-101)\n{line}\n");
            awaits_fence(&proc_drbd::read(&text, |_| "h1".to_owned()).unwrap()[&1])
        };
        let suspended = " 1: cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s---F-";
        assert!(awaits(suspended));
        assert!(!awaits(&suspended.replace("s---F-", "r-----")));
        assert!(!awaits(&suspended.replace("Primary/", "Secondary/")));
        assert!(!awaits(&suspended.replace("WFConnection", "Connected")));
    }
}
