//! OpenStack, through the REST APIs of Keystone, Glance, Neutron, Nova and Cinder.

mod client;
mod config;
mod identity;
mod image;
mod instance;
mod metadata;
mod network;
mod quotas;
mod volumes;
mod zonal;

use anyhow::Result;

use crate::cloud::api::{Api, Launch, SeedRemoval, Upload};
use crate::cloud::balancer::BalancerService;
use crate::cloud::doctor::{Permissions, Quota};
use crate::cloud::http::Token;
use crate::cloud::nfs::NfsService;
use crate::cloud::resource::{Kind, Observed, Resource};
use crate::cloud::spec::{Machine, Spec};
use crate::cloud::tagging::TagService;

pub struct Openstack<'a> {
    spec: &'a Spec<'a>,
    config: config::Config,
    session: identity::Session,
    http: reqwest::blocking::Client,
    token: Token,
}

impl Api for Openstack<'_> {
    fn account(&self) -> Result<String> {
        Ok(format!("project {}", self.session.project.id))
    }

    fn region(&self) -> &str {
        self.session.region(&self.config)
    }

    fn extra_resources(&self) -> Vec<Resource> {
        let spec = self.spec;
        let ports = spec.stage.subnets.iter();
        let routing = (ports.map(|subnet| Resource::new(Kind::RouterPort, &subnet.name)))
            .chain([Resource::new(Kind::Router, spec.name())])
            .filter(|_| spec.borrowed_network().is_none());
        spec.interfaces()
            .chain(
                [Kind::SecurityGroup, Kind::PlacementGroup]
                    .map(|kind| Resource::new(kind, spec.name())),
            )
            .chain(routing)
            .chain(spec.for_public_hosts(Kind::Association))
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
        if machine.is_public {
            network::external(self)?;
        }
        Ok(())
    }

    fn publish(&self, upload: &Upload<'_>, _: &[Resource]) -> Result<Resource> {
        image::publish(self, upload)
    }

    fn create(&self, wanted: &Resource, observed: &Observed) -> Result<Resource> {
        match wanted.kind {
            Kind::PlacementGroup => instance::create_group(self, wanted),
            _ => network::create(self, wanted, observed),
        }
    }

    fn update(&self, existing: &Resource, _: &Observed) -> Result<Resource> {
        match existing.kind.is_disk() {
            true => zonal::mark_used(self, &existing.id)?,
            false => network::update(self, existing)?,
        }
        Ok(existing.clone())
    }

    fn nfs(&self) -> Option<&dyn NfsService> {
        None
    }

    fn balancer(&self) -> Option<&dyn BalancerService> {
        None
    }

    fn tagging(&self) -> &dyn TagService {
        self
    }

    fn launch(&self, launch: &Launch<'_>, observed: &Observed) -> Result<String> {
        instance::launch(self, launch, observed)
    }

    /// Nova changes user data only in a rebuild, which erases the boot disk. `setup-hosts` delivers new seeds.
    fn start(&self, instance: &Resource, machine: &Machine<'_>, _seed: Option<&str>) -> Result<()> {
        instance::start(self, &instance.id, machine)
    }

    fn grow(&self, disk: &Resource, gib: u64) -> Result<()> {
        volumes::grow(self, &disk.id, gib)
    }

    fn seed_removal(&self) -> SeedRemoval {
        SeedRemoval::Never
    }

    fn console(&self, instance: &Resource) -> Result<String> {
        instance::console(self, &instance.id)
    }

    fn permissions(&self) -> Result<Permissions> {
        quotas::permissions(self)
    }

    fn quotas(&self, new: &[Resource]) -> Result<Vec<Quota>> {
        quotas::list(self, new)
    }

    fn stop(&self, instance: &Resource) -> Result<()> {
        instance::stop(self, &instance.id)
    }

    fn delete(&self, resource: &Resource, observed: &Observed) -> Result<()> {
        match resource.kind {
            Kind::Image => self.remove(client::Service::Image, &format!("images/{}", resource.id)),
            Kind::Instance => instance::delete(self, &resource.id),
            Kind::UnusedDisk => volumes::delete(self, &resource.id),
            Kind::PlacementGroup => self.remove(
                client::Service::Compute,
                &format!("os-server-groups/{}", resource.id),
            ),
            _ => network::delete(self, resource, observed),
        }
    }
}
