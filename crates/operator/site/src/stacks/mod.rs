//! `stacks`: Compose files whose services belong to the site.
//!
//! An [`Expand`] function, which `hive-compose` provides, reads the services of each stack. The site's attributes for
//! them become ordinary service definitions, which start from those services.
//!
//! A stack is expanded twice. The outline, when the site is parsed, evaluates no template and ignores errors, so that
//! `hive status` works with a broken Compose file. The full expansion happens when the services are read.

mod definition;
mod expansion;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(crate) use expansion::{expand, outline, refuse_unexpanded};

use crate::service::declared_volumes;
use crate::service::model::Service;
use crate::yaml::report::Report;
use crate::{Diagnostic, Diagnostics, Evaluation, Site, Surroundings};

/// The label that lists the services that a deployment starts first, separated by spaces.
pub const DEPENDS_ON_LABEL: &str = hive_inventory::checkpoints::DEPENDS_ON_LABEL;
/// The label of a service that has no task, and whose command is its `pre_deploy` job.
pub const ONE_SHOT_LABEL: &str = "hive.one-shot";
/// The label that lists those of [`DEPENDS_ON_LABEL`] that Docker Compose would only wait to be started.
pub const STARTED_LABEL: &str = "hive.depends-on-start";
/// The label that lists the keys of the Compose file that the service may need, and that Swarm lacks.
pub const UNSUPPORTED_LABEL: &str = "hive.unsupported";

/// The default start period of a health check. Unlike Docker Compose, Swarm stops an unhealthy container, even during a
/// migration or a crash recovery. It is also longer than that of any image, which it replaces.
pub const START_PERIOD: Duration = Duration::from_secs(24 * 60 * 60);

/// Reads the files of a stack.
pub type Expand = fn(&Stack, &dyn Surroundings) -> Expansion;

/// An entry of `stacks`.
#[non_exhaustive]
pub struct Stack {
    /// The prefix of its objects.
    pub name: String,
    /// Compose files or their directories, relative to the site.
    pub files: Vec<String>,
    /// Whether `file` is a list, to which no override file is added.
    pub is_file_list: bool,
    /// The questions that `hive init` left open.
    pub undecided: Vec<String>,
    /// Variable files, relative to the site. The default is `.env` beside the first file.
    pub env_files: Option<Vec<String>>,
    /// The active profiles. The default is `COMPOSE_PROFILES`.
    pub profiles: Option<Vec<String>>,
    /// Values that replace those in all variable files.
    pub variables: BTreeMap<String, String>,
    /// Services that run once.
    pub one_shot: Vec<String>,
    /// What to remove from the files, as `SERVICE` or `SERVICE.KEY`.
    pub ignore: Vec<String>,
    /// By the name or path that the Compose file mounts, or by `SERVICE:PATH` in the container.
    pub storage: BTreeMap<String, Storage>,
    /// By the name in the Compose file.
    pub overrides: BTreeMap<String, Overrides>,
}

impl Stack {
    /// A stack with only its file.
    pub fn new(name: &str, file: &str) -> Self {
        Self {
            name: name.into(),
            files: vec![file.into()],
            is_file_list: false,
            undecided: Vec::new(),
            env_files: None,
            profiles: None,
            variables: BTreeMap::new(),
            one_shot: Vec::new(),
            ignore: Vec::new(),
            storage: BTreeMap::new(),
            overrides: BTreeMap::new(),
        }
    }

    /// Whether the site sets this attribute for one service, as opposed to a default for all.
    pub fn sets(&self, service: &str, attribute: &str) -> bool {
        let overrides = self.overrides.get(service);
        overrides.is_some_and(|overrides| overrides.attributes.contains(attribute))
    }
}

/// What becomes of a volume or bind mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Storage {
    /// A mirrored volume, with its name if that is not the default.
    Mirrored(Option<String>),
    /// Data on each host.
    Local,
    /// Read-only copies of the site's files.
    Files,
    /// No mount.
    None,
}

/// What the site sets for a service of a stack.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Overrides {
    attributes: BTreeSet<String>,
    /// The container's port behind the proxy.
    pub http_port: Option<u16>,
    /// Its first domain.
    pub domain: Option<String>,
    /// The names in its `environment`.
    pub environment: BTreeSet<String>,
}

/// A stack in the terms of the inventory. It is incomplete if a finding is an error.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Expansion {
    /// The services, by their names in the Compose file.
    pub services: BTreeMap<String, Service>,
    /// Docker's name of each mirrored volume, by its key in [`Stack::storage`].
    pub volumes: BTreeMap<String, String>,
    /// The services of inactive profiles.
    pub inactive: BTreeSet<String>,
    /// Whether the services are complete enough to be checked further, despite the errors.
    pub is_usable: bool,
    /// The site's files that were read.
    pub files: BTreeSet<String>,
    /// Errors and warnings. Those without a place concern the stack's entry.
    pub findings: Vec<Diagnostic>,
}

/// What a stage declares besides its [`crate::service::model::Services`].
#[non_exhaustive]
pub struct Declarations {
    /// Its stacks.
    pub stacks: Vec<Stack>,
    /// `UID:GID` for each volume that has an `owner`.
    pub owners: BTreeMap<String, String>,
}

impl Site {
    /// The stacks and volume owners of the evaluated stage.
    pub fn declarations(&self, evaluation: &Evaluation) -> Result<Declarations, Diagnostics> {
        let mut report = Report::new(evaluation.sources());
        let (trees, stacks) = expand(self, evaluation, &mut report);
        let owners = declared_volumes::owners(&trees.files, evaluation.stage(), &mut report);
        report.finish()?;
        Ok(Declarations { stacks, owners })
    }
}
