//! Installing VMs from install media.

use std::convert::Infallible;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::time::Duration;

use hive_inventory::architecture::Architecture;
use hive_qemu::{
    Disk, Forward, Interface, Lifetime, Mac, Network, Nic, Patience, Switch, Vm, VmConfig,
    create_raw,
};

use crate::Site;

/// The time that one step of an installation or a boot may take.
pub fn timeout() -> Duration {
    let base = Duration::from_secs(600);
    Patience::measured().unwrap().scale(base).max(base)
}

/// Installs from a CD without keyboard input and returns once the VM has powered off.
pub fn from_iso(config: &VmConfig, iso: &Path) {
    Installer::start(config, &cdrom(iso)).finish();
}

const SATA_CD: &[&str] = &["ide-cd,drive=cd,bus=ide.5,bootindex=0"];
const USB_CD: &[&str] = &[
    "qemu-xhci,addr=10",
    "usb-bot,id=bot",
    "scsi-cd,drive=cd,bus=bot.0,bootindex=0",
];

/// QEMU arguments for a CD drive that is first in the boot order.
pub fn cdrom(iso: &Path) -> Vec<String> {
    cd_drive(iso, SATA_CD)
}

fn cd_drive(iso: &Path, devices: &[&str]) -> Vec<String> {
    let drive = format!(
        "if=none,id=cd,format=raw,readonly=on,file={}",
        iso.display()
    );
    let devices = devices.iter().flat_map(|device| ["-device", device]);
    ["-drive", &drive]
        .into_iter()
        .chain(devices)
        .map(str::to_owned)
        .collect()
}

/// Creates an empty disk in the site directory.
pub fn empty_disk(site: &Site, name: &str, gib: u64, interface: Interface) -> Disk {
    create_raw(&site.path(name), gib << 30).unwrap();
    Disk::raw(site.path(name))
        .interface(interface)
        .unsafe_cache()
}

/// A VM that runs the installer, and its serial console.
#[derive(Debug)]
pub struct Installer {
    /// The VM.
    pub vm: Vm,
}

impl Installer {
    /// Starts the VM with the 1 GiB of RAM that the installer must fit in.
    pub fn start(config: &VmConfig, arguments: &[String]) -> Self {
        let _ = fs::remove_file(config.dir.join("serial.log"));
        Self {
            vm: Vm::start_with_arguments(config.clone().memory(1024), arguments).unwrap(),
        }
    }

    /// The console output of this start.
    pub fn console(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.vm.serial_log()).unwrap_or_default()).into_owned()
    }

    /// Waits for a prompt or message.
    pub fn expect(&self, text: &str) {
        let outcome = self.vm.wait_until(text, timeout(), || {
            let console = self.console();
            let found = console.contains(text);
            Ok::<_, Infallible>(
                (found || console.contains("press Enter to restart")).then_some(found),
            )
        });
        assert!(
            matches!(outcome, Ok(true)),
            "expected {text:?}: {outcome:?}\n{}",
            self.console()
        );
    }

    /// Waits for a prompt and types a line.
    pub fn answer(&self, prompt: &str, line: &str) {
        self.expect(prompt);
        let mut serial = self.vm.serial().unwrap();
        serial.write_all(format!("{line}\n").as_bytes()).unwrap();
        // QEMU drops unread input on disconnect, so wait for the echo.
        serial
            .set_read_timeout(Some(Duration::from_secs(10)))
            .unwrap();
        let _ = BufReader::new(serial)
            .lines()
            .map_while(Result::ok)
            .find(|echo| echo.trim() == line);
    }

    /// Waits until the installer reports success and powers off.
    pub fn finish(self) {
        self.expect("powering off");
        // This skips the pause, unless that has passed.
        let _serial = self
            .vm
            .serial()
            .inspect(|mut serial| drop(serial.write_all(b"\n")));
        assert!(self.vm.wait_exit(timeout()).unwrap().by_guest());
    }
}

/// Single-disk servers of a kickstart stage that uses hive-builder's keys only. They share a VLAN
/// and have no route out.
#[derive(Debug)]
pub struct Rack<'a> {
    site: &'a Site,
    hosts: u32,
    architecture: Architecture,
    switch: Switch,
}

