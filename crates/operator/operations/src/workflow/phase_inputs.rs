//! Digests of what each phase reads, recorded when it completes. They show which phases an edit affects, without
//! querying a host.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::fs;
use std::path::{Path, PathBuf};

use hive_builder::lock::Lock;
use hive_builder::oci;
use hive_providers::cloud::Spec;
use hive_roles::hosts::addons;
use hive_site::Provider;
use hive_site::service::model::{ImageBuild, Material, Services};
use hive_site::service::{ImageBase, https};
use ring::digest::{SHA256, digest};

use crate::Phase;
use crate::context_folder::{self, ContextFolder};
use crate::error::Result;
use crate::invocation::args::Global;
use crate::invocation::dry_run::Network;
use crate::repository;
use crate::site::hive_variables::Variables;
use crate::site::phase_context::{Context, Options};
use crate::site::site_folder::SiteFolder;
use crate::site::vault::SUPPLIED;
use crate::site::{outside, secrets};
use crate::workflow::setup::zone_labels;
use crate::workloads::desired::{self, Purpose};
use crate::workloads::{images, roles};

const FILE: &str = "phase-inputs.json";
/// A larger file is identified by its size and modification time.
const MAX_HASHED: u64 = 1 << 20;
/// The part of `build-images` that is not a service's image.
pub const BUNDLE: &str = "imported bundle";

/// The inputs of one phase: a digest for each named part.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Inputs(BTreeMap<String, String>);

impl Inputs {
    /// The phase's inputs in the site as it is now.
    pub fn current(global: &Global, folder: &SiteFolder, phase: impl AsRef<str>) -> Result<Self> {
        let phase = Phase::named(phase)?;
        let mut context = Context::for_phase(global, folder, phase, Options::default())?;
        context.variables = context.variables.into_dry_run(Network::Offline);
        let mut inputs = Self::default();
        let services = || {
            Ok::<_, crate::error::CommandError>(
                desired::reading(&context, Purpose::Look)?.0.services,
            )
        };
        match phase {
            Phase::BuildInfra => inputs.add_machines(&context)?,
            Phase::SetupHosts => inputs.add_host_settings(&context)?,
            Phase::BuildImages => inputs.add_images(&context)?,
            Phase::BuildVolumes => {
                for (name, volume) in services()?.volumes {
                    inputs.add(format!("volume {name}"), volume.kind);
                }
            }
            Phase::BuildNetworks => {
                for (name, network) in services()?.networks {
                    inputs.add(format!("network {name}"), network);
                }
            }
            Phase::DeployServices => inputs.add_services(&context, services()?)?,
            Phase::InitializeServices => {}
        }
        Ok(inputs)
    }

    /// The inputs of the phase's last complete run, if they were recorded.
    pub fn recorded(private: &ContextFolder, phase: impl AsRef<str>) -> Option<Self> {
        load(private).remove(phase.as_ref()).map(Self)
    }

    /// Records them as those of a complete run.
    pub fn record(self, private: &ContextFolder, phase: impl AsRef<str>) -> Result<()> {
        let phase = phase.as_ref();
        let _guard = private.clone().made()?.lock()?;
        let mut all = load(private);
        if all.get(phase) == Some(&self.0) {
            return Ok(());
        }
        all.insert(phase.to_owned(), self.0);
        context_folder::write(&private.path(FILE), 0o600, &serde_json::to_vec(&all)?)
    }

    /// The names of the parts that were added, changed or removed since `old`.
    pub fn changed_since(&self, old: &Self) -> Vec<String> {
        let names: BTreeSet<&String> = self.0.keys().chain(old.0.keys()).collect();
        names
            .into_iter()
            .filter(|name| self.0.get(*name) != old.0.get(*name))
            .cloned()
            .collect()
    }

