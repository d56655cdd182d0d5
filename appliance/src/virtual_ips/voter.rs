//! `hived`'s voter for address leases. Peers reach it over TLS, and this host's candidate over a Unix socket.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::{fs, io};

use hive_lease::{Request, Voter};
use http_body_util::BodyExt;
use hyper::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::info;

use super::observers::now;
use crate::paths::Paths;
use crate::peers::Answers;
use crate::{durable, unix_socket};

/// Where peers send a [`Request`].
pub(crate) const PATH: &str = "/v1/leases";
/// Below `/run`.
pub(super) const SOCKET: &str = "hive/leases.sock";
const STATE: &str = "hive/lease-votes.json";

/// Reads what [`store`] wrote during this boot.
pub(super) fn load<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

/// Stores protocol state. Missing state is safe and outdated state is not, so a failure removes the file.
pub(super) fn store(path: &Path, state: &impl Serialize) {
    let text = serde_json::to_vec(state).map_err(io::Error::from);
    if text.and_then(|text| durable::replace(path, &text)).is_err() {
        drop(fs::remove_file(path));
    }
}

/// The voter and its file.
#[derive(Debug)]
pub struct Service {
    voter: Mutex<Voter>,
    path: PathBuf,
}

impl Service {
    /// Resumes from the state of this boot, if there is any.
    pub fn new(paths: &Paths) -> Arc<Self> {
        let path = paths.run(STATE);
        let voter = load(&path).unwrap_or_else(|| Voter::new(now()));
        store(&path, &voter);
        let voter = Mutex::new(voter);
        Arc::new(Self { voter, path })
    }

    /// Serves the local candidate, whose host is `me`, and returns the handler of [`PATH`].
    pub(crate) fn serve(self: &Arc<Self>, paths: &Paths, me: String) -> io::Result<Answers> {
        let service = Arc::clone(self);
        unix_socket::serve(&paths.run(SOCKET), move |request, _| {
            let (service, me) = (Arc::clone(&service), me.clone());
            async move {
                let body = request.into_body().collect().await.ok();
                match body.and_then(|body| service.vote(&me, &body.to_bytes())) {
                    Some(votes) => unix_socket::response(StatusCode::OK, votes),
                    None => unix_socket::response(StatusCode::BAD_REQUEST, ""),
                }
            }
        })?;
        let service = Arc::clone(self);
        Ok(Arc::new(move |peer, body| {
            Box::pin(std::future::ready(service.vote(&peer, &body)))
        }))
    }

    fn vote(&self, host: &str, body: &[u8]) -> Option<Vec<u8>> {
        let request: Request = serde_json::from_slice(body).ok()?;
        let from = host.split('.').next()?;
        let mut voter = self.voter.lock().unwrap_or_else(|e| e.into_inner());
        let before = voter.clone();
        let votes = voter.vote(now(), from, &request);
        if *voter != before {
            store(&self.path, &*voter);
            let holders: BTreeMap<IpAddr, &str> = before.holders().collect();
            for (ip, holder) in voter.holders() {
                if holders.get(&ip) != Some(&holder) {
                    info!(event = "vote", vip = %ip, "granting {ip} to {holder}");
                }
            }
        }
        serde_json::to_vec(&votes).ok()
    }
}
