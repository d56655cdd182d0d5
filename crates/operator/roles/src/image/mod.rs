//! Builds container images on the repository host's engine and pushes them to the site registry.

mod bases;
mod buildkit;
mod container;
mod dockerfile;
mod engine;
mod ignore;
mod inputs;
mod order;
mod stages;
mod syntax;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::File;
use std::path::Path;

use anyhow::{Context, Result, bail};
use bollard::models::ImageInspect;
use futures_util::{StreamExt, stream};
use hive_context::output;
use hive_site::Evaluation;
use hive_site::service::model::ImageBuild;

pub use bases::{BasePin, BasePins, UsedBase};
pub use dockerfile::{BuildContext, Dockerfile};
pub use engine::Engine;
pub use syntax::Syntax;

use crate::ansible::{Ansible, Container, Play};
use inputs::Inputs;

/// How many plays run at once, as in hive-builder.
pub const PARALLEL: usize = 3;

/// Label: the hash of the definition, the files and the variables.
const INPUTS: &str = "hive.build.inputs";
/// Label: the files that the roles read, as a JSON list.
const FILES: &str = "hive.build.files";

/// Where the base image comes from.
pub enum Source {
    /// The engine, or else a registry.
    Reference(String),
    /// A Dockerfile.
    Dockerfile(Box<BuildContext>),
    /// An archive for `docker load`.
    Archive {
        /// The image's ID.
        id: String,
        /// Its name in the archive.
        name: String,
        /// Creates the archive.
        open: Box<dyn Fn() -> Result<File>>,
    },
}

impl Source {
    fn references(&self) -> &[String] {
        match self {
            Self::Reference(reference) => std::slice::from_ref(reference),
            Self::Dockerfile(context) => &context.syntax.bases,
            Self::Archive { .. } => &[],
        }
    }

    fn identity(&self) -> &str {
        match self {
            Self::Reference(identity) | Self::Archive { id: identity, .. } => identity,
            Self::Dockerfile(context) => &context.digest,
        }
    }
}

/// One image to build.
pub struct Job {
    /// `image_SERVICE`.
    pub name: String,
    /// `REGISTRY/image_SERVICE`; the tag is always `latest`.
    pub repository: String,
    /// The base image.
    pub source: Source,
    /// Roles and attributes.
    pub build: ImageBuild,
}

impl Job {
    /// The images that it is built from, as its definition names them.
    pub fn bases(&self) -> &[String] {
        self.source.references()
    }

    fn reference(&self) -> String {
        format!("{}:latest", self.repository)
    }

    /// Whether one image serves both. Roles see the variables of their own service.
    fn is_twin_of(&self, other: &Self) -> bool {
        matches!(self.source, Source::Dockerfile(_))
            && self.build.roles.is_empty()
            && self.build == other.build
            && self.source.identity() == other.source.identity()
    }
}

/// What all builds of a run share.
pub struct Builder<'a> {
    /// The engine that builds and pushes.
    pub engine: Engine,
    /// Its socket on this machine.
    pub socket: &'a Path,
    /// Runs the roles.
    pub ansible: &'a Ansible,
    /// Evaluates the variables afresh, since roles create files that lookups read.
    pub evaluate: &'a dyn Fn() -> Evaluation,
    /// Proxy and package index variables; they do not remain in the image.
    pub environment: BTreeMap<String, String>,
    /// `NAME:ADDRESS` entries for `/etc/hosts` of build containers.
    pub hosts: Vec<String>,
    /// Pull base images and build even if no input changed.
    pub force: bool,
    /// Only report what would be built.
    pub check: bool,
}

