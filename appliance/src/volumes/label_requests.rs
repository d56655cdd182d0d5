//! Wakes the task that keeps the node labels, and holds its last error.

use std::collections::BTreeSet;
use std::sync::Mutex;

use tokio::sync::Notify;

use super::locks::locked;
use crate::swarm::Records;

/// A volume's name, members, and hosts that may mount it.
type Membership = (String, Vec<String>, BTreeSet<String>);

/// What the rest of the daemon shares with that task.
#[derive(Debug, Default)]
pub struct Labeler {
    wake: Notify,
    memberships: Mutex<Vec<Membership>>,
    error: Mutex<Option<String>>,
}

impl Labeler {
    /// Requests a pass.
    pub fn wake(&self) {
        self.wake.notify_one();
    }

    /// Requests a pass if the records have changed in more than their holders.
    pub fn notice(&self, records: &Records) {
        let memberships = records.volumes.iter().map(|(name, record)| {
            let (state, lease) = (&record.state, &record.state.lease);
            let members = state.present().map(|(host, _)| host.to_owned());
            let usable = lease.current.iter().chain(&lease.holder).cloned();
            (name.clone(), members.collect(), usable.collect())
        });
        let (new, mut old) = (Vec::from_iter(memberships), locked(&self.memberships));
        if *old != new {
            *old = new;
            self.wake();
        }
    }

    /// Waits for a request.
    pub async fn woken(&self) {
        self.wake.notified().await;
    }

    pub fn set_error(&self, error: Option<String>) {
        *locked(&self.error) = error;
    }

    /// Why the last pass failed.
    pub fn error(&self) -> Option<String> {
        locked(&self.error).clone()
    }
}
