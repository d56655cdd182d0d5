//! `clouds.yaml`, `secure.yaml` and the `OS_*` environment variables.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, Result, anyhow, bail};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::cloud::http::environment;

/// One entry of `clouds`. The environment has the same names, in capitals after `OS_`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Config {
    pub auth: Auth,
    pub auth_type: Option<String>,
    pub region_name: Option<String>,
    pub interface: Option<String>,
    pub cacert: Option<String>,
    pub verify: Option<bool>,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Auth {
    pub auth_url: Option<String>,
    pub username: Option<String>,
    pub user_id: Option<String>,
    pub password: Option<String>,
    pub token: Option<String>,
    pub application_credential_id: Option<String>,
    pub application_credential_name: Option<String>,
    pub application_credential_secret: Option<String>,
    pub project_id: Option<String>,
    pub project_name: Option<String>,
    pub tenant_id: Option<String>,
    pub tenant_name: Option<String>,
    pub user_domain_id: Option<String>,
    pub user_domain_name: Option<String>,
    pub project_domain_id: Option<String>,
    pub project_domain_name: Option<String>,
    pub domain_id: Option<String>,
    pub domain_name: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct File {
    clouds: BTreeMap<String, Config>,
}

impl Config {
    /// The cloud that is `named` or in `OS_CLOUD`; else the environment; else the only cloud in the file.
    pub fn find(site: &Path, named: Option<&str>) -> Result<Self> {
        let named = named
            .map(str::to_owned)
            .or_else(|| environment(&["OS_CLOUD"]));
        if named.is_none() && environment(&["OS_AUTH_URL"]).is_some() {
            return Self::from_environment();
        }
        let path =
            locate(site, "OS_CLIENT_CONFIG_FILE", "clouds").context("there is no clouds.yaml")?;
        let clouds = read(&path)?.clouds;
        let names = Vec::from_iter(clouds.keys().map(String::as_str));
        let name = match (named.as_deref(), &names[..]) {
            (Some(name), _) if names.contains(&name) => name,
            (None, [only]) => only,
            (_, []) => bail!("{} has no entry under `clouds`", path.display()),
            _ => bail!(
                "set OS_CLOUD or `hive_openstack_cloud` to a cloud in {}: {}",
                path.display(),
                names.join(", ")
            ),
        };
        let mut merged = serde_json::to_value(&clouds[name])?;
        if let Some(secure) = locate(site, "OS_CLIENT_SECURE_FILE", "secure") {
            merge(
                &mut merged,
                serde_json::to_value(read(&secure)?.clouds.get(name))?,
            );
        }
        let mut config: Self = serde_json::from_value(merged)?;
        // The file that the dashboard offers has no password.
        config.auth.password = config
            .auth
            .password
            .or_else(|| environment(&["OS_PASSWORD"]));
        Ok(config)
    }

    fn from_environment() -> Result<Self> {
        let variables = env::vars_os().filter_map(|(name, value)| {
            let name = name.to_str()?.strip_prefix("OS_")?.to_lowercase();
            Some((
                name,
                Value::from(value.to_str().filter(|value| !value.is_empty())?),
            ))
        });
        Ok(Self {
            auth: serde_json::from_value(Map::from_iter(variables).into())?,
            auth_type: environment(&["OS_AUTH_TYPE"]),
            region_name: environment(&["OS_REGION_NAME"]),
            interface: environment(&["OS_INTERFACE", "OS_ENDPOINT_TYPE"]),
            cacert: environment(&["OS_CACERT"]),
            verify: environment(&["OS_INSECURE"])
                .map(|value| value != "1" && !value.eq_ignore_ascii_case("true")),
        })
    }
}

fn locate(site: &Path, variable: &str, stem: &str) -> Option<PathBuf> {
    let user = environment(&["XDG_CONFIG_HOME"])
        .map(PathBuf::from)
        .or_else(|| Some(env::home_dir()?.join(".config")));
    let directories = [
        Some(site.to_owned()),
        user.map(|dir| dir.join("openstack")),
        Some("/etc/openstack".into()),
    ];
    let mut paths = directories
        .into_iter()
        .flatten()
        .flat_map(|dir| ["yaml", "yml"].map(|extension| dir.join(stem).with_extension(extension)));
    environment(&[variable])
        .map(PathBuf::from)
        .or_else(|| paths.find(|path| path.exists()))
}

fn read(path: &Path) -> Result<File> {
    let reading = || format!("reading {} as UTF-8 YAML", path.display());
    let text = fs::read_to_string(path).with_context(reading)?;
    // The message and its snippet could show a password.
    let file: Option<File> = serde_saphyr::from_str(text.trim_start_matches('\u{feff}'))
        .map_err(|error| match error.location() {
            Some(at) => anyhow!(
                "invalid syntax or type at line {}, column {}",
                at.line(),
                at.column()
            ),
            None => anyhow!("invalid syntax or type"),
        })
        .with_context(reading)?;
    Ok(file.unwrap_or_default())
}

fn merge(base: &mut Value, overlay: Value) {
    match overlay {
        Value::Null => {}
        Value::Object(members) => members
            .into_iter()
            .for_each(|(key, value)| merge(&mut base[key], value)),
        value => *base = value,
    }
}
