//! One difference between a site and its stage.

use std::fmt;

use hive_deploy::plan::{self as deploy, Step};
use serde::Serialize;

use crate::workloads::deployment::plan_text::change_text;

/// What differs, in the order in which it is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[allow(missing_docs, reason = "the names are the documentation")]
pub enum Kind {
    HostImage,
    Machine,
    Operator,
    Seed,
    HostSettings,
    ContainerImage,
    Volume,
    Network,
    BackupSettings,
    Secret,
    Config,
    Service,
    /// The image of a deployed service, on one host.
    ServiceImage,
}

/// What applying the plan does about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[allow(missing_docs, reason = "the names are the documentation")]
pub enum Action {
    Create,
    Update,
    Recreate,
    Remove,
    Build,
    Upgrade,
    Wait,
    Initialize,
    /// A conflict that needs manual action. Nothing is applied until it is resolved.
    Blocked,
    Pull,
}

/// One difference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Change {
    /// What applying the plan does.
    pub action: Action,
    /// The kind of object.
    pub kind: Kind,
    /// Its name.
    pub name: String,
    /// The host, for an object that each host has.
    pub host: Option<String>,
    /// The changed attributes, causes and consequences.
    pub details: Vec<String>,
}

impl Change {
    pub(super) fn new(action: Action, kind: Kind, name: impl Into<String>) -> Self {
        Self {
            action,
            kind,
            name: name.into(),
            host: None,
            details: Vec::new(),
        }
    }

    pub(super) fn with(mut self, details: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.details.extend(details.into_iter().map(Into::into));
        self
    }

    /// The change that a step makes, if any.
    pub(super) fn of_step(step: &Step) -> Option<Self> {
        let (action, changes, remarks) = match &step.action {
            deploy::Action::Unchanged | deploy::Action::Elsewhere => return None,
            deploy::Action::Create { changes } => (Action::Create, &changes[..], Vec::new()),
            deploy::Action::Update { changes, force } => {
                let restart = force.iter().map(|why| format!("tasks restart: {why}"));
                (Action::Update, &changes[..], restart.collect())
            }
            deploy::Action::Recreate { changes } => (Action::Recreate, &changes[..], Vec::new()),
            deploy::Action::Remove { why } => (Action::Remove, &[][..], vec![why.clone()]),
            deploy::Action::Blocked {
                changes,
                why,
                way_out,
            } => (
                Action::Blocked,
                &changes[..],
                vec![why.clone(), format!("fix: {way_out}")],
            ),
        };
        let kind = match step.kind {
            deploy::Kind::Network => Kind::Network,
            deploy::Kind::Volume => Kind::Volume,
            deploy::Kind::Secret => Kind::Secret,
            deploy::Kind::Config => Kind::Config,
            deploy::Kind::Service => Kind::Service,
        };
        let change = Self {
            host: step.host.clone(),
            ..Self::new(action, kind, &step.name)
        };
        Some(change.with(changes.iter().map(change_text)).with(remarks))
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let action = match self.action {
            Action::Create => "+ create",
            Action::Update => "~ update",
            Action::Recreate => "± recreate",
            Action::Remove => "- remove",
            Action::Build => "+ build",
            Action::Upgrade => "~ upgrade",
            Action::Wait => "~ wait for",
            Action::Initialize => "+ initialize",
            Action::Pull => "+ pull",
            Action::Blocked => "! blocked",
        };
        let kind = match self.kind {
            Kind::HostImage => "host image of",
            Kind::Machine => "machines of",
            Kind::Operator => "operator",
            Kind::Seed => "seed of",
            Kind::HostSettings => "host setup of",
            Kind::ContainerImage => "container image of",
            Kind::Volume => "volume",
            Kind::Network => "network",
            Kind::BackupSettings => "backup and monitoring settings of",
            Kind::Secret => "secret",
            Kind::Config => "config",
            Kind::Service => "service",
            Kind::ServiceImage => "image of service",
        };
        let host = self.host.as_ref().map(|host| format!(" on {host}"));
        writeln!(
            f,
            "{action} {kind} {}{}",
            self.name,
            host.unwrap_or_default()
        )?;
        self.details
            .iter()
            .try_for_each(|detail| writeln!(f, "    {detail}"))
    }
}
