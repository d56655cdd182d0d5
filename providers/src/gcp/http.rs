//! One request to a Google API, and its errors.

use anyhow::{Context, Result};
use reqwest::blocking::RequestBuilder;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::cloud::retry::{ApiError, Class};

/// The `error` of a response or of an operation.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Failure {
    message: String,
    errors: Vec<Detail>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Detail {
    /// `quotaExceeded` in a response, `QUOTA_EXCEEDED` in an operation.
    #[serde(alias = "code")]
    reason: String,
    message: String,
}

impl Failure {
    pub fn into_error(self, operation: String, status: u16) -> ApiError {
        let has = |parts: &[&str]| {
            let mut reasons = self
                .errors
                .iter()
                .map(|detail| detail.reason.replace('_', "").to_lowercase());
            reasons.any(|reason| parts.iter().any(|part| reason.contains(part)))
        };
        let class = match status {
            _ if has(&["ratelimitexceeded", "rateexceeded", "resourcenotready"]) => Class::Busy,
            _ if has(&["quotaexceeded"]) => Class::Quota,
            _ if has(&["poolexhausted"]) => Class::Invalid,
            401 => Class::Expired,
            403 => Class::Denied,
            404 => Class::NotFound,
            409 => Class::Exists,
            429 => Class::Busy,
            408 | 500.. => Class::Uncertain,
            _ => Class::Invalid,
        };
        let details: Vec<_> = self
            .errors
            .iter()
            .map(|detail| format!("{}: {}", detail.reason, detail.message))
            .collect();
        let message = if details.is_empty() {
            format!("HTTP {status}: {}", self.message)
        } else {
            details.join("; ")
        };
        ApiError {
            operation,
            class,
            message,
        }
    }
}

/// Sends a request once and parses the response.
pub fn exchange<T: DeserializeOwned>(request: RequestBuilder) -> Result<T> {
    #[derive(Deserialize)]
    struct Envelope {
        error: Failure,
    }
    let (client, request) = request.build_split();
    let request = request.context("building a request; check the endpoint overrides")?;
    let operation = format!("{} {}", request.method(), request.url().path());
    let response = client
        .execute(request)
        .and_then(|response| Ok((response.status(), response.bytes()?)));
    let (status, body) = response.map_err(|error| ApiError {
        operation: operation.clone(),
        class: Class::Uncertain,
        message: format!("{:#}", anyhow::Error::new(error)),
    })?;
    if status.is_success() {
        let body: &[u8] = if body.is_empty() { b"null" } else { &body };
        return serde_json::from_slice(body)
            .with_context(|| format!("parsing the response to {operation}"));
    }
    let failure = match serde_json::from_slice(&body) {
        Ok(Envelope { error }) => error,
        Err(_) => Failure {
            message: format!("{:.300}", String::from_utf8_lossy(&body)),
            errors: Vec::new(),
        },
    };
    Err(failure.into_error(operation, status.as_u16()).into())
}
