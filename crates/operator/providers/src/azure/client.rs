//! Authorized requests, paging and long-running operations.

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use reqwest::header::CONTENT_LENGTH;
use reqwest::{Method, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::Azure;
use super::credentials::Credentials;
use super::failure::{Failure, diagnose};
use crate::cloud::http::{self, Reply, Token, environment};
use crate::cloud::resource::Kind;
use crate::cloud::retry::{Class, allow, poll, retry};
use crate::cloud::spec::Spec;
use crate::error::CommandError;

const ENDPOINT: &str = "https://management.azure.com";
/// By a part of the path; the first match applies.
const API_VERSIONS: [(&str, &str); 8] = [
    ("/providers/Microsoft.Resources/", RESOURCES_API_VERSION),
    ("/providers/Microsoft.Authorization/", "2022-04-01"),
    ("/providers/Microsoft.Compute/disks", "2026-03-02"),
    ("/providers/Microsoft.Compute/galleries", "2026-03-03"),
    ("/providers/Microsoft.Compute/skus", "2021-07-01"),
    ("/providers/Microsoft.Compute/", "2026-04-01"),
    ("/providers/Microsoft.Network/", "2026-05-01"),
    ("/providers/Microsoft.Storage/", "2026-09-01"),
];
const RESOURCES_API_VERSION: &str = "2025-04-01";
const MAX_RETRY_AFTER_SECONDS: u64 = 60;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page<T> {
    value: Vec<T>,
    next_link: Option<String>,
}

#[derive(Deserialize)]
struct Operation {
    status: String,
    error: Option<Failure>,
}

impl<'a> Azure<'a> {
    pub fn connect(
        spec: &'a Spec<'a>,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, CommandError> {
        let (credentials, subscription) = Credentials::find(variable).map_err(|error| {
            CommandError::from(error).about("cannot load Azure credentials").hint(
                "use `hive set` for `azure_subscription_id`; then set `azure_tenant`, `azure_client_id` and `azure_secret`, or run `az login`",
            )
        })?;
        let endpoint = environment(&["AZURE_RESOURCE_MANAGER_URL"]);
        Ok(Self {
            spec,
            location: spec.region.to_lowercase().replace(' ', ""),
            subscription: format!("/subscriptions/{subscription}"),
            endpoint: Url::parse(endpoint.as_deref().unwrap_or(ENDPOINT))
                .context("reading AZURE_RESOURCE_MANAGER_URL")?,
            http: http::client().build().context("creating the HTTP client")?,
            credentials,
            token: Token::default(),
            sizes: OnceLock::new(),
            parent_lock: Mutex::default(),
        })
    }

    pub(super) fn lock_parent(&self, kind: Kind) -> Option<MutexGuard<'_, ()>> {
        matches!(kind, Kind::Subnet | Kind::Rule).then(|| {
            self.parent_lock
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
        })
    }

    pub(super) fn url(&self, path: &str) -> Url {
        let version = API_VERSIONS.iter().find(|(part, _)| path.contains(part));
        let mut url = self.endpoint.clone();
        url.set_path(path);
        url.query_pairs_mut().append_pair(
            "api-version",
            version.map_or(RESOURCES_API_VERSION, |entry| entry.1),
        );
        url
    }

    /// Every request names its resource, so all are safe to repeat.
    fn send(&self, method: &Method, url: &Url, body: Option<&Value>) -> Result<Reply> {
        ensure!(
            url.origin() == self.endpoint.origin(),
            "a response links to {}, which is not {}",
            url.authority(),
            self.endpoint
        );
        let renew = || self.credentials.token(&self.http, self.endpoint.as_str());
        self.token.with(&[Class::Uncertain], renew, |token| {
            let request = self
                .http
                .request(method.clone(), url.clone())
                .bearer_auth(token);
            let request = match body {
                Some(body) => request.json(body),
                None => request.header(CONTENT_LENGTH, 0),
            };
            http::exchange(request, |reply| {
                obey_retry_after(reply);
                diagnose(reply)
            })
        })
    }

    pub(super) fn follow(&self, link: &str) -> Result<Reply> {
        self.send(&Method::GET, &link.parse()?, None)
    }

    pub(super) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.send(&Method::GET, &self.url(path), None)?.json()
    }

    /// The items of all pages. A collection whose parent does not exist is empty.
    pub(super) fn pages<T: DeserializeOwned>(&self, url: &Url) -> Result<Vec<T>> {
        let (mut items, mut next) = (
            Vec::new(),
            allow(Class::NotFound, self.follow(url.as_str()))?,
        );
        while let Some(reply) = next {
            let page: Page<T> = reply.json()?;
            items.extend(page.value);
            next = page
                .next_link
                .filter(|link| !link.is_empty())
                .map(|link| self.follow(&link))
                .transpose()?;
        }
        Ok(items)
    }

    /// Creates or replaces a resource in the stage's region, with its tags.
    pub(super) fn put(&self, path: &str, name: &str, mut body: Value) -> Result<()> {
        body["location"] = json!(self.location);
        body["tags"] = json!(self.spec.all_tags(name));
        self.operate(&Method::PUT, path, Some(&body)).map(drop)
    }

    /// Changes part of a resource. PUT replaces, so everything else is sent back as it is.
    pub(super) fn modify(
        &self,
        path: &str,
        change: impl FnOnce(&mut Value) -> Result<()>,
    ) -> Result<()> {
        let mut body = self.get(path)?;
        change(&mut body)?;
        self.operate(&Method::PUT, path, Some(&body)).map(drop)
    }

    pub(super) fn post(&self, path: &str) -> Result<()> {
        self.operate(&Method::POST, path, None).map(drop)
    }

    /// Starts an operation and waits for it. Returns the first response, whose `Location` has the result.
    pub(super) fn operate(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Reply> {
        let run = || -> Result<_> {
            let started = self.send(method, &self.url(path), body)?;
            Ok((self.wait(&started)?, started))
        };
        // Requests have their own retries. This repeats an operation that was accepted and then failed for now.
        retry(&[], || match run() {
            Ok((Some(failure), started)) => Err(failure.into_error(&started.operation, 400).into()),
            result => Ok(result.map(|(_, started)| started)),
        })?
    }

    fn wait(&self, started: &Reply) -> Result<Option<Failure>> {
        let status_link = started.header("Azure-AsyncOperation");
        let Some(link) =
            status_link.or(started.header("Location").filter(|_| started.status == 202))
        else {
            return Ok(None);
        };
        obey_retry_after(started);
        poll(&started.operation, || {
            let reply = self.follow(link)?;
            if status_link.is_some() {
                let Operation { status, error } = reply.json()?;
                match status.as_str() {
                    "Succeeded" => return Ok(Some(None)),
                    "Failed" | "Canceled" => {
                        let error =
                            error.with_context(|| format!("{}: {status}", started.operation))?;
                        return Ok(Some(Some(error)));
                    }
                    _ => {}
                }
            } else if reply.status != 202 {
                return Ok(Some(None));
            }
            obey_retry_after(&reply);
            Ok(None)
        })
    }
}

fn obey_retry_after(reply: &Reply) {
    if let Some(Ok(seconds)) = reply.header("Retry-After").map(str::parse) {
        sleep(Duration::from_secs(MAX_RETRY_AFTER_SECONDS.min(seconds)));
    }
}
