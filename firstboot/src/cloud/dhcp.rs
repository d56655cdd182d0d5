//! One DHCP exchange (RFC 2131), without renewal.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::{Duration, Instant};

use socket2::{Domain, Protocol, Socket, Type};

use super::link::Link;

const SERVER_PORT: u16 = 67;
const CLIENT_PORT: u16 = 68;
const COOKIE: [u8; 4] = [99, 130, 83, 99];
const ATTEMPTS: usize = 5;
const RETRY: Duration = Duration::from_secs(2);

const DISCOVER: u8 = 1;
const OFFER: u8 = 2;
const REQUEST: u8 = 3;
const ACK: u8 = 5;

const PAD: u8 = 0;
const NETMASK: u8 = 1;
const ROUTER: u8 = 3;
const MTU: u8 = 26;
const REQUESTED_ADDRESS: u8 = 50;
const MESSAGE_TYPE: u8 = 53;
const SERVER_ID: u8 = 54;
const PARAMETERS: u8 = 55;
const CLASSLESS_ROUTES: u8 = 121;
const END: u8 = 255;

/// An offered or acknowledged lease.
pub(super) struct Lease {
    pub address: Ipv4Addr,
    pub mtu: Option<u16>,
    options: BTreeMap<u8, Vec<u8>>,
}

impl Lease {
    /// The next hop to `target`; `None` if it is on the link. Classless routes override the router (RFC 3442).
    pub fn gateway_to(&self, target: Ipv4Addr) -> Option<Ipv4Addr> {
        let Some(mut routes) = self.options.get(&CLASSLESS_ROUTES).map(Vec::as_slice) else {
            return address(self.options.get(&ROUTER)?);
        };
        let mut best = None;
        while let [prefix @ 0..=32, rest @ ..] = routes {
            let (significant, rest) = rest.split_at_checked(prefix.div_ceil(8).into())?;
            let mut network = [0; 4];
            network[..significant.len()].copy_from_slice(significant);
            if (u32::from_be_bytes(network) ^ target.to_bits()).leading_zeros()
                >= u32::from(*prefix)
            {
                best = best.max(Some((*prefix, address(rest)?)));
            }
            routes = rest.get(4..)?;
        }
        Some(best?.1).filter(|gateway| !gateway.is_unspecified())
    }
}

/// Obtains a lease.
pub(super) fn lease(link: &Link) -> io::Result<Lease> {
    // Servers unicast to the offered address, which the IP stack does not accept yet.
    let ip = Protocol::from(i32::from((libc::ETH_P_IP as u16).to_be()));
    let mut receiver = Socket::new(Domain::PACKET, Type::DGRAM, Some(ip))?;
    receiver.set_read_timeout(Some(RETRY))?;
    let sender = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
    sender.set_broadcast(true)?;
    sender.bind_device(Some(link.name.as_bytes()))?;
    sender.bind(&SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, CLIENT_PORT).into())?;
    let mut id = [0; 4];
    rustix::rand::getrandom(&mut id, rustix::rand::GetRandomFlags::INSECURE)?;

    let mut exchange = |message: Vec<u8>, expected: u8| {
        let mut packet = [0; 2048];
        for _ in 0..ATTEMPTS {
            sender.send_to(
                &message,
                &SocketAddrV4::new(Ipv4Addr::BROADCAST, SERVER_PORT).into(),
            )?;
            let sent = Instant::now();
            while sent.elapsed() < RETRY
                && let Ok(length) = receiver.read(&mut packet)
            {
                if let Some(lease) = decode(&packet[..length], id, expected) {
                    return Ok(lease);
                }
            }
        }
        Err(io::Error::other(format!(
            "no DHCP response on {}",
            link.name
        )))
    };
    let offer = exchange(encode(id, link.mac, None), OFFER)?;
    exchange(encode(id, link.mac, Some(&offer)), ACK)
}

