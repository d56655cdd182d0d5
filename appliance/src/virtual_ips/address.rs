//! The state machine of one virtual IP on this host: probe for a duplicate, add, announce, ping the router, and remove.
//! It has no I/O. One order runs at a time, and a newer one cancels it.

use std::net::IpAddr;
use std::time::Duration;

use hive_links::{Mac, Place, Schedule};

/// The seconds until the next attempt after a duplicate was found. A former holder releases it within seconds, and a
/// third party does not.
const TAKEN: [u64; 6] = [1, 1, 2, 5, 15, 30];
/// The same after the kernel refused.
const REFUSED: [u64; 3] = [2, 10, 30];
/// The same while no interface fits. That does not count as an attempt.
const NO_PLACE: Duration = Duration::from_secs(1);
/// The same after the router never responded.
const GIVEN_UP: [u64; 4] = [30, 60, 120, 300];
/// The number of unanswered pings after which the address is released.
pub const ROUTER_TRIES: u32 = 5;
/// The pause after an unanswered ping.
const ROUTER_RETRY: Duration = Duration::from_secs(3);
/// The pause after an answered one.
const ROUTER_INTERVAL: Duration = Duration::from_secs(60);
/// Pause before a removal that failed is tried again.
const REMOVE_RETRY: Duration = Duration::from_secs(1);

/// A moment on both clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// Since boot. Decisions use only this.
    pub now: Duration,
    /// Unix time, for the report.
    pub wall: u64,
}

/// An operation on an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// Detect a duplicate.
    Probe(Place),
    /// Add it.
    Add(Place),
    /// Send a gratuitous ARP or an unsolicited neighbor advertisement.
    Announce(Place),
    /// Ping the router from it.
    Ping(Place, IpAddr),
    /// Remove it.
    Remove(Place),
}

/// The result of an order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The MAC address of a duplicate.
    Probed(Result<Option<Mac>, String>),
    /// It was added.
    Added(Result<(), String>),
    /// It was announced.
    Announced(Result<(), String>),
    /// Whether the router answered.
    Pinged(Result<bool, String>),
    /// It is gone.
    Removed(Result<(), String>),
}

/// What the service wants on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// Its interface, or why there is none.
    pub place: Result<Place, String>,
    /// Whether the interface has a link.
    pub link_up: bool,
    /// The router to ping.
    pub router: Option<IpAddr>,
    /// The earliest time to acquire it.
    pub free_at: Duration,
}

/// The kernel's state of the address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Seen {
    /// It was not listed since the last change.
    Unknown,
    /// It is not there.
    Absent,
    /// It is there with hive's tag.
    Present(Place),
}

/// The state of the router check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Router {
    /// The router.
    pub address: Option<IpAddr>,
    /// When it last responded, as Unix time.
    pub answered: Option<u64>,
    /// The unanswered pings since then.
    pub failures: u32,
    /// When the next ping is due.
    at: Duration,
}

/// An address that is held.
#[derive(Debug, Clone)]
pub struct Held {
    /// Where.
    pub place: Place,
    /// Since when, as Unix time.
    pub since: u64,
    /// The router check.
    pub router: Router,
    schedule: Schedule,
    announce_at: Duration,
    link_up: bool,
    busy: bool,
}

#[derive(Debug, Clone, Default)]
enum Phase {
    #[default]
    Idle,
    Probing(Place),
    /// The probe found no duplicate.
    Cleared(Place),
    Adding(Place),
    Held(Box<Held>),
    /// With the time of the next attempt.
    Removing(Place, Duration),
    Resting(Duration),
}

/// One virtual IP.
#[derive(Debug, Clone, Default)]
pub struct Vip {
    phase: Phase,
    /// The number of the last order. Outcomes of others are ignored.
    pub turn: u64,
    /// When the address last changed. Older listings are ignored.
    pub changed: Duration,
    tries: usize,
    /// The last error, until the address is held or no longer wanted.
    pub trouble: Option<String>,
    /// The end of the backoff that follows a removal.
    rest: Option<Duration>,
    /// How an earlier daemon held it.
    before: Option<Before>,
}

