//! Keeps the kernel's lifetime of an address within its lease, so that a hung daemon loses the address in time.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use hive_links::{Links, Place};
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::sleep;
use tracing::warn;

use super::error::{Error, Result};
use super::leases::Permit;
use super::observers::now;

/// Lifetimes are whole seconds, so a lease that is not renewed gets its last one this long before it ends.
const LAST_RENEWAL: Duration = Duration::from_millis(1100);
/// A smaller extension is not worth a request to the kernel.
const SMALLEST_GAIN: Duration = Duration::from_millis(100);

/// The current permits of all addresses.
pub type Permits = watch::Receiver<BTreeMap<IpAddr, Permit>>;

/// Adds, renews and removes one address, never two of these at once.
pub struct Keeper {
    links: Links,
    ip: IpAddr,
    permits: Permits,
    /// Where the address was added, and when it expires.
    added: Mutex<Option<(Place, Option<Duration>)>>,
    was_added: Notify,
}

impl Keeper {
    pub fn new(links: Links, ip: IpAddr, permits: Permits) -> Self {
        Self {
            links,
            ip,
            permits,
            added: Mutex::default(),
            was_added: Notify::new(),
        }
    }

    pub fn permit(&self) -> Option<Permit> {
        self.permits.borrow().get(&self.ip).copied()
    }

    /// The longest permitted lifetime and its end; `None` if less than a second is left.
    fn lifetime(&self) -> Option<(Option<NonZeroU32>, Option<Duration>)> {
        let Some(until) = self.permit()?.until else {
            return Some((None, None));
        };
        let now = now();
        let seconds = until.saturating_sub(now).as_secs();
        let lifetime = NonZeroU32::new(seconds.try_into().ok()?)?;
        Some((Some(lifetime), Some(now + Duration::from_secs(seconds))))
    }

    pub async fn add(&self, place: &Place) -> Result<()> {
        let mut permits = self.permits.clone();
        while self.permit().is_some() && self.lifetime().is_none() {
            // A restarted daemon may find little left of its lease. The permit is renewed or withdrawn within a second.
            permits.changed().await.map_err(|_| Error::LeaseExpired)?;
        }
        let mut added = self.added.lock().await;
        let (lifetime, end) = self.lifetime().ok_or(Error::LeaseExpired)?;
        self.links.add_for(place, self.ip, lifetime).await?;
        *added = Some((place.clone(), end));
        self.was_added.notify_one();
        Ok(())
    }

    pub async fn remove(&self, place: &Place) -> Result<()> {
        let mut added = self.added.lock().await;
        *added = None;
        self.links.remove(place.index, self.ip).await?;
        Ok(())
    }

    /// Follows the permit until the daemon exits.
    pub async fn run(&self) {
        let mut permits = self.permits.clone();
        loop {
            self.renew().await;
            let until = self.permit().and_then(|permit| permit.until);
            let pause = until.and_then(|until| until.checked_sub(now() + LAST_RENEWAL));
            tokio::select! {
                changed = permits.changed() => if changed.is_err() { return },
                () = self.was_added.notified() => {}
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
            }
        }
    }

    async fn renew(&self) {
        let mut added = self.added.lock().await;
        let (Some((place, applied)), Some((lifetime, end))) = (&mut *added, self.lifetime()) else {
            return;
        };
        let is_due = match (*applied, end) {
            (Some(applied), Some(end)) => end > applied + SMALLEST_GAIN,
            (applied, end) => applied != end,
        };
        if is_due {
            match self.links.renew(place, self.ip, lifetime).await {
                Ok(true) => *applied = end,
                // The next listing shows that it is gone.
                Ok(false) => {}
                Err(error) => warn!(event = "lease", vip = %self.ip, "{}", Error::from(error)),
            }
        }
    }
}
