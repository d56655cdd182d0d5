//! The HTTP health check of a cloud's load balancer (hive-health.service).
//!
//! It succeeds while this node is an active member of the swarm and is not shutting down, and while its HTTPS
//! proxy, if it has one, takes connections.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::error::Error;
use std::net::Ipv4Addr;
use std::time::Duration;
use std::{fs, thread};

use futures_util::{StreamExt as _, stream};
use hive_inventory::cloud::{ETC_PLATFORM, GCE_BALANCER_SET, HEALTH_PORT, Platform};
use hive_inventory::disk::HIVED_PORT;
use hive_inventory::seed::Member;
use hive_repository::https;
use hive_system::Program;
use hive_upgrade::protocol::HANDOVER;
use hive_upgrade::swarm::{self, Availability, Swarm};
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::info;

use crate::membership::handover;
use crate::membership::site::{Place, place};
use crate::paths::Paths;
use crate::peers::Questioner;
use crate::status::observe;
use crate::{calendar, docker};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// Below `/run`: written at each health check.
const CHECKED: &str = "hive/health-checked";
/// Below `/run`: exists while the host shuts down.
const STOPPING: &str = "hive/health-stopping";
/// The check for ports that do not depend on the HTTPS proxy.
const NODE_PATH: &str = "/node";
const POLL: Duration = Duration::from_secs(3);
/// Without a health check for this long, there is no load balancer.
const IDLE: Duration = Duration::from_secs(60);
/// hive's load balancers remove a host after two failed checks, 5 s apart.
const REMOVAL: Duration = Duration::from_secs(20);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_REQUEST: usize = 8 << 10;
const CONNECTIONS: usize = 64;
/// The protocol that marks this module's routes. As their metric, it keeps them from replacing the kernel's.
const ROUTE_MARK: &str = "66";

/// Responds to health checks until the process is ended.
pub fn serve(paths: &Paths) -> std::result::Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())?;
    runtime
        .block_on(work(paths))
        .map_err(|error| format!("serving health checks on port {HEALTH_PORT}: {error}"))
}

/// Fails the health check and, if there is a load balancer, waits until it has noticed.
pub fn stop(paths: &Paths) -> std::result::Result<(), String> {
    fs::write(paths.run(STOPPING), "").map_err(|error| format!("writing {STOPPING}: {error}"))?;
    if is_checked(paths) {
        thread::sleep(REMOVAL);
    }
    Ok(())
}

fn is_checked(paths: &Paths) -> bool {
    let modified = fs::metadata(paths.run(CHECKED)).and_then(|file| file.modified());
    modified.is_ok_and(|time| time.elapsed().unwrap_or_default() < IDLE)
}

/// Whether this node is drained, if a manager responds. The seed is read each time, because keys and hosts change.
async fn query_drained(paths: &Paths) -> Option<bool> {
    let Place::Hive(hive) = place(observe::seed(&paths.seed).ok()?.as_ref()) else {
        return None;
    };
    let me = &hive.config.me;
    let is_drained =
        |swarm: Swarm| Some(swarm.node(me.split('.').next()?)?.availability == Availability::DRAIN);
    if let Ok(swarm) = swarm::observe(&paths.docker).await {
        return is_drained(swarm);
    }
    let peers = Questioner::new(me, &hive.hives, &hive.identity, HIVED_PORT, calendar::now).ok()?;
    for manager in (hive.hives.iter()).filter(|peer| peer.member == Some(Member::Manager)) {
        // This request changes no availability.
        if let Ok(response) = peers
            .ask(&manager.host, handover::PATH, "null".into())
            .await
            && let Ok(Some(swarm)) = serde_json::from_slice(&response)
        {
            return is_drained(swarm);
        }
    }
    None
}

