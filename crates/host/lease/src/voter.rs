//! Grants each address to one host at a time.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Ask, Intent, LONG_TERM, Request, Vote, Votes};

/// A voter. The caller stores it before sending a response, and restores it after a restart within the same boot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voter {
    grants: BTreeMap<IpAddr, Grant>,
    starting_until: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Grant {
    holder: String,
    /// The newest bid, on the holder's clock. A delayed release does not undo it.
    sent: Duration,
    until: Duration,
}

impl Voter {
    /// A voter that does not know what it promised before `now`.
    pub fn new(now: Duration) -> Self {
        Self {
            grants: BTreeMap::new(),
            starting_until: now + LONG_TERM,
        }
    }

    /// Responds to a request of the host `from`.
    pub fn vote(&mut self, now: Duration, from: &str, request: &Request) -> Votes {
        self.grants.retain(|ip, grant| {
            let ask = request.addresses.get(ip);
            let is_released = grant.holder == from
                && grant.sent < request.sent
                && ask.is_none_or(|ask| ask.intent == Intent::Watch);
            now < grant.until && !is_released
        });
        let addresses = request.addresses.iter();
        addresses
            .filter(|(_, ask)| ask.term <= LONG_TERM)
            .map(|(ip, ask)| (*ip, self.vote_on(now, from, request.sent, *ip, ask)))
            .collect()
    }

    fn vote_on(
        &mut self,
        now: Duration,
        from: &str,
        sent: Duration,
        ip: IpAddr,
        ask: &Ask,
    ) -> Vote {
        if now < self.starting_until {
            let remaining = self.starting_until - now;
            return Vote::Starting { remaining };
        }
        if let Some(grant) = self.grants.get(&ip).filter(|grant| grant.holder != from) {
            return Vote::Taken {
                holder: grant.holder.clone(),
                remaining: grant.until - now,
            };
        }
        if ask.intent != Intent::Bid {
            return Vote::Free;
        }
        let grant = self.grants.entry(ip).or_insert_with(|| Grant {
            holder: from.to_owned(),
            sent,
            until: now,
        });
        grant.sent = grant.sent.max(sent);
        grant.until = grant.until.max(now + ask.term);
        Vote::Granted
    }

    /// The holder of each grant that was in force at the last request.
    pub fn holders(&self) -> impl Iterator<Item = (IpAddr, &str)> {
        let grants = self.grants.iter();
        grants.map(|(ip, grant)| (*ip, grant.holder.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SHORT_TERM;

    const IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 9));

    fn ask(voter: &mut Voter, now: u64, from: &str, sent: u64, intent: Intent) -> Vote {
        let ask = Ask {
            intent,
            term: SHORT_TERM,
            is_followed: false,
        };
        let request = Request {
            sent: Duration::from_secs(sent),
            addresses: [(IP, ask)].into(),
        };
        voter.vote(Duration::from_secs(now), from, &request)[&IP].clone()
    }

    #[test]
    fn only_a_newer_request_of_the_holder_releases_a_grant() {
        let voter = &mut Voter::new(Duration::ZERO);
        assert_eq!(ask(voter, 10, "a", 5, Intent::Bid), Vote::Granted);
        for (from, sent, intent) in [("a", 4, Intent::Watch), ("a", 6, Intent::Keep)] {
            ask(voter, 10, from, sent, intent);
            let vote = ask(voter, 10, "b", 9, Intent::Bid);
            assert!(matches!(vote, Vote::Taken { .. }), "{vote:?}");
        }
        ask(voter, 10, "a", 7, Intent::Watch);
        assert_eq!(ask(voter, 10, "b", 9, Intent::Bid), Vote::Granted);
    }
}
