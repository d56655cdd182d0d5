//! The alert conditions that hold now, as a host evaluates them.

use std::time::Duration;

use hive_repository::alerts::Alert;
use hive_repository::request::Request;
use hive_site::Stage;
use serde::Serialize;

use super::{HostStatus, has_quorum};
use crate::context_folder::ContextFolder;
use crate::repository::Remote;
use crate::repository::alerts::senders;

/// The host queries all others, and waits for those that are down.
const TIMEOUT: Duration = Duration::from_secs(40);

/// The result of evaluating all alert conditions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// Those that hold, however briefly.
    pub open: Vec<Alert>,
    /// Why they could not be evaluated.
    pub error: Option<String>,
}

impl Report {
    /// Queries a responding host that may send alerts, if possible a manager with quorum.
    pub fn query(context: &ContextFolder, stage: &Stage, hosts: &[HostStatus]) -> Self {
        let responding = senders(stage).filter_map(|host| {
            let status = (hosts.iter()).find(|it| it.host == host.name && it.status.is_some())?;
            Some((host, !has_quorum(status)))
        });
        let read = || {
            let (host, _) = (responding.min_by_key(|(_, lacks_quorum)| *lacks_quorum))
                .ok_or("no manager or repository host is reachable")?;
            let response = Remote::new(context, host)
                .call_within(&Request::Alerts(()), Some(TIMEOUT))
                .map_err(|error| error.to_string())?;
            serde_json::from_slice(&response.stdout)
                .map_err(|error| format!("reading the response of {}: {error}", host.name))
        };
        match read() {
            Ok(open) => Self { open, error: None },
            Err(error) => Self {
                open: Vec::new(),
                error: Some(error),
            },
        }
    }

    /// One line per alert; empty if there is none.
    pub fn text(&self) -> String {
        let line = |alert: &Alert| {
            let kind = if alert.advice { "advice" } else { "alert" };
            let summary = alert.summary.replace(char::is_control, " ");
            format!("{kind}: {}: {summary}\n", alert.alert)
        };
        let error = (self.error.iter()).map(|error| format!("alerts were not checked: {error}\n"));
        self.open.iter().map(line).chain(error).collect()
    }
}
