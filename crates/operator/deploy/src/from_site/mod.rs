//! Converts services, from an inventory or a Compose file, to Docker's specifications. The contents of secrets and
//! configs come from the caller.

mod material;
pub mod mirrored;
mod network;
mod service;

use std::collections::BTreeMap;

use hive_site::service::model::{Service, Services, VolumeKind};
use thiserror::Error;

pub(crate) use service::capability;

use crate::desired::{
    Content, Desired, DesiredMaterial, DesiredNetwork, DesiredVolume, Owner, VolumeSource,
};

/// The contents of a stage's secrets and configs, by their names in the files.
#[derive(Clone, Default)]
pub struct Contents {
    /// Key of the hash in their names in the swarm; the same from run to run.
    pub key: Vec<u8>,
    /// Contents of secrets that are not external.
    pub secrets: BTreeMap<String, Vec<u8>>,
    /// Contents of configs that are not external.
    pub configs: BTreeMap<String, Vec<u8>>,
}

/// What a Compose file defines besides services.
#[derive(Debug, Clone, Default)]
pub struct StackObjects {
    /// The stack's name.
    pub name: String,
    /// The networks that it creates.
    pub networks: Vec<DesiredNetwork>,
    /// Its secrets, by their names in the file.
    pub secrets: BTreeMap<String, DesiredMaterial>,
    /// Its configs, by their names in the file.
    pub configs: BTreeMap<String, DesiredMaterial>,
}

/// Why a stage can't be mapped.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Error {
    /// The caller has no content for it.
    #[error("the content of {what} {name:?} is not known")]
    Content {
        /// `secret` or `config`.
        what: &'static str,
        /// Its name in the files.
        name: String,
    },
    /// A service is granted what is not defined.
    #[error("service {service:?} wants {what} {name:?}, which is not defined")]
    Undefined {
        /// The service.
        service: String,
        /// `secret` or `config`.
        what: &'static str,
        /// The name that it gives.
        name: String,
    },
}

/// Converts the services of a stage and all that they need. `stacks` are those of the site.
pub fn desired(
    services: &Services,
    contents: &Contents,
    stacks: &[StackObjects],
) -> Result<Desired, Error> {
    let key = &contents.key;
    let mut desired = Desired {
        owner: Owner::site(),
        services: Vec::new(),
        networks: services.networks.values().map(network::map).collect(),
        volumes: volumes(services),
        secrets: material::map("secret", &services.secrets, &contents.secrets, key)?,
        configs: material::map("config", &services.configs, &contents.configs, key)?,
    };
    let mut names = material::Names::new(&desired.secrets, &desired.configs);
    let own_secrets = desired.secrets.clone();
    for mut stack in stacks.iter().cloned() {
        // An external secret may be one that the site defines.
        for secret in stack.secrets.values_mut() {
            let is_meant = |own: &&DesiredMaterial| {
                secret.content == Content::External && secret.name == own.source
            };
            if let Some(own) = own_secrets.iter().find(is_meant) {
                *secret = own.clone();
            }
        }
        names.add(&stack);
        adopt(&mut desired, stack);
    }
    for service in services.services.values() {
        let converted = service::map(service, &services.volumes, &names, &desired.owner)?;
        desired.services.push(converted);
    }
    Ok(desired)
}

/// Makes the objects of a stack those of the site, unless it has one of the same name.
fn adopt(site: &mut Desired, stack: StackObjects) {
    let owner = Owner::stack(&stack.name);
    for (all, materials) in [
        (&mut site.secrets, stack.secrets),
        (&mut site.configs, stack.configs),
    ] {
        for (key, mut material) in materials {
            material.source = format!("{}_{key}", stack.name);
            material
                .labels
                .insert(owner.label.clone(), owner.value.clone());
            if all.iter().all(|other| other.name != material.name) {
                all.push(material);
            }
        }
    }
    for mut network in stack.networks {
        let labels = network.request.labels.get_or_insert_default();
        labels.insert(site.owner.label.clone(), site.owner.value.clone());
        if site
            .networks
            .iter()
            .all(|other| other.request.name != network.request.name)
        {
            site.networks.push(network);
        }
    }
}

/// Converts a stack that is not part of the site.
pub fn stack(services: &[Service], objects: StackObjects) -> Result<Desired, Error> {
    let (owner, mut names) = (Owner::stack(&objects.name), material::Names::default());
    names.add(&objects);
    let convert = |service| service::map(service, &BTreeMap::new(), &names, &owner);
    Ok(Desired {
        services: services.iter().map(convert).collect::<Result<_, _>>()?,
        networks: objects.networks,
        volumes: Vec::new(),
        secrets: objects.secrets.into_values().collect(),
        configs: objects.configs.into_values().collect(),
        owner,
    })
}

/// Mirrored volumes are records in the swarm, with a plan of their own.
fn volumes(services: &Services) -> Vec<DesiredVolume> {
    let volumes = services.volumes.values();
    volumes
        .filter_map(|volume| {
            let source = match &volume.kind {
                VolumeKind::Driver { driver, options } => VolumeSource::Driver {
                    driver: driver.clone(),
                    options: options.clone(),
                },
                VolumeKind::Nfs { .. } => VolumeSource::Elsewhere,
                VolumeKind::Drbd { .. } => return None,
            };
            Some(DesiredVolume {
                name: volume.name.clone(),
                source,
                labels: BTreeMap::new(),
            })
        })
        .collect()
}

#[cfg(test)]
#[path = "../../tests/site/mod.rs"]
mod sample;
#[cfg(test)]
pub(crate) mod tests;
