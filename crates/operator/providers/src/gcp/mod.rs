//! Google Compute Engine and Cloud Storage, through their REST APIs.

mod balancer;
mod checks;
mod client;
mod credentials;
mod disks;
mod filestore;
mod http;
mod image;
mod instance;
mod labels;
mod naming;
mod network;

use anyhow::Result;
use reqwest::Method;

use crate::cloud::api::{Api, Launch, SeedRemoval, Upload};
use crate::cloud::balancer::BalancerService;
use crate::cloud::doctor::{Permissions, Quota};
use crate::cloud::http::Token;
use crate::cloud::nfs::NfsService;
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::spec::{Machine, Spec};
use crate::cloud::tagging::TagService;

pub struct Gcp<'a> {
    spec: &'a Spec<'a>,
    project: String,
    /// The Compute Engine endpoint, including `/compute/v1`.
    compute: String,
    /// The Cloud Storage endpoint, without a path.
    storage: String,
    /// The Filestore endpoint, without a path.
    filestore: String,
    /// The Resource Manager endpoint, without a path.
    resource_manager: String,
    http: reqwest::blocking::Client,
    credentials: credentials::Credentials,
    token: Token,
}

impl Api for Gcp<'_> {
    fn account(&self) -> Result<String> {
        Ok(format!("project {}", self.project))
    }

    fn region(&self) -> &str {
        self.spec.region
    }

    fn extra_resources(&self) -> Vec<Resource> {
        Vec::new()
    }

    fn seed_limit(&self) -> usize {
        256 << 10
    }

    fn images(&self) -> Result<Vec<Resource>> {
        image::list(self)
    }

    fn observe(&self) -> Result<Observed> {
        let mut observed = Observed::default();
        instance::observe(self, &mut observed)?;
        network::observe(self, &mut observed)?;
        Ok(observed)
    }

    fn check(&self, machine: &Machine<'_>) -> Result<()> {
        checks::machine_type(self, machine).map(drop)
    }

    fn check_new(&self, wanted: &Resource, _: &Observed) -> Result<()> {
        match wanted.kind {
            Kind::Instance => disks::check(self, self.spec.machine(&wanted.name)?),
            Kind::NfsServer => filestore::range(self).map(drop),
            _ => Ok(()),
        }
    }

    fn publish(&self, upload: &Upload<'_>, existing: &[Resource]) -> Result<Resource> {
        image::publish(self, upload, existing)
    }

    fn create(&self, wanted: &Resource, observed: &Observed) -> Result<Resource> {
        match wanted.kind {
            Kind::NfsServer => filestore::create(self, wanted),
            _ => network::create(self, wanted, observed),
        }
    }

    fn nfs(&self) -> Option<&dyn NfsService> {
        Some(self)
    }

    fn balancer(&self) -> Option<&dyn BalancerService> {
        Some(self)
    }

    fn tagging(&self) -> &dyn TagService {
        self
    }

    fn launch(&self, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
        instance::launch(self, launch, observed)
    }

    fn start(&self, instance: &Resource, machine: &Machine<'_>, seed: Option<&str>) -> Result<()> {
        instance::start(self, instance, machine, seed)
    }

    fn grow(&self, disk: &Resource, gib: u64) -> Result<()> {
        let body = serde_json::json!({"sizeGb": gib.to_string()});
        self.operate(&Method::POST, &format!("{}/resize", disk.id), Some(&body))
    }

    fn seed_removal(&self) -> SeedRemoval {
        SeedRemoval::WhileRunning
    }

    fn has_seed(&self, instance: &Resource) -> Result<bool> {
        Ok(instance.has(Property::Seed))
    }

    fn remove_seed(&self, instance: &Resource) -> Result<()> {
        instance::set_seed(self, &instance.id, None)
    }

    fn console(&self, instance: &Resource) -> Result<String> {
        instance::console(self, &instance.id)
    }

    fn permissions(&self) -> Result<Permissions> {
        checks::permissions(self)
    }

    fn quotas(&self, new: &[Resource]) -> Result<Vec<Quota>> {
        checks::quotas(self, new)
    }

    fn stop(&self, instance: &Resource) -> Result<()> {
        self.operate(
            &Method::POST,
            &format!("{}/stop?discardLocalSsd=true", instance.id),
            None,
        )
    }

    fn delete(&self, resource: &Resource, _: &Observed) -> Result<()> {
        match resource.kind {
            Kind::NfsServer => filestore::delete(self, &resource.id),
            Kind::Instance => instance::delete(self, resource),
            Kind::Bucket => image::delete_bucket(self, &resource.id),
            _ => self.operate(&Method::DELETE, &resource.id, None),
        }
    }
}
