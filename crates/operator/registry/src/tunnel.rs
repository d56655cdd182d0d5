//! Carries HTTPS over a program's standard streams, such as those of `ssh -W`.
//!
//! The tunnel acts as an HTTP proxy with one fixed destination. Unlike a forwarded port, this
//! lets the client verify the registry's real host name, which it may be unable to resolve.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::thread;

use hive_system::Program;

/// Accepts connections until it is dropped.
pub struct Tunnel {
    pub address: SocketAddr,
    alive: Option<Arc<()>>,
}

impl Tunnel {
    pub fn open(relay: Program) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let alive = Arc::new(());
        let owner = Arc::downgrade(&alive);
        let relay = Arc::new(relay);
        thread::spawn(move || {
            for stream in listener.incoming().take_while(|_| owner.strong_count() > 0) {
                let relay = relay.clone();
                // The client reports a failure as a closed connection.
                thread::spawn(move || serve(stream?, &relay));
            }
        });
        Ok(Self {
            address,
            alive: Some(alive),
        })
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        drop(self.alive.take());
        // Wakes the listener so that it exits.
        drop(TcpStream::connect(self.address));
    }
}

fn serve(mut stream: TcpStream, relay: &Program) -> io::Result<()> {
    // The client sends nothing after its CONNECT request until it has the response.
    for line in BufReader::new((&stream).take(8192)).lines() {
        if line?.is_empty() {
            break;
        }
    }
    stream.set_nodelay(true)?;
    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
    let input = OwnedFd::from(stream.try_clone()?);
    let mut child = relay
        .command()
        .stdin(input)
        .stdout(OwnedFd::from(stream))
        .spawn()?;
    child.wait().map(drop)
}