/// An earlier daemon's report of an address that it held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Before {
    /// Since when, as Unix time.
    pub since: u64,
    /// The router that answered to it, and when it did last.
    pub answered: Option<(IpAddr, u64)>,
}

impl Vip {
    /// One that an earlier daemon may have held.
    pub fn held_before(before: Option<Before>) -> Self {
        Self {
            before,
            ..Self::default()
        }
    }

    /// The address, when it is held.
    pub fn held(&self) -> Option<&Held> {
        match &self.phase {
            Phase::Held(held) => Some(held),
            _ => None,
        }
    }

    /// Whether it is being acquired.
    pub fn claiming(&self) -> bool {
        matches!(
            self.phase,
            Phase::Probing(_) | Phase::Cleared(_) | Phase::Adding(_)
        )
    }

    /// Whether it is being added.
    pub fn is_being_added(&self) -> bool {
        matches!(self.phase, Phase::Adding(_))
    }

    /// Whether it is not tried for a while after a failure.
    pub fn is_resting(&self) -> bool {
        matches!(self.phase, Phase::Resting(_))
    }

    /// Whether the kernel may have or get it, although the listing at `looked` does not show it.
    pub fn is_in_use(&self, looked: Duration) -> bool {
        match self.phase {
            Phase::Idle | Phase::Resting(_) => false,
            Phase::Removing(..) => looked < self.changed,
            _ => true,
        }
    }

