//! Google Compute Engine and Cloud Storage, through their REST APIs.

mod client;
mod credentials;
mod filestore;
mod http;
mod image;
mod instance;
mod naming;
mod network;

use anyhow::Result;
use reqwest::Method;

use crate::cloud::api::{Api, Launch, Upload};
use crate::cloud::http::Token;
use crate::cloud::nfs::NfsService;
use crate::cloud::resource::{Kind, Observed, Resource};
use crate::cloud::spec::{Machine, Spec};

pub struct Gcp<'a> {
    spec: &'a Spec<'a>,
    project: String,
    /// The Compute Engine endpoint, including `/compute/v1`.
    compute: String,
    /// The Cloud Storage endpoint, without a path.
    storage: String,
    /// The Filestore endpoint, without a path.
    filestore: String,
    http: reqwest::blocking::Client,
    credentials: credentials::Credentials,
    token: Token,
}

impl Api for Gcp<'_> {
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
        instance::check(self, machine)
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

    fn launch(&self, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
        instance::launch(self, launch, observed)
    }

    fn start(&self, instance: &Resource, machine: &Machine<'_>, seed: &str) -> Result<()> {
        instance::start(self, &instance.id, machine, seed)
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
            Kind::Bucket => image::delete_bucket(self, &resource.id),
            _ => self.operate(&Method::DELETE, &resource.id, None),
        }
    }
}
