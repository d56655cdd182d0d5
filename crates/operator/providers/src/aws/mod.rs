//! Amazon EC2. Images are written through the EBS direct APIs, without S3.

mod balancer;
mod checks;
mod client;
mod disks;
mod efs;
mod image;
mod instance;
mod network;
mod profiles;
mod signed;
mod tagging;
mod tags;
mod xml;

use std::sync::{Mutex, OnceLock};

use anyhow::{Result, ensure};

use crate::cloud::api::{Api, Launch, SeedRemoval, Upload};
use crate::cloud::balancer::BalancerService;
use crate::cloud::doctor::{Permissions, Quota};
use crate::cloud::nfs::NfsService;
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::spec::{Machine, Spec};
use crate::cloud::tagging::TagService;

const ROOT_DEVICE: &str = "/dev/sda1";

pub struct Aws<'a> {
    spec: &'a Spec<'a>,
    ec2: aws_sdk_ec2::Client,
    ebs: aws_sdk_ebs::Client,
    config: aws_config::SdkConfig,
    /// For the APIs that have no SDK client here.
    http: reqwest::blocking::Client,
    credentials: Mutex<aws_sdk_ec2::config::Credentials>,
    account: OnceLock<String>,
    runtime: tokio::runtime::Runtime,
}

impl Api for Aws<'_> {
    fn account(&self) -> Result<String> {
        if let Some(account) = self.account.get() {
            return Ok(account.clone());
        }
        let identity = signed::query(self, &signed::STS, "GetCallerIdentity", &[])?;
        let account = format!("account {}", identity.required("Account")?);
        Ok(self.account.get_or_init(|| account).clone())
    }

    fn region(&self) -> &str {
        self.spec.region
    }

    fn extra_resources(&self) -> Vec<Resource> {
        [Kind::Gateway, Kind::Attachment, Kind::Route]
            .into_iter()
            .filter(|_| self.spec.borrowed_network().is_none())
            .chain([Kind::SecurityGroup])
            .map(|kind| Resource::new(kind, self.spec.name()))
            .chain(self.spec.for_public_hosts(Kind::Association))
            .collect()
    }

    fn seed_limit(&self) -> usize {
        16 << 10
    }

    fn images(&self) -> Result<Vec<Resource>> {
        image::list(self)
    }

    fn observe(&self) -> Result<Observed> {
        let mut observed = Observed::default();
        network::observe(self, &mut observed)?;
        let addresses = network::addresses(self)?;
        instance::observe(self, &addresses, &mut observed)?;
        network::observe_addresses(self, &addresses, &mut observed);
        Ok(observed)
    }

    fn check(&self, machine: &Machine<'_>) -> Result<()> {
        checks::instance_type(self, machine)
    }

    fn check_new(&self, wanted: &Resource, observed: &Observed) -> Result<()> {
        checks::new_resource(self, wanted, observed)
    }

    fn subnet_zones(&self) -> Result<Vec<String>> {
        checks::subnet_zones(self)
    }

    fn publish(&self, upload: &Upload<'_>, existing: &[Resource]) -> Result<Resource> {
        image::publish(self, upload, existing)
    }

    fn create(&self, wanted: &Resource, observed: &Observed) -> Result<Resource> {
        match wanted.kind {
            Kind::NfsServer | Kind::MountTarget => efs::create(self, wanted, observed),
            _ => network::create(self, wanted, observed),
        }
    }

    fn update(&self, existing: &Resource, _: &Observed) -> Result<Resource> {
        let id = &existing.id;
        ensure!(
            existing.has(Property::Outdated),
            "{id} has failed; repair or delete it with the cloud's tools"
        );
        efs::set_backups(self, id).map(|()| existing.clone())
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
        disks::grow(self, &disk.id, gib)
    }

    fn seed_removal(&self) -> SeedRemoval {
        SeedRemoval::WhileStopped
    }

    fn has_seed(&self, instance: &Resource) -> Result<bool> {
        instance::has_user_data(self, &instance.id)
    }

    fn remove_seed(&self, instance: &Resource) -> Result<()> {
        instance::set_user_data(self, &instance.id, "")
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
        instance::stop(self, &instance.id)
    }

    fn delete(&self, resource: &Resource, observed: &Observed) -> Result<()> {
        match resource.kind {
            Kind::Instance => instance::terminate(self, resource),
            Kind::Image | Kind::Snapshot => image::delete(self, resource),
            Kind::NfsServer | Kind::MountTarget => efs::delete(self, resource),
            _ => network::delete(self, resource, observed),
        }
    }
}
