//! Connects a command to its stage's cloud.

use hive_providers::cloud::{Cloud, Environment, Spec};
use hive_site::Stage;
use hive_site::service::model::Port;

use crate::error::{CommandError, Result, Usage};
use crate::outside;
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
        return Err(CommandError::from(error).hint("select an aws or gcp stage with `-s STAGE`"));
    }
    let spec = Spec::new(
        stage,
        &outside::evaluation(&folder.site, &folder.variables)?,
        ports,
    )?;
    let environment = Environment {
        site: &folder.root,
        context: &folder.context(),
        variable: &|name| folder.variables.text(name).map(str::to_owned),
        bake,
        progress: &Reporter::new(),
    };
    work(&Cloud::connect(&spec, environment)?)
}
