//! The clock of a host that lost its power and whose battery is flat. It starts at a date of systemd's choice, which may
//! be before the swarm gave this node its certificate. Docker, which starts sooner than a time server answers, would
//! call the certificate, or that of the swarm's authority, not yet valid, and would not try again.
//!
//! hived's own certificates hold from 2020 on, and need none of this.

use std::path::Path;
use std::time::Duration;

use hive_system::Program;
use rustix::time::{ClockId, Timespec, clock_gettime, clock_settime};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::info;

use crate::calendar;
use crate::peers::certificate;

/// The certificate of the swarm's authority, beside the node's own. Docker dates a node's back by an hour, and this one by
/// minutes, so it may be the younger one.
const AUTHORITY: &str = "swarm-root-ca.crt";

/// Whom no time server has answered so long after its start, none will soon: there may be none.
const ANSWERED: Duration = Duration::from_secs(60);
/// How long chrony may take to say how the clock is.
const PATIENCE: Duration = Duration::from_secs(5);

/// Waits until a time server has put the clock right. Machines that ran another system often keep local time, hours
/// ahead of what they start with here.
pub(super) async fn settled() {
    while since_boot() < ANSWERED && !is_right().await {
        sleep(Duration::from_secs(1)).await;
    }
}

/// Whether a time server has put the clock right: chronyc(1), one try.
pub(super) async fn is_right() -> bool {
    spawn_blocking(is_synchronized).await.unwrap_or_default()
}

/// The same for callers that may block.
pub(crate) fn is_synchronized() -> bool {
    let chrony = Program::new("chronyc").args(["waitsync", "1"]);
    chrony.within(PATIENCE).output().is_ok()
}

fn since_boot() -> Duration {
    let time = clock_gettime(ClockId::Boottime);
    Duration::from_secs(time.tv_sec.unsigned_abs())
}

/// Moves the system's clock forward to when the certificates of the node hold.
pub fn advance_clock(certificate: &Path) {
    if let Some(first) = hold_since(certificate) {
        advance_to(first);
    }
}

/// Moves the system's clock forward to this moment, which has passed in the swarm, and never back. The time servers do
/// the rest.
pub(super) fn advance_to(first: u64) {
    if calendar::now() >= first {
        return;
    }
    let time = Timespec {
        tv_sec: i64::try_from(first).unwrap_or_default(),
        tv_nsec: 0,
    };
    let date = calendar::rfc3339(first);
    match clock_settime(ClockId::Realtime, time) {
        Ok(()) => {
            info!("the clock was behind the swarm's certificates, and is {date} now");
        }
        Err(e) => info!("setting the clock to {date}, so that Docker can start: {e}"),
    }
}

/// From when on Docker takes the certificates that a host gets as it joins: that of the authority, and its own, which
/// begins an hour before it is made. By this host's clock, and the same for a quarter of an hour.
pub(super) fn safe_to_join(certificate: &Path) -> u64 {
    let lately = calendar::now().saturating_sub(30 * 60) / 900 * 900;
    hold_since(certificate).unwrap_or_default().max(lately)
}

/// The first second at which both certificates hold: the node's, and that of the authority.
pub(crate) fn hold_since(certificate: &Path) -> Option<u64> {
    let both = [certificate, &certificate.with_file_name(AUTHORITY)];
    both.into_iter().filter_map(first_second).max()
}

fn first_second(certificate: &Path) -> Option<u64> {
    let certificate = CertificateDer::from_pem_file(certificate).ok()?;
    Some(certificate::facts(&certificate)?.not_before)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::sample::Authority;

    #[test]
    fn the_younger_certificate_counts() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("swarm-node.crt");
        assert_eq!(hold_since(&path), None, "in no swarm");
        let first = |day| calendar::seconds(2026, 1, day, (0, 0, 0));
        let node = Authority::new("swarm-ca").identity_between("n1", (2026, 1, 2), (2026, 4, 2));
        std::fs::write(&path, node.identity.certificate).unwrap();
        assert_eq!(hold_since(&path), Some(first(2)));
        let root = Authority::new("root").identity_between("n1", (2026, 1, 3), (2046, 1, 3));
        std::fs::write(path.with_file_name(AUTHORITY), root.identity.certificate).unwrap();
        assert_eq!(hold_since(&path), Some(first(3)));
    }
}
