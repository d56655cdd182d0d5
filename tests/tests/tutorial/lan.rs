//! The operator's network, in a namespace with no route out: three servers, DHCP, a webhook and backup storage.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::sync::{Arc, Mutex};
use std::thread;

use hive_qemu::{Disk, Interface, Mac, Vm, VmConfig};
use hive_tests::install::{Installer, empty_disk};
use hive_tests::{Site, cloud_guest, said};

pub const WEBHOOK: &str = "192.168.10.1:8080";
pub const STORAGE: &str = "192.168.10.1:8000";
pub const HOSTS: [&str; 3] = ["hive0", "hive1", "hive2"];
const BRIDGE: &str = "ip link add lan type bridge
    ip address add 192.168.10.1/24 dev lan
    ip link set lan up";

pub struct Lan {
    machines: [VmConfig; 3],
    running: [Option<Vm>; 3],
    daemons: [Child; 2],
    /// The webhook's requests.
    messages: Arc<Mutex<Vec<String>>>,
}

fn mac(index: usize) -> Mac {
    Mac::local(index.try_into().unwrap())
}

fn nic(index: usize) -> Vec<String> {
    vec![
        "-netdev".into(),
        format!("tap,id=lan,ifname=tap{index},script=no,downscript=no"),
        "-device".into(),
        format!("virtio-net-pci,netdev=lan,mac={},romfile=", mac(index)),
    ]
}

fn daemon(site: &Site, program: &str, arguments: &[&str]) -> Child {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", program]);
    command.args(arguments).current_dir(site.path(""));
    let log = File::create(site.path(&format!("{program}.log"))).unwrap();
    command.stderr(log).spawn().unwrap()
}

fn receive(mut stream: &TcpStream) -> Option<String> {
    let mut reader = BufReader::new(stream);
    let lines = (&mut reader).lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
    let length = head.iter().find_map(|line| {
        let line = line.to_lowercase();
        line.strip_prefix("content-length: ")?.parse().ok()
    })?;
    let mut message = head.join("\n") + "\n\n";
    reader.take(length).read_to_string(&mut message).ok()?;
    let response = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    stream.write_all(response).ok()?;
    Some(message)
}

impl Lan {
    /// Moves the calling thread into the namespace. Files go into the directory of `site`.
    pub fn start(site: &Site) -> Self {
        cloud_guest::isolate();
        let mut script = BRIDGE.to_owned();
        let mut dhcp =
            "port=0\nno-ping\nleasefile-ro\ndhcp-authoritative\ndhcp-range=192.168.10.0,static\n"
                .to_owned();
        for index in 0..HOSTS.len() {
            script += &format!(
                "\nip tuntap add tap{index} mode tap; ip link set tap{index} master lan up"
            );
            dhcp += &format!("dhcp-host={},192.168.10.{}\n", mac(index), 11 + index);
        }
        let output = Command::new("sh").args(["-ec", &script]).output().unwrap();
        assert!(output.status.success(), "{}", said(&output));
        fs::write(site.path("dnsmasq.conf"), dhcp).unwrap();

        let messages = Arc::new(Mutex::new(Vec::new()));
        let (listener, received) = (TcpListener::bind(WEBHOOK).unwrap(), Arc::clone(&messages));
        thread::spawn(move || {
            for message in listener.incoming().flatten().filter_map(|s| receive(&s)) {
                println!("webhook: {message:?}");
                received.lock().unwrap().push(message);
            }
        });
        let rclone = ["--config=", "serve", "restic", "--addr", STORAGE, "storage"];
        Self {
            machines: HOSTS.map(|name| {
                let disk = empty_disk(site, &format!("{name}.raw"), 64, Interface::Virtio);
                VmConfig::new(name, site.path(name)).memory(2048).disk(disk)
            }),
            running: Default::default(),
            daemons: [
                daemon(site, "dnsmasq", &["--no-daemon", "-C", "dnsmasq.conf"]),
                daemon(site, "rclone", &rclone),
            ],
            messages,
        }
    }

    /// Installs all servers from a USB drive, and returns the console output of the first.
    pub fn install(&self, drive: &Path) -> String {
        let installers = [0, 1, 2].map(|index| {
            let mut config = self.machines[index].clone();
            let drive = Disk::raw(drive).interface(Interface::UsbStick).readonly();
            config.disks.insert(0, drive);
            Installer::start(&config, &nic(index))
        });
        for (installer, host) in installers.iter().zip(HOSTS) {
            installer.answer("type a number", host);
        }
        installers[0].expect("powering off");
        let console = installers[0].console();
        installers.into_iter().for_each(Installer::finish);
        console
    }

    pub fn power_on(&mut self, index: usize) {
        let vm = Vm::start_with_arguments(self.machines[index].clone(), &nic(index));
        self.running[index] = Some(vm.unwrap());
    }

    pub fn pull_cord(&mut self, index: usize) {
        self.running[index].take().unwrap().power_cut().unwrap();
    }

    /// Succeeds if one request to the webhook had all of these texts.
    pub fn has_received(&self, texts: &[&str]) -> Result<(), String> {
        let messages = self.messages.lock().unwrap();
        let matches = |message: &String| texts.iter().all(|text| message.contains(text));
        let is_found = messages.iter().any(matches);
        is_found.then_some(()).ok_or(format!("{messages:?}"))
    }
}

impl Drop for Lan {
    fn drop(&mut self) {
        for daemon in &mut self.daemons {
            drop(daemon.kill().and_then(|()| daemon.wait()));
        }
    }
}
