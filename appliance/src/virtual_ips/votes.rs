//! Sends lease requests, with a task for each voter so that a dead one delays no other.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hive_lease::{Request, Votes};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::observers::{Peers, Update};
use super::voter::{PATH, SOCKET};
use crate::logging::notice;
use crate::membership::requests;
use crate::paths::Paths;

/// Allows for a TLS handshake on a starved host.
const TIMEOUT: Duration = Duration::from_secs(4);

/// The newest request, and the short names of the hosts that it is for.
pub type Outbox = watch::Sender<(Request, BTreeSet<String>)>;

enum Route {
    Local(PathBuf),
    Peer(Arc<Peers>, String),
}

/// Starts the tasks. Responses go to `out`.
pub(super) fn start(
    paths: &Paths,
    peers: Option<&Arc<Peers>>,
    out: &mpsc::Sender<Update>,
) -> Outbox {
    let outbox = Outbox::default();
    if let Some(peers) = peers {
        let others = peers.leases.hives();
        let others = others.map(|peer| (peer, Route::Peer(Arc::clone(peers), peer.clone())));
        for (host, route) in others.chain([(&peers.me, Route::Local(paths.run(SOCKET)))]) {
            let voter = host.split('.').next().unwrap_or_default().to_owned();
            tokio::spawn(send(voter, route, outbox.subscribe(), out.clone()));
        }
    }
    outbox
}

async fn send(
    voter: String,
    route: Route,
    mut outbox: watch::Receiver<(Request, BTreeSet<String>)>,
    out: mpsc::Sender<Update>,
) {
    let mut has_failed = false;
    while outbox.changed().await.is_ok() {
        let (request, voters) = outbox.borrow_and_update().clone();
        if !voters.contains(&voter) {
            continue;
        }
        let response = timeout(TIMEOUT, ask(&route, &request)).await;
        match response.unwrap_or_else(|_| Err("timed out".into())) {
            Ok(votes) => {
                has_failed = false;
                let _ = out.send(Update::Votes(voter.clone(), request, votes)).await;
            }
            Err(error) if !has_failed => {
                has_failed = true;
                notice!(event = "lease", "lease request to {voter}: {error}");
            }
            Err(_) => {}
        }
    }
}

async fn ask(route: &Route, request: &Request) -> Result<Votes, Box<dyn Error + Send + Sync>> {
    let body = serde_json::to_vec(request)?;
    let response = match route {
        Route::Local(socket) => {
            let response = requests::put(socket, PATH, Ok(body)).await;
            response?.into()
        }
        Route::Peer(peers, peer) => peers.leases.ask(peer, PATH, body.into()).await?,
    };
    Ok(serde_json::from_slice(&response)?)
}
