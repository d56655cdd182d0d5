//! Deploys a stack: plan, show, apply, wait.

use std::collections::BTreeMap;

use bollard::auth::DockerCredentials;
use hive_compose::Stack;
use hive_deploy::apply::{Ended, Inputs};
use hive_deploy::convergence::ServiceState;
use hive_deploy::desired::{Content, DesiredService};
use hive_deploy::plan::{self, Plan, Request};
use serde::Serialize;

use super::sources::Sources;
use super::{conflicts, host_ports, volumes};
use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::output;
use crate::site::credentials;
use crate::site::phase_context::Context;
use crate::site::service_names;
use crate::site::site_folder::SiteFolder;
use crate::site::vault::Vault;
use crate::site::{outside, secrets};
use crate::swarm::cluster::{Cluster, session};
use crate::workloads::deployment::account::{Account, State};
use crate::workloads::deployment::connected::Connected;
use crate::workloads::deployment::first_mount;
use crate::workloads::deployment::reveal::Reveal;
use crate::workloads::deployment::waiting::{self, Waiting};
use crate::workloads::deployment::{carrying_out, failure, local_data, plan_text, pulls};
use crate::workloads::{checkpoints, desired, hive_wide};

/// A deployment of a stack.
#[derive(Debug)]
pub struct Deployment {
    /// Only show the plan.
    pub plan: bool,
    /// Remove objects that are no longer in the files.
    pub prune: bool,
    /// Send the site's registry credentials to the swarm.
    pub with_registry_auth: bool,
    /// Which images to pull and pin by digest.
    pub resolve_image: ResolveImage,
    /// Print the plan only if it has conflicts.
    pub quiet: bool,
    /// Whether and how long to wait for tasks.
    pub waiting: Waiting,
    /// Whether the plan shows values that may be secret.
    pub reveal: Reveal,
    /// Print the plan and the result as JSON.
    pub json: bool,
}

/// Which images are pulled and pinned by digest.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum ResolveImage {
    /// The images of all services
    Always,
    /// The images of new services, and those changed in the files
    Changed,
    /// None; a host pulls an image when it starts a task
    Never,
}

impl ResolveImage {
    /// Selects the services whose image is resolved.
    async fn select(
        self,
        services: &[DesiredService],
        connected: &mut Connected<'_>,
    ) -> Result<Vec<DesiredService>> {
        let actual = match self {
            Self::Always => return Ok(services.to_vec()),
            Self::Never => return Ok(Vec::new()),
            Self::Changed => connected.actual(false).await?,
        };
        let deployed = |name: &str| {
            actual
                .services
                .get(name)?
                .spec
                .labels
                .as_ref()?
                .get(hive_compose::IMAGE_LABEL)
        };
        let changed = services
            .iter()
            .filter(|service| deployed(&service.name).is_none_or(|image| image != service.image()));
        Ok(changed.cloned().collect())
    }
}

/// How a deployment went, for programs.
#[derive(Debug, Default, Serialize)]
struct Report {
    stack: String,
    warnings: Vec<String>,
    plan: Option<Plan>,
    /// What was done.
    steps: Vec<Ended>,
    /// What was waited for.
    services: Vec<ServiceState>,
}

impl Deployment {
    /// Deploys the stack.
    ///
    /// # Errors
    /// The files are invalid, the plan has conflicts, or a service does not start.
    pub fn run(&self, global: &Global, sources: &Sources) -> Result<()> {
        // Before the site is looked for: mistakes of the file need no site.
        let stack = map(sources, &[])?;
        for warning in &stack.warnings {
            output::say(warning.to_string().trim_end());
        }
        if self.prune {
            sources.refuse_unknown_profiles()?;
        }
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        if service_names::declared(&folder.site, context.stage.name, "stacks")
            .contains(&sources.name)
        {
            let error = Usage(format!(
                "stack {} is declared in the inventory",
                sources.name
            ));
            return Err(CommandError::from(error).hint("deploy it with `hive apply`"));
        }
        crate::workloads::deployment::reachability::check(&stack.desired.services, &context)?;
        host_ports::spare(&stack.desired.services, context.stage)?;
        let mut stack = self.with_contents(stack, sources, &context)?;
        let mut report = Report {
            stack: sources.name.clone(),
            warnings: stack.warnings.iter().map(ToString::to_string).collect(),
            ..Report::default()
        };
        let logins = match self.with_registry_auth {
            true => logins(&context)?,
            false => BTreeMap::new(),
        };
        crate::swarm::claim::complete(&context)?;
        credentials::label(&context, &mut stack.desired.services, &logins, !self.plan);
        let account = Account::default();
        let work = self.in_swarm(&context, stack, &logins, &account, &mut report);
        let outcome = session::run_part(work, || account.words());
        if self.json {
            report.steps = self.reveal.steps(report.steps);
            output::json("deployment", &report)?;
        }
        outcome
    }

    /// With the names that follow from the site's own key.
    fn with_contents(
        &self,
        mut stack: Stack,
        sources: &Sources,
        context: &Context<'_>,
    ) -> Result<Stack> {
        let desired = &stack.desired;
        let mut materials = desired.secrets.iter().chain(&desired.configs);
        if materials.any(|material| material.content != Content::External) {
            let vault = Vault::open(&context.private, secrets::directory(context), !self.plan)?;
            stack = map(sources, &vault.name_key())?;
        }
        secrets::supply(context, &mut stack.desired, &format!("{}_", sources.name))?;
        Ok(stack)
    }