async fn work(paths: &Paths) -> Result<()> {
    if paths.run(STOPPING).exists() {
        fs::remove_file(paths.run(STOPPING))?;
    }
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, HEALTH_PORT)).await?;
    let (is_member, is_drained) = (Cell::new(false), Cell::new(false));

    // Without a manager the last result stays valid, because running services continue without quorum.
    let follow_availability = async {
        loop {
            if is_checked(paths)
                && let Some(result) = query_drained(paths).await
            {
                is_drained.set(result);
            }
            sleep(POLL).await;
        }
    };
    let follow_docker = async {
        loop {
            let socket = paths.docker.clone();
            let state = spawn_blocking(move || docker::swarm_sign(&socket)).await;
            // Engines before 23.0 do not report it.
            is_member.set(matches!(state, Ok(Ok(state)) if state.as_ref().is_none_or(|state| state.starts_with("active"))));
            sleep(POLL).await;
        }
    };
    let lacks_proxy = Cell::new(false);
    let follow_proxy = async {
        loop {
            let socket = paths.docker.clone();
            // A slow Docker does not stop the proxy, so the last result stays valid.
            if is_checked(paths)
                && let Ok(Ok(result)) = spawn_blocking(move || https::is_unavailable(&socket)).await
            {
                lacks_proxy.set(result);
            }
            sleep(POLL).await;
        }
    };
    let handover = paths.root().join(HANDOVER.trim_start_matches('/'));
    let failure = |includes_proxy: bool| {
        drop(fs::write(paths.run(CHECKED), "\n"));
        if paths.run(STOPPING).exists() {
            Some("shutting down")
        } else if !is_member.get() {
            Some("not in the swarm")
        } else if is_drained.get() || handover.exists() {
            Some("drained")
        } else if paths.run(crate::swarm::gossip::ISOLATED).exists() {
            Some("overlay networks are isolated")
        } else {
            (includes_proxy && lacks_proxy.get()).then_some("hive-proxy is not serving")
        }
    };
    let connections = stream::repeat(()).then(|()| listener.accept());
    let respond = connections.for_each_concurrent(CONNECTIONS, |accepted| async {
        match accepted {
            Ok((client, _)) => drop(timeout(REQUEST_TIMEOUT, respond(client, &failure)).await),
            Err(_) => sleep(POLL).await,
        }
    });
    tokio::join!(
        respond,
        follow_availability,
        follow_docker,
        follow_proxy,
        follow_addresses(paths)
    );
    Ok(())
}

async fn respond(
    client: TcpStream,
    failure: impl Fn(bool) -> Option<&'static str>,
) -> hyper::Result<()> {
    let service = service_fn(|request: Request<Incoming>| {
        let (status, body) = match failure(request.uri().path() != NODE_PATH) {
            None => (StatusCode::OK, "ok"),
            Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason),
        };
        let response = Response::builder()
            .status(status)
            .header(CONTENT_TYPE, "text/plain");
        std::future::ready(response.body(format!("{body}\n")))
    });
    let mut server = http1::Builder::new();
    server
        .keep_alive(false)
        .half_close(true)
        .max_buf_size(MAX_REQUEST);
    server.serve_connection(TokioIo::new(client), service).await
}

/// On Google Cloud, packets keep the load balancer's address, and Docker translates only local ones.
async fn follow_addresses(paths: &Paths) {
    let platform = fs::read_to_string(paths.etc(ETC_PLATFORM)).unwrap_or_default();
    if Platform::from_id(&platform) != Some(Platform::Gce) {
        return;
    }
    let mut reported = String::new();
    loop {
        if let Ok(Err(error)) = spawn_blocking(update_routes).await
            && reported != error.to_string()
        {
            reported = error.to_string();
            info!("routing the load balancer's address: {reported}");
        }
        sleep(POLL).await;
    }
}

fn update_routes() -> Result<()> {
    #[derive(Deserialize)]
    struct Route {
        dst: Ipv4Addr,
    }
    let set = Program::new("nft").args(["--json", "list", "set", "inet", "hive", GCE_BALANCER_SET]);
    let set: Value = serde_json::from_str(&set.text()?)?;
    let elements = set["nftables"][1]["set"]["elem"].as_array();
    let wanted: BTreeSet<Ipv4Addr> = (elements.into_iter().flatten())
        .filter_map(|element| element["elem"]["val"].as_str()?.parse().ok())
        .collect();
    let ours = ["table", "local", "proto", ROUTE_MARK];
    let routes = Program::new("ip").args(["-4", "-json", "route", "show"]);
    let routes: Vec<Route> = serde_json::from_str(&routes.args(ours).text()?)?;
    let present = BTreeSet::from_iter(routes.into_iter().map(|route| route.dst));
    // Reloading the firewall empties the set until the next health check.
    let obsolete = present.difference(&wanted).filter(|_| !wanted.is_empty());
    let changes = (wanted.difference(&present).map(|address| ("add", address)))
        .chain(obsolete.map(|address| ("delete", address)));
    for (verb, address) in changes {
        Program::new("ip")
            .args(["route", verb, "local", &address.to_string()])
            .args(["dev", "lo", "metric", ROUTE_MARK])
            .args(ours)
            .output()?;
    }
    Ok(())
}
