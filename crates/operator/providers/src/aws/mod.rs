//! Amazon EC2. Images are written through the EBS direct APIs, without S3.

mod client;
mod efs;
mod image;
mod instance;
mod network;
mod profiles;
mod tags;

use anyhow::Result;

use crate::cloud::api::{Api, Launch, Upload};
use crate::cloud::nfs::NfsService;
use crate::cloud::resource::{Kind, Observed, Resource};
use crate::cloud::spec::{Machine, Spec};

const ROOT_DEVICE: &str = "/dev/sda1";

pub struct Aws<'a> {
    spec: &'a Spec<'a>,
    ec2: aws_sdk_ec2::Client,
    ebs: aws_sdk_ebs::Client,
    config: aws_config::SdkConfig,
    ca_bundle: Option<crate::cloud::tls::Bundle>,
    runtime: tokio::runtime::Runtime,
}

impl Api for Aws<'_> {
    fn extra_resources(&self) -> Vec<Resource> {
        let shared = [
            Kind::Gateway,
            Kind::Attachment,
            Kind::Route,
            Kind::SecurityGroup,
        ]
        .map(|kind| Resource::new(kind, self.spec.name()));
        let hosts = self.spec.stage.hosts().iter();
        hosts
            .map(|host| Resource::new(Kind::Association, host.short_name()))
            .chain(shared)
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
        instance::observe(self, &mut observed)?;
        network::observe_addresses(self, &mut observed)?;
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
            Kind::NfsServer | Kind::MountTarget => efs::create(self, wanted, observed),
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
        instance::start(self, instance, machine, seed)
    }

    fn stop(&self, instance: &Resource) -> Result<()> {
        instance::stop(self, &instance.id)
    }

    fn delete(&self, resource: &Resource, observed: &Observed) -> Result<()> {
        match resource.kind {
            Kind::Instance => instance::terminate(self, &resource.id),
            Kind::Image | Kind::Snapshot => image::delete(self, resource),
            Kind::NfsServer | Kind::MountTarget => efs::delete(self, resource),
            _ => network::delete(self, resource, observed),
        }
    }
}
