//! Takes messages from the other hives.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hive_membership::Message;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Body, Bytes};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_rustls::server::TlsStream;
use tracing::info;

use super::inbox::Slot;
use super::strangers::Strangers;
use super::tls::{Tls, TlsError};
use super::trust::Stranger;
use super::{
    Answers, CONNECTION, HANDSHAKE, LONGEST_MESSAGE, MESSAGE_PATH, OPERATORS_PATH, Questions,
    key_query, plain,
};

/// Connections at once. The packet filter lets so few strangers come this far that most places are left to the stage's
/// hosts, which may all start at once.
const CONNECTIONS: usize = 64;
/// Pause before another try to listen.
const PAUSE: Duration = Duration::from_secs(5);

/// Listens until the process ends. `hives` are the swarm nodes of the seed, and `hosts` all its addresses.
pub async fn run(
    own: SocketAddr,
    hives: BTreeMap<String, IpAddr>,
    hosts: BTreeSet<IpAddr>,
    tls: Tls,
    inbox: Slot,
    questions: Arc<Questions>,
    strangers: Arc<Strangers>,
) {
    let (places, hives) = (Arc::new(Semaphore::new(CONNECTIONS)), Arc::new(hives));
    let listener = loop {
        match bind(own).await {
            Ok(listener) => break listener,
            Err(e) => {
                info!("listening at port {}: {e}", own.port());
                sleep(PAUSE).await;
            }
        }
    };
    loop {
        let Ok(place) = Arc::clone(&places).acquire_owned().await else {
            return;
        };
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(e) => {
                info!("taking a connection: {e}");
                sleep(PAUSE).await;
                continue;
            }
        };
        // Whatever comes over it is newer than this moment: nothing is sent before the handshake.
        let taken = Instant::now();
        let (tls, inbox, strangers) = (tls.clone(), inbox.clone(), Arc::clone(&strangers));
        let served = (inbox, Arc::clone(&questions));
        let (hives, from) = (Arc::clone(&hives), plain(from.ip()));
        let keys = questions.get(OPERATORS_PATH);
        let keys = keys.filter(|_| hosts.contains(&from)).cloned();
        tokio::spawn(async move {
            match keys {
                Some(keys) if key_query::is_next(&stream).await => {
                    // The client repeats its query.
                    drop(key_query::respond(stream, &keys).await);
                }
                _ => {
                    let accepted = accept(stream, from, &hives, &tls, &strangers).await;
                    if let Some((name, stream)) = accepted {
                        serve(stream, taken, name, &served).await;
                    }
                }
            }
            drop(place);
        });
    }
}

/// Listens at the host's own address; where it is not there (yet), at all.
async fn bind(own: SocketAddr) -> io::Result<TcpListener> {
    match TcpListener::bind(own).await {
        Err(e) if e.kind() == io::ErrorKind::AddrNotAvailable => {}
        bound => return bound,
    }
    for any in [
        IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    ] {
        if let Ok(listener) = TcpListener::bind((any, own.port())).await {
            return Ok(listener);
        }
    }
    TcpListener::bind(own).await
}

/// The handshake; returns who it is, if it is a hive of the site at its own address. Hives call from there, so a key from
/// a disk that was stolen or thrown away is of no use elsewhere.
async fn accept(
    stream: TcpStream,
    from: IpAddr,
    hives: &BTreeMap<String, IpAddr>,
    tls: &Tls,
    strangers: &Strangers,
) -> Option<(String, TlsStream<TcpStream>)> {
    let (name, stream) = match timeout(HANDSHAKE, tls.accept(stream)).await {
        Ok(Ok(accepted)) => accepted,
        Ok(Err(TlsError::Stranger(stranger))) => {
            strangers.met(from, &stranger.to_string());
            return None;
        }
        // A port scan, a machine that went away: no news.
        Ok(Err(TlsError::Broken(_))) | Err(_) => return None,
    };
    match hives.get(&name) {
        Some(address) if *address != from => {
            let elsewhere = Stranger::Elsewhere {
                name,
                address: *address,
            };
            strangers.met(from, &elsewhere.to_string());
            None
        }
        _ => Some((name, stream)),
    }
}