    async fn in_swarm(
        &self,
        context: &Context<'_>,
        stack: Stack,
        logins: &BTreeMap<String, DockerCredentials>,
        account: &Account,
        report: &mut Report,
    ) -> Result<()> {
        let mirrored = volumes::mirrored(context, &stack.external_volumes)?;
        let mut desired = stack.desired;
        let owners = match mirrored.is_empty() {
            true => first_mount::Owners::new(),
            false => desired::owners(context)?,
        };
        first_mount::keep_owners(&mut desired, &owners);
        let cluster = Cluster::connect(&context.private, context.stage).await?;
        let mut connected =
            Connected::to_all(&cluster, "images there are pulled when a task starts").await;
        let resolved = self
            .resolve_image
            .select(&desired.services, &mut connected)
            .await?;
        let mut pulled = Vec::new();
        if !self.plan {
            account.is(State::Pulling);
            let services: Vec<&DesiredService> = resolved.iter().collect();
            pulled = pulls::pull(&connected.service_engines(), &services, logins).await?;
            crate::workloads::deployment::platforms::check(
                &connected.engines,
                &pulled,
                context.stage.image.architecture(),
            )
            .await?;
            account.is(State::Looking);
        }
        let images = pulls::survey(&mut connected, &resolved, &pulled).await?;
        let external = &stack.external_volumes;
        let actual = connected.actual(external.len() > mirrored.len()).await?;
        volumes::refuse_missing(&mirrored, &actual)?;
        let mut risks = local_data::of_images(&connected.engines, &desired.services).await;
        for service in &desired.services {
            risks.extend(local_data::of_stack(
                service,
                external,
                &actual,
                context.stage,
            ));
        }
        report
            .warnings
            .extend(risks.iter().map(|risk| format!("warning: {risk}\n")));
        local_data::warn(risks);
        volumes::complete(&mut desired, &actual, desired::reach(context.stage));
        let mut request = Request::everything();
        if self.prune {
            request = request.pruning();
        }
        let mut plan = plan::plan(&desired, &actual, &images, &request)
            .map_err(|error| Usage(error.to_string()))?;
        conflicts::mark(&mut plan, &desired, &actual);
        let shown = report.plan.insert(self.reveal.plan(&plan));
        if !self.json && (!self.quiet || plan.blocked().next().is_some()) {
            show(shown)?;
        }
        carrying_out::refuse_blocked(&plan)?;
        crate::workloads::https::checks::refuse_shared_names(&plan, &actual)?;
        let updates = checkpoints::updates(&plan, &actual, &Default::default())?;
        let first_mounts = first_mount::of(&plan, &actual, &owners);
        if self.plan {
            let snapshots = checkpoints::preview(context, &cluster, updates).await?;
            let notes = first_mounts.iter().filter_map(|first| first.note());
            notes.chain(snapshots).for_each(|note| output::say(&note));
            return Ok(());
        }
        let taken = checkpoints::before(context, &cluster, updates, Some(&actual)).await?;
        for first in first_mounts {
            first.prepare(context, &cluster, &mut connected).await?;
        }
        let inputs = Inputs {
            desired: &desired,
            images: &images,
            request: &request,
            credentials: logins,
            hosts: &connected.engines,
        };
        let done = &mut report.steps;
        carrying_out::carry_out(&mut connected.swarm, &plan, &inputs, account, done).await?;
        let awaited = waiting::awaited(&plan, &actual);
        let services = Vec::from_iter(awaited.iter().map(|(name, _)| name.clone()));
        if self.waiting.detach {
            if !awaited.is_empty() {
                output::say(&format!(
                    "not waiting; `hive stack ps {}` shows progress",
                    report.stack
                ));
            }
            return taken.settle(&cluster, services, Ok(())).await;
        }
        let swarm = &mut connected.swarm;
        let timeout = self.waiting.timeout;
        let new = waiting::new_services(&plan, &actual);
        report.services = waiting::wait(swarm, &awaited, &new, timeout, account).await?;
        let result = failure::judge(&cluster, &report.services).await;
        taken.settle(&cluster, services, result).await
    }
}

fn map(sources: &Sources, key: &[u8]) -> Result<Stack> {
    let stack = hive_compose::map(&sources.name, &sources.files, &sources.beside, key);
    Ok(stack?)
}

/// The logins that deploy-services uses.
fn logins(context: &Context<'_>) -> Result<BTreeMap<String, DockerCredentials>> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let hive = hive_wide::of(context, &evaluation)?;
    credentials::for_services(context, &evaluation, &hive.registry)
}

fn show(plan: &Plan) -> Result<()> {
    let mut shown = plan.clone();
    let leftovers = std::mem::take(&mut shown.leftovers);
    let mut text = plan_text::text_as_is(&shown);
    for left in leftovers {
        let (kind, name) = (left.kind, left.name);
        text.push_str(&format!(
            "  {kind} {name} is no longer in the file and is kept; --prune removes it\n"
        ));
    }
    output::data(&text)
}
