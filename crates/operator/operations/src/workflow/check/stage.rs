//! Checks one stage with the code that its phases use to read the site.

use std::collections::BTreeSet;
use std::path::Path;

use hive_builder::bake::{self, relock};
use hive_builder::cache::Cache;
use hive_builder::lock::Lock;
use hive_deploy::reachability;
use hive_providers::cloud::Spec;
use hive_roles::hosts::{addons, unsupported};
use hive_site::service::Reading;
use hive_site::service::model::{Material, Services};
use hive_site::{Diagnostics, SourceFile};

use super::{Finding, application, checkout, services, settings};
use crate::Phase;
use crate::error::{CommandError, Result};
use crate::invocation::args::Global;
use crate::invocation::dry_run::Network;
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::{Context, Options};
use crate::site::site_folder::{self, SiteFolder};
use crate::workloads::deployment::closed_ports;
use crate::workloads::desired::{self, Purpose, contents};
use crate::workloads::https;
use crate::workloads::{roles, zabbix};
use crate::{baking, repository};

const DEPLOY: Phase = Phase::DeployServices;
const INITIALIZE: Phase = Phase::InitializeServices;

/// How much to check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// What would stop a phase.
    Phases,
    /// Also the host image, Dockerfiles, addon roles, and what only the hosts would reject.
    Everything,
}

/// Checks the selected stage. That the site does not define it is an error only if `must_exist`.
pub fn check(global: &Global, scope: Scope, must_exist: bool) -> Vec<Finding> {
    let sources =
        site_folder::variables(global).and_then(|variables| SiteFolder::sources(&variables));
    let mut checker = Checker {
        sources: sources.unwrap_or_default(),
        findings: Vec::new(),
    };
    let opened = SiteFolder::open_dry(global, Network::Offline);
    if let Some((folder, warnings)) = checker.run(Some(INITIALIZE), opened) {
        checker
            .findings
            .extend(warnings.into_iter().map(Finding::from));
        if must_exist || folder.stage(global).is_ok() {
            let checked = checker.stage(global, &folder, scope);
            checker.run(Some(INITIALIZE), checked);
        }
    }
    checker.findings
}

struct Checker {
    /// The files of the inventory.
    sources: Vec<SourceFile>,
    findings: Vec<Finding>,
}

impl Checker {
    /// Records the error of a step that the phase `stops` also takes.
    fn run<T>(&mut self, stops: Option<Phase>, result: Result<T>) -> Option<T> {
        let error = match result {
            Ok(value) => return Some(value),
            Err(error) => error,
        };
        for finding in self.describe(&error) {
            // The errors of stacks come with the warnings.
            let stops = stops.filter(|_| finding.is_error());
            self.findings.push(Finding { stops, ..finding });
        }
        None
    }

    /// An error without a place gets that of the variable that it names.
    fn describe(&self, error: &CommandError) -> Vec<Finding> {
        if let Some(diagnostics) = error.downcast_ref::<Diagnostics>() {
            return diagnostics.iter().cloned().map(Finding::from).collect();
        }
        let text = error.text();
        let (message, hint) = text.split_once("\n  hint: ").unwrap_or((&text, ""));
        let message = message
            .trim_start_matches("error: ")
            .replace("\n  cause:", ":");
        let mut finding = Finding::error(Vec::from_iter(message.split_whitespace()).join(" "));
        if !hint.is_empty() {
            finding = finding.help(Vec::from_iter(hint.split_whitespace()).join(" "));
        }
        let words = message.split(|c: char| !c.is_alphanumeric() && !"_.-".contains(c));
        let place = words
            .filter(|word| word.starts_with("hive_"))
            .find_map(|setting| {
                let line = |file: &SourceFile| line_of(&file.text, setting);
                self.sources
                    .iter()
                    .find_map(|file| Some((&file.path, line(file)?)))
            });
        vec![match place {
            Some((path, line)) => finding.at(path, line),
            None => finding,
        }]
    }

    /// Records a finding at the stage's definition.
    fn add_at_stage(&mut self, stage: &hive_site::Stage, finding: Finding) {
        let mut definitions = (self.sources.iter()).filter(|it| it.text.contains("hive_inventory"));
        let name = stage.name.name();
        let place = definitions.find_map(|file| Some((&file.path, line_of(&file.text, name)?)));
        self.findings.push(match place {
            Some((path, line)) => finding.at(path, line),
            None => finding,
        });
    }

