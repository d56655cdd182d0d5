//! Connects a command to its stage's cloud.

use hive_providers::Selection;
use hive_providers::cloud::{Cloud, Environment, Spec, forget_account, is_recorded};
use hive_site::service::model::Port;
use hive_site::{Provider, Stage};

use crate::baking;
use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::invocation::dry_run::Network;
use crate::invocation::progress::Reporter;
use crate::output;
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::site::site_folder::SiteFolder;
use crate::site_status::HostStatus;
use crate::workloads::desired;

/// Runs `work` on the stage's cloud. `bake` is called if an image is needed and there is none.
pub fn with<T>(
    folder: &SiteFolder,
    stage: &Stage,
    ports: &[Port],
    bake: &dyn Fn() -> Result<()>,
    work: impl FnOnce(&Cloud<'_>) -> Result<T>,
) -> Result<T> {
    if !Cloud::supports(stage.provider) {
        let error = Usage(format!(
            "stage {} has provider {}, to which hive publishes no images",
            stage.name, stage.provider
        ));
        return Err(CommandError::from(error)
            .hint("select an aws, azure, gcp or openstack stage with `-s STAGE`"));
    }
    let spec = Spec::new(
        stage,
        &outside::evaluation(&folder.site, &folder.variables)?,
        ports,
    )?;
    connect(folder, &spec, bake, work)
}

/// Runs `work` for `build-infra`. Only building reads the services, so that their errors do not prevent
/// stopping or deleting.
pub fn for_infrastructure<T>(
    context: &Context<'_>,
    is_building: bool,
    work: impl FnOnce(&Cloud<'_>) -> Result<T>,
) -> Result<T> {
    let (folder, bake) = (context.folder, || baking::implied(context.global));
    if !is_building {
        return with(folder, context.stage, &[], &bake, work);
    }
    let services = desired::for_infrastructure(context)?;
    let evaluation = outside::evaluation(&folder.site, &folder.variables)?;
    let spec = Spec::for_services(context.stage, &evaluation, &services)?;
    connect(folder, &spec, &bake, work)
}

/// Forgets where a cloud stage is, so that it can be created elsewhere.
pub fn relocate(global: &Global) -> Result<()> {
    let (folder, _) = SiteFolder::open_dry(global, Network::Online)?;
    let stage = folder.stage(global)?;
    match stage.provider.is_cloud() {
        true => forget_account(&folder.context(), stage),
        false => Ok(()),
    }
}

/// Whether `setup-hosts` has a reason to use the cloud's credentials, which it otherwise does not need.
fn has_instances(context: &Context<'_>) -> bool {
    !context.options.check
        && context.stage.provider.is_cloud()
        && is_recorded(&context.private)
        && !hive_seeds::machines::are_here(&context.private, context.stage)
}

/// Removes the seeds that `hosts` booted with from their user data, where a running instance allows it.
pub fn remove_seeds(context: &Context<'_>, hosts: &[HostStatus]) {
    let mut sources =
        (hosts.iter()).filter_map(|host| host.status.as_ref()?.boot.as_ref()?.seed_source.as_ref());
    if has_instances(context)
        && matches!(context.stage.provider, Provider::Azure | Provider::Gcp)
        && sources.any(|source| source.ends_with("instance metadata"))
        && let Err(error) = for_infrastructure(context, false, |cloud| cloud.remove_seeds())
    {
        output::warn(&format!(
            "private keys may still be in the instances' user data; `hive build-infra` removes them ({})",
            error.last_cause()
        ));
    }
}

/// What the cloud shows of the selected hosts that do not respond.
pub fn console_logs(context: &Context<'_>, hosts: &[HostStatus]) -> Vec<String> {
    if !has_instances(context) || hosts.iter().all(|host| host.status.is_some()) {
        return Vec::new();
    }
    let selected = Selection::new(context.stage, &context.options.limit);
    for_infrastructure(context, false, |cloud| cloud.silent_hosts(&selected)).unwrap_or_else(
        |error| {
            vec![format!(
                "cannot read the console logs: {}",
                error.last_cause()
            )]
        },
    )
}

fn connect<T>(
    folder: &SiteFolder,
    spec: &Spec<'_>,
    bake: &dyn Fn() -> Result<()>,
    work: impl FnOnce(&Cloud<'_>) -> Result<T>,
) -> Result<T> {
    let environment = Environment {
        site: &folder.root,
        context: &folder.context(),
        variable: &|name| folder.variables.text(name).map(str::to_owned),
        bake,
        progress: &Reporter::new(),
    };
    work(&Cloud::connect(spec, environment)?)
}
