//! The proxy on each node.

mod cache;
mod hosts;

use std::fs;
use std::thread::{sleep, spawn};
use std::time::Duration;

use crate::caddy::{self, CADDYFILE, Caddy};
use crate::error::{Error, Log, Result};
use crate::files::Files;
use crate::{caddyfile, signal};
use cache::Cache;

const POLL: Duration = Duration::from_secs(3);
const OWN_CERTIFICATE: &str = "/run/secrets/https_certificate";

/// The issuer's host name, unless the operator supplies the certificate.
fn issuer() -> Option<String> {
    std::env::var("ISSUER").ok().filter(|name| !name.is_empty())
}

pub(crate) fn run(files: &Files, text: &str) -> Result<()> {
    let mut cache = issuer().map(|issuer| Cache::open(files, issuer));
    let mut log = Log::default();
    // A node without certificates must not become healthy and attract clients.
    while let Some(cache) = &mut cache {
        let result = cache.update();
        if cache::status(files).is_some() {
            break;
        }
        log.record("waiting for the issuer's certificates", result);
        sleep(Duration::from_secs(1));
    }
    let mut caddy = match start(files, text) {
        Ok(caddy) => {
            remember(files, text);
            caddy
        }
        Err(error) => {
            let previous = fs::read_to_string(files.data.join(CADDYFILE)).or(Err(error))?;
            eprintln!(
                "Caddy rejects the configuration; trying the last one that worked on this node"
            );
            start(files, &previous)?
        }
    };
    signal::catch();
    if let Some(mut cache) = cache {
        repeat("copying the certificates", move || cache.update());
    }
    let (own, mut written) = (files.clone(), None);
    repeat("writing the status", move || {
        let status = status(&own)?;
        if written.as_ref() != Some(&status) {
            own.write("status", &status)?;
            written = Some(status);
        }
        Ok(())
    });
    let (own, mut hosts) = (files.clone(), hosts::Hosts::open("/etc/hosts".into()));
    repeat("caching the services' addresses", move || {
        hosts.update(&own.loaded().ok_or(Error::NotStarted)?)
    });
    while !signal::is_stopping() {
        caddy.check()?;
        sleep(Duration::from_millis(200));
    }
    // Load balancers and virtual IPs need time to send new connections elsewhere.
    log.record("announcing the stop", files.write("stopping", ""));
    let drain = std::env::var("DRAIN_SECONDS").unwrap_or_default();
    sleep(Duration::from_secs(drain.parse().unwrap_or(0)));
    caddy.stop();
    Ok(())
}

/// Runs a step in a thread of its own, so that one that waits for the network delays no other.
fn repeat(name: &'static str, mut step: impl FnMut() -> Result<()> + Send + 'static) {
    spawn(move || {
        let mut log = Log::default();
        loop {
            log.record(name, step());
            sleep(POLL);
        }
    });
}

fn start(files: &Files, text: &str) -> Result<Caddy> {
    caddy::write(files, text)?;
    let caddy = Caddy::start(files, CADDYFILE)?;
    files.set_loaded(text)?;
    Ok(caddy)
}

/// Saves a configuration that works. A full disk must not keep the proxy from serving.
fn remember(files: &Files, text: &str) {
    if let Err(error) = files.store(CADDYFILE, text) {
        eprintln!("the configuration was not saved for a restart: {error}");
    }
}

pub(crate) fn load(files: &Files, text: &str) -> Result<()> {
    let _lock = files.lock()?;
    if !files.is_loaded(text) {
        caddy::reload(files, text)?;
        files.set_loaded(text)?;
        remember(files, text);
    }
    Ok(())
}

/// The names to serve, their certificates and the CA's errors.
pub(crate) fn status(files: &Files) -> Result<String> {
    let loaded = files.loaded().ok_or(Error::NotStarted)?;
    let names = caddyfile::certificate_names(&loaded);
    let names = String::from_iter(names.map(|name| format!("domain {name}\n")));
    if issuer().is_some() {
        return Ok(names + &cache::status(files).unwrap_or_default());
    }
    let chain = fs::read(OWN_CERTIFICATE).unwrap_or_default();
    let chain = String::from_utf8_lossy(&chain);
    let first = crate::issuer::first_certificate(&chain).unwrap_or_default();
    Ok(format!("{names}own\n{first}\n"))
}
