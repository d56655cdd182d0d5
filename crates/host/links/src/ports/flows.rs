//! UDP flows that are older than the rules: conntrack(8).
//!
//! The kernel asks the rules about the first packet of a flow only. That is right for a TCP connection, and the next one
//! is a new flow; but a UDP sender that never pauses would go on as it began, past the container or with another source
//! address, for as long as it sends.

use std::collections::BTreeSet;
use std::net::IpAddr;

use hive_system::{Failure, Program};

use super::run;
use crate::error::Error;

/// How often one kind of flows is tried to be ended.
const TRIES: u32 = 5;

/// UDP flows, by what they were before they were rewritten.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Flows {
    /// To a virtual address.
    To(IpAddr),
    /// From a container.
    From(IpAddr),
}

impl Flows {
    fn program(self) -> Program {
        let (side, ip) = match self {
            Self::To(ip) => ("--orig-dst", ip),
            Self::From(ip) => ("--orig-src", ip),
        };
        let family = if ip.is_ipv4() { "ipv4" } else { "ipv6" };
        let program = Program::new("conntrack").package("conntrack");
        let program = program.args(["-D", "-f", family, "-p", "udp", side]);
        program.arg(ip.to_string())
    }
}

/// Has the kernel forget these flows: their next packets are the first of new ones. Nobody asks for it a second time, so
/// one that fails keeps none of the others.
pub(super) async fn forget(flows: &BTreeSet<Flows>) -> Result<(), Error> {
    let mut first = Ok(());
    for flows in flows {
        let mut tries = 0;
        let failed = loop {
            tries += 1;
            match run::outcome(flows.program()).await {
                Ok(_) => break None,
                // It calls it a failure when there was none.
                Err(Failure::Failed { stderr, .. }) if stderr.contains(" 0 flow entries") => {
                    break None;
                }
                // The image has it. Elsewhere, only flows that never pause are the worse for it.
                Err(Failure::Missing { .. }) => return Ok(()),
                // Before 1.4.8 it gives up when a flow ends by itself meanwhile.
                Err(_) if tries < TRIES => {}
                Err(source) => break Some(source),
            }
        };
        if let (Some(source), Ok(())) = (failed, &first) {
            let doing = "ending UDP flows that are older than the rules for ports".to_owned();
            first = Err(Error::Program { doing, source });
        }
    }
    first
}
