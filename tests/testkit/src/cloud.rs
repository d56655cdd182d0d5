//! Cloud emulators in a network namespace with no route out. Their sources are in `tests/testkit/cloud/`.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Write};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// What tests need to know about an emulated cloud.
#[derive(Debug)]
pub struct Vendor {
    /// The `provider` of a stage.
    pub provider: &'static str,
    /// The emulator's module.
    pub emulator: &'static str,
    /// Installs what the emulator needs and returns its interpreter. The first call may need the network.
    pub install: fn() -> Result<PathBuf, String>,
    /// Whether the user data of an existing instance can change.
    pub has_mutable_user_data: bool,
    /// The emulated region.
    pub region: &'static str,
    /// Two instance types that can boot the image.
    pub instance_types: [&'static str; 2],
    /// Instance types that cannot, each with the reason.
    pub unsuitable: &'static [(&'static str, &'static str)],
    /// The name by which the guest finds its mirror disk.
    pub mirror_device: &'static str,
}

/// Amazon EC2.
pub const AWS: Vendor = Vendor {
    provider: "aws",
    emulator: "aws",
    install: Emulator::install,
    has_mutable_user_data: true,
    region: "us-east-1",
    instance_types: ["t3.medium", "t3.large"],
    unsuitable: &[
        ("m4.large", "does not support UEFI"),
        ("t4g.medium", "is not x86-64"),
    ],
    mirror_device: "/dev/sdf",
};

/// Google Cloud.
pub const GCP: Vendor = Vendor {
    provider: "gcp",
    emulator: "gcp",
    install: Emulator::install,
    has_mutable_user_data: true,
    region: "us-central1",
    instance_types: ["n2-standard-2", "n2-standard-4"],
    unsuitable: &[
        ("t2a-standard-1", "is not x86-64"),
        ("n9-huge", "has no machine type"),
    ],
    mirror_device: "hive-mirror",
};

/// Microsoft Azure.
pub const AZURE: Vendor = Vendor {
    provider: "azure",
    emulator: "azure_fake",
    install: plain_python,
    has_mutable_user_data: true,
    region: "japaneast",
    instance_types: ["Standard_D2s_v5", "Standard_D4s_v5"],
    unsuitable: &[
        ("Standard_D2_v3", "does not support UEFI"),
        ("Standard_D2ps_v5", "is not x86-64"),
        ("Standard_Z9", "has no VM size"),
    ],
    mirror_device: "lun0",
};

/// Azure with Azurite and the generated clients. Slow to install and to start.
pub const AZURE_REFERENCE: Vendor = Vendor {
    emulator: "azure_reference",
    install: install_azure,
    ..AZURE
};

/// OpenStack.
pub const OPENSTACK: Vendor = Vendor {
    provider: "openstack",
    emulator: "openstack_fake",
    install: plain_python,
    has_mutable_user_data: false,
    region: "RegionOne",
    instance_types: ["m1.medium", "m1.large"],
    unsuitable: &[("a1.medium", "is not x86-64"), ("m9.tiny", "has no flavor")],
    mirror_device: "volume",
};

/// OpenStack with Keystone, Glance and Nova's schemas. Slow to start.
pub const OPENSTACK_REFERENCE: Vendor = Vendor {
    emulator: "openstack_reference",
    install: debian_openstack,
    ..OPENSTACK
};

fn plain_python() -> Result<PathBuf, String> {
    crate::missing(&["python3"]).map_or(Ok("python3".into()), Err)
}

fn install_azure() -> Result<PathBuf, String> {
    const AZURITE: &str = "azurite@3.35.0";
    crate::missing(&["python3", "npm"]).map_or(Ok(()), Err)?;
    let venv = crate::venv(&[
        "azure-mgmt-compute==39.1.0",
        "azure-mgmt-network==33.2.0",
        "azure-mgmt-resource==26.0.0",
        "azure-mgmt-storage==25.3.0",
    ])?;
    let stamp = venv.join(AZURITE);
    if !stamp.exists() {
        let options = ["--ignore-scripts", "--no-audit", "--prefix"];
        crate::python::run(
            Command::new("npm")
                .args(["install", AZURITE])
                .args(options)
                .arg(&venv),
        )?;
        std::fs::write(stamp, "").unwrap();
    }
    Ok(venv.join("bin/python"))
}

fn debian_openstack() -> Result<PathBuf, String> {
    plain_python()?;
    let packages = PathBuf::from("/usr/lib/python3/dist-packages");
    match ["keystone", "glance", "nova"]
        .into_iter()
        .find(|name| !packages.join(name).exists())
    {
        Some(name) => Err(format!("python3-{name} is not installed")),
        None => Ok("/usr/bin/python3".into()),
    }
}

impl Vendor {
    /// An `inventory/hive.yml` with the stage `private`. More of the stage's keys can be appended.
    pub fn inventory(&self, hosts: usize) -> String {
        format!(
            "plugin: hive_inventory
name: hive.example
stages:
  private:
    provider: {}
    region: {}
    instance_type: {}
    cidr: 192.168.0.0/24
    separate_repository: false
    number_of_hosts: {hosts}
    mirrored_disk_size: 10
",
            self.provider, self.region, self.instance_types[0]
        )
    }
}

/// A failure that each distinct API call suffers once.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Fault {
    /// A permanent error, with no effect.
    Rejected,
    /// A write takes effect, but the client gets a permanent error, as if it had been killed.
    Interrupted,
    /// The call takes effect, but the client gets a server error.
    Unanswered,
    /// A rate limit.
    Throttled,
    /// The credentials have expired. Once per operation.
    Expired,
    /// The quota of public addresses is used up.
    Quota,
}

