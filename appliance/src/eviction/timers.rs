//! The stage's failover timers, and a check of the Swarm setting that fencing relies on.

use std::time::Duration;

use hive_inventory::options::{ETC_FAILOVER, Failover};
use hive_lease::{LONG_TERM, SHORT_TERM};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::docker::Client;
use crate::paths::Paths;
use crate::status::observe;

/// Docker's default, which [`crate::virtual_ips::quorum::DECLARED_DEAD`] assumes.
const HEARTBEAT: Duration = Duration::from_secs(5);
const HEARTBEAT_CHECK: Duration = Duration::from_secs(30);

/// The timers of a `failover` setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Timers {
    /// The lease term for services with several tasks.
    pub standby_term: Duration,
    /// How long a host's kernel must be silent before the host is evicted.
    pub eviction: Duration,
    /// How long the leader's kernel must be silent before another manager campaigns.
    pub election: Duration,
}

impl Timers {
    pub(super) const FAST: Self = Self {
        standby_term: SHORT_TERM,
        eviction: Duration::from_secs(5),
        election: Duration::from_secs(3),
    };
    /// No host gets less time than the 16.5 s that Swarm's heartbeats allow, and no leader less than the 8 s after
    /// which Raft's own timer can expire.
    pub const SLOW: Self = Self {
        standby_term: LONG_TERM,
        eviction: Duration::from_secs(17),
        election: Duration::from_secs(8),
    };

    pub fn read(paths: &Paths) -> Self {
        let text = std::fs::read(paths.etc(ETC_FAILOVER)).unwrap_or_default();
        let setting = serde_json::from_slice(&text).ok();
        Self::choose(setting, observe::platform().is_some())
    }

    fn choose(setting: Option<Failover>, is_cloud: bool) -> Self {
        match (setting, is_cloud) {
            (Some(Failover::Slow), _) | (None, true) => Self::SLOW,
            (Some(Failover::Fast), _) | (None, false) => Self::FAST,
        }
    }
}

/// Starts checking the swarm's heartbeat period. The receiver holds the current notice; a worker has none.
pub(crate) fn watch_heartbeat(paths: &Paths) -> watch::Receiver<Option<String>> {
    let (notice, receiver) = watch::channel(None);
    let client = Client::new(&paths.docker);
    tokio::spawn(async move {
        loop {
            sleep(HEARTBEAT_CHECK).await;
            notice.send_replace(heartbeat(&client).await.and_then(heartbeat_notice));
        }
    });
    receiver
}

async fn heartbeat(client: &Client) -> Option<Duration> {
    let inspect = async |docker: bollard::Docker| docker.inspect_swarm().await;
    let swarm = client.request("inspecting the swarm", HEARTBEAT_CHECK, inspect);
    let spec = swarm.await.ok()?.spec?;
    let nanoseconds = spec.dispatcher?.heartbeat_period?;
    Some(Duration::from_nanos(nanoseconds.try_into().ok()?))
}

fn heartbeat_notice(period: Duration) -> Option<String> {
    let effect = match period.cmp(&HEARTBEAT) {
        std::cmp::Ordering::Equal => return None,
        std::cmp::Ordering::Less => {
            "Swarm can mark a healthy node down, and move a task before its virtual IP is fenced"
        }
        std::cmp::Ordering::Greater => "the tasks of a failed node move late",
    };
    Some(format!(
        "the swarm's heartbeat period is {period:?}, so {effect}; run `docker swarm update --dispatcher-heartbeat {HEARTBEAT:?}` on a manager"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clouds_are_slow_unless_the_stage_says_otherwise() {
        assert_eq!(Timers::choose(None, true), Timers::SLOW);
        assert_eq!(Timers::choose(None, false), Timers::FAST);
        assert_eq!(Timers::choose(Some(Failover::Fast), true), Timers::FAST);
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        crate::durable::replace(&paths.etc(ETC_FAILOVER), br#""slow""#).unwrap();
        assert_eq!(Timers::read(&paths), Timers::SLOW);
    }
}
