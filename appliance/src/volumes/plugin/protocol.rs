//! Docker's volume plugin protocol, version 1: JSON over HTTP at a socket in `/run/docker/plugins`, with errors
//! in the field `Err` (Docker's documentation, "Docker volume plugins").

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use hive_repository::backup::RESTORE_PREFIX;
use hive_volumes::{Record, VolumeName};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::info;

use super::backend::Hands;
use super::{Driver, TIMES, mounting, process};
use crate::unix_socket::{self, response};

/// In bytes.
const MAX_BODY: usize = 64 << 10;
/// The content type that Docker's own plugins use.
const TYPE: HeaderValue = HeaderValue::from_static("application/vnd.docker.plugins.v1.2+json");

/// A request. Docker omits empty fields.
#[derive(Debug, Default, Deserialize)]
struct Parameters {
    #[serde(default, rename = "Name")]
    name: String,
    #[serde(default, rename = "ID")]
    id: String,
    #[serde(default, rename = "Opts")]
    options: Option<BTreeMap<String, String>>,
    /// The name had the prefix of a restore.
    #[serde(skip)]
    restore: bool,
}

/// Serves Docker at `socket`, in the background.
pub fn serve<H: Hands>(socket: &Path, host: Arc<H>) -> io::Result<()> {
    serve_driver(socket, Driver::new(host, TIMES))
}

pub(super) fn serve_driver<H: Hands>(socket: &Path, driver: Arc<Driver<H>>) -> io::Result<()> {
    driver.forget_unfinished();
    tokio::spawn(Arc::clone(&driver).sweep());
    tokio::spawn(Arc::clone(&driver).serve_early_mounts());
    unix_socket::serve(socket, move |request, who| {
        let driver = Arc::clone(&driver);
        let run = process::run_of(who);
        async move { handle(request, &driver, &run).await }
    })
}

async fn handle<H: Hands>(
    request: Request<Incoming>,
    driver: &Arc<Driver<H>>,
    daemon: &str,
) -> Response<Full<Bytes>> {
    let path = request.uri().path().to_owned();
    let body = match Limited::new(request.into_body(), MAX_BODY).collect().await {
        Ok(body) => body.to_bytes(),
        Err(e) => return response(StatusCode::BAD_REQUEST, e.to_string()),
    };
    let parameters = match body.trim_ascii() {
        b"" => Ok(Parameters::default()),
        // Docker may also send `null`.
        text => serde_json::from_slice(text).map(Option::unwrap_or_default),
    };
    let mut parameters: Parameters = match parameters {
        Ok(parameters) => parameters,
        Err(e) => return response(StatusCode::BAD_REQUEST, e.to_string()),
    };
    let requested = parameters.name.clone();
    if let Some(name) = requested.strip_prefix(RESTORE_PREFIX) {
        (parameters.name, parameters.restore) = (name.to_owned(), true);
    }
    let named = !matches!(
        path.as_str(),
        "/Plugin.Activate" | "/VolumeDriver.Capabilities" | "/VolumeDriver.List"
    );
    let result = match path.as_str() {
        // No volume has such a name, and it would become part of a path.
        _ if named && VolumeName::new(&parameters.name).is_err() => {
            Err(mounting::unknown(&parameters.name))
        }
        "/Plugin.Activate" => Ok(json!({"Implements": ["VolumeDriver"]})),
        "/VolumeDriver.Capabilities" => Ok(json!({"Capabilities": {"Scope": "local"}})),
        "/VolumeDriver.Create" => create(&driver.host, &parameters).await,
        "/VolumeDriver.Remove" => remove(&driver.host, &parameters.name),
        "/VolumeDriver.Mount" => mount(driver, parameters, daemon).await,
        "/VolumeDriver.Unmount" => unmount(driver, parameters).await,
        "/VolumeDriver.Get" => found(driver, &parameters.name).map(|record| {
            let mut volume = describe(&driver.host, &record);
            volume["Name"] = requested.into();
            json!({ "Volume": volume })
        }),
        "/VolumeDriver.Path" => found(driver, &parameters.name)
            .map(|record| json!({"Mountpoint": driver.host.folder(&record)})),
        "/VolumeDriver.List" => Ok(list(&driver.host)),
        _ => return response(StatusCode::NOT_FOUND, format!("{path} is nothing here")),
    };
    let mut reply = match result {
        Ok(Value::Object(fields)) => fields,
        Ok(_) => serde_json::Map::new(),
        Err(why) => serde_json::Map::from_iter([("Err".to_owned(), Value::String(why))]),
    };
    reply.entry("Err").or_insert_with(|| Value::from(""));
    let mut response = response(StatusCode::OK, Value::Object(reply).to_string());
    response.headers_mut().insert(CONTENT_TYPE, TYPE);
    response
}

