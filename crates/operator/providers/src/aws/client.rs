//! Configures the SDK and sends its requests.

use std::error::Error;
use std::sync::{Mutex, OnceLock};

use anyhow::{Context, Result, anyhow};
use aws_config::retry::RetryConfig;
use aws_config::stalled_stream_protection::StalledStreamProtectionConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::{BehaviorVersion, Region};
use aws_sdk_ec2::config::{Credentials, ProvideCredentials, SharedHttpClient};
use aws_sdk_ec2::error::{ProvideErrorMetadata, SdkError};
use aws_smithy_http_client::proxy::ProxyConfig;
use aws_smithy_http_client::tls::{self, rustls_provider::CryptoMode};
use aws_smithy_http_client::{Builder, Connector};

use super::Aws;
use super::profiles;
use crate::cloud::http;
use crate::cloud::retry::{ApiError, CONNECT_TIMEOUT, Class, REQUEST_TIMEOUT, retry};
use crate::cloud::spec::Spec;
use crate::cloud::tls::{Bundle, is_rejection};
use crate::error::CommandError;

/// Retries for a request that is safe to repeat.
pub const IDEMPOTENT: &[Class] = &[Class::Uncertain];
/// The same for one that names a new resource, which EC2 may not know everywhere yet.
pub const IDEMPOTENT_ON_NEW: &[Class] = &[Class::Uncertain, Class::NotFound];
/// Retries for a request that must not take effect twice.
pub const AT_MOST_ONCE: &[Class] = &[Class::NotFound];

/// Sends the request of an SDK builder. The builders share no trait, hence a macro.
macro_rules! send {
    ($aws:expr, $retries:expr, $request:expr) => {{
        let request = $request;
        $aws.call($retries, || request.clone().send())
    }};
}

/// Collects the items of all pages.
macro_rules! pages {
    ($aws:expr, $request:expr, $items:ident) => {{
        let (request, mut items, mut token) = ($request, Vec::new(), None);
        loop {
            let page = $aws.call(super::client::IDEMPOTENT, || {
                request.clone().set_next_token(token.clone()).send()
            })?;
            items.extend(page.$items.unwrap_or_default());
            token = page.next_token.filter(|token| !token.is_empty());
            if token.is_none() {
                break items;
            }
        }
    }};
}

pub(super) use {pages, send};

impl<'a> Aws<'a> {
    /// Uses hive-builder's two variables if they are set, and otherwise the SDK's credential chain.
    pub fn connect(
        spec: &'a Spec<'a>,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, CommandError> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .enable_all()
            .build()?;
        let profile = profiles::selected();
        let files = runtime.block_on(profiles::load(profile.clone()));
        let ca_bundle = profiles::ca_bundle(files.as_ref().ok())?;
        let mut loader = aws_config::defaults(BehaviorVersion::latest())
            .region(Region::new(spec.region.to_owned()))
            .http_client(http_client(ca_bundle.as_ref())?)
            // The SDK would also repeat requests that are not idempotent.
            .retry_config(RetryConfig::disabled())
            // Parallel uploads on a slow link look stalled.
            .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
            .timeout_config(
                TimeoutConfig::builder()
                    .connect_timeout(CONNECT_TIMEOUT)
                    .operation_attempt_timeout(REQUEST_TIMEOUT)
                    .build(),
            );
        if let Some(name) = profile {
            loader = loader.profile_name(name);
        }
        match (
            variable("aws_access_key_id"),
            variable("aws_secret_access_key"),
        ) {
            (Some(id), Some(secret)) => {
                loader = loader.credentials_provider(Credentials::new(
                    id.trim(),
                    secret.trim(),
                    None,
                    None,
                    "hive",
                ))
            }
            (None, None) => {}
            _ => {
                let error = anyhow!(
                    "only one of the variables `aws_access_key_id` and `aws_secret_access_key` is set"
                );
                return Err(CommandError::from(error).hint("set both with `hive set`, or neither"));
            }
        }
        let config = runtime.block_on(loader.load());
        let provider = config
            .credentials_provider()
            .context("cannot load AWS credentials")?;
        let credentials = runtime.block_on(provider.provide_credentials()).map_err(|error| {
            // The provider's error omits the file and the line.
            if let Err(invalid) = files {
                return CommandError::from(invalid).about("cannot load AWS credentials");
            }
            CommandError::from(error).about("cannot load AWS credentials").hint(
                "set AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the variables `aws_access_key_id` and `aws_secret_access_key`",
            )
        })?;
        let http = match ca_bundle {
            Some(bundle) => http::client().tls_backend_preconfigured(bundle.config()?),
            None => http::client(),
        };
        Ok(Self {
            spec,
            ec2: aws_sdk_ec2::Client::new(&config),
            ebs: aws_sdk_ebs::Client::new(&config),
            config,
            http: http.build().context("creating the HTTP client")?,
            credentials: Mutex::new(credentials),
            account: OnceLock::new(),
            runtime,
        })
    }

