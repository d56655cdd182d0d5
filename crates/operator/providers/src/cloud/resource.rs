//! Cloud resources in a form that is common to all clouds.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context, Result};

/// Resource types in creation order. A cloud uses only those that it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(
    not(feature = "aws"),
    allow(dead_code, reason = "only EC2 has some of them")
)]
pub enum Kind {
    /// Contains all other resources.
    Group,
    /// Contains the images.
    Gallery,
    /// Temporary storage for an upload.
    Bucket,
    UploadDisk,
    /// Backs the image of the same name.
    Snapshot,
    Image,
    Network,
    Gateway,
    Attachment,
    Route,
    Subnet,
    Router,
    /// Connects the subnet of the same name.
    RouterPort,
    SecurityGroup,
    Rule,
    /// Stores the `nfs` volumes.
    NfsServer,
    /// The NFS server's address in the subnet of the same name.
    MountTarget,
    /// Keeps hosts on separate hardware.
    PlacementGroup,
    /// The operator's `hive_published_ip`: used, but never created or deleted.
    ReservedAddress,
    Address,
    Interface,
    /// Created for an instance whose launch did not happen. It holds no data.
    UnusedDisk,
    /// Disks are created and deleted with their instance. They are listed so that they can grow.
    BootDisk,
    MirrorDisk,
    Instance,
    Association,
    BalancerAddress,
    HealthCheck,
    /// The hosts behind one port on AWS, or in one zone and subnet on Google Cloud.
    TargetGroup,
    Balancer,
    Listener,
    /// The references from network interfaces to the load balancer.
    Membership,
}

impl Kind {
    /// Whether resources of this type belong to one host and have its short name.
    pub fn is_per_host(self) -> bool {
        (Self::ReservedAddress..=Self::Association).contains(&self)
    }

    pub fn is_disk(self) -> bool {
        matches!(self, Self::BootDisk | Self::MirrorDisk)
    }

    /// Whether resources of this type are part of the load balancer.
    pub fn is_balancing(self) -> bool {
        self >= Self::BalancerAddress
    }

    /// Whether publishing creates resources of this type.
    pub fn is_published(self) -> bool {
        self <= Self::Image
    }

    /// Whether resources of this type hold an upload until its image exists.
    pub fn is_temporary(self) -> bool {
        matches!(self, Self::Bucket | Self::UploadDisk)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Group => "resource group",
            Self::Gallery => "image gallery",
            Self::Bucket => "bucket",
            Self::UploadDisk => "upload disk",
            Self::Snapshot => "snapshot",
            Self::Image => "image",
            Self::Network => "network",
            Self::Gateway => "internet gateway",
            Self::Attachment => "gateway attachment",
            Self::Route => "default route",
            Self::Subnet => "subnet",
            Self::Router => "router",
            Self::RouterPort => "router port",
            Self::SecurityGroup => "security group",
            Self::Rule => "firewall rule",
            Self::NfsServer => "NFS server",
            Self::MountTarget => "mount target",
            Self::ReservedAddress => "reserved address",
            Self::Address => "public address",
            Self::Interface => "network interface",
            Self::Instance => "instance",
            Self::Association => "address association",
            Self::PlacementGroup => "placement group",
            Self::UnusedDisk => "unused disk",
            Self::BootDisk => "boot disk",
            Self::MirrorDisk => "mirror disk",
            Self::BalancerAddress => "load balancer address",
            Self::HealthCheck => "health check",
            Self::TargetGroup => "target group",
            Self::Balancer => "load balancer",
            Self::Listener => "listener",
            Self::Membership => "backend pool",
        })
    }
}

/// An attribute that is compared with the inventory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Property {
    Cidr,
    Zone,
    InstanceType,
    PrivateIp,
    PublicIp,
    Disks,
    Image,
    /// The name or address that clients connect to.
    Endpoint,
    Capacity,
    /// Present on an instance that is powered off but still billed.
    Allocated,
    DiskType,
    /// Google's network tier of an address.
    Tier,
    /// Present on an instance whose user data holds a seed, where listing shows that.
    Seed,
    /// Present on a network or subnet of the operator, which is used but never changed.
    Borrowed,
    /// Present on a disk that can grow only while its instance is stopped.
    InUse,
    /// Present on an instance whose disks do not fit the wanted instance type.
    FixedType,
    /// Present on an instance that hive has to unprotect before deleting it.
    Protected,
    /// Present on an EFS file system that works, but whose backup setting differs.
    #[cfg_attr(not(feature = "aws"), allow(dead_code, reason = "only EFS has it"))]
    Outdated,
    /// The subnet of an instance group's members.
    Subnet,
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Cidr => "address range",
            Self::Zone => "zone",
            Self::Subnet => "subnet",
            Self::InstanceType => "instance type",
            Self::PrivateIp => "private address",
            Self::PublicIp => "public address",
            Self::Disks => "disks",
            Self::Endpoint => "endpoint",
            Self::Capacity => "capacity",
            Self::Allocated => "allocation",
            Self::DiskType => "type",
            Self::Tier => "network tier",
            Self::Seed => "seed",
            Self::Outdated => "settings",
            Self::Borrowed | Self::InUse | Self::FixedType | Self::Protected => "restriction",
            Self::Image => "image",
        })
    }
}