async fn create<H: Hands>(host: &Arc<H>, parameters: &Parameters) -> Result<Value, String> {
    let name = &parameters.name;
    if let Some(option) = parameters.options.iter().flatten().next() {
        return Err(format!(
            "a mirrored volume takes no options of docker's, and {name} has {}={}; its size and file system are in the inventory (`drbd:`)",
            option.0, option.1
        ));
    }
    let record = host.record(name).await?;
    let record = record.ok_or_else(|| mounting::unknown(name))?;
    if record.state.removal.is_some() {
        return Err(format!("volume {name} is being removed"));
    }
    if record.state.part(host.me()).is_none() {
        return Err(elsewhere(&record));
    }
    Ok(json!({}))
}

/// Mounts in a separate task, so that a step is not cancelled when Docker disconnects.
async fn mount<H: Hands>(
    driver: &Arc<Driver<H>>,
    parameters: Parameters,
    daemon: &str,
) -> Result<Value, String> {
    let (name, daemon) = (parameters.name.clone(), daemon.to_owned());
    let (waits, reply) = oneshot::channel();
    let mounting = Arc::clone(driver);
    tokio::spawn(async move {
        let (name, id) = (&parameters.name, &parameters.id);
        let mounted = mounting
            .mount_for(parameters.restore, name, id, &daemon)
            .await;
        let is_mounted = mounted.is_ok();
        if waits.send(mounted).is_err() && is_mounted {
            // Docker has given up. Keep the mount for its next attempt.
            sleep(mounting.times.keep).await;
            if let Err(why) = mounting.unmount(name, id).await {
                info!("volume {name}: {why}");
            }
        }
    });
    let limit = driver.times.mount;
    let Ok(reply) = timeout(limit, reply).await else {
        let doing = driver.doing(&name);
        let seconds = limit.as_secs();
        return Err(format!(
            "volume {name} is not mounted after {seconds} s: {doing}; this continues in the \
             background, and the next attempt resumes it"
        ));
    };
    let mounted = reply.map_err(|e| e.to_string())??;
    Ok(json!({"Mountpoint": mounted}))
}

/// As [`mount`].
async fn unmount<H: Hands>(
    driver: &Arc<Driver<H>>,
    parameters: Parameters,
) -> Result<Value, String> {
    let (name, unmounting) = (parameters.name.clone(), Arc::clone(driver));
    let gone =
        tokio::spawn(async move { unmounting.unmount(&parameters.name, &parameters.id).await });
    let limit = driver.times.unmount;
    let Ok(gone) = timeout(limit, gone).await else {
        let doing = driver.doing(&name);
        let seconds = limit.as_secs();
        return Err(format!(
            "volume {name} is not released after {seconds} s: {doing}; this continues in the background"
        ));
    };
    gone.map_err(|e| e.to_string())??;
    Ok(json!({}))
}

fn elsewhere(record: &Record) -> String {
    let hosts: Vec<&str> = record.state.present().map(|(host, _)| host).collect();
    format!(
        "volume {} can be used on {} only; constrain the service to them (`placement`)",
        record.identity.name,
        hosts.join(" and ")
    )
}

/// Removes nothing: the data belongs to the record, not to Docker's volume on one host.
fn remove<H: Hands>(host: &Arc<H>, name: &str) -> Result<Value, String> {
    match host.users(name)?.count() {
        0 => Ok(json!({})),
        count => Err(format!("{count} containers of this host use volume {name}")),
    }
}

/// Uses the cached records, since Docker queries every driver for each name that it does not know.
fn found<H: Hands>(driver: &Arc<Driver<H>>, name: &str) -> Result<Record, String> {
    let record = driver.named(name);
    let record = record.filter(|record| is_here(&driver.host, record));
    record.ok_or_else(|| mounting::unknown(name))
}

/// A volume that is being removed, or has left this host, disappears once it has no users.
fn is_here<H: Hands>(host: &Arc<H>, record: &Record) -> bool {
    let stays = record.state.part(host.me()).is_some() && record.state.removal.is_none();
    let used = || host.users(record.identity.name.as_str());
    stays || used().is_ok_and(|users| users.count() > 0)
}

/// Omits `Status`, since bollard cannot parse a volume that has one.
fn describe<H: Hands>(host: &Arc<H>, record: &Record) -> Value {
    json!({"Name": record.identity.name, "Mountpoint": host.folder(record)})
}

fn list<H: Hands>(host: &Arc<H>) -> Value {
    let known = host.known().into_iter();
    let here = known.filter(|record| is_here(host, record));
    let volumes: Vec<Value> = here.map(|record| describe(host, &record)).collect();
    json!({ "Volumes": volumes })
}
