//! `clouds.yaml`, `secure.yaml` and the `OS_*` environment variables.

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, Result, bail, ensure};
use hive_site::SourceFile;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{self, Node};
use hive_system::text::without_bom;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::cloud::http::environment;
use crate::output;

/// Keys beside `auth` that would change the account or the server. The others concern other services.
const UNSUPPORTED: [&str; 12] = [
    "profile",
    "cloud",
    "cert",
    "key",
    "system_scope",
    "trust_id",
    "passcode",
    "endpoint_override",
    "identity_endpoint_override",
    "compute_endpoint_override",
    "image_endpoint_override",
    "network_endpoint_override",
];

/// One entry of `clouds`. The environment has the same names, in capitals after `OS_`.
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
    pub default_domain: Option<String>,
    pub default_domain_id: Option<String>,
    pub default_domain_name: Option<String>,
}

impl Config {
    /// The cloud that is `named` or in `OS_CLOUD`; else the environment; else the only cloud in the files.
    pub fn find(site: &Path, named: Option<&str>, region: Option<&str>) -> Result<Self> {
        let named = named
            .map(str::to_owned)
            .or_else(|| environment(&["OS_CLOUD"]));
        if named.is_none() && environment(&["OS_AUTH_URL"]).is_some() {
            let variables = env::vars_os().filter_map(|(name, value)| {
                let name = name.to_str()?.strip_prefix("OS_")?.to_lowercase();
                Some((
                    name,
                    Value::from(value.to_str().filter(|value| !value.is_empty())?),
                ))
            });
            return Self::new(Map::from_iter(variables).into(), region)
                .context("reading the OS_* variables");
        }
        let files = [
            ("OS_CLIENT_CONFIG_FILE", "clouds"),
            ("OS_CLIENT_SECURE_FILE", "secure"),
        ];
        let paths = Vec::from_iter(
            files
                .iter()
                .filter_map(|(variable, stem)| locate(site, variable, stem)),
        );
        let path = paths.first().context("there is no clouds.yaml")?.display();
        let mut clouds = Value::Null;
        for path in &paths {
            merge(&mut clouds, read(path)?);
        }
        let names = Vec::from_iter(
            clouds
                .as_object()
                .into_iter()
                .flat_map(Map::keys)
                .map(String::as_str),
        );
        let name = match (named.as_deref(), &names[..]) {
            (Some(name), _) if names.contains(&name) => name,
            (None, [only]) => only,
            (_, []) => bail!("{path} has no entry under `clouds`"),
            _ => bail!(
                "set OS_CLOUD or `hive_openstack_cloud` to a cloud in {path}: {}",
                names.join(", ")
            ),
        };
        let mut config = Self::new(clouds[name].clone(), region)
            .with_context(|| format!("reading cloud {name} of {path}"))?;
        // The file that the dashboard offers has no password.
        config.auth.password = config
            .auth
            .password
            .or_else(|| environment(&["OS_PASSWORD"]));
        Ok(config)
    }

