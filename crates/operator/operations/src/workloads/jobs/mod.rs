//! `hive job`, and the jobs of a deployment. [`hive_access::jobs`] describes the mechanism.

pub(crate) mod deployment;
pub(crate) mod follow;
mod listing;
mod order;
mod rollout;

use anyhow::anyhow;
use hive_access::jobs::runner::Login;
use hive_access::jobs::{self, Execution, Job, Outcome, Overview};
use hive_deploy::logins::{self, Logins};
use jiff::Timestamp;

pub use listing::text;

use crate::error::Result;
use crate::output;
use crate::site::phase_context::Context;
use crate::site::{credentials, outside};
use crate::swarm::cluster::{Cluster, session};
use crate::workloads::hive_wide;
use follow::{Follower, Streams, call};

/// What [`run`] runs.
#[derive(Debug, Clone)]
pub enum Request {
    /// A job that the service defines.
    Defined(String),
    /// A single command.
    OneOff(Job),
}

/// Runs a job with the deployed definition of `service`, and prints its output. A signal or an error stops the job.
pub fn run(context: &Context<'_>, service: &str, request: Request) -> Result<Outcome> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let logins = credentials::for_services(
        context,
        &evaluation,
        &hive_wide::of(context, &evaluation)?.registry,
    )?;
    let (service, mut follower) = (service.to_owned(), None);
    let work = async {
        let cluster = Cluster::connect(&context.private, context.stage).await?;
        let mut execution = call(&cluster, move |engine| match &request {
            Request::Defined(name) => Execution::defined(engine, &service, name),
            Request::OneOff(job) => Execution::one_off(engine, &service, job.clone()),
        })
        .await?;
        execution.set_login(login(&logins, execution.image())?);
        follower
            .insert(Follower::new(execution))
            .wait(&cluster, Streams::Separate)
            .await
    };
    let result = session::run_part(work, || "interrupted".into());
    if let (Err(_), Some(follower)) = (&result, follower) {
        output::say("stopping the job");
        let stop = async {
            follower
                .cancel(&Cluster::connect(&context.private, context.stage).await?)
                .await
        };
        if let Err(error) = session::run_part(stop, || "interrupted".into()) {
            output::warn(&format!(
                "the job may still be running: {}",
                error.last_cause()
            ));
        }
    }
    result
}

/// The jobs of all deployed services.
pub fn list(context: &Context<'_>) -> Result<Vec<Overview>> {
    let work = async {
        let cluster = Cluster::connect(&context.private, context.stage).await?;
        call(&cluster, |engine| jobs::overview(engine, Timestamp::now())).await
    };
    session::run_part(work, || "interrupted".into())
}

/// The end of the output of a job's last finished run.
pub fn last_output(context: &Context<'_>, service: &str, job: &str) -> Result<String> {
    match list(context)?
        .into_iter()
        .find(|row| row.service == service && row.job == job)
    {
        None => Err(anyhow!("service {service} has no job `{job}`; see `hive job ls`").into()),
        Some(row) if row.runs.is_empty() => {
            Err(anyhow!("job {job} of {service} has no finished run").into())
        }
        Some(row) => Ok(row.output),
    }
}

fn login(logins: &Logins, image: &str) -> Result<Option<Login>> {
    Ok(logins::for_image(logins, image)
        .map(Login::new)
        .transpose()?)
}
