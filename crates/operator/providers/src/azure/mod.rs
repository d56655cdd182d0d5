//! Microsoft Azure, through the Resource Manager's REST API.

mod balancer;
mod checks;
mod client;
mod credentials;
mod disks;
mod failure;
mod files;
mod group;
mod image;
mod instance;
mod naming;
mod network;
mod tags;

use std::sync::{Mutex, OnceLock};

use anyhow::Result;
use reqwest::Method;

use crate::cloud::api::{Api, Launch, SeedRemoval, Upload};
use crate::cloud::balancer::BalancerService;
use crate::cloud::doctor::{Permissions, Quota};
use crate::cloud::http::Token;
use crate::cloud::nfs::NfsService;
use crate::cloud::resource::{Kind, Observed, Resource};
use crate::cloud::spec::{Machine, Spec};
use crate::cloud::tagging::TagService;

pub struct Azure<'a> {
    spec: &'a Spec<'a>,
    /// The region as the API writes it: `japaneast` for `Japan East`.
    location: String,
    /// `/subscriptions/ID`.
    subscription: String,
    endpoint: reqwest::Url,
    http: reqwest::blocking::Client,
    credentials: credentials::Credentials,
    token: Token,
    sizes: OnceLock<Vec<checks::Size>>,
    /// A network or security group accepts one change at a time.
    parent_lock: Mutex<()>,
}

impl Api for Azure<'_> {
    fn account(&self) -> Result<String> {
        Ok(self.group_id(&self.group_name()).to_lowercase())
    }

    fn region(&self) -> &str {
        &self.location
    }

    fn extra_resources(&self) -> Vec<Resource> {
        self.spec
            .interfaces()
            .chain([Resource::new(Kind::SecurityGroup, self.spec.name())])
            // Without zones, an availability set keeps hosts and their disks apart.
            .chain(
                (self.spec.stage.not_support_az)
                    .then(|| Resource::new(Kind::PlacementGroup, self.spec.name())),
            )
            .collect()
    }

    /// 64 KiB in base64.
    fn seed_limit(&self) -> usize {
        48 << 10
    }

    fn images(&self) -> Result<Vec<Resource>> {
        Ok(group::find(self)?
            .into_iter()
            .chain(image::list(self)?)
            .collect())
    }

    fn observe(&self) -> Result<Observed> {
        let mut observed = Observed::default();
        group::observe_legacy(self, &mut observed)?;
        instance::observe(self, &mut observed)?;
        network::observe(self, &mut observed)?;
        Ok(observed)
    }

    fn check(&self, machine: &Machine<'_>) -> Result<()> {
        checks::check(self, machine)
    }

    fn check_new(&self, wanted: &Resource, _: &Observed) -> Result<()> {
        match wanted.kind {
            Kind::Instance => disks::storage_type(self, self.spec.machine(&wanted.name)?).map(drop),
            _ => Ok(()),
        }
    }

    fn publish(&self, upload: &Upload<'_>, _: &[Resource]) -> Result<Resource> {
        group::ensure(self)?;
        image::publish(self, upload)
    }

    fn create(&self, wanted: &Resource, observed: &Observed) -> Result<Resource> {
        match wanted.kind {
            Kind::NfsServer => files::create(self, wanted, observed),
            Kind::PlacementGroup => instance::create_set(self, wanted),
            _ => network::create(self, wanted, observed),
        }
    }

    fn update(&self, existing: &Resource, observed: &Observed) -> Result<Resource> {
        match existing.kind {
            Kind::NfsServer => files::allow_subnets(self, existing, observed),
            Kind::Interface => network::update_interface(self, existing, observed),
            _ => network::create(self, existing, observed),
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
        instance::start(self, &instance.id, machine, seed)
    }

    fn grow(&self, disk: &Resource, gib: u64) -> Result<()> {
        let body = serde_json::json!({"properties": {"diskSizeGB": gib}});
        self.operate(&Method::PATCH, &disk.id, Some(&body))
            .map(drop)
    }

    fn seed_removal(&self) -> SeedRemoval {
        SeedRemoval::WhileRunning
    }

    fn has_seed(&self, instance: &Resource) -> Result<bool> {
        instance::has_user_data(self, &instance.id)
    }

    fn remove_seed(&self, instance: &Resource) -> Result<()> {
        let body = serde_json::json!({"properties": {"userData": ""}});
        self.operate(&Method::PATCH, &instance.id, Some(&body))
            .map(drop)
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

    /// A VM that is only powered off is still billed.
    fn stop(&self, instance: &Resource) -> Result<()> {
        self.post(&format!("{}/deallocate", instance.id))
    }

    fn delete(&self, resource: &Resource, _: &Observed) -> Result<()> {
        let _lock = self.lock_parent(resource.kind);
        match resource.kind {
            Kind::Group => group::delete(self, resource),
            Kind::Gallery => image::delete_gallery(self, &resource.id),
            Kind::UploadDisk => image::delete_disk(self, &resource.id),
            _ => self.operate(&Method::DELETE, &resource.id, None).map(drop),
        }
    }
}
