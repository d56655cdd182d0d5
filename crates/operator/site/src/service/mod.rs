//! Services: what the files with `plugin: hive_services` say, for one stage.
//!
//! [`Site::services_as_written`](crate::Site::services_as_written) reads them as they stand, and
//! `Site::services` with templates evaluated. Where to look:
//!
//! | module | what it decides |
//! |---|---|
//! | [`model`] | what a service is, once it is read |
//! | `definitions` | the top level of the files; what is on which stage |
//! | `attributes`, `standalone`, `compose_keys` | the attributes of a service and their defaults |
//! | `base`, `host_name` | how they change a service of a Compose file; the host name of such a service |
//! | `image`, `ports`, `mounts`, `mirrored`, `placement`, `mode`, `lifecycle`, `resources`, `logging`, `connection`, `capabilities`, `ulimits`, `backup`, `jobs` | single attributes |
//! | [`https`] | `domain`, and the proxy that serves it |
//! | `networks`, `materials`, `volumes`, `declared_volumes` | networks, secrets and configs, volumes |
//! | [`device_ids`], [`port_numbers`] | numbers that are kept between runs |
//! | `elsewhere`, `published`, `clashes` | numbers that other stages ask for; ports that two services want |
//! | `surroundings`, `evaluate` | what comes from elsewhere: hosts, variables of the hive, templates |
//! | `values`, `quantity`, `words`, `shell_syntax`, `json_text`, `names` | how single values are written |

mod attributes;
mod backup;
mod base;
mod capabilities;
mod clashes;
mod compose_keys;
mod connection;
pub(crate) mod declared_volumes;
mod definitions;
pub mod device_ids;
mod elsewhere;
pub(crate) mod evaluate;
mod host_name;
pub mod https;
mod image;
mod image_base;
mod image_dockerfile;
mod jobs;
mod json_text;
mod lifecycle;
mod logging;
mod materials;
mod mirrored;
mod mode;
pub mod model;
mod mounts;
mod names;
mod networks;
mod placement;
pub mod port_numbers;
pub use ports::ADDRESS_HELP;
mod ports;
mod published;
pub(crate) mod quantity;
mod resources;
mod shell_syntax;
mod single_node;
pub(crate) mod standalone;
mod surroundings;
mod ulimits;
pub mod validate;
pub(crate) mod values;
mod volumes;
mod words;

pub(crate) use attributes::{OTHERS as DEFINITION_ATTRIBUTES, VARIABLES as ATTRIBUTE_VARIABLES};
pub(crate) use definitions::KEYS as TOP_LEVEL_KEYS;
pub use image::built_name;
pub use image_base::ImageBase;
pub use image_dockerfile::{BuildSecret, DockerfileOptions, KEYS as BUILD_KEYS};
pub use mounts::volume_host;
pub use networks::DEFAULT_NETWORK;
pub use single_node::SingleNode;
pub(crate) use surroundings::Surroundings;
pub use surroundings::{HiveWide, Kept, TlsLogging};

use std::collections::{BTreeMap, BTreeSet};

use attributes::Draft;
use connection::Known;
use definitions::{Definition, Definitions};
use elsewhere::Elsewhere;
use evaluate::{AsWritten, Evaluate};
use materials::Kind;
use model::{Service, Services};

use crate::yaml::report::{Place, Report};
use crate::yaml::tree::Node;
use crate::{Diagnostics, Site, StageName, Warning};

/// What service definitions say of a stage.
#[derive(Debug, Clone, PartialEq)]
pub struct Reading {
    /// What is to be deployed.
    pub services: Services,
    /// What is to be kept for the next run.
    pub kept: Kept,
    /// What a person should know.
    pub warnings: Vec<Warning>,
    /// Where secrets and configs are defined, file and line; by `secret NAME` and `config NAME`.
    pub materials: BTreeMap<String, (String, usize)>,
}

impl Site {
    /// The services of a stage, every value taken as it is written: templates are not evaluated.
    /// `None`: the site does not have the stage.
    pub fn services_as_written(
        &self,
        stage: StageName,
        hive: &HiveWide,
        kept: &Kept,
    ) -> Option<Result<Reading, Diagnostics>> {
        let stage = self.stage(&stage)?;
        let mut report = Report::new(&self.services);
        let mut files: Vec<Node> = (0..self.services.len())
            .filter_map(|file| crate::read_definition(&self.services, file, &mut report))
            .collect();
        let proxy = files.pop_if(|_| self.world.proxy.is_some());
        let trees = Trees {
            files,
            proxy: proxy.map(https::Definition),
            bases: BTreeMap::new(),
        };
        let around = Surroundings {
            sources: &self.services,
            site: self,
            stage,
            hive,
            kept,
            single_node: &SingleNode::default(),
            is_resized: false,
        };
        let (services, kept, materials) = read(&trees, &around, &AsWritten, &mut report);
        Some(report.finish().map(|warnings| Reading {
            services,
            kept,
            warnings,
            materials,
        }))
    }
}

