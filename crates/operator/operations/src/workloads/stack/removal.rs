//! Removes a stack's services, networks, secrets and configs, and keeps its volumes.

use std::collections::BTreeMap;

use hive_deploy::apply::{Ended, Inputs};
use hive_deploy::desired::{Desired, Owner};
use hive_deploy::plan::{self, Images, Plan, Request};
use serde::Serialize;

use super::{conflicts, listing};
use crate::error::{Result, Usage};
use crate::invocation::args::Global;
use crate::output;
use crate::swarm::cluster::{self, session};
use crate::swarm::confirmation;
use crate::workloads::deployment::account::Account;
use crate::workloads::deployment::connected::Connected;
use crate::workloads::deployment::{carrying_out, plan_text};

/// A removal of a stack.
#[derive(Debug)]
pub struct Removal {
    /// The stack's name.
    pub name: String,
    /// Only show the plan.
    pub plan: bool,
    /// Do not ask for confirmation.
    pub yes: bool,
    /// Print the plan and the result as JSON.
    pub json: bool,
}

/// How it went, for programs.
#[derive(Debug, Default, Serialize)]
struct Report {
    stack: String,
    plan: Option<Plan>,
    /// What was done.
    steps: Vec<Ended>,
}

impl Removal {
    /// Removes it.
    ///
    /// # Errors
    /// There is no such stack, or a part of it is in use by others.
    pub fn run(&self, global: &Global) -> Result<()> {
        let account = Account::default();
        let mut report = Report {
            stack: self.name.clone(),
            ..Report::default()
        };
        let work = self.remove(global, &account, &mut report);
        let outcome = session::run_part(work, || account.words());
        if self.json {
            output::json("removal", &report)?;
        }
        outcome
    }

    async fn remove(&self, global: &Global, account: &Account, report: &mut Report) -> Result<()> {
        let cluster = cluster::of_stage(global).await?;
        let mut connected = Connected::to_swarm(&cluster).await;
        let actual = connected.actual(false).await?;
        listing::check(&self.name, &actual)?;
        let nothing = Desired {
            owner: Owner::stack(&self.name),
            ..Desired::default()
        };
        let request = Request::everything().removing();
        let images = Images::default();
        let mut plan = plan::plan(&nothing, &actual, &images, &request)
            .map_err(|error| Usage(error.to_string()))?;
        conflicts::adapt_advice(&mut plan);
        report.plan = Some(plan.clone());
        if !self.json {
            output::data(&plan_text::text(&plan))?;
        }
        carrying_out::refuse_blocked(&plan)?;
        if self.plan {
            return Ok(());
        }
        if self.json {
            // What is asked about has to be seen.
            output::say(plan_text::text(&plan).trim_end());
        }
        let count = plan.counts().get("remove").copied().unwrap_or_default();
        let (name, yes) = (self.name.clone(), self.yes);
        let what = format!(
            "{count} objects of stack {name} will be removed, as listed above; volumes are kept."
        );
        confirmation::ask_async(global, &what, &name, yes).await?;
        let inputs = Inputs {
            desired: &nothing,
            images: &images,
            request: &request,
            credentials: &BTreeMap::new(),
            hosts: &BTreeMap::new(),
        };
        let done = &mut report.steps;
        carrying_out::carry_out(global, &mut connected.swarm, &plan, &inputs, account, done).await
    }
}
