//! Majority leases on virtual IPs, without I/O.
//!
//! Every host runs a [`Voter`], which grants an address to one host at a time. A [`Candidate`] may use an address while
//! a majority of the managers' voters grant it. Two majorities share a voter, so there is at most one holder.
//!
//! A voter counts a term from when it receives the request. The candidate counts from when it sent it, and stops a
//! sixth of the term early, which covers clock drift and the kernel's timers. No clock is compared with another
//! host's: every time is a [`Duration`] on the caller's own monotonic clock.

mod candidate;
mod electorate;
mod voter;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use candidate::{Candidate, Standing, Wish};
pub use voter::Voter;

/// The term of an address that another host can take at once.
pub const SHORT_TERM: Duration = Duration::from_secs(3);
/// The longest term. It outlasts a restart of the daemon, and ends before a task can be started elsewhere.
pub const LONG_TERM: Duration = Duration::from_secs(7);

/// Everything that a host wants from a voter. It releases the addresses that it does not list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The sender's clock, which also orders its requests.
    pub sent: Duration,
    /// What it wants for each address.
    pub addresses: BTreeMap<IpAddr, Ask>,
}

/// A request for one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    /// What the voter is to do.
    pub intent: Intent,
    /// The length of the lease, at most [`LONG_TERM`].
    pub term: Duration,
    /// Always false. The voters of release 0.5.0 require the field.
    pub is_followed: bool,
}

/// What a voter is to do with an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Intent {
    /// Release the sender's grant, and report the state.
    Watch,
    /// Grant or renew.
    Bid,
    /// Only report the state: the sender is still removing the address.
    Keep,
}

/// A voter's response for one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Vote {
    /// No other host gets this voter's support during the term.
    Granted,
    /// A bid would succeed.
    Free,
    /// Another host has the grant.
    Taken {
        /// That host.
        holder: String,
        /// Until the grant expires.
        remaining: Duration,
    },
    /// The voter has lost its state, and waits for its earlier grants to expire.
    Starting {
        /// The rest of that wait.
        remaining: Duration,
    },
}

/// A voter's response.
pub type Votes = BTreeMap<IpAddr, Vote>;
