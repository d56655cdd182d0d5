//! Machines as namespaces: each has its own network, host name, processes, Docker Engine and hived,
//! and `follow-swarm-service` if the test wants it, all below one folder. The network between them is
//! a bridge in a namespace of its own, so nothing of it is seen on the machine that runs the test, and
//! nothing is left when the processes are gone.

pub mod image;

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use bollard::models::Node;
use bollard::{API_DEFAULT_VERSION, Docker};
use hive_appliance::paths::Paths;
use hive_appliance::peers::certificate;
use hive_inventory::node::NodeStatus;
use hive_inventory::seed::Seed;
use rustix::net::getsockname;
use rustix::net::sockopt::socket_acceptconn;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

pub use hive_testkit::Switch;
use hive_testkit::{HostSpec, Namespace};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::runtime::Runtime;

/// What a machine runs: its engine, then hived as its first process.
const MACHINE: &str = r#"
[ -z "$6" ] || PATH=$6/usr/sbin:$6/usr/bin:$PATH
# As systemd would: both are started again half a second after they end. On a busy machine Docker gives its containerd up.
while :; do
    (exec_dockerd "$1" "$1/run")
    sleep 0.5
done &
[ -z "$5" ] || while :; do "$5" --below "$1" >>"$1/follow.log" 2>&1; sleep 0.5; done &
exec "$4" --below "$1" >>"$1/hived.log" 2>&1
"#;

/// What questions to engines run on.
pub fn runtime() -> Runtime {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().unwrap()
}

/// The reason, if any, why these tests cannot run here.
pub fn missing() -> Option<String> {
    hive_testkit::missing(&["dockerd"])
}

/// A machine. Dropping it is a power cut.
pub struct Machine {
    folder: PathBuf,
    name: String,
    address: Ipv4Addr,
    port: String,
    power: Option<Namespace>,
    /// Whether `follow-swarm-service` runs on it.
    pub follows: bool,
    /// The directory with hive's daemons.
    pub daemons: PathBuf,
    /// The root of another Docker than the one in `PATH`, or else empty.
    pub engine: String,
}

impl Machine {
    /// A machine with a blank disk below `site`, and its seed, off.
    pub fn new(site: &Path, name: &str, address: Ipv4Addr) -> Self {
        Self {
            folder: site.join(name),
            name: name.to_owned(),
            address,
            port: format!("v{}", address.octets()[3]),
            power: None,
            follows: false,
            daemons: Path::new(env!("CARGO_BIN_EXE_hived")).with_file_name(""),
            engine: String::new(),
        }
    }

    /// Power on. What lies in memory on a real machine is new each time.
    pub fn on(&mut self, switch: &Switch, seed: &Seed) {
        let _ = fs::remove_dir_all(self.folder.join("run"));
        let paths = self.paths();
        fs::create_dir_all(paths.seed.parent().unwrap()).unwrap();
        fs::write(&paths.seed, serde_json::to_vec(seed).unwrap()).unwrap();
        File::create(self.folder.join("dockerd.log")).unwrap();
        let daemon = |name| self.daemons.join(name).display().to_string();
        let follow = self.follows.then(|| daemon("follow-swarm-service"));
        let arguments = [&*daemon("hived"), &follow.unwrap_or_default(), &self.engine];
        let host = HostSpec {
            directory: &self.folder,
            name: seed.short_name(),
            address: &self.address.to_string(),
            port: &self.port,
        };
        self.power = Some(host.start(switch, MACHINE, &arguments));
    }

    /// Pulls its cable out of the switch, or puts it back. Neither end sees its link go down.
    pub fn plug(&self, switch: &Switch, in_it: bool) {
        match in_it {
            true => switch.ip(&["link", "set", &self.port, "master", "br0"]),
            false => switch.ip(&["link", "set", &self.port, "nomaster"]),
        }
    }

    /// A duplicate of the socket on which the machine listens at a TCP port. It keeps the port in use after its owner has
    /// closed it.
    pub fn listener(&self, port: u16) -> Option<OwnedFd> {
        let is_listener = |socket: &OwnedFd| {
            let address = getsockname(socket)
                .ok()
                .and_then(|address| SocketAddr::try_from(address).ok());
            address.is_some_and(|address| address.port() == port)
                && socket_acceptconn(socket) == Ok(true)
        };
        self.processes().into_iter().find_map(|pid| {
            let process = pidfd_open(pid, PidfdFlags::empty()).ok()?;
            let entries = fs::read_dir(format!("/proc/{}/fd", pid.as_raw_pid()))
                .ok()?
                .flatten();
            let numbers = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
            let mut duplicates =
                numbers.flat_map(|number| pidfd_getfd(&process, number, PidfdGetfdFlags::empty()));
            duplicates.find(is_listener)
        })
    }