    /// Whether there is a part of this name.
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Another release may format a value differently, which only repeats an idempotent phase.
    fn add(&mut self, name: impl Into<String>, value: impl Debug) {
        self.0
            .insert(name.into(), hash(format!("{value:?}").as_bytes()));
    }

    fn add_machines(&mut self, context: &Context<'_>) -> Result<()> {
        let stage = context.stage;
        self.add("hosts", (stage.provider, &stage.subnets, stage.hosts()));
        if stage.provider == Provider::Vagrant {
            let services = desired::for_infrastructure(context)?.services;
            let ports = services.into_values().flat_map(|service| service.ports);
            self.add("published ports", Vec::from_iter(ports));
        } else if stage.provider.is_cloud() {
            let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
            let spec =
                Spec::for_services(stage, &evaluation, &desired::for_infrastructure(context)?)?;
            self.add("cloud settings", &stage.cloud);
            // Most of the stage concerns the image.
            self.add(
                "cloud resources",
                format!("{spec:?}").replace(&format!("{stage:?}"), ""),
            );
        }
        Ok(())
    }

    fn add_host_settings(&mut self, context: &Context<'_>) -> Result<()> {
        let stage = context.stage;
        self.add("hosts", (&stage.subnets, stage.hosts()));
        let zones = zone_labels::wanted(stage);
        if !zones.is_empty() {
            self.add(zone_labels::INPUT, zones);
        }
        let revisions = stage
            .hosts()
            .iter()
            .map(|host| Ok(crate::hosts::roles::settings(context, host)?.revision()));
        let revisions = revisions.collect::<Result<Vec<_>>>()?;
        self.add(
            "proxy or Docker API settings",
            Vec::from_iter(revisions.into_iter().flatten()),
        );
        let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
        let variables = Variables::new(context, &evaluation);
        let user = variables.value("hive_docker_login_user")?;
        self.add(
            "registry settings",
            (variables.value("hive_registry_port")?, user),
        );
        self.add("hive_zabbix", variables.value("hive_zabbix")?);
        let addons = addons::present(&roles::ansible(context.folder, &context.variables));
        if !addons.is_empty() {
            self.add("addon roles or variables", role_files(context, &addons));
        }
        Ok(())
    }

    /// One part per service, under its name.
    fn add_images(&mut self, context: &Context<'_>) -> Result<()> {
        let (root, stage) = (&context.folder.root, context.stage.name);
        let imported = images::imported(context)?;
        if imported.references().next().is_some() {
            self.add(BUNDLE, imported);
        }
        for (name, service) in images::services(context)?.services {
            let Some(build) = service.build_on(stage) else {
                continue;
            };
            let base = match build.base() {
                ImageBase::Reference(_) => Vec::new(),
                ImageBase::Dockerfile(directory) => files(context, vec![root.join(directory)]),
                ImageBase::Packages(_) => {
                    // Without node binaries, the build reports their absence.
                    let program =
                        (name == https::SERVICE).then(|| images::proxy_program(context.stage));
                    let mut inputs = locked(context, &name)?;
                    inputs.extend(program.and_then(Result::ok).map(hash));
                    inputs
                }
            };
            let text = image_text(build, &base, &role_files(context, &build.roles));
            self.0.insert(name, hash(text.as_bytes()));
        }
        Ok(())
    }

    fn add_services(&mut self, context: &Context<'_>, services: Services) -> Result<()> {
        self.add(
            "backup settings",
            repository::config::of(context, &services)?,
        );
        for (kind, materials) in [("secret", services.secrets), ("config", services.configs)] {
            for (name, material) in materials {
                let path = match &material {
                    Material::File(path) => Some(context.folder.root.join(path)),
                    Material::External(name) => {
                        Some(secrets::directory(context).join(SUPPLIED).join(name))
                    }
                    _ => None,
                };
                self.add(
                    format!("{kind} {name}"),
                    (material, files(context, Vec::from_iter(path))),
                );
            }
        }
        let site = &context.folder.site;
        let evaluation = outside::evaluation(site, &context.variables)?;
        for stack in site.declarations(&evaluation)?.stacks {
            let files = evaluation.surroundings().as_ref();
            let objects = hive_compose::project::objects(&stack, files, &[])?;
            self.add(
                format!("stack {}", stack.name),
                (objects.secrets, objects.configs),
            );
        }
        for (name, mut service) in services.services {
            service.defined = Default::default();
            self.add(format!("service {name}"), service);
        }
        Ok(())
    }
}

