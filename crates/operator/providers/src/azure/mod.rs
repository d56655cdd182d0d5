//! Microsoft Azure, through the Resource Manager's REST API.

mod client;
mod credentials;
mod failure;
mod files;
mod group;
mod image;
mod instance;
mod naming;
mod network;

use std::sync::{Mutex, OnceLock};

use anyhow::Result;
use reqwest::Method;

use crate::cloud::api::{Api, Launch, Upload};
use crate::cloud::http::Token;
use crate::cloud::nfs::NfsService;
use crate::cloud::resource::{Kind, Observed, Resource};
use crate::cloud::spec::{Machine, Spec};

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
    sizes: OnceLock<Vec<instance::Size>>,
    /// A network or security group accepts one change at a time.
    parent_lock: Mutex<()>,
}

impl Api for Azure<'_> {
    fn extra_resources(&self) -> Vec<Resource> {
        self.spec
            .interfaces()
            .chain([Resource::new(Kind::SecurityGroup, self.spec.name())])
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
        instance::check(self, machine)
    }

    fn publish(&self, upload: &Upload<'_>, _: &[Resource]) -> Result<Resource> {
        group::ensure(self)?;
        image::publish(self, upload)
    }

    fn create(&self, wanted: &Resource, observed: &Observed) -> Result<Resource> {
        match wanted.kind {
            Kind::NfsServer => files::create(self, wanted),
            _ => network::create(self, wanted, observed),
        }
    }

    fn update(&self, existing: &Resource, observed: &Observed) -> Result<Resource> {
        match existing.kind {
            Kind::NfsServer => files::allow_subnets(self, existing),
            _ => network::create(self, existing, observed),
        }
    }

    fn nfs(&self) -> Option<&dyn NfsService> {
        Some(self)
    }

    fn launch(&self, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
        instance::launch(self, launch, observed)
    }

    fn start(&self, instance: &Resource, machine: &Machine<'_>, seed: &str) -> Result<()> {
        instance::start(self, &instance.id, machine, seed)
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