    /// Interprets an entry as openstacksdk does. All its scalars are strings.
    fn new(mut entry: Value, region: Option<&str>) -> Result<Self> {
        let regions = entry["regions"].as_array().cloned().unwrap_or_default();
        let name_of = |region: &Value| {
            region
                .as_str()
                .or(region["name"].as_str())
                .map(str::to_owned)
        };
        if let (None, Some(first), Some(named)) = (
            region,
            regions.first().and_then(name_of),
            entry["region_name"].as_str(),
        ) && first != named
        {
            output::warn(&format!(
                "using `region_name` {named}, although OpenStack's own tools use {first}, the first of `regions`; set `region` in the stage"
            ));
        }
        let region_name = region.or(entry["region_name"].as_str()).map(str::to_owned);
        let region_name = region_name.or_else(|| name_of(regions.first()?));
        if let Some(region) = regions.iter().find(|region| name_of(region) == region_name) {
            merge(&mut entry, region["values"].clone());
        }
        if let Some(key) = UNSUPPORTED.iter().find(|key| !entry[key].is_null()) {
            bail!("hive does not support `{key}`; remove it, or use an entry without it");
        }
        // Login keys may also stand beside `auth`.
        let mut auth = serde_json::to_value(Auth::default())?;
        for (key, value) in auth.as_object_mut().into_iter().flatten() {
            *value = entry[key].as_str().into();
        }
        for (key, value) in entry["auth"].as_object().into_iter().flatten() {
            ensure!(
                auth.get(key).is_some(),
                "hive does not support `auth.{key}`; remove it, or use an entry without it"
            );
            ensure!(value.is_string(), "`auth.{key}` must be a string");
            auth[key] = value.clone();
        }
        let text = |key: &str| entry[key].as_str().map(str::to_owned);
        let flag = |key: &str| match text(key)?.to_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => Some(true),
            "false" | "no" | "off" | "0" => Some(false),
            _ => None,
        };
        Ok(Self {
            auth: serde_json::from_value(auth)?,
            auth_type: text("auth_type"),
            region_name,
            interface: text("interface").or(text("endpoint_type")),
            // `verify` may be the path of a CA file.
            cacert: text("cacert").or(text("verify").filter(|_| flag("verify").is_none())),
            verify: if flag("insecure") == Some(true) {
                Some(false)
            } else {
                flag("verify")
            },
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
    let mut paths = directories.into_iter().flatten().flat_map(|dir| {
        ["yaml", "yml", "json"].map(|extension| dir.join(stem).with_extension(extension))
    });
    environment(&[variable])
        .map(PathBuf::from)
        .or_else(|| paths.find(|path| path.exists()))
}

/// The `clouds` of a file.
fn read(path: &Path) -> Result<Value> {
    let reading = || format!("reading {} as UTF-8 YAML", path.display());
    parse(&fs::read_to_string(path).with_context(reading)?).with_context(reading)
}

fn parse(text: &str) -> Result<Value> {
    let sources = [SourceFile {
        path: String::new(),
        text: without_bom(text).to_owned(),
    }];
    let mut report = Report::new(&sources);
    let root = tree::read(&sources, 0, true, &mut report);
    if let Err(errors) = report.finish() {
        // The diagnostic could quote a password.
        let line = errors
            .iter()
            .find_map(|error| Some(error.excerpt.as_ref()?.line));
        bail!("invalid syntax in line {}", line.unwrap_or(1));
    }
    let clouds = root.as_ref().and_then(|root| root.get("clouds"));
    let entries = clouds.iter().flat_map(|clouds| clouds.node.entries());
    Ok(entries
        .map(|entry| (&entry.key, json(&entry.node)))
        .collect())
}

/// Keeps scalars as written, so that a password may be `0123`, and drops empty values.
fn json(node: &Node) -> Value {
    match &node.value {
        tree::Value::List(items) => items.iter().map(json).collect(),
        tree::Value::Map(entries) => {
            let members = entries
                .iter()
                .map(|entry| (entry.key.replace('-', "_"), json(&entry.node)));
            members.filter(|(_, value)| !value.is_null()).collect()
        }
        _ => node.as_text().filter(|text| !text.is_empty()).into(),
    }
}

fn merge(base: &mut Value, overlay: Value) {
    match overlay {
        Value::Null => {}
        Value::Object(members) if base.is_object() => {
            members
                .into_iter()
                .for_each(|(key, value)| merge(&mut base[key], value));
        }
        value => *base = value,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::identity::request;
    use super::*;

    const CLOUDS: &str = "
login: &login {auth_url: u, username: alice, password: 0123, project_name: shop}
clouds:
  per-region:
    auth: {<<: *login, domain_name: corp}
    regions: [RegionTwo, {name: RegionOne, values: {auth: {project_name: shop-east}}}]
  beside-auth: {auth: *login, user_domain_name: corp, project-domain-name: corp}
  default-domain: {auth: {<<: *login, default_domain_name: corp}, verify: ca.pem}
  empty-id: {auth: {<<: *login, domain_name: other, domain_name: corp, project_id: ''}}
  trust: {auth: {<<: *login, trust_id: a}}
  vendor: {auth: *login, profile: a}
";

    fn config(name: &str) -> Result<Config> {
        Config::new(parse(CLOUDS)?[name].take(), Some("RegionOne"))
    }

    /// The expected values are those that openstacksdk sends.
    #[test]
    fn the_login_has_the_same_domain_and_project_as_with_openstacksdk() {
        for (name, project) in [
            ("per-region", "shop-east"),
            ("beside-auth", "shop"),
            ("default-domain", "shop"),
            ("empty-id", "shop"),
        ] {
            let request = request(&config(name).unwrap()).unwrap();
            let domain = json!({"name": "corp"});
            assert_eq!(
                request["identity"]["password"]["user"],
                json!({"name": "alice", "password": "0123", "domain": domain})
            );
            assert_eq!(
                request["scope"],
                json!({"project": {"name": project, "domain": domain}}),
                "{name}"
            );
        }
        assert_eq!(config("default-domain").unwrap().cacert.unwrap(), "ca.pem");
    }

    #[test]
    fn unsupported_keys_are_refused_by_name() {
        for (name, key) in [("trust", "`auth.trust_id`"), ("vendor", "`profile`")] {
            assert!(config(name).err().unwrap().to_string().contains(key));
        }
    }
}
