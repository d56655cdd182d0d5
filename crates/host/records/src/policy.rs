//! The placement policy, in a label of its config so that it can be updated.

use std::collections::HashMap;

use bollard::Docker;
use bollard::errors::Error;
use bollard::models::{Config, ConfigSpec};
use bollard::query_parameters::{ListConfigsOptions, UpdateConfigOptions};
use hive_volumes::relocation::{POLICY_CONFIG, Policy};

const LABEL: &str = "hive.volume.policy";

async fn find(docker: &Docker) -> Result<Option<Config>, Error> {
    let filters = HashMap::from([("name".to_owned(), vec![POLICY_CONFIG.to_owned()])]);
    let options = ListConfigsOptions {
        filters: Some(filters),
    };
    let mut configs = docker.list_configs(Some(options)).await?.into_iter();
    let name = |config: &Config| config.spec.as_ref().and_then(|spec| spec.name.clone());
    Ok(configs.find(|config| name(config).as_deref() == Some(POLICY_CONFIG)))
}

fn parse(config: Option<&Config>) -> serde_json::Result<Policy> {
    let text = config.and_then(|config| config.spec.as_ref()?.labels.as_ref()?.get(LABEL));
    text.map_or(Ok(Policy::default()), |text| serde_json::from_str(text))
}

/// The stored policy, or the default.
///
/// # Errors
/// The engine is not a manager with quorum, or the policy is invalid.
pub async fn policy(docker: &Docker) -> Result<Policy, Error> {
    Ok(parse(find(docker).await?.as_ref())?)
}

/// Stores the policy if it differs from the one in effect.
pub async fn store_policy(docker: &Docker, policy: &Policy) -> Result<(), Error> {
    let config = find(docker).await?;
    if parse(config.as_ref()).is_ok_and(|stored| stored == *policy) {
        return Ok(());
    }
    let mut spec = ConfigSpec {
        name: Some(POLICY_CONFIG.to_owned()),
        labels: Some([(LABEL.to_owned(), serde_json::to_string(policy)?)].into()),
        ..ConfigSpec::default()
    };
    let Some((id, version)) = config.and_then(|config| config.id.zip(config.version?.index)) else {
        // Docker requires data. This is `{}` in base64.
        spec.data = Some("e30=".to_owned());
        return docker.create_config(spec).await.map(drop);
    };
    let version = version.cast_signed();
    let options = UpdateConfigOptions { version };
    docker.update_config(&id, spec, options).await
}
