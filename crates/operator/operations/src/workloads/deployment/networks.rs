//! The `build-networks` phase.

use std::collections::BTreeMap;

use hive_deploy::apply::Inputs;
use hive_deploy::plan::{self, Images, Request};

use super::account::Account;
use super::connected::Connected;
use super::reveal::Reveal;
use super::{carrying_out, plan_text};
use crate::error::{Result, Usage};
use crate::output;
use crate::site::phase_context::Context;
use crate::swarm::cluster::{Cluster, session};
use crate::workloads::desired::{self, Purpose, Wanted};

/// Plans the networks, prints the plan and applies it.
pub fn build(context: &Context<'_>, json: bool) -> Result<()> {
    let wanted = desired::of(context, Purpose::WithoutContents)?;
    let only = desired::limited(context, "network", wanted.services.networks.keys())?;
    let mut request = Request::networks();
    if let Some(only) = only {
        request = request.only(only);
    }
    let account = Account::default();
    let work = in_swarm(context, json, &wanted, &request, &account);
    session::run_part(work, || account.words())
}

async fn in_swarm(
    context: &Context<'_>,
    json: bool,
    wanted: &Wanted,
    request: &Request,
    account: &Account,
) -> Result<()> {
    let cluster = Cluster::connect(&context.private, context.stage).await?;
    let mut connected = Connected::to_swarm(&cluster).await;
    let actual = connected.actual(false).await?;
    let images = Images::default();
    let plan = plan::plan(&wanted.desired, &actual, &images, request)
        .map_err(|error| Usage(error.to_string()))?;
    match json {
        true => output::json("plan", &Reveal::default().plan(&plan))?,
        false => output::data_detail(&plan_text::text(&plan))?,
    }
    carrying_out::refuse_blocked(&plan)?;
    if context.options.check {
        return Ok(());
    }
    let inputs = Inputs {
        desired: &wanted.desired,
        images: &images,
        request,
        credentials: &BTreeMap::new(),
        hosts: &BTreeMap::new(),
    };
    let done = &mut Vec::new();
    carrying_out::carry_out(
        context.global,
        &mut connected.swarm,
        &plan,
        &inputs,
        account,
        done,
    )
    .await
}
