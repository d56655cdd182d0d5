//! One request to a Google API, and its errors.

use anyhow::Result;
use reqwest::blocking::RequestBuilder;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::cloud::http::{self, class_of_status};
use crate::cloud::retry::{ApiError, Class};

/// The `error` of a response or of an operation.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Failure {
    message: String,
    errors: Vec<Detail>,
    /// Only in the newer APIs, such as Filestore's.
    details: Vec<serde_json::Value>,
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
        let is_over_quota = self.details.iter().any(|detail| {
            detail["@type"]
                .as_str()
                .is_some_and(|name| name.ends_with(".QuotaFailure"))
        });
        let is_throttled = self
            .details
            .iter()
            .any(|detail| detail["reason"] == "RATE_LIMIT_EXCEEDED");
        let class = match status {
            _ if is_over_quota && !is_throttled => Class::Quota,
            _ if has(&["ratelimitexceeded", "rateexceeded", "resourcenotready"]) => Class::Busy,
            _ if has(&["quotaexceeded"]) => Class::Quota,
            _ if has(&["poolexhausted"]) => Class::Invalid,
            _ => class_of_status(status),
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
    http::exchange(request, |reply| {
        let failure = match reply.json() {
            Ok(Envelope { error }) => error,
            Err(_) => Failure {
                message: reply.excerpt(),
                ..Failure::default()
            },
        };
        failure.into_error(reply.operation.clone(), reply.status)
    })?
    .json()
}
