//! A strict mock of the metadata service, and the time server at the same address.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{METADATA_ADDRESS, Platform};

const GOAL_STATE: &str = "<GoalState><Incarnation>7</Incarnation><Container><ContainerId>c-1</ContainerId>\
    <RoleInstanceList><RoleInstance><InstanceId>i-1</InstanceId></RoleInstance></RoleInstanceList></Container></GoalState>";
const READY: [&str; 4] = [
    "<GoalStateIncarnation>7<",
    "<ContainerId>c-1<",
    "<InstanceId>i-1<",
    "<State>Ready<",
];

/// The mock. The first request for the seed fails with an error that a client must retry.
#[derive(Debug)]
pub struct Metadata {
    state: Arc<Mutex<State>>,
    server: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct State {
    user_data: Option<String>,
    token: Option<String>,
    has_failed: bool,
    is_ready: bool,
    requests: usize,
    violations: Vec<String>,
    stopped: bool,
}

impl Metadata {
    pub(super) fn start(platform: Platform, user_data: &str) -> Self {
        let limit = match platform {
            Platform::Aws => 16 << 10,
            Platform::Gce => 256 << 10,
            Platform::Azure | Platform::Openstack => 65535 / 4 * 3,
        };
        assert!(
            user_data.len() <= limit,
            "the user data is too large for {platform}"
        );
        let http = TcpListener::bind((METADATA_ADDRESS, 80)).unwrap();
        http.set_nonblocking(true).unwrap();
        let ntp = UdpSocket::bind((METADATA_ADDRESS, 123)).unwrap();
        ntp.set_read_timeout(Some(Duration::from_millis(50)))
            .unwrap();
        let state = Arc::new(Mutex::new(State {
            user_data: Some(user_data.to_owned()),
            ..State::default()
        }));
        let shared = Arc::clone(&state);
        let server = thread::spawn(move || {
            while !shared.lock().unwrap().stopped {
                serve_time(&ntp);
                if let Ok((stream, _)) = http.accept() {
                    shared.lock().unwrap().serve(platform, &stream);
                }
            }
        });
        Self {
            state,
            server: Some(server),
        }
    }

    /// Replaces or removes the user data.
    pub fn set_user_data(&self, user_data: Option<String>) {
        self.state.lock().unwrap().user_data = user_data;
    }

    /// Whether the guest has reported to Azure's wire server.
    pub fn is_ready(&self) -> bool {
        self.state.lock().unwrap().is_ready
    }

    /// The number of HTTP requests so far.
    pub fn requests(&self) -> usize {
        self.state.lock().unwrap().requests
    }

    /// The requests that the real service would have rejected.
    pub fn violations(&self) -> Vec<String> {
        self.state.lock().unwrap().violations.clone()
    }
}

impl Drop for Metadata {
    fn drop(&mut self) {
        self.state.lock().unwrap().stopped = true;
        self.server.take().map(JoinHandle::join);
    }
}

impl State {
    fn serve(&mut self, platform: Platform, mut stream: &TcpStream) {
        stream
            .set_read_timeout(Some(Duration::from_secs(10)))
            .unwrap();
        let mut reader = BufReader::new(stream);
        let lines = (&mut reader).lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        self.requests += 1;
        let (status, body) = self.respond(platform, &head, reader).unwrap_or_else(|| {
            self.violations.push(head.join("\n"));
            (400, String::new())
        });
        let _ = stream.write_all(
            format!(
                "HTTP/1.1 {status} Mock\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
                body.len()
            )
            .as_bytes(),
        );
    }

    /// `None` for an invalid request.
    fn respond(
        &mut self,
        platform: Platform,
        head: &[String],
        body: impl Read,
    ) -> Option<(u16, String)> {
        let header = |name: &str| {
            let mut headers = head.iter().filter_map(|line| line.split_once(':'));
            Some(
                headers
                    .find(|(key, _)| key.eq_ignore_ascii_case(name))?
                    .1
                    .trim(),
            )
        };
        if header("Host")? != METADATA_ADDRESS.to_string() || header("X-Forwarded-For").is_some() {
            return None;
        }
        let transient = match (platform, head.first()?.rsplit_once(" HTTP/1.")?.0) {
            (Platform::Aws, "PUT /latest/api/token") => {
                let ttl: u32 = header("X-aws-ec2-metadata-token-ttl-seconds")?
                    .parse()
                    .ok()?;
                self.token = (1..=21600)
                    .contains(&ttl)
                    .then(|| format!("token{}==", self.requests));
                return Some((200, self.token.clone()?));
            }
            (Platform::Aws, "GET /latest/user-data")
                if header("X-aws-ec2-metadata-token")? == self.token.as_deref()? =>
            {
                401
            }
            (Platform::Gce, "GET /computeMetadata/v1/instance/attributes/hive-seed")
                if header("Metadata-Flavor")? == "Google" =>
            {
                503
            }
            (
                Platform::Azure,
                "GET /metadata/instance/compute/userData?api-version=2021-01-01&format=text",
            ) if header("Metadata")? == "true" => 404,
            (Platform::Azure, "GET /machine?comp=goalstate")
                if header("x-ms-version")? == "2012-11-30" =>
            {
                return Some((200, GOAL_STATE.into()));
            }
            (Platform::Azure, "POST /machine?comp=health")
                if header("Content-Type")?.starts_with("text/xml") =>
            {
                header("x-ms-agent-name")?;
                let text =
                    std::io::read_to_string(body.take(header("Content-Length")?.parse().ok()?))
                        .ok()?;
                self.is_ready = READY.iter().all(|part| text.contains(part));
                return self.is_ready.then(|| (200, String::new()));
            }
            (Platform::Openstack, "GET /openstack/latest/user_data") => 503,
            _ => return None,
        };
        if !self.has_failed {
            (self.has_failed, self.token) = (true, None);
            return Some((transient, String::new()));
        }
        if platform == Platform::Azure {
            return Some((
                200,
                BASE64_STANDARD.encode(self.user_data.as_deref().unwrap_or_default()),
            ));
        }
        Some(
            self.user_data
                .clone()
                .map_or((404, String::new()), |text| (200, text)),
        )
    }
}

/// Responds to one NTP request (RFC 5905), if it arrives within the socket's timeout.
fn serve_time(socket: &UdpSocket) {
    const UNIX_EPOCH_IN_NTP: Duration = Duration::from_secs(2_208_988_800);
    let mut request = [0; 48];
    let Ok((_, client)) = socket.recv_from(&mut request) else {
        return;
    };
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap() + UNIX_EPOCH_IN_NTP;
    let now = (((now.as_nanos() << 32) / 1_000_000_000) as u64).to_be_bytes();
    // Version 4 server, stratum 1, the client's poll interval, a precision of 2^-10 s.
    let header = [0x24, 1, request[2], 0xf6];
    let _ = socket.send_to(
        &[
            &header[..],
            &[0; 8],
            b"MOCK",
            &now,
            &request[40..],
            &now,
            &now,
        ]
        .concat(),
        client,
    );
}