    fn stage(&mut self, global: &Global, folder: &SiteFolder, scope: Scope) -> Result<()> {
        let context = |phase| Context::for_phase(global, folder, phase, Options::default());
        let (setup, deploy) = (context(Phase::SetupHosts)?, context(DEPLOY)?);
        self.findings
            .extend(super::networks::check(setup.stage, &self.sources));
        for open in &setup.stage.undecided {
            let finding = Finding::error(&open.message).help(&open.help);
            self.add_at_stage(setup.stage, finding.stops(INITIALIZE));
        }
        let first = self.findings.len();
        if setup.stage.provider.is_cloud() {
            self.run(Some(Phase::BuildInfra), cloud(&context(Phase::BuildInfra)?));
        }
        let repository = hive_seeds::growth::require_repository_host(&setup.private, setup.stage);
        self.run(Some(Phase::SetupHosts), repository);
        self.run(Some(Phase::SetupHosts), host_settings(&setup));
        let before_roles = self.findings.len();
        let for_roles = self.run(Some(INITIALIZE), roles::selected(&context(INITIALIZE)?));
        // A plan needs this much of the services before any phase has run.
        let unplannable = self.findings[before_roles..].to_vec();
        let generated = Generated::of(&deploy, for_roles.as_ref().map(|(services, _)| services));
        self.services(&deploy, &generated, scope);
        let missing = folder
            .variables
            .dry_run()
            .map(|run| run.missing())
            .unwrap_or_default();
        if missing.iter().any(|path| generated.includes(path)) {
            for finding in &mut self.findings[first..] {
                if finding.stops.is_some() && may_come_from_lookup(finding, &missing) {
                    let is_unplannable = unplannable
                        .iter()
                        .any(|other| other.diagnostic == finding.diagnostic);
                    *finding = match is_unplannable {
                        true => Finding {
                            stops: None,
                            is_deferred: true,
                            ..finding.clone()
                        },
                        false => finding.clone().deferred(),
                    };
                }
            }
        }
        if scope == Scope::Everything {
            for service in for_roles.iter().flat_map(|(all, _)| all.services.values()) {
                let findings = self.run(None, application::dockerfile(&deploy, service));
                self.findings.extend(findings.into_iter().flatten());
            }
            let evaluation = outside::evaluation(&folder.site, &setup.variables)?;
            self.findings.extend(settings::hosts(
                &setup,
                &Variables::new(&setup, &evaluation),
            ));
            let keys = ["id_ed25519", "id_rsa"].map(|name| setup.private.path(name));
            let addon = setup
                .stage
                .image
                .addon
                .iter()
                .map(|path| folder.root.join(path));
            for path in addon.chain(keys) {
                self.findings.extend(checkout::scripts(&folder.root, &path));
            }
            self.addon_roles(&setup);
            let image = self.host_image(&setup);
            self.run(None, image);
        }
        Ok(())
    }

