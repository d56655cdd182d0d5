//! Acquires, renews and releases leases.
//!
//! A candidate watches until a majority reports the address as free, and only then bids, so a standby never takes a
//! vote from a live holder. Of two simultaneous bidders, the one with the higher name withdraws.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::electorate::{CARRY_OVER, Electorate};
use crate::{Ask, Intent, Request, Vote, Votes};

/// Requests per term. The holder also stops one such interval before its voters do.
const ROUNDS: u32 = 6;
/// The interval of requests during a bid.
const BID_INTERVAL: Duration = Duration::from_millis(100);
/// The pause after a failed bid.
const BACKOFF: Duration = Duration::from_millis(250);
/// How long a majority may fail to respond before that is reported.
const NO_QUORUM: Duration = Duration::from_secs(5);

/// What the host needs for an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wish {
    /// Whether it wants the lease. Otherwise it only watches.
    pub is_wanted: bool,
    /// Whether the kernel may have the address. The lease is not released while it does.
    pub is_in_use: bool,
    /// The length of the lease.
    pub term: Duration,
}

/// What the votes say about an address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Standing {
    /// Until when this host may use it.
    pub until: Option<Duration>,
    /// The other host that holds it.
    pub holder: Option<String>,
    /// Whether another host has had a grant since this one began to watch.
    pub had_other_holder: bool,
    /// The managers that do not respond, if that has prevented a majority for a while.
    pub unreachable: Vec<String>,
}

/// The leases of one host. To keep them across a restart, the caller stores it before sending each request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    me: String,
    electorate: Electorate,
    leases: BTreeMap<IpAddr, Lease>,
    last: Request,
    /// Whether the next request must not wait for its interval.
    is_due: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Lease {
    term: Duration,
    /// When the bid began or last had a majority; `None` while watching.
    bidding: Option<Duration>,
    /// Responses to requests up to this one are ignored, because a release has followed them.
    withdrawn: Duration,
    not_before: Duration,
    ballots: BTreeMap<String, Ballot>,
    /// The end of the lease from before the managers changed.
    carried: Option<Duration>,
    had_other_holder: bool,
    last_quorum: Duration,
}

/// A voter's newest response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Ballot {
    sent: Duration,
    received: Duration,
    term: Duration,
    vote: Vote,
}

impl Lease {
    /// A vote that is recent enough to act on. A grant that was renewed since has not expired within this time.
    fn fresh(&self, now: Duration, voter: &str) -> Option<&Ballot> {
        let ballot = self.ballots.get(voter)?;
        (now < ballot.received + self.term * 2 / 3).then_some(ballot)
    }

    /// The end of the lease, if it is in force.
    fn end(&self, now: Duration, electorate: &Electorate) -> Option<Duration> {
        let end = electorate.majority(|voter| {
            let ballot = self.ballots.get(voter)?;
            (ballot.vote == Vote::Granted).then(|| ballot.sent + ballot.term - ballot.term / ROUNDS)
        });
        end.max(self.carried).filter(|end| now < *end)
    }

    /// When a bid can succeed.
    fn free_at(&self, now: Duration, electorate: &Electorate) -> Option<Duration> {
        let Reverse(free) = electorate.majority(|voter| {
            let ballot = self.fresh(now, voter)?;
            match ballot.vote {
                Vote::Free => Some(Reverse(ballot.received)),
                Vote::Taken { remaining, .. } | Vote::Starting { remaining } => {
                    Some(Reverse(ballot.received.saturating_add(remaining)))
                }
                Vote::Granted => None,
            }
        })?;
        Some(free.max(self.not_before).max(electorate.settled))
    }

    fn has_rival(&self, me: &str) -> bool {
        self.ballots.values().any(|ballot| {
            matches!(&ballot.vote, Vote::Taken { holder, remaining }
                if holder.as_str() < me && *remaining > self.term / 2)
        })
    }
}

impl Candidate {
    /// For the host with this name.
    pub fn new(me: &str) -> Self {
        Self {
            me: me.to_owned(),
            electorate: Electorate::default(),
            leases: BTreeMap::new(),
            last: Request::default(),
            is_due: false,
        }
    }

    /// Records the managers as of `at`. The caller uses no address while its list may be more than 6 s out of date.
    pub fn observe_managers(&mut self, at: Duration, managers: BTreeSet<String>) {
        if managers != self.electorate.current {
            self.is_due = !self.leases.is_empty();
            for lease in self.leases.values_mut() {
                let end = lease.end(at, &self.electorate);
                lease.carried = end.map(|end| end.min(at + CARRY_OVER));
            }
        }
        self.electorate.observe(at, managers);
    }

    /// The hosts that requests go to.
    pub fn voters(&self) -> BTreeSet<String> {
        self.electorate.lists().flatten().cloned().collect()
    }

