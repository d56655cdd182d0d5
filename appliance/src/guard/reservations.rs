//! The memory reservations of services. Swarm uses them only for scheduling and does not set them on containers, so `hived`
//! reads them from a manager and stores them in `/run` for the guard.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bollard::Docker;
use bollard::models::Service;
use hyper::body::Bytes;
use tokio::time::sleep;
use tracing::warn;

use crate::docker::Client;
use crate::durable;
use crate::paths::Paths;
use crate::peers::{Answers, Questioner};

/// Where a manager lists the reservations.
pub(crate) const PATH: &str = "/v1/reservations";
const INTERVAL: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(4);

/// Bytes by service name.
pub(super) type Reservations = BTreeMap<String, u64>;

fn file(paths: &Paths) -> PathBuf {
    paths.run("hive/reservations.json")
}

/// The last known reservations.
pub(super) fn read(paths: &Paths) -> Reservations {
    serde_json::from_slice(&fs::read(file(paths)).unwrap_or_default()).unwrap_or_default()
}

/// Serves [`PATH`].
pub(crate) fn answers(paths: &Paths) -> Answers {
    let client = Client::new(&paths.docker);
    Arc::new(move |_, _| {
        let client = client.clone();
        Box::pin(async move { serde_json::to_vec(&list(&client).await).ok() })
    })
}

/// Keeps the file current until the process exits. It stays as it is while no manager responds.
pub(crate) async fn run(paths: Paths, peers: Questioner) {
    loop {
        sleep(INTERVAL).await;
        refresh(&paths, Some(&peers)).await;
    }
}

async fn refresh(paths: &Paths, peers: Option<&Questioner>) {
    let mut reservations = list(&Client::new(&paths.docker)).await;
    if let Some(peers) = peers {
        for peer in peers.hives() {
            if reservations.is_none()
                && let Ok(response) = peers.request(peer, PATH, Bytes::from_static(b"null")).await
            {
                reservations = serde_json::from_slice(&response).unwrap_or_default();
            }
        }
    }
    if let Some(Ok(json)) = reservations.map(|all| serde_json::to_vec(&all))
        && let Err(error) = durable::replace(&file(paths), &json)
    {
        warn!("storing the memory reservations: {error}");
    }
}

/// `None` unless this host is a manager with quorum.
async fn list(client: &Client) -> Option<Reservations> {
    let list = async |docker: Docker| docker.list_services(None).await;
    let services = client
        .request("listing services", TIMEOUT, list)
        .await
        .ok()?;
    let reservation = |service: Service| {
        let spec = service.spec?;
        let bytes = spec.task_template?.resources?.reservations?.memory_bytes?;
        Some((spec.name?, bytes.try_into().ok()?))
    };
    Some(services.into_iter().filter_map(reservation).collect())
}

#[cfg(test)]
mod tests {
    use hive_testkit::Engine;

    use super::*;

    #[tokio::test]
    async fn reservations_come_from_a_real_engine_and_outlast_it() {
        if let Some(why) = Engine::missing() {
            return hive_testkit::skip(why);
        }
        let directory = tempfile::tempdir().unwrap();
        let (engine, paths) = (
            Engine::swarm(directory.path()),
            Paths::below(directory.path()),
        );
        for options in ["--name db --reserve-memory 64M", "--name web"] {
            let line = format!("service create -d --no-resolve-image --replicas 0 {options} app:1");
            engine.docker(&Vec::from_iter(line.split(' ')));
        }
        refresh(&paths, None).await;
        drop(engine);
        refresh(&paths, None).await;
        assert_eq!(read(&paths), [("db".into(), 64 << 20)].into());
    }
}