    /// The machine's first process and all its descendants.
    fn processes(&self) -> Vec<Pid> {
        let mut pending = vec![self.power.as_ref().unwrap().pid().cast_signed()];
        let mut all = Vec::new();
        while let Some(pid) = pending.pop() {
            all.extend(Pid::from_raw(pid));
            for thread in fs::read_dir(format!("/proc/{pid}/task"))
                .into_iter()
                .flatten()
                .flatten()
            {
                let children =
                    fs::read_to_string(thread.path().join("children")).unwrap_or_default();
                pending.extend(children.split_whitespace().flat_map(str::parse::<i32>));
            }
        }
        all
    }

    /// What a command within its namespaces prints.
    pub fn within(&self, words: &[&str]) -> String {
        let Some(space) = &self.power else {
            return String::new();
        };
        let output = space.within(words);
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Sends a signal to the machine's first process and all its descendants.
    #[allow(dead_code, reason = "not every test stalls a machine")]
    pub fn signal(&self, signal: rustix::process::Signal) {
        for pid in self.processes() {
            let _ = rustix::process::kill_process(pid, signal);
        }
    }

    /// Sends a signal to the machine's dockerd.
    pub fn signal_dockerd(&self, signal: rustix::process::Signal) {
        // The PID is of the machine's namespace.
        let pid = fs::read_to_string(self.folder.join("run/docker.pid")).unwrap();
        let kill = format!("kill -{} {} && echo sent", signal.as_raw(), pid.trim());
        assert_eq!(self.within(&["sh", "-c", &kill]).trim(), "sent");
    }

    /// A power cut.
    pub fn off(&mut self) {
        self.power = None;
    }

    /// A new disk; the machine has to be off.
    pub fn wipe(&self) {
        assert!(self.power.is_none());
        fs::remove_dir_all(&self.folder).unwrap();
    }

    /// What hived told last; `None` before it told anything.
    pub fn status(&self) -> Option<NodeStatus> {
        let text = fs::read(self.paths().status).ok()?;
        Some(serde_json::from_slice(&text).unwrap())
    }

    /// The list of nodes as the engine of this machine has it.
    pub async fn nodes(&self) -> Vec<Node> {
        let docker = self.docker();
        docker.list_nodes(None).await.unwrap()
    }

    /// Until when the certificate holds that the swarm gave this machine, in seconds since 1970.
    pub fn certificate_ends(&self) -> u64 {
        let certificate = CertificateDer::from_pem_file(self.paths().docker_certificate);
        certificate::facts(&certificate.unwrap()).unwrap().not_after
    }

    /// The engine of this machine.
    pub fn docker(&self) -> Docker {
        let socket = self.paths().docker.display().to_string();
        Docker::connect_with_unix(&socket, 30, API_DEFAULT_VERSION).unwrap()
    }

    /// `hived WORDS…` on this machine: whether it went well, and what it said.
    pub fn hived(&self, words: &[&str]) -> (bool, String) {
        let output = Command::new(env!("CARGO_BIN_EXE_hived"))
            .arg("--below")
            .arg(&self.folder)
            .args(words)
            .output()
            .unwrap();
        let said = [output.stdout, output.stderr].concat();
        (
            output.status.success(),
            String::from_utf8_lossy(&said).into_owned(),
        )
    }

    /// What is worth reading after a failure.
    pub fn story(&self) -> String {
        let log = fs::read_to_string(self.folder.join("hived.log")).unwrap_or_default();
        let status = self.hived(&["status"]).1;
        let follow = fs::read_to_string(self.folder.join("follow.log")).unwrap_or_default();
        format!("=== {}\n{status}{log}{follow}", self.name)
    }

    fn paths(&self) -> Paths {
        Paths::below(&self.folder)
    }
}

/// Waits until `there`; a failure tells the machines' stories.
pub fn wait(what: &str, machines: &[&Machine], there: impl Fn() -> bool) {
    let start = Instant::now();
    // Far more than it takes: it ends a test that hangs and judges nothing.
    while start.elapsed() < Duration::from_secs(240) {
        if there() {
            eprintln!("{what}: after {:.0} s", start.elapsed().as_secs_f64());
            return;
        }
        sleep(Duration::from_millis(300));
    }
    let stories: Vec<String> = machines.iter().map(|machine| machine.story()).collect();
    panic!("waited in vain: {what}\n{}", stories.join("\n"));
}
