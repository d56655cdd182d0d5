//! The query for the signed list of ssh keys. It has no TLS, because a host that missed a rotation shares no CA with its
//! peers. The client sends [`OPERATORS_PATH`]; the server sends the list and closes the connection.

use std::io;
use std::net::{IpAddr, SocketAddr};

use hyper::body::Bytes;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use super::{Answers, CONNECTION, HANDSHAKE, LONGEST_ANSWER, OPERATORS_PATH};

/// Returns whatever the machine at `to` sends, unverified.
pub(crate) async fn send(from: IpAddr, to: SocketAddr) -> io::Result<Vec<u8>> {
    let socket = match from {
        IpAddr::V4(_) => TcpSocket::new_v4(),
        IpAddr::V6(_) => TcpSocket::new_v6(),
    }?;
    socket.bind((from, 0).into())?;
    let exchange = async {
        let (mut stream, mut response) = (socket.connect(to).await?, Vec::new());
        stream.write_all(OPERATORS_PATH.as_bytes()).await?;
        let mut limited = stream.take(LONGEST_ANSWER as u64);
        limited.read_to_end(&mut response).await?;
        Ok(response)
    };
    timeout(CONNECTION, exchange).await?
}

/// Whether the client starts with this query rather than a TLS handshake.
pub(super) async fn is_next(stream: &TcpStream) -> bool {
    let mut first = [0];
    let peeked = timeout(HANDSHAKE, stream.peek(&mut first)).await;
    matches!(peeked, Ok(Ok(1))) && OPERATORS_PATH.as_bytes().starts_with(&first)
}

pub(super) async fn respond(mut stream: TcpStream, list: &Answers) -> io::Result<()> {
    let exchange = async {
        let mut query = [0; OPERATORS_PATH.len()];
        stream.read_exact(&mut query).await?;
        if query == OPERATORS_PATH.as_bytes() {
            let response = list(String::new(), Bytes::new()).await;
            stream.write_all(&response.unwrap_or_default()).await?;
        }
        Ok(())
    };
    timeout(CONNECTION, exchange).await?
}
