//! Authorized requests, paging and Compute Engine operations.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use reqwest::Method;
use reqwest::blocking::{Client, RequestBuilder};
use reqwest::header::CONTENT_LENGTH;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Gcp;
use super::credentials::Credentials;
use super::http::{Failure, exchange};
use crate::cloud::http::{self, Token, environment};
use crate::cloud::retry::{Class, poll, retry};
use crate::cloud::spec::Spec;
use crate::error::CommandError;

pub const STORAGE: &str = "https://storage.googleapis.com";
const FILESTORE: &str = "https://file.googleapis.com";
const RESOURCE_MANAGER: &str = "https://cloudresourcemanager.googleapis.com";
const COMPUTE: &str = "https://compute.googleapis.com/compute/v1";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page<T> {
    #[serde(alias = "instances")]
    items: Option<T>,
    next_page_token: Option<String>,
    #[serde(default)]
    unreachables: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Operation {
    self_link: String,
    status: String,
    error: Option<Failure>,
    http_error_status_code: Option<u16>,
}

impl<'a> Gcp<'a> {
    pub fn connect(spec: &'a Spec<'a>, site: &Path) -> Result<Self, CommandError> {
        let (credentials, project) = Credentials::find(site).map_err(|error| {
            CommandError::from(error).about("cannot load Google Cloud credentials").hint(
                "save a service account key as gcp_credential.json in the site directory, run `gcloud auth application-default login`, or set CLOUDSDK_AUTH_ACCESS_TOKEN",
            )
        })?;
        let endpoint = |names, default: &str| {
            let url = environment(names).unwrap_or_else(|| default.to_owned());
            url.trim_end_matches('/')
                .trim_end_matches("/storage/v1")
                .to_owned()
        };
        Ok(Self {
            spec,
            http: http::client().build().context("creating the HTTP client")?,
            compute: endpoint(&["CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE"][..], COMPUTE),
            storage: endpoint(
                &[
                    "CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE",
                    "STORAGE_EMULATOR_HOST",
                ],
                STORAGE,
            ),
            filestore: endpoint(&["CLOUDSDK_API_ENDPOINT_OVERRIDES_FILE"], FILESTORE),
            resource_manager: endpoint(
                &["CLOUDSDK_API_ENDPOINT_OVERRIDES_CLOUDRESOURCEMANAGER"],
                RESOURCE_MANAGER,
            ),
            credentials,
            project,
            token: Token::default(),
        })
    }

    /// Sends an idempotent request, renewing the token when it expires.
    pub(super) fn send<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client) -> Result<RequestBuilder>,
    ) -> Result<T> {
        self.token.with(
            &[Class::Uncertain],
            || self.credentials.token(&self.http),
            |token| exchange(request(&self.http)?.bearer_auth(token)),
        )
    }

    /// Returns the `items` of each page.
    pub(super) fn pages<T: DeserializeOwned>(
        &self,
        url: &str,
        query: &[(&str, &str)],
    ) -> Result<Vec<T>> {
        let pages = self.fetch_pages(|http| http.get(url).query(query))?;
        Ok(pages.into_iter().filter_map(|page| page.items).collect())
    }

    /// Like [`Self::pages`], for a method that lists with POST.
    pub(super) fn posted_pages<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>> {
        let pages =
            self.fetch_pages(|http| http.post(self.url(path)).json(&serde_json::json!({})))?;
        Ok(pages.into_iter().filter_map(|page| page.items).collect())
    }

    fn fetch_pages<T: DeserializeOwned>(
        &self,
        request: impl Fn(&Client) -> RequestBuilder,
    ) -> Result<Vec<Page<T>>> {
        let (mut pages, mut token) = (Vec::new(), None);
        loop {
            let mut page: Page<T> =
                self.send(|http| Ok(request(http).query(&[("pageToken", &token)])))?;
            token = page
                .next_page_token
                .take()
                .filter(|token| !token.is_empty());
            pages.push(page);
            if token.is_none() {
                return Ok(pages);
            }
        }
    }

    /// The items of a collection in all zones, and the zones that did not respond.
    pub(super) fn aggregated<T: DeserializeOwned>(
        &self,
        collection: &str,
    ) -> Result<(Vec<T>, Vec<String>)> {
        let url = self.url(&self.path(&format!("aggregated/{collection}")));
        let request = |http: &Client| http.get(&url).query(&[("returnPartialSuccess", true)]);
        let (mut items, mut unreachable) = (Vec::new(), Vec::new());
        for page in self.fetch_pages::<BTreeMap<String, Value>>(request)? {
            unreachable.extend(
                page.unreachables
                    .iter()
                    .map(|link| last_segment(link).to_owned()),
            );
            for (scope, list) in page.items.unwrap_or_default() {
                if list["warning"]["code"] == "UNREACHABLE" {
                    unreachable.push(last_segment(&scope).to_owned());
                }
                items.extend(Option::<Vec<T>>::deserialize(&list[collection])?.unwrap_or_default());
            }
        }
        Ok((items, unreachable))
    }

    /// The identifier of a resource or collection of the project.
    pub(super) fn path(&self, relative: &str) -> String {
        format!("projects/{}/{relative}", self.project)
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("{}/{path}", self.compute)
    }

    pub(super) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.send(|http| Ok(http.get(self.url(path))))
    }

    /// Starts an operation and waits for its result. The request ID makes repeating it safe.
    pub(super) fn operate(&self, method: &Method, path: &str, body: Option<&Value>) -> Result<()> {
        // An operation that was accepted and then failed for now needs a new request ID.
        retry(&[], || match self.run_operation(method, path, body) {
            Ok(Operation {
                error: Some(failure),
                http_error_status_code: status,
                ..
            }) => Err(failure
                .into_error(format!("{method} {path}"), status.unwrap_or(400))
                .into()),
            result => Ok(result.map(drop)),
        })?
    }

    fn run_operation(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Operation> {
        // This method takes none. Its fingerprint makes a repetition fail.
        let has_id = !(path.contains("/global/images/") && path.ends_with("/setLabels"));
        let id = has_id.then(|| uuid::Uuid::new_v4().to_string());
        let started: Operation = self.send(|http| {
            let request = http
                .request(method.clone(), self.url(path))
                .query(&[("requestId", &id)]);
            Ok(match body {
                Some(body) => request.json(body),
                None => request.header(CONTENT_LENGTH, 0),
            })
        })?;
        let wait = format!("{}/wait", self.url(path_of(&started.self_link)));
        poll(path, || {
            let operation: Operation =
                self.send(|http| Ok(http.post(&wait).header(CONTENT_LENGTH, 0)))?;
            Ok((operation.status == "DONE").then_some(operation))
        })
    }
}

pub fn last_segment(link: &str) -> &str {
    link.rsplit('/').next().unwrap_or(link)
}

/// Strips the endpoint from a link, which always names the public one.
pub fn path_of(link: &str) -> &str {
    link.find("projects/").map_or(link, |start| &link[start..])
}
