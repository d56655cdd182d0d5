//! Connects a command to its stage's cloud.

use hive_providers::cloud::{Cloud, Environment, Spec};
use hive_site::Stage;
use hive_site::service::model::Port;

use crate::baking;
use crate::desired;
use crate::error::{CommandError, Result, Usage};
use crate::outside;
use crate::phase_context::Context;
use crate::progress::Reporter;
use crate::site_folder::SiteFolder;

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
