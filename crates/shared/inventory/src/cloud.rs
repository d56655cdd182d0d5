//! The contract between a cloud instance and the code that creates it.

use std::fmt;

/// AWS: the block device mapping of the mirror disk.
pub const AWS_MIRROR_DEVICE: &str = "/dev/sdf";
/// Azure: the LUN of the mirror disk.
pub const AZURE_MIRROR_LUN: u32 = 0;
/// Google Cloud: the `deviceName` of the mirror disk.
pub const GCE_MIRROR_DEVICE: &str = "hive-mirror";
/// Google Cloud: the instance metadata key of the signed seed. Elsewhere the seed is the user data.
pub const GCE_SEED_KEY: &str = "hive-seed";
/// Kernel argument or SMBIOS OEM string that overrides the metadata service: `hive.metadata=ADDRESS[:PORT]`.
pub const ARG_METADATA: &str = "hive.metadata";
/// Below `/etc`: the [`Platform::id`] that `hive-init` detected. Absent outside a cloud.
pub const ETC_PLATFORM: &str = "hive/platform";
/// The TCP port at which a node responds to a load balancer's HTTP health check.
pub const HEALTH_PORT: u16 = 2373;
/// Google Cloud: the sources of the health checks of a passthrough load balancer.
pub const GCE_HEALTH_SOURCES: [&str; 3] = ["35.191.0.0/16", "209.85.152.0/22", "209.85.204.0/22"];
/// Google Cloud: the nftables set in which the firewall collects the addresses of load balancers.
pub const GCE_BALANCER_SET: &str = "balancer_addresses";

/// A cloud that the image adapts to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Platform {
    /// Amazon EC2.
    Aws,
    /// Google Compute Engine.
    Gce,
    /// Microsoft Azure.
    Azure,
    /// OpenStack Nova.
    Openstack,
}

impl Platform {
    /// Every platform.
    pub const ALL: [Self; 4] = [Self::Aws, Self::Gce, Self::Azure, Self::Openstack];

    /// Detects the platform from the DMI system vendor and product name.
    pub fn from_dmi(vendor: &str, product: &str) -> Option<Self> {
        match (vendor.trim(), product.trim()) {
            ("Amazon EC2", _) => Some(Self::Aws),
            (_, "Google Compute Engine") => Some(Self::Gce),
            (_, "OpenStack Nova" | "OpenStack Compute") => Some(Self::Openstack),
            _ => None,
        }
    }

    /// Detects the platform from the DMI chassis asset tag, which distinguishes Azure from Hyper-V.
    pub fn from_asset_tag(tag: &str) -> Option<Self> {
        match tag.trim() {
            "7783-7084-3265-9085-8269-3286-77" => Some(Self::Azure),
            "OpenStack Nova"
            | "OpenStack Compute"
            | "HUAWEICLOUD"
            | "OpenTelekomCloud"
            | "SAP CCloud VM"
            | "Samsung Cloud Platform" => Some(Self::Openstack),
            _ => None,
        }
    }

    /// Whether an address can move between hosts by ARP.
    pub fn has_virtual_ips(self) -> bool {
        self == Self::Openstack
    }

    /// The name used in files.
    pub fn id(self) -> &'static str {
        match self {
            Self::Aws => "aws",
            Self::Gce => "gce",
            Self::Azure => "azure",
            Self::Openstack => "openstack",
        }
    }

    /// The inverse of [`Self::id`].
    pub fn from_id(id: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|platform| platform.id() == id.trim())
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Aws => "AWS",
            Self::Gce => "Google Cloud",
            Self::Azure => "Azure",
            Self::Openstack => "OpenStack",
        })
    }
}
