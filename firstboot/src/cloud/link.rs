//! Temporary configuration of a network interface, through the requests of netdevice(7).

#![allow(
    unsafe_code,
    reason = "the initrd has no `ip`, and rustix does not wrap these requests"
)]

use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;
use std::{fs, io, mem};

use socket2::{Domain, Socket, Type};

/// An interface that is up. Dropping it removes the address and routes and sets it down, so that udev can rename it.
pub(super) struct Link {
    pub name: String,
    pub mac: [u8; 6],
    socket: Socket,
}

/// The hardware interfaces, in the order of detection.
pub(super) fn names() -> Vec<String> {
    let entries = fs::read_dir("/sys/class/net")
        .into_iter()
        .flatten()
        .flatten();
    // Azure's accelerated interfaces have a master, and carry no traffic of their own.
    let hardware = entries.filter(|entry| {
        entry.path().join("device").exists() && !entry.path().join("master").exists()
    });
    let mut names: Vec<String> = hardware
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort();
    names
}

impl Link {
    pub fn up(name: &str) -> io::Result<Self> {
        let text = fs::read_to_string(format!("/sys/class/net/{name}/address"))?;
        let mac = hex::FromHex::from_hex(text.trim().replace(':', "")).ok();
        let link = Self {
            name: name.to_owned(),
            mac: mac
                .ok_or_else(|| io::Error::other(format!("{name} is not an Ethernet interface")))?,
            socket: Socket::new(Domain::IPV4, Type::DGRAM, None)?,
        };
        link.set_flags(libc::IFF_UP)?;
        Ok(link)
    }

    /// Assigns a /32 address. The MTU outlives the link, so Docker sees it even if it starts before the next lease.
    pub fn configure(&self, address: Ipv4Addr, mtu: Option<u16>) -> io::Result<()> {
        if let Some(mtu) = mtu {
            // The request works without it, and a driver may refuse a large MTU.
            let _ = fs::write(format!("/sys/class/net/{}/mtu", self.name), mtu.to_string());
        }
        self.set_address(libc::SIOCSIFADDR, address)?;
        self.set_address(libc::SIOCSIFNETMASK, Ipv4Addr::BROADCAST)
    }

    /// Adds a host route, and an on-link route to its gateway.
    pub fn route(&self, target: Ipv4Addr, gateway: Option<Ipv4Addr>) -> io::Result<()> {
        let mut name = self.request().ifr_name;
        // SAFETY: all zeros is a valid `rtentry`.
        let mut route: libc::rtentry = unsafe { mem::zeroed() };
        route.rt_dst = sockaddr(target);
        route.rt_flags = libc::RTF_UP | libc::RTF_HOST;
        route.rt_dev = name.as_mut_ptr();
        if let Some(gateway) = gateway.filter(|gateway| *gateway != target) {
            self.route(gateway, None)?;
            route.rt_gateway = sockaddr(gateway);
            route.rt_flags |= libc::RTF_GATEWAY;
        }
        // SAFETY: the request reads an `rtentry`, and `name` outlives the call.
        match check(unsafe { libc::ioctl(self.socket.as_raw_fd(), libc::SIOCADDRT as _, &route) }) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            result => result,
        }
    }

    fn set_flags(&self, flags: libc::c_int) -> io::Result<()> {
        let mut request = self.request();
        request.ifr_ifru.ifru_flags = (flags | libc::IFF_MULTICAST) as libc::c_short;
        self.set(libc::SIOCSIFFLAGS, &request)
    }

    fn set_address(&self, number: libc::c_ulong, address: Ipv4Addr) -> io::Result<()> {
        let mut request = self.request();
        request.ifr_ifru.ifru_addr = sockaddr(address);
        self.set(number, &request)
    }

    fn set(&self, number: libc::c_ulong, request: &libc::ifreq) -> io::Result<()> {
        // SAFETY: every SIOCSIF request used here only reads an `ifreq`.
        check(unsafe { libc::ioctl(self.socket.as_raw_fd(), number as _, request) })
    }

    fn request(&self) -> libc::ifreq {
        // SAFETY: all zeros is a valid `ifreq`.
        let mut request: libc::ifreq = unsafe { mem::zeroed() };
        for (to, from) in request.ifr_name[..libc::IFNAMSIZ - 1]
            .iter_mut()
            .zip(self.name.bytes())
        {
            *to = from as libc::c_char;
        }
        request
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        // systemd-networkd removes whatever is left.
        let _ = self.set_address(libc::SIOCSIFADDR, Ipv4Addr::UNSPECIFIED);
        let _ = self.set_flags(0);
    }
}

fn sockaddr(address: Ipv4Addr) -> libc::sockaddr {
    let mut sa_data = [0; 14];
    sa_data[2..6].copy_from_slice(&address.octets().map(|byte| byte as libc::c_char));
    libc::sockaddr {
        sa_family: libc::AF_INET as libc::sa_family_t,
        sa_data,
    }
}

fn check(status: libc::c_int) -> io::Result<()> {
    match status {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