/// The inputs of an image. Every release must format them alike, since a rebuild restarts the service.
fn image_text(build: &ImageBuild, base: &[String], roles: &[String]) -> String {
    let unused = format!(", dockerfile: {:?}", ImageBuild::default().dockerfile);
    format!("{:?}", (build, base, roles)).replace(&unused, "")
}

/// What the lock contributes to an image that is built from packages.
fn locked(context: &Context<'_>, image: &str) -> Result<Vec<String>> {
    let set = oci::set_name(context.stage.name.name(), image);
    let lock = Lock::load(&context.folder.root)?.unwrap_or_default();
    let packages = lock.packages.iter().filter(|it| it.sets.contains(&set));
    let digests = packages.map(|package| package.sha256.clone());
    Ok(digests.chain(lock.last_update(&set)).collect())
}

/// A damaged file counts as no record.
fn load(private: &ContextFolder) -> BTreeMap<String, BTreeMap<String, String>> {
    serde_json::from_slice(&fs::read(private.path(FILE)).unwrap_or_default()).unwrap_or_default()
}

fn hash(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}

/// The files of roles, and the variables that their templates may use.
fn role_files(context: &Context<'_>, names: &[String]) -> Vec<String> {
    let ansible = roles::ansible(context.folder, &context.variables);
    let mut paths: Vec<PathBuf> = names.iter().filter_map(|name| ansible.role(name)).collect();
    if !names.is_empty() {
        paths.extend(["group_vars", "host_vars"].map(|name| ansible.inventory_dir.join(name)));
    }
    files(context, paths)
}

/// One line for each file below `paths`. Links to directories are followed only at the top.
fn files(context: &Context<'_>, mut paths: Vec<PathBuf>) -> Vec<String> {
    let is_state = |path: &Path| {
        [".hive", ".git", "__pycache__"]
            .iter()
            .any(|name| path.ends_with(name))
            || path == context.private.path("")
    };
    let mut lines = Vec::new();
    while let Some(path) = paths.pop() {
        let name = path
            .strip_prefix(&context.folder.root)
            .unwrap_or(&path)
            .display();
        match fs::metadata(&path) {
            Ok(metadata) if metadata.is_dir() => {
                let entries = fs::read_dir(&path)
                    .into_iter()
                    .flatten()
                    .flatten()
                    .map(|entry| entry.path());
                paths.extend(
                    entries.filter(|path| !(is_state(path) || path.is_symlink() && path.is_dir())),
                );
            }
            Ok(metadata) if metadata.is_file() && metadata.len() <= MAX_HASHED => {
                lines.push(format!(
                    "{name} {}",
                    hash(&fs::read(&path).unwrap_or_default())
                ));
            }
            Ok(metadata) => lines.push(format!(
                "{name} {} {:?}",
                metadata.len(),
                metadata.modified().ok()
            )),
            Err(_) => {}
        }
    }
    lines.sort();
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_inputs_of_an_image_are_formatted_as_by_0_5_0() {
        assert_eq!(
            image_text(&ImageBuild::default(), &["a".into()], &[]),
            "(ImageBuild { from: \"\", roles: [], standalone: false, env: {}, stop_signal: None, user: None, working_dir: None, \
             entrypoint: None, command: None, privileged: false, expose: [], pull_on: [], pull_from: None }, [\"a\"], [])"
        );
    }
}