    /// Advances every lease, and returns a request if one is due.
    pub fn update(&mut self, now: Duration, wishes: &BTreeMap<IpAddr, Wish>) -> Option<Request> {
        self.electorate.expire(now);
        self.leases.retain(|ip, _| wishes.contains_key(ip));
        let mut addresses = BTreeMap::new();
        for (ip, wish) in wishes {
            let ask = Ask {
                intent: self.advance(now, *ip, wish),
                term: wish.term,
                is_followed: false,
            };
            addresses.insert(*ip, ask);
        }
        let is_due = self.is_due || self.next_request(now).is_some_and(|next| next <= now);
        if !is_due && addresses == self.last.addresses {
            return None;
        }
        self.is_due = false;
        let sent = now.max(self.last.sent + Duration::from_nanos(1));
        self.last = Request { sent, addresses };
        Some(self.last.clone())
    }

    fn advance(&mut self, now: Duration, ip: IpAddr, wish: &Wish) -> Intent {
        let electorate = &self.electorate;
        let lease = self.leases.entry(ip).or_insert_with(|| Lease {
            withdrawn: self.last.sent,
            last_quorum: now,
            ..Lease::default()
        });
        lease.term = wish.term;
        let responded = electorate.majority(|voter| Some(lease.ballots.get(voter)?.received));
        lease.last_quorum = lease.last_quorum.max(responded.unwrap_or_default());
        lease.bidding = match lease.bidding {
            Some(_) if wish.is_wanted && lease.end(now, electorate).is_some() => Some(now),
            Some(since)
                if wish.is_wanted && now < since + wish.term / 2 && !lease.has_rival(&self.me) =>
            {
                Some(since)
            }
            Some(_) => {
                lease.ballots.clear();
                lease.carried = None;
                lease.withdrawn = self.last.sent;
                lease.not_before = now + BACKOFF;
                None
            }
            None if wish.is_wanted => {
                let is_free = lease.free_at(now, electorate).is_some_and(|at| at <= now);
                if is_free {
                    // Earlier refusals say nothing about this bid.
                    lease.ballots.clear();
                }
                is_free.then_some(now)
            }
            None => None,
        };
        match lease.bidding {
            Some(_) => Intent::Bid,
            None if wish.is_in_use => Intent::Keep,
            None => Intent::Watch,
        }
    }

    fn next_request(&self, now: Duration) -> Option<Duration> {
        let interval = |lease: &Lease| match lease.bidding {
            Some(_) if lease.end(now, &self.electorate).is_none() => BID_INTERVAL,
            _ => lease.term / ROUNDS,
        };
        Some(self.last.sent + self.leases.values().map(interval).min()?)
    }

    /// When [`Self::update`] has to be called again.
    pub fn wake(&self, now: Duration) -> Option<Duration> {
        let events = self.leases.values().flat_map(|lease| {
            [
                lease.end(now, &self.electorate),
                lease.free_at(now, &self.electorate),
            ]
        });
        let events = events.chain([self.next_request(now)]).flatten();
        events.filter(|at| *at > now).min()
    }

    /// Records a voter's response to `request`.
    pub fn record(&mut self, now: Duration, voter: &str, request: &Request, votes: Votes) {
        for (ip, vote) in votes {
            let (Some(lease), Some(ask)) = (self.leases.get_mut(&ip), request.addresses.get(&ip))
            else {
                continue;
            };
            let newest = lease.ballots.get(voter).map(|ballot| ballot.sent);
            if request.sent <= newest.unwrap_or_default().max(lease.withdrawn) {
                continue;
            }
            lease.had_other_holder |= matches!(vote, Vote::Taken { .. });
            let ballot = Ballot {
                sent: request.sent,
                received: now,
                term: ask.term,
                vote,
            };
            lease.ballots.insert(voter.to_owned(), ballot);
        }
    }

    /// The state of an address.
    pub fn standing(&self, now: Duration, ip: IpAddr) -> Standing {
        let Some(lease) = self.leases.get(&ip) else {
            return Standing::default();
        };
        let holder_at = |voter: &str| match &lease.fresh(now, voter)?.vote {
            Vote::Taken { holder, .. } => Some(holder),
            _ => None,
        };
        let managers = &self.electorate.current;
        let has_majority = |holder: &&String| {
            let agrees = |voter: &str| (holder_at(voter) == Some(*holder)).then_some(());
            self.electorate.majority(agrees).is_some()
        };
        let mut holders = managers.iter().filter_map(|voter| holder_at(voter));
        let is_unreachable = |voter: &&String| {
            now > lease.last_quorum + NO_QUORUM && lease.fresh(now, voter).is_none()
        };
        Standing {
            until: lease.end(now, &self.electorate),
            holder: holders.find(has_majority).cloned(),
            had_other_holder: lease.had_other_holder,
            unreachable: managers.iter().filter(is_unreachable).cloned().collect(),
        }
    }

    /// Each manager's last vote on an address and the age of its request, for a log.
    pub fn describe(&self, now: Duration, ip: IpAddr) -> String {
        let ballots = self.leases.get(&ip).map(|lease| &lease.ballots);
        let describe = |voter: String| {
            let Some(ballot) = ballots.and_then(|ballots| ballots.get(&voter)) else {
                return format!("{voter}: no response");
            };
            let age = now.saturating_sub(ballot.sent).as_millis();
            format!("{voter}: {:?}, asked {age} ms ago", ballot.vote)
        };
        Vec::from_iter(self.voters().into_iter().map(describe)).join("; ")
    }
}