    fn services(&mut self, context: &Context<'_>, generated: &Generated<'_>, scope: Scope) {
        let Some((reading, evaluation, registry)) =
            self.run(Some(DEPLOY), desired::reading(context, Purpose::Look))
        else {
            return;
        };
        self.findings
            .extend(reading.warnings.iter().cloned().map(Finding::from));
        let config = self.run(
            Some(DEPLOY),
            repository::config::of(context, &reading.services),
        );
        let has_contents = self.contents(context, &reading, generated);
        let convert =
            |purpose| desired::convert(context, reading.clone(), &evaluation, &registry, purpose);
        let Some(wanted) = self.run(Some(DEPLOY), convert(Purpose::WithoutContents)) else {
            return;
        };
        // Not everyone who edits the site has the key of its secrets.
        match has_contents.then(|| convert(Purpose::Look)) {
            Some(Err(error)) => {
                for mut finding in self.describe(&error) {
                    finding.diagnostic.severity = hive_site::Severity::Warning;
                    self.findings.push(finding.stops(DEPLOY));
                }
            }
            Some(Ok(complete)) => {
                let warnings = self.run(
                    Some(DEPLOY),
                    https::checks::own_certificate(&complete.desired),
                );
                self.findings
                    .extend(warnings.into_iter().flatten().map(Finding::warning));
            }
            None => {}
        }
        for service in &wanted.desired.services {
            let findings = match reachability::check(service, context.stage) {
                Ok(warnings) => warnings.into_iter().map(Finding::warning).collect(),
                Err(error) => vec![Finding::error(error).stops(DEPLOY)],
            };
            let (path, line) = &reading.services.services[&service.name].defined;
            self.findings
                .extend(findings.into_iter().map(|finding| finding.at(path, *line)));
        }
        let specs = wanted.desired.services.iter().map(|service| &service.spec);
        if let Err(error) = closed_ports::require_decision(specs, context.stage) {
            for finding in self.describe(&error) {
                self.add_at_stage(context.stage, finding.stops(DEPLOY));
            }
        }
        if scope == Scope::Phases {
            return;
        }
        let variables = Variables::new(context, &evaluation);
        if let Some(config) = config {
            self.findings.extend(settings::repository(
                context,
                &variables,
                &config,
                &reading.services,
            ));
        }
        let stage = services::Stage {
            context,
            services: &reading.services,
        };
        // Services that share a volume have the same finding.
        let (services, mut messages) = (wanted.desired.services.iter(), BTreeSet::new());
        let findings = (services.flat_map(|service| stage.service(service)))
            .chain(stage.local_data(&wanted.desired));
        self.findings.extend(findings.filter(|finding| {
            finding.is_error() || messages.insert(finding.diagnostic.message.clone())
        }));
        let of_volumes = stage.mirrored_volumes(&wanted.desired);
        let is_placeable = !of_volumes.iter().any(Finding::is_error);
        self.findings.extend(of_volumes);
        let (placements, quorum) = stage.host_loss(&wanted.desired);
        self.findings
            .extend(placements.into_iter().filter(|_| is_placeable));
        for finding in quorum.into_iter().chain(stage.firewall()) {
            self.add_at_stage(context.stage, finding);
        }
        self.findings.extend(stage.hidden_names(&wanted.desired));
        self.findings
            .extend(stage.external_networks(&wanted.desired));
        let declarations = self.run(
            None,
            context
                .folder
                .site
                .declarations(&evaluation)
                .map_err(Into::into),
        );
        for stack in declarations.iter().flat_map(|all| &all.stacks) {
            let site = evaluation.surroundings().as_ref();
            self.findings
                .extend(application::stack(context, stack, site));
        }
        self.findings.extend(stage.networks());
        self.findings.extend(stage.deployers());
        let shares = self.run(None, stage.nfs_volumes(&variables));
        self.findings.extend(shares.into_iter().flatten());
    }

    /// Returns whether the files and environment variables of all secrets and configs are usable.
    fn contents(
        &mut self,
        context: &Context<'_>,
        reading: &Reading,
        generated: &Generated<'_>,
    ) -> bool {
        let mut is_usable = true;
        let services = &reading.services;
        let encrypted = crate::site::encrypted::listed(&context.folder.root).unwrap_or_default();
        for (kind, materials) in [("secret", &services.secrets), ("config", &services.configs)] {
            for (name, material) in materials {
                let finding = match material {
                    Material::File(path) if encrypted.contains(path.trim_start_matches("./")) => continue,
                    Material::File(path) if !context.folder.root.join(path).exists() => {
                        let finding = Finding::error(format!("the file of {kind} `{name}` does not exist: {path}"))
                            .help("create it, or correct the path, which is relative to the site directory");
                        match generated.includes(path) {
                            true => finding.deferred(),
                            false => finding.stops(DEPLOY),
                        }
                    }
                    Material::Environment(variable) if std::env::var_os(variable).is_none() => {
                        Finding::warning(format!("{kind} `{name}` comes from the environment, where {variable} is not set"))
                            .help(format!("set {variable} when deploying"))
                            .stops(DEPLOY)
                    }
                    Material::File(path) => match self.file(context, kind, name, path) {
                        Some(finding) => finding,
                        None => continue,
                    },
                    _ => continue,
                };
                is_usable &= finding.stops.is_none() && !finding.is_deferred;
                self.findings
                    .push(match reading.materials.get(&format!("{kind} {name}")) {
                        Some((path, line)) => finding.at(path, *line),
                        None => finding,
                    });
            }
        }
        is_usable
    }

    /// Checks the existing file of a secret or config.
    fn file(&self, context: &Context<'_>, kind: &str, name: &str, path: &str) -> Option<Finding> {
        let what = format!("{kind} `{name}`");
        let describe = |error| Some(self.describe(&error).pop()?.stops(DEPLOY));
        // Reading a pipe would wait for its writer.
        let kind_of_file = context.folder.root.join(path).metadata().ok()?.file_type();
        if !kind_of_file.is_file() && !kind_of_file.is_dir() {
            return None;
        }
        let bytes = match contents::read_file(context, &what, path) {
            // Without the vault password, the conversion gives a warning.
            Ok(bytes) => contents::decrypt(context, &what, bytes).ok()?,
            Err(error) => return describe(error),
        };
        if let Err(error) = contents::check_size(kind, &what, &bytes) {
            return describe(error);
        }
        let damage = checkout::windows_damage(&bytes)?;
        Some(Finding::warning(format!("the file of {what} is {damage}")).help(checkout::USE_LF))
    }

