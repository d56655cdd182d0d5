//! Boots a disk as a cloud instance, in a network namespace with no route out.

mod checks;
mod hardware;
mod metadata;
mod network;

use std::convert::Infallible;
use std::fs;
use std::io::Read;
use std::net::{Ipv4Addr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

pub use hive_inventory::cloud::Platform;
use hive_qemu::{Patience, Vm, VmConfig};
pub use metadata::Metadata;
use network::Network;
pub use network::{METADATA_ADDRESS, isolate};

/// What to boot.
#[derive(Debug, Clone)]
pub struct Instance {
    /// The cloud to imitate.
    pub platform: Platform,
    /// The directory for logs and the other disks.
    pub dir: PathBuf,
    /// The raw boot disk. It is used in place.
    pub disk: PathBuf,
    /// The size to which the boot disk is extended.
    pub disk_gib: u64,
    /// The size of the mirror disk. A blank ephemeral disk of the same size is attached before it.
    pub mirror_gib: Option<u64>,
    /// The user data, or the value of the seed's metadata key (Google Cloud).
    pub user_data: String,
    /// Whether the user data is on an OpenStack config drive too.
    pub config_drive: bool,
    /// The address that DHCP leases.
    pub private_ip: Ipv4Addr,
    /// An address that is translated to the private one.
    pub public_ip: Option<Ipv4Addr>,
}

/// A running instance with its network. Dropping it stops both.
#[derive(Debug)]
pub struct Guest {
    vm: Vm,
    metadata: Metadata,
    address: Ipv4Addr,
    config_drive: bool,
    _network: Network,
}

impl Guest {
    /// Starts the instance. The calling thread must be [isolated](isolate).
    pub fn boot(instance: Instance) -> Self {
        fs::create_dir_all(&instance.dir).unwrap();
        let network = Network::start(&instance);
        let metadata = Metadata::start(instance.platform, &instance.user_data);
        let config = VmConfig::new(instance.platform.id(), &instance.dir).memory(1536);
        let arguments: Vec<String> = hardware::create(&instance)
            .into_iter()
            .flat_map(|(option, value)| [option.to_owned(), value])
            .collect();
        Self {
            vm: Vm::start_with_arguments(config, &arguments).unwrap(),
            metadata,
            address: instance.public_ip.unwrap_or(instance.private_ip),
            config_drive: instance.config_drive,
            _network: network,
        }
    }

    /// Polls until `check` returns a value.
    pub fn wait<T>(&self, what: &str, mut check: impl FnMut() -> Option<T>) -> T {
        let timeout = Patience::measured()
            .unwrap()
            .scale(Duration::from_secs(300));
        let result = self
            .vm
            .wait_until(what, timeout, || Ok::<_, Infallible>(check()));
        result.unwrap_or_else(|error| panic!("{error}\n{}", self.console()))
    }

    /// Waits until sshd sends its banner.
    pub fn wait_for_ssh(&self, port: u16) {
        let timeout = Duration::from_secs(5);
        self.wait("sshd", || {
            let mut stream =
                TcpStream::connect_timeout(&(self.address, port).into(), timeout).ok()?;
            stream.set_read_timeout(Some(timeout)).ok()?;
            stream.read_exact(&mut [0; 4]).ok()
        });
    }

    /// The virtual machine.
    pub fn vm(&self) -> &Vm {
        &self.vm
    }

    /// The metadata mock.
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// The serial console output so far.
    pub fn console(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.vm.serial_log()).unwrap()).into_owned()
    }
}