    pub(super) fn call<T, E, F>(&self, retries: &[Class], send: impl Fn() -> F) -> Result<T>
    where
        E: Error + ProvideErrorMetadata + Send + Sync + 'static,
        F: Future<Output = Result<T, SdkError<E>>>,
    {
        retry(retries, || self.call_once(&send))
    }

    pub(super) fn call_once<T, E, F>(&self, send: impl Fn() -> F) -> Result<T>
    where
        E: Error + ProvideErrorMetadata + Send + Sync + 'static,
        F: Future<Output = Result<T, SdkError<E>>>,
    {
        let mut outcome = None;
        // One future type keeps `block_on` from being compiled once per operation.
        let future: std::pin::Pin<Box<dyn Future<Output = ()> + '_>> =
            Box::pin(async { outcome = Some(send().await) });
        self.runtime.block_on(future);
        Ok(outcome
            .context("the request was not sent")?
            .map_err(api_error)?)
    }
}

/// `build_https` would ignore `HTTPS_PROXY`.
fn http_client(ca_bundle: Option<&Bundle>) -> Result<SharedHttpClient> {
    let trusted = ca_bundle.map_or_else(tls::TrustStore::default, |bundle| {
        tls::TrustStore::empty().with_pem_certificate(bundle.pem())
    });
    let context = tls::TlsContext::builder()
        .with_trust_store(trusted)
        .build()?;
    Ok(
        Builder::new().build_with_connector_fn(move |settings, components| {
            let mut connector = Connector::builder().proxy_config(ProxyConfig::from_env());
            connector.set_connector_settings(settings.cloned());
            connector.set_sleep_impl(components.and_then(|components| components.sleep_impl()));
            connector
                .tls_provider(tls::Provider::Rustls(CryptoMode::Ring))
                .tls_context(context.clone())
                .build()
        }),
    )
}

fn api_error<E: Error + ProvideErrorMetadata + 'static>(error: SdkError<E>) -> ApiError {
    let name = std::any::type_name::<E>()
        .rsplit("::")
        .next()
        .unwrap_or_default();
    let status = error
        .raw_response()
        .map(|response| response.status().as_u16());
    let message = match error.code() {
        Some(code) => format!("{code}: {}", error.message().unwrap_or("no details")),
        None => anyhow::Chain::new(&error)
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(": "),
    };
    let class = match error {
        SdkError::ConstructionFailure(_) => Class::Invalid,
        _ if is_rejection(&message) => Class::Untrusted,
        _ => classify(error.code().unwrap_or_default(), status),
    };
    ApiError {
        operation: name.trim_end_matches("Error").to_owned(),
        class,
        message,
    }
}

pub(super) fn classify(code: &str, status: Option<u16>) -> Class {
    let has = |parts: &[&str]| parts.iter().any(|part| code.contains(part));
    match code {
        "RequestLimitExceeded"
        | "ConcurrentLimitExceededException"
        | "DependencyViolation"
        | "IncorrectInstanceState" => Class::Busy,
        _ if has(&[
            "Throttl",
            ".InUse",
            "FileSystemInUse",
            "ResourceInUse",
            "TooManyRequests",
        ]) || status == Some(429) =>
        {
            Class::Busy
        }
        _ if has(&["Expired"]) => Class::Expired,
        _ if has(&["LimitExceeded", "QuotaExceeded", "TooMany"]) => Class::Quota,
        _ if has(&["NotFound", "NotAttached", "InvalidAMIID.Unavailable"]) => Class::NotFound,
        _ if has(&[
            "Duplicate",
            "Already",
            "InvalidSubnet.Conflict",
            "MountTargetConflict",
        ]) =>
        {
            Class::Exists
        }
        _ if has(&["AccessDenied"]) => Class::Denied,
        _ if has(&["InsufficientInstanceCapacity"]) => Class::Invalid,
        _ if has(&["RequestTimeout"]) => Class::Uncertain,
        _ => match status {
            Some(401 | 403) => Class::Denied,
            Some(300..500) => Class::Invalid,
            _ => Class::Uncertain,
        },
    }
}
