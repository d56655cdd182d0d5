//! API errors, retries and polling.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// The limit for opening a connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// The limit for one request. Compute Engine holds a `wait` for up to two minutes.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(150);
/// The limit for a resource to reach a state.
const STATE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// How long a request may be rejected for now. Azure reserves a deleted VM's interface for 180 s.
const BUSY_TIMEOUT: Duration = Duration::from_secs(210);

/// How to react to a failed request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// Rejected for now: throttled, or a dependency is not ready.
    Busy,
    /// May or may not have taken effect.
    Uncertain,
    /// The credentials need a refresh.
    Expired,
    /// The server's certificate was rejected.
    Untrusted,
    Denied,
    Quota,
    NotFound,
    Exists,
    Invalid,
}

/// A failed request.
#[derive(Debug, thiserror::Error)]
#[error("{operation}: {message}")]
pub struct ApiError {
    pub operation: String,
    pub class: Class,
    pub message: String,
}

/// The class of an error that a request caused.
pub fn class(error: &anyhow::Error) -> Option<Class> {
    error.downcast_ref::<ApiError>().map(|error| error.class)
}

/// Sends a request again while it is rejected for now or fails with a class in `also`.
pub fn retry<T>(also: &[Class], mut send: impl FnMut() -> Result<T>) -> Result<T> {
    let (start, mut attempt) = (Instant::now(), 0);
    loop {
        let error = match send() {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let retries = match class(&error) {
            Some(Class::Busy) if start.elapsed() < BUSY_TIMEOUT => u32::MAX,
            // A single request can take most of that time.
            Some(Class::Busy) => 4,
            Some(Class::Expired) => 3,
            // About half a minute.
            Some(class) if also.contains(&class) => 10,
            _ => 0,
        };
        if attempt >= retries {
            return Err(error);
        }
        back_off(attempt);
        attempt += 1;
    }
}

/// Turns an error of the `expected` class into `None`.
pub fn allow<T>(expected: Class, result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if class(&error) == Some(expected) => Ok(None),
        other => other.map(Some),
    }
}

/// Polls until `check` returns a value.
pub fn poll<T>(what: &str, mut check: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    let start = Instant::now();
    for attempt in (0..).take_while(|_| start.elapsed() < STATE_TIMEOUT) {
        if let Some(value) = check()? {
            return Ok(value);
        }
        back_off(attempt);
    }
    bail!(
        "timed out after {} minutes waiting for {what}",
        STATE_TIMEOUT.as_secs() / 60
    )
}

/// Exponential, with jitter so that parallel requests spread out.
fn back_off(attempt: u32) {
    let jitter = u64::from(uuid::Uuid::new_v4().as_bytes()[0] % 50);
    sleep(Duration::from_millis((50 + jitter) << attempt.min(7)));
}