impl<'a> Rack<'a> {
    /// Replaces the site's hive definition.
    pub fn new(site: &'a Site, hosts: u32) -> Self {
        let list =
            |address: fn(u32) -> String| (0..hosts).map(address).collect::<Vec<_>>().join(", ");
        let private = list(|index| format!("192.168.77.{}", index + 4));
        let outside = list(outside_address);
        let definition = format!(
            "plugin: hive_inventory
name: hive.example
stages:
  private:
    provider: kickstart
    separate_repository: false
    number_of_hosts: {hosts}
    cidr: 192.168.77.0/24
    ip_address_list: [{private}]
    disk_size: 10
    kickstart_config:
      iso_src: AlmaLinux-9-x86_64-minimal.iso
      iso_dest: install.iso
      networks:
        - {{interface: enp0s3, ips: [{outside}], netmask: 255.255.255.0, gateway: 10.0.2.2}}
        - {{interface: enp0s4, vlanid: 30, ips: [{private}], netmask: 255.255.255.0}}
"
        );
        fs::write(site.path("inventory/hive.yml"), definition).unwrap();
        let switch = Switch::start(&site.path("switch"), Lifetime::Tied).unwrap();
        Self {
            site,
            hosts,
            architecture: Architecture::Amd64,
            switch,
        }
    }

    /// Makes the stage and its machines arm64. That firmware cannot boot from SATA, so they have NVMe disks and USB CD drives.
    #[must_use]
    pub fn arm64(mut self) -> Self {
        self.site.image("architecture: arm64");
        // The NVMe disk takes a PCI slot.
        self.site.edit("enp0s4", "enp0s5");
        self.site.edit("enp0s3", "enp0s4");
        self.architecture = Architecture::Arm64;
        self
    }

    /// Installs the hosts one by one from `install.iso`, starts them with these TCP ports
    /// forwarded, and points `ssh_config` at them.
    pub fn install_and_start(&self, ports: &[u16]) -> Vec<Vm> {
        let configs: Vec<VmConfig> = (0..self.hosts)
            .map(|index| self.machine(index, ports))
            .collect();
        let drive = cd_drive(
            &self.site.path("install.iso"),
            self.architecture.select(SATA_CD, USB_CD),
        );
        for config in &configs {
            let installer = Installer::start(config, &drive);
            if self.hosts > 1 {
                installer.answer("type a number", &config.name);
            }
            installer.finish();
        }
        let vms: Vec<Vm> = configs
            .into_iter()
            .map(|config| Vm::start(config).unwrap())
            .collect();
        for (vm, index) in vms.iter().zip(0..) {
            forward_to(vm, &outside_address(index));
        }
        let forward = |vm: &Vm| {
            format!(
                "Host {0} {0}.*\n  HostName 127.0.0.1\n  Port {1}\n",
                vm.name(),
                vm.forwarded(22).unwrap().port()
            )
        };
        let (config, forwards) = (
            self.site.path(".hive/private/ssh_config"),
            self.site.path("ssh_forwards"),
        );
        fs::write(&forwards, vms.iter().map(forward).collect::<String>()).unwrap();
        let text = fs::read_to_string(&config).unwrap();
        fs::write(config, format!("Include {}\n{text}", forwards.display())).unwrap();
        vms
    }

    fn machine(&self, index: u32, ports: &[u16]) -> VmConfig {
        let name = format!("p-hive{index}");
        let mut config = VmConfig::new(&name, self.site.path(&name));
        config.program = self.architecture.qemu().into();
        config
            .memory(1536)
            .disk(empty_disk(
                self.site,
                &format!("{name}.raw"),
                12,
                self.architecture.select(Interface::Sata, Interface::Nvme),
            ))
            .nic(isolated_nic(Mac::local(2 * index), ports))
            .nic(Nic::switch(
                Mac::local(2 * index + 1),
                self.switch.port(&name).unwrap(),
            ))
    }
}

fn outside_address(index: u32) -> String {
    format!("10.0.2.{}", index + 15)
}

/// Points the forwards of the first interface at a static address instead of QEMU's DHCP lease.
fn forward_to(vm: &Vm, address: &str) {
    let monitor = |line: String| {
        vm.execute(
            "human-monitor-command",
            serde_json::json!({"command-line": line}),
        )
        .unwrap()
    };
    for Forward { host, guest, .. } in vm.config().forwards() {
        monitor(format!("hostfwd_remove net0 tcp:127.0.0.1:{host}"));
        let error = monitor(format!(
            "hostfwd_add net0 tcp:127.0.0.1:{host}-{address}:{guest}"
        ));
        assert_eq!(error, "");
    }
}

/// An interface with no route out, on which ssh and these TCP ports are forwarded.
pub fn isolated_nic(mac: Mac, ports: &[u16]) -> Nic {
    let forwards = [22]
        .iter()
        .chain(ports)
        .map(|port| Forward::tcp(*port))
        .collect();
    Nic {
        mac,
        network: Network::User {
            forwards,
            isolated: true,
        },
        netboot: false,
    }
}
