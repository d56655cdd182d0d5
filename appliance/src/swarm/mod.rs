//! Docker's swarm, as this host's engine shows it and as the membership protocol wants it.
//!
//! [`observe`](Engine::observe) asks, [`act`](Engine::act) changes; neither decides. Through bollard,
//! except where it can't: it has no call for unlocking a locked swarm, so a locked node is only told.

mod act;
pub(crate) mod clock;
pub(crate) mod gossip;
mod init;
mod local_volumes;
mod member;
mod network_agent;
mod networks;
mod nodes;
mod observe;
pub(crate) mod raft;
mod standing;
mod volumes;

use std::collections::BTreeMap;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use bollard::Docker;
use hive_inventory::seed::{Peer, SwarmOptions};
use tokio::time::timeout;

use crate::docker::{Client, Error as EngineError};
use crate::paths::Paths;

pub use clock::advance_clock;
pub use local_volumes::DRIVER;
pub use member::{Member, sign};
pub use nodes::NodeEntry;
pub use standing::takes_part;
pub use volumes::{Records, Written};

/// TCP port of swarm managers, Docker's own.
pub(crate) const MANAGER_PORT: u16 = 2377;
/// Swarm's gossip port.
pub(crate) const GOSSIP_PORT: u16 = 7946;

/// A read that was forwarded to a dead leader hangs even after the election, so it is repeated this often.
const HEDGE: Duration = Duration::from_millis(1500);

/// Repeats a slow read, with at most two requests in flight. The first request is never abandoned.
async fn hedged<F: Future>(read: impl Fn() -> F) -> F::Output {
    let repeated = async {
        tokio::time::sleep(HEDGE).await;
        loop {
            if let Ok(result) = timeout(HEDGE, read()).await {
                return result;
            }
        }
    };
    tokio::select! {
        result = read() => result,
        result = repeated => result,
    }
}

/// The engine of this host.
#[derive(Debug)]
pub struct Engine {
    paths: Paths,
    client: Client,
    socket: PathBuf,
    /// Docker's, while it is in a swarm.
    certificate: PathBuf,
    options: SwarmOptions,
    /// Private address of this host.
    own: IpAddr,
    /// Private addresses of the hives, by full name.
    hives: BTreeMap<String, IpAddr>,
    /// The swarm that the engine was in when it could tell.
    cluster: Mutex<Option<String>>,
    /// Since when it has been getting into one.
    pending: Mutex<Option<Instant>>,
    told: Mutex<standing::Told>,
}

impl Engine {
    /// For the engine of these paths, on the host with the private address `own`.
    pub fn new(paths: &Paths, options: SwarmOptions, own: IpAddr, hives: &[Peer]) -> Self {
        let hives = hives.iter().map(|hive| (hive.host.clone(), hive.address));
        Self {
            paths: paths.clone(),
            client: Client::new(&paths.docker),
            socket: paths.docker.clone(),
            certificate: paths.docker_certificate.clone(),
            options,
            own,
            hives: hives.collect(),
            cluster: Mutex::default(),
            pending: Mutex::default(),
            told: Mutex::default(),
        }
    }

    fn connect(&self) -> Result<Docker, EngineError> {
        self.client.connect()
    }

    async fn bounded<T>(
        &self,
        doing: &'static str,
        within: Duration,
        call: impl Future<Output = Result<T, bollard::errors::Error>>,
    ) -> Result<T, EngineError> {
        self.client.wait(doing, within, call).await
    }

    /// Where the manager of this host listens: at every address of its family.
    fn listen_address(&self) -> String {
        let any = match self.own {
            IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        };
        SocketAddr::new(any, MANAGER_PORT).to_string()
    }
}
