//! Gets the volumes of an evicted host mounted on their other replicas while Swarm schedules the tasks.
//!
//! The leader notifies those hosts. A lost notice only costs time, since Docker's own mount takes the same steps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use hive_volumes::eviction::may_mount_early;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{Evictor, WITNESS_TIMEOUT, log};
use crate::peers::Answers;
use crate::volumes::short;

/// Where the leader posts a [`Notice`].
pub(super) const PATH: &str = "/v1/evicted";

/// The tasks that use `volumes` on `host` will move to the recipient.
#[derive(Debug, Serialize, Deserialize)]
struct Notice {
    host: String,
    volumes: BTreeSet<String>,
}

impl Evictor {
    /// The handler of [`PATH`].
    pub(super) fn serve_notices(self: Arc<Self>) -> Answers {
        Arc::new(move |_, body| {
            let notice = serde_json::from_slice(&body).ok();
            let response = notice.map(|notice| {
                let evictor = Arc::clone(&self);
                tokio::spawn(async move { evictor.prepare(notice).await });
                b"null".to_vec()
            });
            Box::pin(std::future::ready(response))
        })
    }

    /// `standbys` has the volumes by the host that gets them.
    pub(super) async fn notify(&self, evicted: &str, standbys: BTreeMap<String, BTreeSet<String>>) {
        let send = async |(standby, volumes): (String, BTreeSet<String>)| {
            let host = evicted.to_owned();
            let notice = Notice { host, volumes };
            if standby == self.host.me() {
                return self.prepare(notice).await;
            }
            let name = self.peers.hives().find(|name| short(name) == standby);
            if let (Some(name), Ok(body)) = (name, serde_json::to_vec(&notice)) {
                let request = self.peers.ask(name, PATH, body.into());
                let _ = timeout(WITNESS_TIMEOUT, request).await;
            }
        };
        join_all(standbys.into_iter().map(send)).await;
    }

    async fn prepare(
        &self,
        Notice {
            host: peer,
            volumes,
        }: Notice,
    ) {
        let (host, threshold) = (&self.host, self.timers.eviction);
        let mut records = host.read_records(&volumes).await;
        let silence = self.kernel_silence(&peer);
        records
            .retain(|record| may_mount_early(&record.state, host.me(), &peer, silence, threshold));
        if records.is_empty() {
            return;
        }
        host.close_replication(&peer).await;
        for name in records.iter().map(|record| record.identity.name.as_str()) {
            log(
                &peer,
                "standby",
                &format!("is evicted; mounting volume {name} for its tasks"),
            );
            host.mount_early(name);
        }
    }
}