/// A request for `offer`, or a discovery.
fn encode(id: [u8; 4], mac: [u8; 6], offer: Option<&Lease>) -> Vec<u8> {
    let mut message = vec![0; 236];
    // BOOTREQUEST, Ethernet, address length.
    message[..3].copy_from_slice(&[1, 1, 6]);
    message[4..8].copy_from_slice(&id);
    message[28..34].copy_from_slice(&mac);
    message.extend(COOKIE);
    message.extend([MESSAGE_TYPE, 1, offer.map_or(DISCOVER, |_| REQUEST)]);
    message.extend([PARAMETERS, 4, NETMASK, CLASSLESS_ROUTES, ROUTER, MTU]);
    if let Some(offer) = offer {
        message.extend([REQUESTED_ADDRESS, 4]);
        message.extend(offer.address.octets());
        if let Some(server) = offer
            .options
            .get(&SERVER_ID)
            .and_then(|bytes| address(bytes))
        {
            message.extend([SERVER_ID, 4]);
            message.extend(server.octets());
        }
    }
    message.push(END);
    // The minimum size of a BOOTP message (RFC 1542).
    message.resize(300, PAD);
    message
}

/// Decodes an IP packet, if it is a response of the expected type in transaction `id`.
fn decode(packet: &[u8], id: [u8; 4], expected: u8) -> Option<Lease> {
    let udp = packet.get(usize::from(packet.first()? & 0xf) * 4..)?;
    let (header, mut rest) = udp.get(8..)?.split_at_checked(240)?;
    let is_dhcp =
        i32::from(packet[9]) == libc::IPPROTO_UDP && udp[2..4] == CLIENT_PORT.to_be_bytes();
    if !is_dhcp || header[4..8] != id || header[236..] != COOKIE {
        return None;
    }
    let mut options: BTreeMap<u8, Vec<u8>> = BTreeMap::new();
    loop {
        rest = match rest {
            [] | [_] | [END, ..] => break,
            [PAD, rest @ ..] => rest,
            [code, length, rest @ ..] => {
                let (value, rest) = rest.split_at_checked((*length).into())?;
                options.entry(*code).or_default().extend(value);
                rest
            }
        };
    }
    (*options.get(&MESSAGE_TYPE)? == [expected]).then_some(Lease {
        address: address(&header[16..])?,
        mtu: options
            .get(&MTU)
            .and_then(|bytes| Some(u16::from_be_bytes(*bytes.first_chunk()?))),
        options,
    })
}

fn address(bytes: &[u8]) -> Option<Ipv4Addr> {
    bytes.first_chunk::<4>().copied().map(Ipv4Addr::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: [u8; 4] = [1, 2, 3, 4];
    const TARGET: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 9);

    fn ack(options: &[u8]) -> Vec<u8> {
        let mut packet = vec![0; 28 + 236];
        (packet[0], packet[9], packet[23], packet[28]) = (0x45, 17, 68, 2);
        packet[32..36].copy_from_slice(&ID);
        packet[44..48].copy_from_slice(&[10, 0, 0, 4]);
        [
            &packet[..],
            &COOKIE,
            &[53, 1, 5, 0, 26, 2, 5, 180, 3, 4, 10, 0, 0, 1],
            options,
            &[255],
        ]
        .concat()
    }

    #[test]
    fn the_longest_classless_route_overrides_the_router() {
        let gateway = |options: &[u8]| decode(&ack(options), ID, ACK).unwrap().gateway_to(TARGET);
        assert_eq!(gateway(&[]), Some([10, 0, 0, 1].into()));
        assert_eq!(
            gateway(&[121, 14, 32, 10, 0, 0, 2, 0, 0, 0, 0, 0, 10, 0, 0, 2]),
            Some([10, 0, 0, 2].into())
        );
        assert_eq!(
            gateway(&[121, 13, 24, 192, 0, 2, 0, 0, 0, 0, 0, 10, 0, 0, 2]),
            None
        );
    }

    #[test]
    fn foreign_and_malformed_packets_are_ignored() {
        let packet = ack(&[121, 5, 0, 10, 0, 0, 2]);
        let lease = decode(&packet, ID, ACK).unwrap();
        assert_eq!(
            (lease.address.octets(), lease.mtu),
            ([10, 0, 0, 4], Some(1460))
        );
        assert!(decode(&packet, [0; 4], ACK).is_none() && decode(&packet, ID, OFFER).is_none());
        assert!((0..271).all(|length| decode(&packet[..length], ID, ACK).is_none()));
        for routes in [&[121, 2, 33, 1][..], &[121, 2, 32, 1], &[121, 3, 0, 1, 2]] {
            assert_eq!(
                decode(&ack(routes), ID, ACK).unwrap().gateway_to(TARGET),
                None
            );
        }
    }
}
