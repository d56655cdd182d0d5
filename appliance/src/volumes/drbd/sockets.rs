//! Ends a DRBD 8.4 connection without `drbdsetup`.
//!
//! `drbdsetup disconnect` holds the kernel's generic netlink mutex until DRBD has written its metadata. On a hung disk
//! that blocks IPVS, and dockerd then updates neither its load balancers nor its DNS records on this host.

use std::fs;
use std::net::IpAddr;

use hive_system::Program;

use super::status::PROC_DRBD;

/// The states between the loss of a connection and the end of DRBD's cleanup.
const CLOSING: [&str; 4] = ["NetworkFailure", "BrokenPipe", "Timeout", "TearDown"];

/// Resets the two sockets of each resource, of which there must be one. DRBD treats that as a network failure.
pub(in crate::volumes) fn close(peer: IpAddr, ports: &[u16]) -> Program {
    list(peer, ports).arg("--kill")
}

/// Each host opens one of the sockets, so the port can be at either end.
fn list(peer: IpAddr, ports: &[u16]) -> Program {
    let ends = (ports.iter()).map(|port| format!("sport = :{port} or dport = :{port}"));
    let filter = format!("dst [{peer}] and ( {} )", Vec::from_iter(ends).join(" or "));
    let ss = Program::new("ss").args(["--no-header", "--tcp", "--numeric"]);
    ss.args(["state", "established", &filter])
}

/// Whether DRBD is still cleaning up after a lost connection. It does not reconnect before that ends.
pub(in crate::volumes) fn is_closing(minor: u8) -> bool {
    fs::read_to_string(PROC_DRBD).is_ok_and(|text| shows_closing(&text, minor))
}

fn shows_closing(text: &str, minor: u8) -> bool {
    let prefix = format!("{minor}: cs:");
    let mut states = (text.lines()).filter_map(|line| line.trim_start().strip_prefix(&prefix));
    states.any(|rest| CLOSING.iter().any(|state| rest.starts_with(state)))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_sockets_with_the_peer_and_the_port_are_selected() {
        let [server, other] = [2, 3].map(|host| IpAddr::from([127, 0, 0, host]));
        let connect = || {
            let listener = TcpListener::bind((server, 0)).unwrap();
            let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            (listener.accept().unwrap().0, client)
        };
        let ((_accepted, client), _other_port) = (connect(), connect());
        let port = client.peer_addr().unwrap().port();
        // As many resources as a stage can have.
        let ports = Vec::from_iter((1..255).chain([port]));
        let count = |peer: IpAddr| list(peer, &ports).text().unwrap().lines().count();
        assert_eq!(count(server), 1, "the outgoing socket");
        let source = client.local_addr().unwrap().ip();
        assert_eq!(count(source), 1, "the accepted socket");
        assert_eq!(count(other), 0);
        assert_eq!(count("fd00::2".parse().unwrap()), 0);
    }

    #[test]
    fn a_resource_that_waits_for_its_peer_is_not_closing() {
        let text = "version: 8.4.11 (api:1/proto:86-101)
 1: cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s---F-
 2: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----
11: cs:NetworkFailure ro:Primary/Unknown ds:UpToDate/DUnknown C s---F-
";
        let closing = (0..20).filter(|minor| shows_closing(text, *minor));
        assert_eq!(Vec::from_iter(closing), [11]);
    }
}