    fn addon_roles(&mut self, context: &Context<'_>) {
        for task in unsupported::find(&roles::ansible(context.folder, &context.variables)) {
            let path = task
                .file
                .strip_prefix(&context.folder.root)
                .unwrap_or(&task.file);
            let finding = Finding::warning(format!(
                "the addon task `{}` cannot work on hive's hosts",
                task.task
            ));
            self.findings.push(
                finding
                    .help(task.obstacle.advice())
                    .at(&path.to_string_lossy(), task.line),
            );
        }
    }

    fn host_image(&mut self, context: &Context<'_>) -> Result<()> {
        // An unreadable lock is reported once for the whole site.
        let Ok(lock) = Lock::load(&context.folder.root) else {
            return Ok(());
        };
        let mut request = baking::request(context.folder, context.stage, Vec::new())?;
        let stale = relock::stale(&request)?;
        if lock.is_some() && !stale.is_empty() {
            let message = format!(
                "hive.lock does not match the packages requested for {}",
                stale.join(", ")
            );
            self.findings.push(
                Finding::warning(message)
                    .help("run `hive lock`")
                    .at("hive.lock", 1),
            );
        }
        if let Some((message, advice)) =
            lock.and_then(|lock| https::checks::old_caddy(&lock, context.stage))
        {
            self.findings
                .push(Finding::warning(message).help(advice).at("hive.lock", 1));
        }
        // Planning reads all files of the image. Empty directories keep it from reading baked images.
        let scratch = tempfile::tempdir()?;
        request.out = scratch.path().to_owned();
        bake::plan(
            &request,
            &baking::layer(context.stage)?,
            &Cache::open(Some(scratch.path()))?,
        )?;
        Ok(())
    }
}

/// The line that defines a setting such as `hive_users.ann.uid`, or as much of it as is in block style.
fn line_of(text: &str, setting: &str) -> Option<usize> {
    let mut lines = (1..).zip(text.lines());
    let find = |key: &str| {
        let defines = |line: &str| {
            line.split_once(':')
                .is_some_and(|(name, _)| name.trim() == key)
        };
        lines
            .find(|(_, line)| defines(line))
            .map(|(number, _)| number)
    };
    setting.split('.').map_while(find).last()
}

fn cloud(context: &Context<'_>) -> Result<()> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    Spec::for_services(
        context.stage,
        &evaluation,
        &desired::for_infrastructure(context)?,
    )?;
    Ok(())
}

fn host_settings(context: &Context<'_>) -> Result<()> {
    for host in context.stage.hosts() {
        crate::hosts::roles::settings(context, host)?;
    }
    zabbix::wanted_image(context).map(drop)
}

/// Which missing files a phase may still generate.
struct Generated<'a> {
    context: &'a Context<'a>,
    /// Roles can write anywhere.
    has_roles: bool,
}

impl<'a> Generated<'a> {
    fn of(context: &'a Context<'a>, services: Option<&Services>) -> Self {
        let has_addons =
            !addons::present(&roles::ansible(context.folder, &context.variables)).is_empty();
        let services = services.iter().flat_map(|all| all.services.values());
        let mut builds = services.filter_map(|service| service.build_on(context.stage.name));
        Self {
            context,
            has_roles: has_addons || builds.any(|build| !build.roles.is_empty()),
        }
    }

    fn includes(&self, path: impl AsRef<Path>) -> bool {
        self.has_roles
            || self
                .context
                .folder
                .root
                .join(path)
                .starts_with(self.context.private.path(""))
    }
}

/// Whether the finding is about a template, or names one of the `missing` files.
fn may_come_from_lookup(finding: &Finding, missing: &[String]) -> bool {
    let diagnostic = &finding.diagnostic;
    let names_file = |text: &String| missing.iter().any(|path| text.contains(path));
    let is_template = diagnostic
        .excerpt
        .as_ref()
        .is_some_and(|place| place.text.contains("lookup") || place.text.contains("query("));
    is_template || names_file(&diagnostic.message) || diagnostic.notes.iter().any(names_file)
}
