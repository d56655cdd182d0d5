//! Sends lease requests, with a task for each voter so that a dead one delays no other.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hive_lease::{Request, Votes};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::looks::{Hives, Look};
use super::voter::{PATH, SOCKET};
use crate::decisions;
use crate::paths::Paths;

/// Allows for a TLS handshake on a starved host.
const TIMEOUT: Duration = Duration::from_secs(4);

/// The newest request, and the short names of the hosts that it is for.
pub type Outbox = watch::Sender<(Request, BTreeSet<String>)>;

enum Route {
    Local(PathBuf),
    Peer(Arc<Hives>, String),
}

/// Starts the tasks. Responses go to `out`.
pub fn start(paths: &Paths, hives: Option<&Arc<Hives>>, out: &mpsc::Sender<Look>) -> Outbox {
    let outbox = Outbox::default();
    if let Some(hives) = hives {
        let peers = hives.leases.hives();
        let peers = peers.map(|peer| (peer, Route::Peer(Arc::clone(hives), peer.clone())));
        for (host, route) in peers.chain([(&hives.me, Route::Local(paths.run(SOCKET)))]) {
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
    out: mpsc::Sender<Look>,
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
                let _ = out.send(Look::Votes(voter.clone(), request, votes)).await;
            }
            Err(error) if !has_failed => {
                has_failed = true;
                eprintln!("<5>lease request to {voter}: {error} EVENT=lease");
            }
            Err(_) => {}
        }
    }
}

async fn ask(route: &Route, request: &Request) -> Result<Votes, String> {
    let body = serde_json::to_vec(request).map_err(|e| e.to_string())?;
    let response = match route {
        Route::Local(socket) => {
            let response = decisions::put(socket, PATH, Ok(body)).await;
            response.map_err(|e| e.to_string())?.into()
        }
        Route::Peer(hives, peer) => {
            let response = hives.leases.ask_if_supported(peer, PATH, body.into());
            match response.await? {
                Some(response) => response,
                None => return Ok(request.votes_of_older_release()),
            }
        }
    };
    serde_json::from_slice(&response).map_err(|e| format!("invalid response: {e}"))
}