async fn serve(
    stream: TlsStream<TcpStream>,
    taken: Instant,
    name: String,
    (inbox, questions): &(Slot, Arc<Questions>),
) {
    let service = service_fn(|request| {
        let name = name.clone();
        async move {
            let (status, text) = match questions.get(request.uri().path()) {
                Some(answers) => answer(request, name, answers).await,
                None => (take(request, name, taken, inbox).await, Vec::new()),
            };
            let mut response = Response::new(Full::new(Bytes::from(text)));
            *response.status_mut() = status;
            Ok::<_, Infallible>(response)
        }
    });
    let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    // Ends with the other side, or with its time; either is ordinary.
    let _ = timeout_at(taken + CONNECTION, connection).await;
}

/// Has a question answered; for one that does not read there is no answer.
async fn answer<B>(request: Request<B>, name: String, answers: &Answers) -> (StatusCode, Vec<u8>)
where
    B: Body<Error: Into<Box<dyn Error + Send + Sync>>>,
{
    if request.method() != Method::POST {
        return (StatusCode::METHOD_NOT_ALLOWED, Vec::new());
    }
    let body = Limited::new(request.into_body(), LONGEST_MESSAGE).collect();
    match body.await {
        Ok(body) => match answers(name, body.to_bytes()).await {
            Some(text) => (StatusCode::OK, text),
            None => (StatusCode::BAD_REQUEST, Vec::new()),
        },
        Err(_) => (StatusCode::PAYLOAD_TOO_LARGE, Vec::new()),
    }
}

async fn take<B>(request: Request<B>, name: String, taken: Instant, inbox: &Slot) -> StatusCode
where
    B: Body<Error: Into<Box<dyn Error + Send + Sync>>>,
{
    if request.uri().path() != MESSAGE_PATH {
        return StatusCode::NOT_FOUND;
    }
    if request.method() != Method::POST {
        return StatusCode::METHOD_NOT_ALLOWED;
    }
    let body = Limited::new(request.into_body(), LONGEST_MESSAGE).collect();
    let body = match body.await {
        Ok(body) => body.to_bytes(),
        Err(_) => return StatusCode::PAYLOAD_TOO_LARGE,
    };
    // If this process stood still, the request may have lain in the kernel for longer.
    if taken.elapsed() > CONNECTION {
        return StatusCode::REQUEST_TIMEOUT;
    }
    let Ok(message) = serde_json::from_slice::<Message>(&body) else {
        return StatusCode::BAD_REQUEST;
    };
    if inbox.put((name, message)) {
        StatusCode::NO_CONTENT
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    }
}

#[cfg(test)]
mod tests {
    use super::super::inbox;
    use super::*;

    fn post(message: &Message) -> Request<Full<Bytes>> {
        let body = Full::from(serde_json::to_vec(message).unwrap());
        let request = Request::post(MESSAGE_PATH).body(body);
        request.unwrap()
    }

    #[test]
    fn strangers_that_say_nothing_leave_most_places_to_the_hosts_of_the_stage() {
        let filter = include_str!("../../../images/node/tree/etc/hive/firewall.nft");
        let (_, rule) = filter.split_once("tcp dport 2378 limit rate ").unwrap();
        let numbers = rule.split(|c: char| !c.is_ascii_digit());
        let mut numbers = numbers.filter_map(|word| word.parse::<usize>().ok());
        let (each_second, burst) = (numbers.next().unwrap(), numbers.next().unwrap());
        let seconds = usize::try_from(HANDSHAKE.as_secs()).unwrap();
        assert!(2 * (burst + each_second * seconds) < CONNECTIONS);
    }

    #[tokio::test]
    async fn a_message_over_an_old_connection_is_not_handed_over() {
        let (slot, mut inbox) = inbox::channel();
        let message = Message::Grant { nonce: 1 };
        let old = Instant::now() - CONNECTION - Duration::from_secs(1);
        let name = || "h1.example".to_owned();
        let answer = take(post(&message), name(), old, &slot).await;
        assert_eq!(answer, StatusCode::REQUEST_TIMEOUT);
        assert_eq!(inbox.try_recv(), None);
        let answer = take(post(&message), name(), Instant::now(), &slot).await;
        assert_eq!(answer, StatusCode::NO_CONTENT);
        assert_eq!(inbox.try_recv(), Some((name(), message)));
    }
}
