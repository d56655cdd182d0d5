//! `GET /metrics`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hive_system::Program;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::{Method, Request, Response, StatusCode, header};
use hyper_util::rt::{TokioIo, TokioTimer};
use ipnet::IpNet;
use tokio::net::TcpStream;
use tokio::sync::Mutex;

use crate::error::{Context as _, Result};
use crate::host::Host;
use crate::{firewall, metrics};

/// Limits the load that scrapers can put on the swarm.
const CACHE_TIME: Duration = Duration::from_secs(5);

pub struct Exporter {
    host: Arc<Host>,
    cache: Mutex<Option<(Instant, Bytes)>>,
}

impl Exporter {
    pub fn new(host: Arc<Host>) -> Self {
        Self {
            host,
            cache: Mutex::default(),
        }
    }

    /// Admits scrapers from the subnet of the private address.
    pub fn open_firewall(&self) -> Result {
        if self
            .host
            .path("/etc")
            .join(hive_inventory::options::ETC_PEERS_ONLY)
            .exists()
        {
            return Ok(());
        }
        let addresses = Program::new("ip")
            .args(["-4", "-brief", "address"])
            .text()?;
        let mut networks = addresses
            .split_whitespace()
            .filter_map(|field| field.parse::<IpNet>().ok());
        match networks.find(|network| network.addr() == self.host.me.address) {
            Some(network) => firewall::fill(&self.host, "metrics_clients", network.trunc()),
            None => Ok(()),
        }
    }

    pub async fn connection(self: Arc<Self>, socket: TcpStream) -> Result {
        let service = hyper::service::service_fn(|request| self.respond(request));
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .keep_alive(false)
            .serve_connection(TokioIo::new(socket), service);
        connection.await.context("serving metrics")
    }

    async fn respond(&self, request: Request<Incoming>) -> Result<Response<Full<Bytes>>> {
        let (status, body) = match (request.method(), request.uri().path()) {
            (&Method::GET | &Method::HEAD, "/metrics") => (StatusCode::OK, self.metrics().await?),
            (_, "/metrics") => (StatusCode::METHOD_NOT_ALLOWED, "Use GET.\n".into()),
            _ => (StatusCode::NOT_FOUND, "Metrics are at /metrics.\n".into()),
        };
        Response::builder()
            .status(status)
            .header(
                header::CONTENT_TYPE,
                "text/plain; version=0.0.4; charset=utf-8",
            )
            .body(Full::new(body))
            .context("building the response")
    }

    async fn metrics(&self) -> Result<Bytes> {
        let mut cache = self.cache.lock().await;
        if let Some((time, text)) = &*cache
            && time.elapsed() < CACHE_TIME
        {
            return Ok(text.clone());
        }
        let host = self.host.clone();
        let text = tokio::task::spawn_blocking(move || metrics::collect(&host)).await;
        let text = Bytes::from(text.context("collecting metrics")?);
        *cache = Some((Instant::now(), text.clone()));
        Ok(text)
    }
}