/// A resource that exists or is wanted. Type and name identify it within its stage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    pub kind: Kind,
    pub name: String,
    /// The cloud's identifier; empty until the resource exists.
    pub id: String,
    /// False for a stopped instance, an unusable image or snapshot, and a resource that needs an update.
    pub ready: bool,
    pub properties: BTreeMap<Property, String>,
}

impl Resource {
    pub fn new(kind: Kind, name: impl ToString) -> Self {
        Self {
            kind,
            name: name.to_string(),
            id: String::new(),
            ready: true,
            properties: BTreeMap::new(),
        }
    }

    pub fn id(self, id: &str) -> Self {
        Self {
            id: id.to_owned(),
            ..self
        }
    }

    pub fn ready(self, ready: bool) -> Self {
        Self { ready, ..self }
    }

    pub fn with(mut self, property: Property, value: Option<impl ToString>) -> Self {
        self.properties
            .extend(value.map(|value| (property, value.to_string())));
        self
    }

    pub fn get(&self, property: Property) -> Option<&str> {
        self.properties.get(&property).map(String::as_str)
    }

    pub fn marked(self, property: Property, is_present: bool) -> Self {
        self.with(property, is_present.then_some(true))
    }

    pub fn has(&self, property: Property) -> bool {
        self.properties.contains_key(&property)
    }

    /// The size of a disk.
    pub fn gib(&self) -> Option<u64> {
        self.get(Property::Capacity)?.parse().ok()
    }

    pub fn is(&self, kind: Kind, name: &str) -> bool {
        self.kind == kind && self.name == name
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

/// What a stage has in its cloud.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    pub resources: Vec<Resource>,
    /// Resources of others that prevent creating the stage.
    pub conflicts: Vec<String>,
    /// Settings that do not fit the operator's network.
    pub mismatches: Vec<String>,
    /// Resources of others, each with the type of the stage's resource that contains it.
    pub dependents: Vec<(Kind, String)>,
    /// Warnings about copies of hosts.
    pub copies: Vec<String>,
    /// Hosts in zones that the cloud cannot list now.
    pub unknown_hosts: Vec<String>,
    pub warnings: Vec<String>,
}

impl Observed {
    pub fn all(&self, kind: Kind) -> impl Iterator<Item = &Resource> {
        self.resources
            .iter()
            .filter(move |resource| resource.kind == kind)
    }

    pub fn find(&self, kind: Kind, name: &str) -> Option<&Resource> {
        self.resources
            .iter()
            .find(|resource| resource.is(kind, name))
    }

    /// The identifier of a resource that an earlier step created.
    pub fn id(&self, kind: Kind, name: &str) -> Result<&str> {
        Ok(&self
            .find(kind, name)
            .with_context(|| format!("{kind} {name} does not exist"))?
            .id)
    }

    /// The public address that is intended for a host.
    pub fn address(&self, host: &str) -> Option<&Resource> {
        self.find(Kind::ReservedAddress, host)
            .or_else(|| self.find(Kind::Address, host))
    }

    /// Records a resource of others that has a name which the stage needs.
    pub fn foreign(&mut self, kind: Kind, name: &str) {
        self.conflicts.push(format!(
            "{kind} {name} exists, but hive did not create it for this stage"
        ));
    }

    /// Records an instance that has the tags of a host, but that hive did not create.
    pub fn copy(&mut self, id: &str, host: &str) {
        self.copies.push(format!(
            "instance {id} has the tags of {host}, but is a copy; hive leaves it unchanged"
        ));
    }

    /// Records hive-builder's network. It is no conflict, because other stages may still use it.
    pub fn legacy_network(&mut self, name: &str) {
        self.warnings.push(format!(
            "hive-builder's network {name} is left unchanged; this stage uses a separate one"
        ));
    }
}
