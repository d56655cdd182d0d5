//! Errors of the Resource Manager.

use serde::Deserialize;

use crate::cloud::http::{Reply, class_of_status};
use crate::cloud::retry::{ApiError, Class};

/// The `error` of a response or of an operation.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Failure {
    code: String,
    message: String,
    details: Option<Vec<Failure>>,
}

impl Failure {
    pub fn into_error(self, operation: &str, status: u16) -> ApiError {
        let class = match self.code.as_str() {
            "AnotherOperationInProgress"
            | "CannotDeleteResource"
            | "NicReservedForAnotherVm"
            | "ReferencedResourceNotProvisioned"
            | "RetryableError"
            | "StorageAccountOperationInProgress" => Class::Busy,
            "OperationNotAllowed" if self.message.contains("quota") => Class::Quota,
            code if code.contains("Quota") || code.ends_with("LimitReached") => Class::Quota,
            "SubscriptionNotFound" => Class::Denied,
            // PUT replaces, so a conflict never means that an earlier attempt succeeded.
            _ if status == 409 => Class::Invalid,
            _ => class_of_status(status),
        };
        let all = [&self].into_iter().chain(self.details.iter().flatten());
        let messages: Vec<_> = all
            .map(|failure| format!("{}: {}", failure.code, failure.message))
            .collect();
        ApiError {
            operation: operation.to_owned(),
            class,
            message: messages.join("; "),
        }
    }
}

pub fn diagnose(reply: &Reply) -> ApiError {
    #[derive(Deserialize)]
    struct Envelope {
        error: Failure,
    }
    match reply.json() {
        Ok(Envelope { error }) => error.into_error(&reply.operation, reply.status),
        Err(_) => reply.error(class_of_status(reply.status), reply.excerpt()),
    }
}
