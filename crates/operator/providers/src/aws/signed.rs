//! Requests to the APIs that hive uses too little for an SDK crate.

use std::sync::PoisonError;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use aws_sdk_ec2::config::{Credentials, ProvideCredentials};
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use reqwest::{Method, Url};

use super::Aws;
use super::client::{IDEMPOTENT, classify};
use super::xml::Element;
use crate::cloud::http::{self, Reply, environment};
use crate::cloud::retry::{ApiError, Class, class, retry};

/// Credentials are renewed this long before they expire.
const MARGIN: Duration = Duration::from_secs(60);

pub struct Service {
    /// The start of its host name, and its name in signatures.
    name: &'static str,
    /// The environment variable that overrides its endpoint.
    variable: &'static str,
    pub version: &'static str,
}

pub const EFS: Service = Service {
    name: "elasticfilesystem",
    variable: "AWS_ENDPOINT_URL_EFS",
    version: "2015-02-01",
};
pub const ELB: Service = Service {
    name: "elasticloadbalancing",
    variable: "AWS_ENDPOINT_URL_ELASTIC_LOAD_BALANCING_V2",
    version: "2015-12-01",
};
pub const QUOTAS: Service = Service {
    name: "servicequotas",
    variable: "AWS_ENDPOINT_URL_SERVICE_QUOTAS",
    version: "ServiceQuotasV20190624",
};
pub const STS: Service = Service {
    name: "sts",
    variable: "AWS_ENDPOINT_URL_STS",
    version: "2011-06-15",
};

pub fn domain(aws: &Aws<'_>) -> String {
    let region = aws.spec.region;
    let suffix = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("{region}.amazonaws.com{suffix}")
}

/// The provider has no cache of its own, and may run a program or call STS.
fn credentials(aws: &Aws<'_>, is_expired: bool) -> Result<Credentials> {
    let mut cached = aws
        .credentials
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    if is_expired || (cached.expiry()).is_some_and(|end| end < SystemTime::now() + MARGIN) {
        let provider = aws.config.credentials_provider();
        let provider = provider.context("cannot load AWS credentials")?;
        *cached = aws.runtime.block_on(provider.provide_credentials())?;
    }
    Ok(cached.clone())
}

/// Sends a request that is safe to repeat.
pub fn request(
    aws: &Aws<'_>,
    service: &Service,
    method: &Method,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> Result<Reply> {
    let endpoint = environment(&[service.variable])
        .or_else(|| aws.config.endpoint_url().map(str::to_owned))
        .unwrap_or_else(|| format!("https://{}.{}", service.name, domain(aws)));
    let url = format!("{}/{path}", endpoint.trim_end_matches('/'));
    let mut is_expired = false;
    retry(IDEMPOTENT, || {
        let identity = credentials(aws, is_expired)?.into();
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region(aws.spec.region)
            .name(service.name)
            .time(SystemTime::now())
            .settings(SigningSettings::default())
            .build()?;
        let signable = SignableRequest::new(
            method.as_str(),
            &url,
            headers.iter().copied(),
            SignableBody::Bytes(body.as_bytes()),
        )?;
        let (signed, _) = sign(signable, &parameters.into())?.into_parts();
        let mut request = aws.http.request(method.clone(), &url).body(body.to_owned());
        for (name, value) in signed.headers().chain(headers.iter().copied()) {
            request = request.header(name, value);
        }
        http::exchange(request, diagnose)
            .inspect_err(|error| is_expired = class(error) == Some(Class::Expired))
    })
}

fn diagnose(reply: &Reply) -> ApiError {
    let xml = Element::parse(&reply.text()).unwrap_or_default();
    let (code, message) = match xml.text("Code") {
        "" => (
            reply.header("x-amzn-ErrorType").unwrap_or_default(),
            reply.excerpt(),
        ),
        code => (code, format!("{code}: {}", xml.text("Message"))),
    };
    reply.error(classify(code, Some(reply.status)), message)
}

/// Calls an action of a query API.
pub fn query(
    aws: &Aws<'_>,
    service: &Service,
    action: &str,
    parameters: &[(String, String)],
) -> Result<Element> {
    // Only its query is used.
    let mut form = Url::parse("form:")?;
    form.query_pairs_mut()
        .extend_pairs([("Action", action), ("Version", service.version)])
        .extend_pairs(parameters);
    let headers = [("content-type", "application/x-www-form-urlencoded")];
    request(
        aws,
        service,
        &Method::POST,
        "",
        &headers,
        form.query().unwrap_or_default(),
    )
    .and_then(|reply| Element::parse(&reply.text()))
    .context(action.to_owned())
}
