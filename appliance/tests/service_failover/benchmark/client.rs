//! A PostgreSQL client that commits a row every 100 ms, each over a new connection.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::fd::AsFd as _;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use hive_testkit::{Namespace, Switch};
use jiff::Timestamp;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

const PERIOD: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(1);
const PORT: u16 = 5432;
const STARTUP: &[u8] = b"\0\0\0\x17\0\x03\0\0user\0postgres\0\0";
const TERMINATE: &[u8] = b"X\0\0\0\x04";

/// An acknowledged row.
#[derive(Debug, Clone, Copy)]
pub struct Commit {
    pub id: u64,
    pub time: Timestamp,
}

/// It stops when it is dropped.
pub struct Client {
    commits: Arc<Mutex<Vec<Commit>>>,
    _namespace: Namespace,
}

impl Client {
    /// Commits to whichever of `servers` accepts, from a host of its own on the switch.
    pub fn start(switch: &Switch, servers: &[Ipv4Addr]) -> Self {
        let namespace = Namespace::start(&["-n", "-p"], &["sleep", "infinity"]);
        switch.connect("client", &namespace);
        let configured =
            namespace.shell("ip address add 10.78.1.200/24 dev eth0; ip link set eth0 up");
        assert!(configured.status.success(), "{configured:?}");
        let commits = Arc::new(Mutex::new(Vec::new()));
        for (first, &server) in (0..).zip(servers) {
            let network = File::open(format!("/proc/{}/ns/net", namespace.pid())).unwrap();
            let (commits, step) = (Arc::downgrade(&commits), servers.len());
            thread::spawn(move || {
                move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))
                    .unwrap();
                for id in (first..).step_by(step) {
                    let Some(commits) = commits.upgrade() else {
                        return;
                    };
                    // An attempt that hangs does not delay the next.
                    thread::spawn(move || {
                        if insert(server, id).is_ok_and(|is_committed| is_committed) {
                            let mut commits = commits.lock().unwrap();
                            commits.push(Commit {
                                id,
                                time: Timestamp::now(),
                            });
                        }
                    });
                    thread::sleep(PERIOD);
                }
            });
        }
        Self {
            commits,
            _namespace: namespace,
        }
    }

    pub fn commits(&self) -> Vec<Commit> {
        self.commits.lock().unwrap().clone()
    }

    /// Waits for a commit after `time`, and returns when that was.
    pub fn wait_for_commit(&self, time: Timestamp) -> Timestamp {
        hive_testkit::wait("a commit", || {
            let commits = self.commits.lock().unwrap();
            let later = commits.iter().rev().take_while(|commit| commit.time > time);
            later.last().map(|commit| commit.time)
        })
    }
}

fn insert(server: Ipv4Addr, id: u64) -> io::Result<bool> {
    let mut stream = TcpStream::connect_timeout(&SocketAddr::from((server, PORT)), TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let query = format!("INSERT INTO kept VALUES ({id})\0");
    let length = u32::try_from(query.len() + 4).unwrap().to_be_bytes();
    stream.write_all(&[STARTUP, b"Q", &length, query.as_bytes(), TERMINATE].concat())?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response)?;
    Ok(String::from_utf8_lossy(&response).contains("INSERT 0 1"))
}
