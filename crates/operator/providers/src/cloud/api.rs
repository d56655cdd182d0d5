//! What each cloud implements.

use anyhow::{Result, bail};
use hive_builder::bake::ImageFile;
use hive_builder::progress::Progress;

use super::balancer::BalancerService;
use super::doctor::{Permissions, Quota};
use super::nfs::NfsService;
use super::resource::{Observed, Resource};
use super::spec::Machine;
use super::tagging::TagService;

/// The name of the upload in progress reports.
pub const UPLOAD: &str = "upload";

/// An image to publish.
pub struct Upload<'a> {
    /// The name of the image resource, derived from the content.
    pub name: &'a str,
    pub raw: &'a ImageFile,
    /// The number of concurrent requests.
    pub jobs: usize,
    pub progress: &'a dyn Progress,
}

/// What an instance is created from.
pub struct Launch<'a> {
    pub machine: &'a Machine<'a>,
    pub image: &'a Resource,
    pub seed: &'a str,
}

/// When a cloud allows removing the seed from an instance's user data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(
    not(feature = "aws"),
    allow(dead_code, reason = "only EC2 needs a stop")
)]
pub enum SeedRemoval {
    Never,
    WhileRunning,
    WhileStopped,
}

/// One cloud's API. Methods return when the change is complete. Resources must be tagged by the
/// request that creates them, so that an interruption leaves nothing untagged.
pub trait Api: Sync {
    /// Identifies the account, project or resource group that the credentials select.
    fn account(&self) -> Result<String>;
    /// The region as the API writes it.
    fn region(&self) -> &str;
    /// The resources that this cloud needs besides the common ones.
    fn extra_resources(&self) -> Vec<Resource>;
    /// The size limit of user data in bytes.
    fn seed_limit(&self) -> usize;
    /// Lists the stage's images and uploads.
    fn images(&self) -> Result<Vec<Resource>>;
    /// Lists the stage's other resources, and conflicts.
    fn observe(&self) -> Result<Observed>;
    /// Checks that the machine's instance type can boot the image.
    fn check(&self, machine: &Machine<'_>) -> Result<()>;
    /// Checks what the cloud would refuse about a resource, before anything is created.
    fn check_new(&self, _wanted: &Resource, _observed: &Observed) -> Result<()> {
        Ok(())
    }
    /// Where subnets have one zone: the zones to spread the hosts over, in order.
    fn subnet_zones(&self) -> Result<Vec<String>> {
        Ok(Vec::new())
    }
    /// Uploads and registers an image, reusing what `existing` holds of an earlier attempt.
    fn publish(&self, upload: &Upload<'_>, existing: &[Resource]) -> Result<Resource>;
    /// Creates a resource other than an instance or image.
    fn create(&self, wanted: &Resource, observed: &Observed) -> Result<Resource>;
    /// Repairs or updates a resource that `create` made and that is not `ready`.
    fn update(&self, existing: &Resource, _observed: &Observed) -> Result<Resource> {
        bail!(
            "{} has failed; repair or delete it with the cloud's tools",
            existing.id
        )
    }
    /// The cloud's service for `nfs` volumes.
    fn nfs(&self) -> Option<&dyn NfsService>;
    /// The cloud's load balancer.
    fn balancer(&self) -> Option<&dyn BalancerService>;
    /// The tags of existing resources.
    fn tagging(&self) -> &dyn TagService;
    /// Creates an instance with its disks, and returns its identifier.
    fn launch(&self, launch: &Launch<'_>, observed: &Observed) -> Result<String>;
    /// Updates the instance type of a stopped instance and, where the cloud allows it, the seed. Then starts it.
    fn start(&self, instance: &Resource, machine: &Machine<'_>, seed: Option<&str>) -> Result<()>;
    /// Enlarges a disk.
    fn grow(&self, disk: &Resource, gib: u64) -> Result<()>;
    fn seed_removal(&self) -> SeedRemoval;
    /// Whether the user data still holds a seed.
    fn has_seed(&self, _instance: &Resource) -> Result<bool> {
        Ok(true)
    }
    fn remove_seed(&self, instance: &Resource) -> Result<()> {
        bail!("the user data of {instance} cannot change")
    }
    /// The recent output of the serial console.
    fn console(&self, instance: &Resource) -> Result<String>;
    /// Tests the permissions that building the stage takes, without changing anything.
    fn permissions(&self) -> Result<Permissions>;
    /// The quotas that the `new` resources count against.
    fn quotas(&self, new: &[Resource]) -> Result<Vec<Quota>>;
    /// Stops an instance.
    fn stop(&self, instance: &Resource) -> Result<()>;
    /// Deletes a resource.
    fn delete(&self, resource: &Resource, observed: &Observed) -> Result<()>;
}
