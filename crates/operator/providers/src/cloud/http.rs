//! What the REST clients share.

use std::env;
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};
use reqwest::blocking::{Client, ClientBuilder, RequestBuilder};
use reqwest::header::HeaderMap;
use serde::de::DeserializeOwned;

use super::retry::{ApiError, CONNECT_TIMEOUT, Class, REQUEST_TIMEOUT, class, retry};
use super::tls;

/// The first of these environment variables that is set and not empty.
pub fn environment(names: &[&str]) -> Option<String> {
    names
        .iter()
        .find_map(|name| env::var(name).ok().filter(|value| !value.is_empty()))
}

/// Expands a leading `~/`.
pub fn expand_home(path: &str) -> PathBuf {
    match (path.strip_prefix("~/"), env::home_dir()) {
        (Some(rest), Some(home)) => home.join(rest),
        _ => path.into(),
    }
}

pub fn client() -> ClientBuilder {
    // Fails only if a provider is installed already.
    drop(rustls::crypto::ring::default_provider().install_default());
    // HTTP/2 would put all parts of an upload on one TCP connection.
    Client::builder()
        .http1_only()
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(REQUEST_TIMEOUT)
}

/// A complete response.
pub struct Reply {
    /// The request's method and path.
    pub operation: String,
    pub status: u16,
    headers: HeaderMap,
    body: Vec<u8>,
}

impl Reply {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// An empty body is `null`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T> {
        let body: &[u8] = if self.body.is_empty() {
            b"null"
        } else {
            &self.body
        };
        serde_json::from_slice(body)
            .with_context(|| format!("parsing the response to {}", self.operation))
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The start of the body, on one line.
    pub fn excerpt(&self) -> String {
        let text = self.text();
        format!("{:.300}", Vec::from_iter(text.split_whitespace()).join(" "))
    }

    pub fn error(&self, class: Class, message: impl Display) -> ApiError {
        ApiError {
            operation: self.operation.clone(),
            class,
            message: format!("HTTP {}: {message}", self.status),
        }
    }
}

pub fn class_of_status(status: u16) -> Class {
    match status {
        401 => Class::Expired,
        403 => Class::Denied,
        404 => Class::NotFound,
        409 => Class::Exists,
        429 => Class::Busy,
        408 | 500.. => Class::Uncertain,
        _ => Class::Invalid,
    }
}

/// Sends a request once. `diagnose` interprets a response that is not a success.
pub fn exchange(request: RequestBuilder, diagnose: fn(&Reply) -> ApiError) -> Result<Reply> {
    let (client, request) = request.build_split();
    let request = request.context("building a request; check the endpoint overrides")?;
    let operation = format!("{} {}", request.method(), request.url().path());
    let reply = client.execute(request).and_then(|response| {
        Ok(Reply {
            operation: operation.clone(),
            status: response.status().as_u16(),
            headers: response.headers().clone(),
            body: response.bytes()?.into(),
        })
    });
    let reply = reply.map_err(|mut error| {
        // The query of an upload URL is a credential.
        if let Some(url) = error.url_mut() {
            url.set_query(None);
        }
        let message = format!("{:#}", anyhow::Error::new(error));
        ApiError {
            operation,
            class: if tls::is_rejection(&message) {
                Class::Untrusted
            } else {
                Class::Uncertain
            },
            message,
        }
    })?;
    match reply.status {
        200..300 => Ok(reply),
        _ => Err(diagnose(&reply).into()),
    }
}

/// A cached access token.
#[derive(Default)]
pub struct Token(Mutex<Option<String>>);

impl Token {
    pub fn new(token: String) -> Self {
        Self(Mutex::new(Some(token)))
    }

    /// Retries `send` as [`retry`] does, and renews the token when it expires.
    pub fn with<T>(
        &self,
        also: &[Class],
        renew: impl Fn() -> Result<String>,
        send: impl Fn(&str) -> Result<T>,
    ) -> Result<T> {
        let cache = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        retry(also, || {
            let token = match &mut *cache() {
                Some(token) => token.clone(),
                empty => empty.insert(renew()?).clone(),
            };
            send(&token).inspect_err(|error| {
                cache().take_if(|cached| *cached == token && class(error) == Some(Class::Expired));
            })
        })
    }
}
