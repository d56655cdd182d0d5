//! Finds Google Cloud credentials and exchanges them for access tokens.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{env, fs};

use anyhow::{Context, Result, anyhow, bail};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use reqwest::blocking::Client;
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use serde::Deserialize;
use serde_json::json;

use super::http::exchange;
use crate::cloud::http::environment;

/// hive-builder's key file in the site directory.
const SITE_KEY: &str = "gcp_credential.json";
const TOKEN_URI: &str = "https://oauth2.googleapis.com/token";
const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Credentials {
    ServiceAccount {
        project_id: Option<String>,
        client_email: String,
        private_key: String,
        token_uri: Option<String>,
    },
    AuthorizedUser {
        client_id: String,
        client_secret: String,
        refresh_token: String,
        token_uri: Option<String>,
    },
    #[serde(skip)]
    Token(String),
    /// The service account of the instance that hive runs on, from the metadata server at this host.
    #[serde(skip)]
    Instance(String),
}

impl Credentials {
    /// Returns the credentials and the project: the site's key, or else Application Default Credentials.
    pub fn find(site: &Path) -> Result<(Self, String)> {
        let in_site = site.join(SITE_KEY).exists();
        let credentials = if in_site {
            Self::read(&site.join(SITE_KEY))?
        } else {
            Self::default_chain()?
        };
        let of_key = match &credentials {
            Self::ServiceAccount { project_id, .. } => project_id.clone(),
            _ => None,
        };
        let configured = environment(&["GOOGLE_CLOUD_PROJECT", "CLOUDSDK_CORE_PROJECT"]);
        // A variable that is set for other work must not redirect a site that has its own key.
        let project = if in_site {
            of_key.or(configured)
        } else {
            configured.or(of_key)
        };
        Ok((
            credentials,
            project.context("the credentials name no project; set GOOGLE_CLOUD_PROJECT")?,
        ))
    }

    fn default_chain() -> Result<Self> {
        if let Some(token) =
            environment(&["CLOUDSDK_AUTH_ACCESS_TOKEN", "GOOGLE_OAUTH_ACCESS_TOKEN"])
        {
            return Ok(Self::Token(token.trim().to_owned()));
        }
        if let Some(path) = environment(&["GOOGLE_APPLICATION_CREDENTIALS"]) {
            return Self::read(path.as_ref());
        }
        let gcloud = environment(&["CLOUDSDK_CONFIG"])
            .map(PathBuf::from)
            .or_else(|| Some(env::home_dir()?.join(".config/gcloud")));
        if let Some(path) = gcloud
            .map(|dir| dir.join("application_default_credentials.json"))
            .filter(|path| path.exists())
        {
            return Self::read(&path);
        }
        let is_instance = || {
            fs::read_to_string("/sys/class/dmi/id/product_name")
                .is_ok_and(|name| name.starts_with("Google"))
        };
        match environment(&["GCE_METADATA_HOST"]) {
            Some(host) => Ok(Self::Instance(host)),
            None if environment(&["NO_GCE_CHECK"]).is_none() && is_instance() => {
                Ok(Self::Instance("metadata.google.internal".into()))
            }
            None => bail!("none were found"),
        }
    }

    fn read(path: &Path) -> Result<Self> {
        let reading = || format!("reading {} as UTF-8 JSON", path.display());
        let text = hive_system::text::read(path).with_context(reading)?;
        serde_json::from_str(&text)
            .map_err(|error| anyhow::anyhow!(hive_site::redact::json_error(&error)))
            .with_context(reading)
    }

    /// Requests a new access token.
    pub fn token(&self, http: &Client) -> Result<String> {
        #[derive(Deserialize)]
        struct Response {
            access_token: String,
        }
        let request = match self {
            Self::Token(token) => return Ok(token.clone()),
            Self::ServiceAccount {
                client_email,
                private_key,
                token_uri,
                ..
            } => {
                let uri = token_uri.as_deref().unwrap_or(TOKEN_URI);
                let assertion = assertion(client_email, private_key, uri)?;
                http.post(uri).form(&[
                    ("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"),
                    ("assertion", &assertion),
                ])
            }
            Self::AuthorizedUser {
                client_id,
                client_secret,
                refresh_token,
                token_uri,
            } => http.post(token_uri.as_deref().unwrap_or(TOKEN_URI)).form(&[
                ("grant_type", "refresh_token"),
                ("client_id", client_id),
                ("client_secret", client_secret),
                ("refresh_token", refresh_token),
            ]),
            Self::Instance(host) => {
                let url = format!(
                    "http://{host}/computeMetadata/v1/instance/service-accounts/default/token"
                );
                Client::builder()
                    .no_proxy()
                    .build()?
                    .get(url)
                    .header("Metadata-Flavor", "Google")
            }
        };
        Ok(exchange::<Response>(request)
            .context("requesting an access token")?
            .access_token)
    }
}

/// A signed JWT for the grant of RFC 7523.
fn assertion(account: &str, pem: &str, audience: &str) -> Result<String> {
    let der = PrivatePkcs8KeyDer::from_pem_slice(pem.as_bytes()).ok();
    let key = der.and_then(|der| RsaKeyPair::from_pkcs8(der.secret_pkcs8_der()).ok());
    let key = key.with_context(|| {
        format!("the `private_key` of {account} is not a PKCS #8 RSA key; download a new key")
    })?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let claims =
        json!({"iss": account, "scope": SCOPE, "aud": audience, "iat": now, "exp": now + 3600});
    let message = format!(
        "{}.{}",
        BASE64.encode(r#"{"alg":"RS256","typ":"JWT"}"#),
        BASE64.encode(claims.to_string())
    );
    let mut signature = vec![0; key.public().modulus_len()];
    key.sign(
        &RSA_PKCS1_SHA256,
        &SystemRandom::new(),
        message.as_bytes(),
        &mut signature,
    )
    .map_err(|_| anyhow!("cannot sign with the key of {account}"))?;
    Ok(format!("{message}.{}", BASE64.encode(signature)))
}
