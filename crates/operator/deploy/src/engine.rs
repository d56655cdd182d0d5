//! A Docker client that reads the health checks of services.
//!
//! The engine sends `Healthcheck`, but its API schema, and so bollard, says `HealthCheck`. This
//! transport renames the field in responses. Requests need no change: the engine ignores case.

use std::path::Path;

use bollard::errors::Error;
use bollard::{API_DEFAULT_VERSION, BollardRequest, Docker};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{Method, Request, Response};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyperlocal::UnixConnector;
use serde_json::Value;

use crate::shape::HEALTH_LABEL;

/// Connects like [`Docker::connect_with_unix`], with `timeout` in seconds. Use it for planning.
pub fn connect(socket: &str, timeout: u64) -> Result<Docker, Error> {
    if !Path::new(socket).exists() {
        return Err(Error::SocketNotFoundError(socket.to_owned()));
    }
    let client = Client::builder(TokioExecutor::new())
        .pool_max_idle_per_host(0)
        .build(UnixConnector);
    let transport = move |request: BollardRequest| {
        let reads_services =
            request.method() == Method::GET && is_service_path(request.uri().path());
        let response = client.request(request);
        async move {
            let response = response.await?;
            if !reads_services || !response.status().is_success() {
                return Ok(response);
            }
            let body = response.into_body().collect().await?.to_bytes();
            let mut document: Value = serde_json::from_slice(&body)?;
            match &mut document {
                Value::Array(services) => services.iter_mut().for_each(rename_health_check),
                service => rename_health_check(service),
            }
            into_response(document.to_string()).await
        }
    };
    let address = hyper::Uri::from(hyperlocal::Uri::new(socket, "/")).to_string();
    Docker::connect_with_custom_transport(
        transport,
        Some(address.trim_end_matches('/')),
        timeout,
        API_DEFAULT_VERSION,
    )
}

/// Whether `path` lists or inspects services, with or without an API version prefix.
fn is_service_path(path: &str) -> bool {
    let mut segments = path
        .split('/')
        .skip_while(|part| part.is_empty() || part.starts_with("v1."));
    segments.next() == Some("services") && segments.count() <= 1
}

fn rename_health_check(service: &mut Value) {
    for key in ["Spec", "PreviousSpec"] {
        let Some(spec) = service.get_mut(key) else {
            continue;
        };
        let sent = spec["Labels"][HEALTH_LABEL].as_str().unwrap_or_default();
        let sent: Value = serde_json::from_str(sent).unwrap_or_default();
        let Some(Value::Object(container)) = spec.pointer_mut("/TaskTemplate/ContainerSpec") else {
            continue;
        };
        if let Some(mut check) = container.remove("Healthcheck") {
            // Engines before 25 drop this field, which would show as a difference forever.
            if let (Some(check), Some(interval)) =
                (check.as_object_mut(), sent.get("StartInterval"))
            {
                check.entry("StartInterval").or_insert(interval.clone());
            }
            container.insert("HealthCheck".into(), check);
        } else if let Some(Value::Object(labels)) = spec.get_mut("Labels") {
            // The service has no check, so a copy in the label is stale.
            labels.remove(HEALTH_LABEL);
        }
    }
}

/// bollard requires an [`Incoming`] body, which only a connection can produce; this one is in memory.
async fn into_response(body: String) -> Result<Response<Incoming>, Error> {
    let (client, server) = tokio::io::duplex(1 << 16);
    let service = hyper::service::service_fn(move |_| {
        std::future::ready(Ok::<_, Error>(Response::new(body.clone())))
    });
    tokio::spawn(
        hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(server), service),
    );
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(client)).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(Request::new(String::new())).await?)
}