    /// Whether it has no state to keep.
    pub fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Idle)
    }

    /// When the next step is due.
    pub fn wake(&self) -> Option<Duration> {
        match &self.phase {
            Phase::Held(held) if !held.busy => match held.router.address {
                Some(_) => Some(held.announce_at.min(held.router.at)),
                None => Some(held.announce_at),
            },
            Phase::Removing(_, at) | Phase::Resting(at) => Some(*at),
            _ => None,
        }
    }

    /// Advances, and returns the next order if there is one.
    pub fn step(&mut self, at: Moment, wanted: Option<&Wanted>, seen: &Seen) -> Option<Order> {
        // Each iteration returns an order or enters a later phase.
        for _ in 0..4 {
            let before = std::mem::discriminant(&self.phase);
            let order = match wanted {
                None => self.release(at, seen),
                Some(wanted) => self.acquire(at, wanted, seen),
            };
            if order.is_some() {
                self.turn += 1;
                return order;
            }
            if std::mem::discriminant(&self.phase) == before {
                return None;
            }
        }
        None
    }

    fn release(&mut self, at: Moment, seen: &Seen) -> Option<Order> {
        self.trouble = None;
        self.tries = 0;
        self.rest = None;
        match (&self.phase, seen) {
            (Phase::Removing(..), Seen::Absent) => self.phase = Phase::Idle,
            (Phase::Removing(place, again), _) if at.now >= *again => {
                return self.remove(at, place.clone());
            }
            (Phase::Removing(..), _) => {}
            (_, Seen::Present(place)) => return self.remove(at, place.clone()),
            // The kernel may have it though it was not seen yet.
            (Phase::Adding(place), _) => return self.remove(at, place.clone()),
            (Phase::Held(held), _) => return self.remove(at, held.place.clone()),
            (Phase::Probing(_), _) => {
                // Its outcome is of no interest any more.
                self.turn += 1;
                self.phase = Phase::Idle;
            }
            (Phase::Idle | Phase::Cleared(_) | Phase::Resting(_), _) => self.phase = Phase::Idle,
        }
        None
    }

    fn acquire(&mut self, at: Moment, wanted: &Wanted, seen: &Seen) -> Option<Order> {
        match (&mut self.phase, seen) {
            (Phase::Idle, Seen::Present(place)) => match &wanted.place {
                // An earlier daemon's address stays and is announced again. Adding it updates its settings.
                Ok(wants) if wants.index == place.index => {
                    self.changed = at.now;
                    self.phase = Phase::Adding(wants.clone());
                    return Some(Order::Add(wants.clone()));
                }
                _ => return self.remove(at, place.clone()),
            },
            (Phase::Idle, Seen::Unknown) => {}
            (Phase::Idle, Seen::Absent) if at.now < wanted.free_at => {}
            (Phase::Idle, Seen::Absent) => match &wanted.place {
                Ok(place) => {
                    let place = place.clone();
                    self.phase = Phase::Probing(place.clone());
                    return Some(Order::Probe(place));
                }
                Err(error) => {
                    self.phase = Phase::Resting(at.now + NO_PLACE);
                    self.trouble = Some(error.clone());
                }
            },
            (Phase::Resting(_), Seen::Present(place)) => return self.remove(at, place.clone()),
            (Phase::Resting(until), _) if at.now >= *until => self.phase = Phase::Idle,
            (Phase::Cleared(place), _) => {
                let place = place.clone();
                self.changed = at.now;
                self.phase = Phase::Adding(place.clone());
                return Some(Order::Add(place));
            }
            (Phase::Removing(..), Seen::Absent) => {
                self.phase = self.rest.take().map_or(Phase::Idle, Phase::Resting);
            }
            (Phase::Removing(place, again), _) if at.now >= *again => {
                let place = place.clone();
                return self.remove(at, place);
            }
            (Phase::Held(_), Seen::Absent) => {
                // It was removed, or its interface is gone, so it is acquired again.
                self.phase = Phase::Idle;
            }
            (Phase::Held(held), _) => match &wanted.place {
                Ok(place) if *place != held.place => {
                    let place = held.place.clone();
                    return self.remove(at, place);
                }
                _ => return self.keep(at, wanted),
            },
            (Phase::Probing(_) | Phase::Adding(_) | Phase::Removing(..) | Phase::Resting(_), _) => {
            }
        }
        None
    }

    /// The next announcement or ping of a held address.
    fn keep(&mut self, at: Moment, wanted: &Wanted) -> Option<Order> {
        let Phase::Held(held) = &mut self.phase else {
            return None;
        };
        if wanted.link_up && !held.link_up {
            held.schedule = Schedule::default();
            held.announce_at = at.now;
        }
        held.link_up = wanted.link_up;
        if held.router.address != wanted.router {
            held.router = Router {
                address: wanted.router,
                at: at.now,
                ..Router::default()
            };
        }
        if held.busy || !held.link_up {
            return None;
        }
        if held.announce_at <= at.now {
            held.busy = true;
            return Some(Order::Announce(held.place.clone()));
        }
        let router = held.router.address.filter(|_| held.router.at <= at.now)?;
        held.busy = true;
        Some(Order::Ping(held.place.clone(), router))
    }

    fn hold(&mut self, at: Moment, place: Place, wanted: &Wanted) {
        let mut schedule = Schedule::default();
        let first = schedule.next().unwrap_or_default();
        let before = self.before.take();
        // Once the router has responded, also to an earlier daemon, its silence no longer releases the address.
        let answered = before.and_then(|before| before.answered);
        let answered = answered.filter(|(router, _)| wanted.router == Some(*router));
        self.phase = Phase::Held(Box::new(Held {
            place,
            since: before.map_or(at.wall, |before| before.since),
            router: Router {
                address: wanted.router,
                answered: answered.map(|(_, moment)| moment),
                at: at.now,
                ..Router::default()
            },
            schedule,
            announce_at: at.now + first,
            link_up: wanted.link_up,
            busy: false,
        }));
    }

    fn remove(&mut self, at: Moment, place: Place) -> Option<Order> {
        self.changed = at.now;
        self.before = None;
        self.phase = Phase::Removing(place.clone(), at.now + REMOVE_RETRY);
        Some(Order::Remove(place))
    }

    fn rest(&mut self, at: Moment, pauses: &[u64], why: String) {
        self.phase = Phase::Resting(at.now + pause(pauses, self.tries));
        self.tries += 1;
        self.trouble = Some(why);
    }

    /// Records the outcome of order number `turn`. The next step returns any order that follows from it.
    pub fn outcome(&mut self, at: Moment, turn: u64, outcome: Outcome, wanted: Option<&Wanted>) {
        if turn != self.turn {
            return;
        }
        match (&mut self.phase, outcome) {
            (Phase::Probing(place), Outcome::Probed(Ok(None))) => {
                self.phase = Phase::Cleared(place.clone());
            }
            (Phase::Probing(place), Outcome::Probed(Ok(Some(mac)))) => {
                let why = format!(
                    "another machine on {} has it (MAC address {mac}); retrying",
                    place.interface
                );
                self.rest(at, &TAKEN, why);
            }
            (Phase::Probing(_), Outcome::Probed(Err(error))) => self.rest(at, &REFUSED, error),
            (Phase::Adding(place), Outcome::Added(Ok(()))) => {
                let place = place.clone();
                self.changed = at.now;
                match wanted {
                    Some(wanted) => {
                        // With a router, its response resets the backoff.
                        if wanted.router.is_none() {
                            self.tries = 0;
                        }
                        self.hold(at, place, wanted);
                    }
                    // The next step removes it.
                    None => self.phase = Phase::Adding(place),
                }
                self.trouble = None;
            }
            (Phase::Adding(_), Outcome::Added(Err(error))) => {
                self.changed = at.now;
                self.rest(at, &REFUSED, error);
            }
            (Phase::Removing(place, _), Outcome::Removed(Ok(()))) => {
                // The next listing ends the phase.
                self.changed = at.now;
                self.phase = Phase::Removing(place.clone(), at.now + REMOVE_RETRY);
            }
            (Phase::Removing(..), Outcome::Removed(Err(error))) => self.trouble = Some(error),
            (Phase::Held(held), Outcome::Announced(result)) => {
                held.busy = false;
                held.announce_at = at.now + held.schedule.next().unwrap_or(ROUTER_INTERVAL);
                match result {
                    Err(error) => self.trouble = Some(error),
                    // The error about the router stays until it responds.
                    Ok(()) if held.router.failures == 0 => self.trouble = None,
                    Ok(()) => {}
                }
            }
            (Phase::Held(_), Outcome::Pinged(result)) => self.pinged(at, result),
            _ => {}
        }
    }

    fn pinged(&mut self, at: Moment, result: Result<bool, String>) {
        let Phase::Held(held) = &mut self.phase else {
            return;
        };
        held.busy = false;
        let router = &mut held.router;
        if result == Ok(true) {
            (router.answered, router.failures) = (Some(at.wall), 0);
            router.at = at.now + ROUTER_INTERVAL;
            (self.tries, self.trouble) = (0, None);
            return;
        }
        router.failures += 1;
        router.at = at.now + ROUTER_RETRY;
        held.schedule = Schedule::default();
        held.announce_at = at.now;
        let name = router.address.map(|ip| ip.to_string()).unwrap_or_default();
        let cause = result.err().map(|e| format!(" ({e})")).unwrap_or_default();
        let tries = router.failures;
        // Once it has answered the address works; a router that restarts must not take it away.
        if router.answered.is_none() && tries >= ROUTER_TRIES {
            let pause = pause(&GIVEN_UP, self.tries);
            self.tries += 1;
            self.trouble = Some(format!(
                "the router {name} did not answer {tries} pings{cause}, so the address was \
                 released; retrying in {} s",
                pause.as_secs()
            ));
            self.rest = Some(at.now + pause);
            // Due at once.
            self.phase = Phase::Removing(held.place.clone(), at.now);
            self.changed = at.now;
        } else {
            // Without the count, so that the line is logged once.
            self.trouble = Some(format!(
                "the router {name} does not answer pings{cause}; announcing the address again"
            ));
        }
    }
}

fn pause(pauses: &[u64], tries: usize) -> Duration {
    let seconds = pauses.get(tries).or(pauses.last()).copied();
    Duration::from_secs(seconds.unwrap_or_default())
}

#[cfg(test)]
#[path = "address_tests.rs"]
mod tests;