/// The service definitions of a stage.
pub(crate) struct Trees {
    /// Those in the site's files.
    pub files: Vec<Node>,
    pub proxy: Option<https::Definition>,
    /// The services of its Compose files by name. `files` have the site's attributes for each.
    pub bases: BTreeMap<String, Service>,
}

/// Reads the trees of all service definition files. What comes back is whole only if the report has
/// no error.
pub(crate) fn read(
    Trees {
        files: trees,
        proxy,
        bases,
    }: &Trees,
    around: &Surroundings<'_>,
    evaluate: &dyn Evaluate,
    report: &mut Report<'_>,
) -> (Services, Kept, BTreeMap<String, (String, usize)>) {
    let proxy = proxy.as_ref();
    let (proxy, adapted) = proxy
        .and_then(|proxy| https::Proxy::read(proxy, trees, around, evaluate, report))
        .unzip();
    let mut all = Definitions::default();
    // The proxy comes first, so that a conflict with it is reported in the site's file.
    for tree in adapted.iter().chain(trees) {
        all.add(tree, bases, report);
    }
    let stage = around.stage.name;
    let place_of = |place: Place| around.place_of(place);
    let mut networks = definitions::of_stage(&all.networks, "network", stage, place_of, report);
    let secrets = definitions::of_stage(&all.secrets, "secret", stage, place_of, report);
    let configs = definitions::of_stage(&all.configs, "config", stage, place_of, report);
    let services = definitions::of_stage(&all.services, "service", stage, place_of, report);
    // A file's stages say nothing of its networks when services of another file are in them.
    for name in services
        .iter()
        .flat_map(|service| connection::names(service.node))
    {
        if !networks.iter().any(|network| network.name == name) {
            networks.extend(all.networks.iter().find(|network| network.name == name));
        }
    }
    let first_hive = around
        .stage
        .hosts()
        .iter()
        .find(|host| host.is_first_hive());
    let host = first_hive.map_or("", |host| host.name.as_str());
    let mut read = Services {
        networks: networks::read(&networks, around, evaluate, report),
        secrets: materials::read(Kind::Secret, &secrets, host, evaluate, report),
        configs: materials::read(Kind::Config, &configs, host, evaluate, report),
        ..Services::default()
    };
    let known = Known {
        // A network that could not be read is known by its name all the same.
        networks: sorted(&networks, &[DEFAULT_NETWORK]),
        secrets: sorted(&secrets, &[]),
        configs: sorted(&configs, &[]),
    };
    let mut drafts: BTreeMap<&str, Draft> = BTreeMap::new();
    let on_stage: BTreeSet<Place> = services.iter().map(|one| one.place).collect();
    for definition in &all.services {
        attributes::check_keys(definition, report);
        let here = on_stage.contains(&definition.place);
        let is_built_in = adapted
            .as_ref()
            .is_some_and(|tree| tree.place.file == definition.place.file);
        if (is_built_in || names::service(definition, report))
            && here
            && let Some(draft) = attributes::read(definition, &known, around, evaluate, report)
        {
            drafts.insert(definition.name, draft);
        }
    }
    jobs::check_needs(&drafts, &sorted(&services, &[]), report);
    let mut elsewhere = Elsewhere::read(&all.services, &drafts, around);
    let declared = all.services.iter();
    let declared = declared.flat_map(|definition| match drafts.get(definition.name) {
        Some(draft) => draft.volumes.clone(),
        None => mounts::left_behind(definition, around, evaluate, report),
    });
    let mut declared: Vec<_> = declared.collect();
    for volume in declared_volumes::read(trees, around, report) {
        if let mounts::Maker::Drbd { device_id, .. } = volume.maker {
            elsewhere.mirrored.push((volume.name.clone(), device_id));
        }
        declared.push(volume);
    }
    let (volumes, device_ids) =
        volumes::join(&declared, &elsewhere.mirrored, around, place_of, report);
    read.volumes = volumes;
    if let Some(proxy) = proxy {
        proxy.complete(&mut drafts, &mut read, report);
    }
    let published_ports = published::number(&all.services, &mut drafts, &elsewhere, around, report);
    read.services = drafts
        .into_iter()
        .map(|(name, draft)| (name.to_owned(), draft.service))
        .collect();
    read.services.values_mut().for_each(host_name::complete);
    let kept = Kept {
        device_ids,
        published_ports,
    };
    let materials = [(Kind::Secret, &secrets), (Kind::Config, &configs)];
    let materials = materials.into_iter().flat_map(|(kind, definitions)| {
        definitions.iter().map(move |definition| {
            let file = around.sources[definition.place.file].path.clone();
            let name = format!("{} {}", kind.word(), definition.name);
            (name, (file, definition.place.line))
        })
    });
    (read, kept, materials.collect())
}

fn sorted<'d>(definitions: &[&Definition<'d>], more: &[&'d str]) -> Vec<&'d str> {
    let mut names: Vec<&str> = definitions.iter().map(|one| one.name).collect();
    names.extend(more);
    names.sort_unstable();
    names.dedup();
    names
}
