//! Authorized requests, paging and errors.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use reqwest::Method;
use reqwest::blocking::{Client, RequestBuilder};
use reqwest::header::ACCEPT;
use reqwest::redirect::Policy;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Openstack;
use super::config::Config;
use super::identity::log_in;
use crate::cloud::execute::explain;
use crate::cloud::http::{self, Reply, Token, class_of_status};
use crate::cloud::retry::{ApiError, Class};
use crate::cloud::spec::Spec;
use crate::cloud::tls::Bundle;
use crate::error::CommandError;

/// The Stein release, the first with a volume type in a block device mapping.
const NOVA_MICROVERSION: &str = "compute 2.67";

/// The Pike release, the first that enlarges attached volumes.
const CINDER_MICROVERSION: &str = "volume 3.42";

#[derive(Clone, Copy)]
pub enum Service {
    Compute,
    Image,
    Network,
    Volume,
}

#[derive(Deserialize)]
struct Link {
    rel: String,
    href: String,
}

impl<'a> Openstack<'a> {
    pub fn connect(spec: &'a Spec<'a>, site: &Path) -> Result<Self, CommandError> {
        let config = Config::find(site, spec.options.openstack_cloud.as_deref(), spec.stage.region.as_deref()).map_err(|error| {
            CommandError::from(error).about("cannot load OpenStack credentials").hint(
                "hive reads clouds.yaml in the site directory or ~/.config/openstack, or the OS_* variables of an openrc file",
            )
        })?;
        let http = client(&config)?;
        let (token, session) = log_in(&http, &config)
            .context("cannot log in to OpenStack")
            .map_err(explain)?;
        Ok(Self {
            spec,
            config,
            session,
            http,
            token: Token::new(token),
        })
    }

    /// Sends a request, and repeats it after errors of the classes in `also`.
    pub(super) fn send(
        &self,
        service: Service,
        method: &Method,
        path: &str,
        also: &[Class],
        finish: impl Fn(RequestBuilder) -> Result<RequestBuilder>,
    ) -> Result<Reply> {
        let (name, version) = match service {
            Service::Compute => ("compute", ""),
            Service::Image => ("image", "/v2"),
            Service::Network => ("network", "/v2.0"),
            Service::Volume if self.session.endpoint(&self.config, "volumev3").is_ok() => {
                ("volumev3", "")
            }
            Service::Volume => ("block-storage", ""),
        };
        let microversion = match service {
            Service::Volume => CINDER_MICROVERSION,
            _ => NOVA_MICROVERSION,
        };
        let base = self.session.endpoint(&self.config, name)?;
        let url = format!(
            "{}{version}/{path}",
            base.strip_suffix(version).unwrap_or(base)
        );
        self.token.with(
            also,
            || Ok(log_in(&self.http, &self.config)?.0),
            |token| {
                let request = self
                    .http
                    .request(method.clone(), &url)
                    .header("X-Auth-Token", token)
                    .header("OpenStack-API-Version", microversion)
                    .header(ACCEPT, "application/json");
                http::exchange(finish(request)?, diagnose)
            },
        )
    }

    pub(super) fn get(&self, service: Service, path: &str) -> Result<Reply> {
        self.send(service, &Method::GET, path, &[Class::Uncertain], Ok)
    }

    pub(super) fn remove(&self, service: Service, path: &str) -> Result<()> {
        self.send(service, &Method::DELETE, path, &[Class::Uncertain], Ok)
            .map(drop)
    }

    /// Names are not unique, so a write with an unknown outcome is not repeated.
    pub(super) fn write(
        &self,
        service: Service,
        method: &Method,
        path: &str,
        body: &Value,
    ) -> Result<Reply> {
        self.send(service, method, path, &[], |request| Ok(request.json(body)))
    }

    /// The items of all pages.
    pub(super) fn list<T: DeserializeOwned>(
        &self,
        service: Service,
        path: &str,
        query: &str,
    ) -> Result<Vec<T>> {
        let key = (path.trim_start_matches("os-").trim_end_matches("/detail")).replace('-', "_");
        let (mut items, mut query) = (Vec::new(), query.to_owned());
        loop {
            let reply = self.get(service, &format!("{path}?{query}"))?;
            items.extend(member::<Vec<T>>(&reply, &key)?);
            let links: Option<Vec<Link>> = member(&reply, &format!("{key}_links"))?;
            let next = links
                .into_iter()
                .flatten()
                .find(|link| link.rel == "next")
                .map(|link| link.href);
            // Behind a proxy, a link may name an internal address. Only its query is used.
            match next
                .or(member(&reply, "next")?)
                .as_deref()
                .and_then(|link| link.split_once('?'))
            {
                Some((_, next)) if next != query => query = next.to_owned(),
                _ => return Ok(items),
            }
        }
    }
}

/// Parses one member of a response.
pub fn member<T: DeserializeOwned>(reply: &Reply, key: &str) -> Result<T> {
    T::deserialize(&reply.json::<Value>()?[key])
        .with_context(|| format!("parsing `{key}` in the response to {}", reply.operation))
}

fn client(config: &Config) -> Result<Client> {
    // A redirect would take the token header to another host.
    let mut builder = http::client()
        .redirect(Policy::none())
        .tls_danger_accept_invalid_certs(config.verify == Some(false));
    if let Some(path) = config
        .cacert
        .as_ref()
        .filter(|_| config.verify != Some(false))
    {
        let bundle = Bundle::read("`cacert`", &http::expand_home(path))?;
        builder = builder.tls_backend_preconfigured(bundle.config()?);
    }
    builder.build().context("creating the HTTP client")
}

pub fn diagnose(reply: &Reply) -> ApiError {
    #[derive(Deserialize)]
    struct Failure {
        message: String,
    }
    // Glance sends the object itself. The others wrap it in a member whose name varies.
    let failure = reply.json::<Failure>().ok().or_else(|| {
        reply
            .json::<BTreeMap<String, Failure>>()
            .ok()?
            .into_values()
            .next()
    });
    let message = failure.map_or_else(
        || reply.excerpt(),
        |failure| failure.message.replace("<br />", "").trim().to_owned(),
    );
    let class = match reply.status {
        413 => Class::Quota,
        403 | 409 if message.to_lowercase().contains("quota") => Class::Quota,
        // The ports and volumes of a deleted server are released later.
        409 if reply.operation.starts_with("DELETE") => Class::Busy,
        status => class_of_status(status),
    };
    reply.error(class, message)
}
