//! Finds Azure credentials and exchanges them for access tokens.

use std::fs;

use anyhow::{Context, Result};
use hive_system::Program;
use reqwest::blocking::Client;
use serde::Deserialize;

use crate::cloud::http::{class_of_status, environment, exchange};
use crate::cloud::retry::Class;

const AUTHORITY: &str = "https://login.microsoftonline.com";
const ASSERTION_TYPE: &str = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";

pub enum Credentials {
    Application {
        tenant: String,
        client: String,
        proof: Proof,
    },
    /// The login of the Azure CLI.
    Cli { subscription: String },
}

pub enum Proof {
    Secret(String),
    /// The path of a token from another identity provider.
    Federated(String),
}

impl Credentials {
    /// Returns the credentials and the subscription ID. hive-builder's variables precede the environment.
    pub fn find(variable: &dyn Fn(&str) -> Option<String>) -> Result<(Self, String)> {
        let get = |name: &str, names: &[&str]| {
            Some(
                variable(name)
                    .or_else(|| environment(names))?
                    .trim()
                    .to_owned(),
            )
        };
        let need = |name: &str, names: &[&str]| {
            get(name, names)
                .with_context(|| format!("neither the variable `{name}` nor {} is set", names[0]))
        };
        let subscription = need("azure_subscription_id", &["AZURE_SUBSCRIPTION_ID"])?;
        let proof = get("azure_secret", &["AZURE_CLIENT_SECRET", "AZURE_SECRET"])
            .map(Proof::Secret)
            .or_else(|| environment(&["AZURE_FEDERATED_TOKEN_FILE"]).map(Proof::Federated));
        let credentials = match proof {
            Some(proof) => Self::Application {
                tenant: need("azure_tenant", &["AZURE_TENANT_ID", "AZURE_TENANT"])?,
                client: need("azure_client_id", &["AZURE_CLIENT_ID"])?,
                proof,
            },
            None => Self::Cli {
                subscription: subscription.clone(),
            },
        };
        Ok((credentials, subscription))
    }

    /// Requests a token for `resource`, a URL that ends with a slash.
    pub fn token(&self, http: &Client, resource: &str) -> Result<String> {
        let (tenant, client, proof) = match self {
            Self::Application {
                tenant,
                client,
                proof,
            } => (tenant, client, proof),
            Self::Cli { subscription } => return from_cli(subscription, resource),
        };
        let mut form = vec![
            ("grant_type", "client_credentials".to_owned()),
            ("client_id", client.clone()),
            ("scope", format!("{resource}.default")),
        ];
        match proof {
            Proof::Secret(secret) => form.push(("client_secret", secret.clone())),
            Proof::Federated(path) => {
                let token = fs::read_to_string(path).with_context(|| format!("reading {path}"))?;
                form.push(("client_assertion_type", ASSERTION_TYPE.to_owned()));
                form.push(("client_assertion", token.trim().to_owned()));
            }
        }
        let authority =
            environment(&["AZURE_AUTHORITY_HOST"]).unwrap_or_else(|| AUTHORITY.to_owned());
        let scheme = if authority.contains("://") {
            ""
        } else {
            "https://"
        };
        let url = format!(
            "{scheme}{}/{tenant}/oauth2/v2.0/token",
            authority.trim_end_matches('/')
        );
        let reply = exchange(http.post(url).form(&form), |reply| {
            // Not NotFound, which callers would take for a missing resource.
            let class = match reply.status {
                400..=404 => Class::Denied,
                status => class_of_status(status),
            };
            reply.error(class, reply.excerpt())
        });
        Ok(reply
            .context("requesting an access token")?
            .json::<Response>()?
            .access_token)
    }
}

#[derive(Deserialize)]
struct Response {
    #[serde(alias = "accessToken")]
    access_token: String,
}

fn from_cli(subscription: &str, resource: &str) -> Result<String> {
    let output = Program::new("az")
        .args(["account", "get-access-token", "--output", "json"])
        .args(["--subscription", subscription, "--resource", resource])
        .text()
        .context("neither the variable `azure_secret` nor AZURE_CLIENT_SECRET is set, and the Azure CLI gave no token")?;
    let response: Response = serde_json::from_str(&output)
        .map_err(|error| anyhow::anyhow!(hive_site::redact::json_error(&error)))
        .context("parsing the output of `az`")?;
    Ok(response.access_token)
}
