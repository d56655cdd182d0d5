//! Whether a peer's kernel and its dockerd respond. Neither probe needs the peer's `hived`.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Shutdown, SocketAddr};
use std::time::Duration;

use hive_inventory::disk::HIVED_PORT;
use hive_volumes::eviction::PROBE;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// Open in the firewall and unused, so the kernel refuses a probe without waking a process or filling its backlog.
const CLOSED_PORT: u16 = 7999;
/// How long [`CLOSED_PORT`] may take before `hived`'s port is tried too.
const SECOND_PROBE: Duration = Duration::from_millis(100);
/// Ends the wait for a server whose host has rebooted.
const KEEPALIVE: Duration = Duration::from_secs(2);

/// A kernel accepts or refuses connections however busy its processes are. Local errors prove nothing.
pub(super) async fn kernel_responds(address: IpAddr) -> bool {
    let probe = async |port: u16, delay: Duration| {
        if !delay.is_zero() {
            sleep(delay).await;
        }
        match TcpStream::connect((address, port)).await {
            Err(error) if error.kind() == ErrorKind::HostUnreachable => {
                std::future::pending().await
            }
            _ => true,
        }
    };
    tokio::select! {
        biased;
        responds = probe(CLOSED_PORT, Duration::ZERO) => responds,
        responds = probe(HIVED_PORT, SECOND_PROBE) => responds,
        () = sleep(PROBE) => false,
    }
}

/// Sends an empty request, which a running server answers by closing the connection. Calls `on_silence` after each
/// [`PROBE`] in which the kernel has the connection and the server has not closed it.
///
/// A port that is closed, as during a restart, or filtered is an error and not silence.
pub(super) async fn wait_for_server(
    address: SocketAddr,
    mut on_silence: impl FnMut(),
) -> io::Result<()> {
    let stream = timeout(PROBE, TcpStream::connect(address)).await??;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE);
    SockRef::from(&stream).set_tcp_keepalive(&keepalive.with_interval(KEEPALIVE))?;
    SockRef::from(&stream).shutdown(Shutdown::Write)?;
    loop {
        match timeout(PROBE, stream.peek(&mut [0])).await {
            Ok(result) => return result.map(drop),
            Err(_) => on_silence(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_server_is_silent_until_it_continues_or_exits_and_a_closed_port_is_not() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, mut silences) = (listener.local_addr().unwrap(), 0);
        let continues = || {
            silences += 1;
            if silences == 2 {
                listener.accept().unwrap();
            }
        };
        wait_for_server(address, continues).await.unwrap();
        assert!(silences >= 2);
        let mut listener = Some(listener);
        let exits = || drop(listener.take());
        wait_for_server(address, exits).await.unwrap_err();
        let closed = wait_for_server(address, || panic!("counted as silence"));
        closed.await.unwrap_err();
    }
}
