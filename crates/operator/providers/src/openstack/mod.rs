//! OpenStack, through the REST APIs of Keystone, Glance, Neutron and Nova.

mod client;
mod config;
mod identity;
mod image;
mod instance;
mod network;

use anyhow::Result;

use crate::cloud::api::{Api, Launch, Upload};
use crate::cloud::http::Token;
use crate::cloud::nfs::NfsService;
use crate::cloud::resource::{Kind, Observed, Resource};
use crate::cloud::spec::{Machine, Spec};

pub struct Openstack<'a> {
    spec: &'a Spec<'a>,
    config: config::Config,
    session: identity::Session,
    http: reqwest::blocking::Client,
    token: Token,
}

impl Api for Openstack<'_> {
    fn extra_resources(&self) -> Vec<Resource> {
        let (spec, stage) = (self.spec, self.spec.stage);
        spec.interfaces()
            .chain([Kind::Router, Kind::SecurityGroup].map(|kind| Resource::new(kind, spec.name())))
            .chain(
                stage
                    .subnets
                    .iter()
                    .map(|subnet| Resource::new(Kind::RouterPort, &subnet.name)),
            )
            .chain(
                stage
                    .hosts()
                    .iter()
                    .map(|host| Resource::new(Kind::Association, host.short_name())),
            )
            .collect()
    }

    /// 65535 characters of base64.
    fn seed_limit(&self) -> usize {
        65535 / 4 * 3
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
        instance::check(self, machine)?;
        network::external(self).map(drop)
    }

    fn publish(&self, upload: &Upload<'_>, _: &[Resource]) -> Result<Resource> {
        image::publish(self, upload)
    }

    fn create(&self, wanted: &Resource, observed: &Observed) -> Result<Resource> {
        network::create(self, wanted, observed)
    }

    fn update(&self, existing: &Resource, _: &Observed) -> Result<Resource> {
        network::update(self, existing).map(|()| existing.clone())
    }

    fn nfs(&self) -> Option<&dyn NfsService> {
        None
    }

    fn launch(&self, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
        instance::launch(self, launch, observed)
    }

    /// Nova changes user data only in a rebuild, which erases the boot disk. `setup-hosts` delivers new seeds.
    fn start(&self, instance: &Resource, machine: &Machine<'_>, _seed: &str) -> Result<()> {
        instance::start(self, &instance.id, machine)
    }

    fn stop(&self, instance: &Resource) -> Result<()> {
        instance::stop(self, &instance.id)
    }

    fn delete(&self, resource: &Resource, observed: &Observed) -> Result<()> {
        match resource.kind {
            Kind::Image => self.remove(client::Service::Image, &format!("images/{}", resource.id)),
            Kind::Instance => instance::delete(self, &resource.id),
            _ => network::delete(self, resource, observed),
        }
    }
}