impl Builder<'_> {
    /// The jobs that [`Self::run`] would build, including those whose base it would build. Changes nothing.
    pub async fn outdated<'j>(&self, jobs: &'j [Job], pins: &BasePins) -> Result<Vec<&'j Job>> {
        let mut outdated: Vec<&Job> = Vec::new();
        for job in order::levels(jobs)?.into_iter().flatten() {
            if outdated.iter().any(|base| order::needs(job, base))
                || !self.is_current(job, job, pins).await?
            {
                outdated.push(job);
            }
        }
        Ok(outdated)
    }

    /// Builds and pushes the images whose inputs changed, bases before the images that use them. Calls `before_push`
    /// for each image that is about to be pushed.
    pub async fn run(
        &self,
        jobs: &[Job],
        pins: &BasePins,
        before_push: &dyn Fn(&Job) -> Result<()>,
    ) -> Result<()> {
        let mut built: Vec<&Job> = Vec::new();
        for level in order::levels(jobs)?.into_iter().flat_map(order::twins_last) {
            // Without `force`, an image that is current may also come from an earlier run.
            let candidates = &match self.force {
                true => built.clone(),
                false => jobs.iter().collect(),
            };
            built.extend(&level);
            let parallel = match bases::conflict(&level, pins) {
                true => 1,
                false => PARALLEL,
            };
            let builds = stream::iter(level).map(|job| async move {
                let error = self
                    .update(job, candidates, pins, before_push)
                    .await
                    .err()?;
                Some(format!("{} was not pushed: {error:#}", job.name))
            });
            let errors: Vec<Option<String>> = builds.buffer_unordered(parallel).collect().await;
            let errors: Vec<String> = errors.into_iter().flatten().collect();
            if !errors.is_empty() {
                bail!("{}", errors.join("\n"));
            }
        }
        Ok(())
    }

    async fn update(
        &self,
        job: &Job,
        candidates: &[&Job],
        pins: &BasePins,
        before_push: &dyn Fn(&Job) -> Result<()>,
    ) -> Result<()> {
        let say = |state: &str| output::say(&format!("{}: {state}", job.name));
        // The registry is authoritative: another operator or a bundle may have pushed the image.
        let pulled = !self.check && self.engine.pull(&job.reference()).await.is_ok();
        let current = !self.force && self.is_current(job, job, pins).await?;
        if current && (pulled || self.check) {
            say("up to date");
        } else if self.check {
            say("would be built");
        } else {
            if !current && let Some(twin) = self.twin(job, candidates, pins).await? {
                say(&format!("same image as {}", twin.name));
                self.engine.tag(&twin.reference(), &job.reference()).await?;
            } else if !current {
                say("building");
                self.build(job, pins).await?;
            }
            before_push(job)?;
            self.engine.push(&job.repository).await?;
            say(&format!("pushed {}", job.reference()));
        }
        Ok(())
    }

    /// The candidate whose image `job` can use in place of a build.
    async fn twin<'j>(
        &self,
        job: &Job,
        candidates: &[&'j Job],
        pins: &BasePins,
    ) -> Result<Option<&'j Job>> {
        for &other in candidates {
            if other.name != job.name
                && job.is_twin_of(other)
                && (self.force || self.is_current(job, other, pins).await?)
            {
                return Ok(Some(other));
            }
        }
        Ok(None)
    }

    /// Whether the image of `owner` is what a build of `job` would give.
    async fn is_current(&self, job: &Job, owner: &Job, pins: &BasePins) -> Result<bool> {
        let labels = self.labels(owner).await?;
        let label = |name| labels.get(name).map_or("", String::as_str);
        let Ok(files) = serde_json::from_str(label(FILES)) else {
            return Ok(false);
        };
        Ok(self.has_current_bases(job, pins, &labels).await?
            && label(INPUTS) == Inputs::new(self.ansible, job).hash(&files, &(self.evaluate)())?)
    }

    /// The labels of the image that was built last.
    async fn labels(&self, job: &Job) -> Result<HashMap<String, String>> {
        let image = self.engine.inspect(&job.reference()).await?;
        Ok((image.and_then(|image| image.config?.labels)).unwrap_or_default())
    }

    async fn base(&self, job: &Job) -> Result<ImageInspect> {
        let name = match &job.source {
            Source::Reference(reference) => reference.clone(),
            Source::Dockerfile(context) => context.build(self, &job.name).await?,
            Source::Archive { id, name, open } => {
                let loaded = self.engine.inspect(name).await?.and_then(|image| image.id);
                if loaded.as_ref() != Some(id) {
                    self.engine.load(open()?).await?;
                }
                name.clone()
            }
        };
        let image = self.engine.inspect(&name).await?;
        image.with_context(|| format!("the engine has no image {name}"))
    }

    async fn build(&self, job: &Job, pins: &BasePins) -> Result<()> {
        if !job.build.roles.is_empty() {
            self.ansible.require_for_containers()?;
        }
        let labels = self.prepare_bases(job, pins).await?;
        let base = self.base(job).await?;
        let container = container::create(&self.engine, job, &base, &self.hosts).await?;
        let built = self.provision(job, &container, base, labels).await;
        let removed = container.remove().await;
        built.and(removed)
    }

    async fn provision(
        &self,
        job: &Job,
        container: &container::BuildContainer<'_>,
        base: ImageInspect,
        mut labels: HashMap<String, String>,
    ) -> Result<()> {
        let inputs = Inputs::new(self.ansible, job);
        let roles_before = inputs.hash_roles()?;
        let mut files = BTreeSet::new();
        if !job.build.roles.is_empty() {
            container.start().await?;
            let target = Container {
                host: &job.name,
                name: &container.name,
                socket: self.socket,
                environment: &self.environment,
                standalone: job.build.standalone,
            };
            let play = Play::in_build(target, &job.build.roles);
            files = inputs.relevant(&self.ansible.run(&play).await?);
            container.stop().await?;
        }
        let hash = match inputs.hash_roles()? == roles_before {
            true => inputs.hash(&files, &(self.evaluate)())?,
            false => "modified during the build".to_owned(),
        };
        labels.insert(INPUTS.to_owned(), hash);
        labels.insert(FILES.to_owned(), serde_json::to_string(&files)?);
        container
            .commit(base.config.unwrap_or_default(), labels)
            .await
    }
}