/// The contents and history of the emulated account.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub struct State {
    /// The type of each resource, by identifier.
    pub resources: BTreeMap<String, String>,
    /// The instances that the client created, ordered by private address.
    pub instances: Vec<Instance>,
    /// Inbound rules: `FIRST-LAST/PROTOCOL from SOURCE`, or `internal`.
    pub rules: BTreeSet<String>,
    /// The operations so far that were not reads.
    pub writes: Vec<String>,
    /// The number of faults since [`Emulator::inject`].
    pub injected: usize,
}

/// An instance as the client requested it.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[allow(missing_docs, reason = "named as in the clouds' APIs")]
pub struct Instance {
    pub id: String,
    pub running: bool,
    pub instance_type: String,
    pub private_ip: Ipv4Addr,
    pub public_ip: Option<Ipv4Addr>,
    pub user_data: String,
    /// A raw disk, rebuilt from the uploaded bytes.
    pub image: PathBuf,
    pub disks: Vec<Disk>,
}

/// A disk of an instance.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub struct Disk {
    /// Its device name.
    pub device: String,
    /// Its size.
    pub gib: u64,
    /// The customer key that encrypts it.
    pub key: Option<String>,
}

/// A running emulator. It exits on drop, or with the test process.
#[derive(Debug)]
pub struct Emulator {
    child: Mutex<Child>,
    /// The endpoints and credentials that [`Self::command`] passes on.
    pub environment: BTreeMap<String, String>,
}

impl Emulator {
    /// Installs the AWS and Google emulators and returns their interpreter. The first call needs the network.
    ///
    /// # Errors
    /// The reason why they cannot run on this machine.
    pub fn install() -> Result<PathBuf, String> {
        crate::missing(&["python3", "tar"]).map_or(Ok(()), Err)?;
        let venv = crate::venv(&[
            "moto[ec2]==5.2.5",
            "botocore==1.45.8",
            "flask==3.1.3",
            "flask-cors==6.0.5",
            "gcp-storage-emulator==2026.7.19",
            "google-api-python-client==2.204.1",
        ])?;
        Ok(venv.join("bin/python"))
    }

    /// Starts an emulator in a new network namespace.
    pub fn start(vendor: &Vendor) -> Result<Self, String> {
        Ok(Self::spawn(
            Command::new("unshare").arg("-n").arg((vendor.install)()?),
            vendor,
        ))
    }

    /// Starts an emulator in the calling thread's network namespace. Panics if that has any route.
    pub fn start_here(vendor: &Vendor) -> Self {
        Self::spawn(&mut Command::new((vendor.install)().unwrap()), vendor)
    }

    fn spawn(python: &mut Command, vendor: &Vendor) -> Self {
        python.args([
            concat!(env!("CARGO_MANIFEST_DIR"), "/cloud/main.py"),
            vendor.emulator,
        ]);
        let child = clean(python)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut emulator = Self {
            child: Mutex::new(child),
            environment: BTreeMap::new(),
        };
        emulator.environment = emulator.call(json!(["environment"]));
        emulator
    }

    /// Calls a method of the emulator: `[METHOD, ARGUMENT...]`.
    pub fn call<T: DeserializeOwned>(&self, request: Value) -> T {
        let (mut child, mut line) = (self.child.lock().unwrap(), String::new());
        writeln!(child.stdin.as_mut().unwrap(), "{request}").unwrap();
        BufReader::new(child.stdout.as_mut().unwrap())
            .read_line(&mut line)
            .unwrap();
        // A failure must not poison the lock for later tests.
        drop(child);
        serde_json::from_str(&line)
            .unwrap_or_else(|error| panic!("the emulator failed at {request}: {error}: {line}"))
    }

    /// A command in the emulator's namespace that has only the emulator's credentials.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command
            .args(["-n", "-t", &self.child.lock().unwrap().id().to_string()])
            .arg(program);
        clean(&mut command).envs(&self.environment);
        command
    }

    /// Panics if a request violated the vendor's API model or changed a foreign resource.
    pub fn assert_valid_requests(&self) {
        let violations: Vec<String> = self.call(json!(["get_violations"]));
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }

    /// The account as it is now.
    pub fn state(&self) -> State {
        let mut state: State = self.call(json!(["state"]));
        state.instances.sort_by_key(|instance| instance.private_ip);
        state
    }

    /// Empties the account and restores the default settings.
    pub fn reset(&self) {
        self.call(json!(["reset"]))
    }

    /// Starts or stops injecting a fault.
    pub fn inject(&self, fault: Option<Fault>) {
        self.call(json!(["inject", fault]))
    }

    /// Limits the items in one response to a list request.
    pub fn set_page_size(&self, size: usize) {
        self.call(json!(["set_page_size", size]))
    }

    /// Delays every response.
    pub fn set_latency(&self, latency: Duration) {
        self.call(json!(["set_latency", latency.as_secs_f64()]))
    }

    /// Deletes an instance without the client's knowledge.
    pub fn lose_instance(&self, id: &str) {
        self.call(json!(["lose_instance", id]))
    }

    /// Creates a network and the host with this full name, as hive-builder does.
    pub fn add_legacy_host(&self, name: &str) {
        self.call(json!(["add_legacy_host", name]))
    }

    /// Reserves a public address as the operator would.
    pub fn reserve_address(&self) -> Ipv4Addr {
        self.call(json!(["reserve_address"]))
    }
}

/// Hides the developer's credentials and proxies, and turns off the lookup of metadata services.
fn clean(command: &mut Command) -> &mut Command {
    command
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.envs([
        ("HOME", "/nonexistent"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("NO_GCE_CHECK", "true"),
    ])
}

impl Drop for Emulator {
    fn drop(&mut self) {
        if let Ok(child) = self.child.get_mut() {
            // Closes its input, on which it removes its files and exits.
            let _ = child.wait();
        }
    }
}
