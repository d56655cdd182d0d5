//! Compose files as the source of a deployment: `hive stack deploy`.

use std::collections::{BTreeMap, BTreeSet};

use bollard::auth::DockerCredentials;
use hive_compose::Stack;
use hive_deploy::actual::Actual;
use hive_deploy::desired::{Content, DesiredService};
use hive_deploy::plan::{Images, Plan, Request};
use serde::Serialize;

use super::sources::Sources;
use super::{conflicts, host_ports, volumes};
use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::output;
use crate::site::phase_context::Context;
use crate::site::site_folder::SiteFolder;
use crate::site::vault::Vault;
use crate::site::{credentials, outside, secrets, service_names};
use crate::swarm::cluster::{Cluster, session};
use crate::workloads::deployment::account::{Account, State};
use crate::workloads::deployment::connected::Connected;
use crate::workloads::deployment::first_mount::{self, Owners};
use crate::workloads::deployment::sequence::{Options, Outcome, Run, Source};
use crate::workloads::deployment::{plan_text, platforms, pulls};
use crate::workloads::desired::{self, Wanted};
use crate::workloads::hive_wide;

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
    /// The options of every deployment.
    pub options: Options,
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
    #[serde(flatten)]
    outcome: Outcome,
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
        let mut context = Context::outside_phase(global, &folder)?;
        context.options.check = self.plan;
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
        let work = self.in_swarm(&context, stack, logins, &account, &mut report);
        let outcome = session::run_part(work, || account.words());
        if self.options.json {
            report.outcome.steps = self.options.reveal.steps(report.outcome.steps);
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
        credentials: BTreeMap<String, DockerCredentials>,
        account: &Account,
        report: &mut Report,
    ) -> Result<()> {
        let mirrored = volumes::mirrored(context, &stack.external_volumes)?;
        let mut desired = stack.desired;
        let owners = match mirrored.is_empty() {
            true => Owners::new(),
            false => desired::owners(context)?,
        };
        first_mount::keep_owners(&mut desired, &owners);
        let cluster = Cluster::connect(&context.private, context.stage).await?;
        let mut files = Files {
            deployment: self,
            name: &report.stack,
            external: &stack.external_volumes,
            mirrored,
            owners,
        };
        let mut run = Run {
            context,
            options: &self.options,
            account,
            cluster: &cluster,
            connected: Connected::to_all(&cluster, "images there are pulled when a task starts")
                .await,
            wanted: Wanted {
                services: Default::default(),
                desired,
                credentials,
                unstored: Default::default(),
            },
            outcome: &mut report.outcome,
        };
        run.deploy(&mut files).await
    }
}

/// The part of a deployment that is particular to a stack's files.
struct Files<'a> {
    deployment: &'a Deployment,
    name: &'a str,
    /// The volumes that the files declare as external.
    external: &'a BTreeSet<String>,
    /// Those of them that the inventory mirrors.
    mirrored: Vec<String>,
    owners: Owners,
}

impl Source for Files<'_> {
    async fn pull(&mut self, run: &mut Run<'_>) -> Result<Images> {
        let (connected, wanted) = (&mut run.connected, &run.wanted);
        let resolve = self.deployment.resolve_image;
        let resolved = resolve.select(&wanted.desired.services, connected).await?;
        let mut pulled = Vec::new();
        if !self.deployment.plan {
            run.account.is(State::Pulling);
            let images = resolved.iter().map(|it| it.image().to_owned()).collect();
            pulled = pulls::attempt(run.context, connected, images, &wanted.credentials).await?;
            pulls::judge(&pulled)?;
            let architecture = run.context.stage.image.architecture;
            platforms::check(&connected.engines, &pulled, architecture).await?;
            run.account.is(State::Looking);
        }
        pulls::survey(connected, &resolved, &pulled).await
    }

    async fn request(&mut self, run: &mut Run<'_>) -> Result<(Actual, Request)> {
        let actual = (run
            .connected
            .actual(self.external.len() > self.mirrored.len()))
        .await?;
        volumes::refuse_missing(&self.mirrored, &actual)?;
        let desired = &mut run.wanted.desired;
        volumes::complete(desired, &actual, desired::reach(run.context.stage));
        volumes::refuse_unknown(desired, self.external, &actual)?;
        let request = match self.deployment.prune {
            true => Request::everything().pruning(),
            false => Request::everything(),
        };
        Ok((actual, request))
    }

    fn show(&mut self, run: &Run<'_>, plan: &mut Plan) -> Result<Plan> {
        conflicts::adapt_advice(plan);
        let shown = run.options.reveal.plan(plan);
        if !run.options.json && (!self.deployment.quiet || plan.blocked().next().is_some()) {
            show(&shown)?;
        }
        Ok(shown)
    }

    fn owners(&self, _: &Run<'_>) -> Result<Owners> {
        Ok(self.owners.clone())
    }

    fn task_list(&self) -> String {
        format!("hive stack ps {}", self.name)
    }
}

fn map(sources: &Sources, key: &[u8]) -> Result<Stack> {
    let stack = hive_compose::map(&sources.name, &sources.files, &sources.beside, key);
    Ok(stack?)
}

/// The logins that deploy-services uses.
pub(crate) fn logins(context: &Context<'_>) -> Result<BTreeMap<String, DockerCredentials>> {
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
