//! Executes orders: a task for each address, so that none waits for another's router, and one for the forwarding rules.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hive_links::{Interface, Links, Place, ports};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::info;

use super::address::{Order, Outcome};
use super::decide::Forwarding;
use super::error::{Error, Result};
use super::lifetime::{Keeper, Permits};

/// The duration of duplicate detection.
const PROBE: Duration = Duration::from_millis(900);
/// The same for an address that another host of the swarm had before.
const TAKEOVER_PROBE: Duration = Duration::from_millis(150);
/// The timeout of a ping, which may need to resolve the router's MAC address.
const PING: Duration = Duration::from_secs(2);
/// How often the rules are checked. Docker recreates its chains when it starts.
const RULES_INTERVAL: Duration = Duration::from_secs(5);

/// The address, the order's number and its outcome.
pub type Done = (IpAddr, u64, Outcome);

/// A worker for each address that there was an order for.
pub struct Workers {
    links: Links,
    permits: Permits,
    queues: BTreeMap<IpAddr, UnboundedSender<(u64, Order)>>,
    done: mpsc::Sender<Done>,
}

impl Workers {
    /// Outcomes are sent to `done`.
    pub fn new(links: Links, permits: Permits, done: mpsc::Sender<Done>) -> Self {
        Self {
            links,
            permits,
            queues: BTreeMap::new(),
            done,
        }
    }

    /// Queues an order. It cancels the address's current one, unless that changes the kernel's state.
    pub fn order(&mut self, ip: IpAddr, number: u64, order: Order) {
        let queue = self.queues.entry(ip).or_insert_with(|| {
            let (queue, orders) = mpsc::unbounded_channel();
            let keeper = Arc::new(Keeper::new(self.links, ip, self.permits.clone()));
            let done = self.done.clone();
            tokio::spawn(work(self.links, Arc::clone(&keeper), ip, orders, done));
            tokio::spawn(async move { keeper.run().await });
            queue
        });
        // It ends with the daemon only.
        let _ = queue.send((number, order));
    }
}

async fn work(
    links: Links,
    keeper: Arc<Keeper>,
    ip: IpAddr,
    mut orders: UnboundedReceiver<(u64, Order)>,
    done: mpsc::Sender<Done>,
) {
    let mut next = orders.recv().await;
    while let Some((number, order)) = next.take() {
        // A change of the kernel's state is quick, and must not be left half done.
        let changes = matches!(order, Order::Add(_) | Order::Remove(_));
        let running = execute(&links, &keeper, ip, &order);
        tokio::pin!(running);
        let outcome = match changes {
            true => Some(running.await),
            false => tokio::select! {
                outcome = &mut running => Some(outcome),
                newer = orders.recv() => {
                    next = newer;
                    None
                }
            },
        };
        if let Some(outcome) = outcome {
            if done.send((ip, number, outcome)).await.is_err() {
                return;
            }
            next = orders.recv().await;
        }
    }
}

async fn execute(links: &Links, keeper: &Keeper, ip: IpAddr, order: &Order) -> Outcome {
    if let (Order::Probe(_), Some(platform)) = (order, crate::status::observe::platform())
        && !platform.has_virtual_ips()
    {
        return Outcome::Probed(Err(format!(
            "virtual IPs cannot move on {platform}; publish a port behind a load balancer instead"
        )));
    }
    let probe = match keeper.permit() {
        Some(permit) if permit.is_takeover => TAKEOVER_PROBE,
        _ => PROBE,
    };
    let on = |place| interface(links, place);
    match order {
        Order::Add(place) => Outcome::Added(text(keeper.add(place)).await),
        Order::Remove(place) => Outcome::Removed(text(keeper.remove(place)).await),
        Order::Probe(place) => {
            let probed = async { Ok(links.probe(&on(place).await?, ip, probe).await?) };
            Outcome::Probed(text(probed).await)
        }
        Order::Announce(place) => {
            let announced = async { Ok(links.announce(&on(place).await?, ip).await?) };
            Outcome::Announced(text(announced).await)
        }
        Order::Ping(place, router) => {
            let pinged = async { Ok(links.ping(*router, ip, &on(place).await?, PING).await?) };
            Outcome::Pinged(text(pinged).await.map(|reply| reply.is_some()))
        }
    }
}

/// An outcome has its error as text, for the report.
async fn text<T>(operation: impl Future<Output = Result<T>>) -> Result<T, String> {
    Ok(operation.await?)
}

async fn interface(links: &Links, place: &Place) -> Result<Interface> {
    let mut all = links.interfaces().await?.into_iter();
    let found = all.find(|interface| interface.index == place.index);
    found.ok_or_else(|| Error::InterfaceGone(place.interface.clone()))
}

/// Reconciles the forwarding rules, and publishes the last error.
pub async fn rules(
    mut wanted: watch::Receiver<Option<Vec<Forwarding>>>,
    error: watch::Sender<Option<String>>,
) {
    loop {
        let forwardings = wanted.borrow_and_update().clone();
        let mut again = false;
        if let Some(forwardings) = &forwardings {
            let result = apply_rules(forwardings).await;
            again = !forwardings.is_empty() || result.is_err();
            error.send_if_modified(|before| {
                let now = result.err().map(String::from);
                let changed = *before != now;
                *before = now;
                changed
            });
        }
        let changed = match again {
            true => timeout(RULES_INTERVAL, wanted.changed())
                .await
                .unwrap_or(Ok(())),
            false => wanted.changed().await,
        };
        if changed.is_err() {
            return;
        }
    }
}

async fn apply_rules(forwardings: &[Forwarding]) -> Result<()> {
    let forward = |rule: &Forwarding| {
        let leaves_by = rule.snat.then_some(rule.place.index);
        ports::Forward::new(rule.ip, rule.container, &rule.ports, leaves_by)
    };
    let wanted = forwardings
        .iter()
        .map(forward)
        .collect::<Result<Vec<_>, _>>()?;
    let outcome = ports::reconcile(&wanted).await?;
    if outcome.table == ports::Table::Written {
        let forwards = Vec::from_iter(wanted.iter().map(ToString::to_string));
        info!(event = "forwarded", "forwarding {}", forwards.join("; "));
    }
    if !outcome.complete() && !wanted.is_empty() {
        return Err(Error::MissingChain);
    }
    Ok(())
}
