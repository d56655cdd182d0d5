//! Keystone tokens and the service catalog.

use anyhow::{Context, Result, bail};
use reqwest::blocking::Client;
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::diagnose;
use super::config::{Auth, Config};
use crate::cloud::http::exchange;
use crate::cloud::retry::{Class, retry};

/// What a token gives access to.
#[derive(Deserialize)]
pub struct Session {
    pub project: Project,
    #[serde(default)]
    pub roles: Vec<Role>,
    catalog: Vec<Service>,
}

#[derive(Deserialize)]
pub struct Role {
    pub name: String,
}

#[derive(Deserialize)]
pub struct Project {
    pub id: String,
}

#[derive(Deserialize)]
struct Service {
    r#type: String,
    endpoints: Vec<Endpoint>,
}

#[derive(Deserialize)]
struct Endpoint {
    interface: String,
    region_id: Option<String>,
    url: String,
}

impl Session {
    /// The region of the Nova endpoint, which is the same whether or not the credentials name it.
    pub fn region(&self, config: &Config) -> &str {
        let url = self.endpoint(config, "compute").unwrap_or_default();
        let mut all = self.catalog.iter().flat_map(|entry| &entry.endpoints);
        let found = all.find(|endpoint| {
            endpoint.url.trim_end_matches('/') == url
                && (config.region_name.is_none() || endpoint.region_id == config.region_name)
        });
        found
            .and_then(|endpoint| endpoint.region_id.as_deref())
            .unwrap_or_default()
    }

    /// The URL of a service in the configured region, without a final slash.
    pub fn endpoint(&self, config: &Config, service: &str) -> Result<&str> {
        let interface = config
            .interface
            .as_deref()
            .unwrap_or("public")
            .trim_end_matches("URL");
        let services = self.catalog.iter().filter(|entry| entry.r#type == service);
        let all: Vec<_> = services
            .flat_map(|entry| &entry.endpoints)
            .filter(|endpoint| endpoint.interface == interface)
            .collect();
        let found = match (&config.region_name, &all[..]) {
            (_, []) => bail!("the cloud's catalog has no {interface} {service} endpoint"),
            (None, [only]) => Some(only),
            (region, _) => all.iter().find(|endpoint| endpoint.region_id == *region),
        };
        let found = found.with_context(|| {
            let regions = Vec::from_iter(
                all.iter()
                    .filter_map(|endpoint| endpoint.region_id.as_deref()),
            );
            format!(
                "set the stage's `region` to one with the {service} service: {}",
                regions.join(", ")
            )
        })?;
        Ok(found.url.trim_end_matches('/'))
    }
}

/// Returns a token for the project.
pub fn log_in(http: &Client, config: &Config) -> Result<(String, Session)> {
    #[derive(Deserialize)]
    struct Envelope {
        token: Session,
    }
    let base = required(&config.auth.auth_url, "auth_url")?
        .trim_end_matches('/')
        .trim_end_matches("/v3");
    let body = json!({"auth": request(config)?});
    let reply = retry(&[Class::Uncertain], || {
        exchange(
            http.post(format!("{base}/v3/auth/tokens")).json(&body),
            |reply| {
                let mut error = diagnose(reply);
                // Repeating a wrong password could lock the account.
                if matches!(error.class, Class::Expired | Class::NotFound) {
                    error.class = Class::Denied;
                }
                error
            },
        )
    })?;
    let token = reply
        .header("X-Subject-Token")
        .context("Keystone returned no token; check `auth_url`")?;
    Ok((token.to_owned(), reply.json::<Envelope>()?.token))
}

fn required<'v>(value: &'v Option<String>, name: &str) -> Result<&'v str> {
    value.as_deref().with_context(|| {
        format!(
            "the credentials have no `{name}` (OS_{})",
            name.to_uppercase()
        )
    })
}

pub(super) fn request(config: &Config) -> Result<Value> {
    let auth = &config.auth;
    let method = match &config.auth_type {
        Some(name) => name.trim_start_matches("v3"),
        None if auth.application_credential_secret.is_some() => "applicationcredential",
        None if auth.token.is_some() && auth.password.is_none() => "token",
        None => "password",
    };
    let proof = match method {
        "password" => {
            let mut user = user(auth)?;
            user["password"] = required(&auth.password, "password")?.into();
            json!({"user": user})
        }
        "token" => json!({"id": required(&auth.token, "token")?}),
        "applicationcredential" => {
            let mut credential = match (
                &auth.application_credential_id,
                &auth.application_credential_name,
            ) {
                (None, Some(name)) => json!({"name": name, "user": user(auth)?}),
                (id, _) => json!({"id": required(id, "application_credential_id")?}),
            };
            credential["secret"] = required(
                &auth.application_credential_secret,
                "application_credential_secret",
            )?
            .into();
            // It implies its project, and Keystone rejects a scope.
            return Ok(
                json!({"identity": {"methods": ["application_credential"], "application_credential": credential}}),
            );
        }
        other => bail!(
            "the `auth_type` {other} is not supported; use an application credential, a password or a token"
        ),
    };
    let project = match auth.project_id.as_ref().or(auth.tenant_id.as_ref()) {
        Some(id) => json!({"id": id}),
        None => json!({
            "name": required(&auth.project_name.clone().or(auth.tenant_name.clone()), "project_name")?,
            "domain": domain(auth, &auth.project_domain_id, &auth.project_domain_name),
        }),
    };
    Ok(json!({"identity": {"methods": [method], method: proof}, "scope": {"project": project}}))
}

fn user(auth: &Auth) -> Result<Value> {
    Ok(match &auth.user_id {
        Some(id) => json!({"id": id}),
        None => json!({
            "name": required(&auth.username, "username")?,
            "domain": domain(auth, &auth.user_domain_id, &auth.user_domain_name),
        }),
    })
}

fn domain(auth: &Auth, id: &Option<String>, name: &Option<String>) -> Value {
    [
        ("id", id),
        ("name", name),
        ("id", &auth.domain_id),
        ("name", &auth.domain_name),
        ("id", &auth.default_domain_id),
        ("id", &auth.default_domain),
        ("name", &auth.default_domain_name),
    ]
    .into_iter()
    .find_map(|(key, value)| Some(json!({key: value.as_ref()?})))
    .unwrap_or_else(|| json!({"id": "default"}))
}
