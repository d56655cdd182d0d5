//! The issuer. Caddy gets and renews the certificates in the volume, and the proxies download them.
//!
//! It serves no visitors, so a restart is the way to load a configuration and to repeat a request.

mod config;
mod failures;
mod offer;
mod probe;
mod storage;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::net::IpAddr;
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use ring::digest::{SHA256, digest};
use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};

use crate::archive::{self, Archive};
use crate::caddy::{self, Caddy};
use crate::error::{Error, Log, Result};
use crate::files::{self, Files, LOCAL_ROOT};
use crate::{caddyfile, network, signal};
use config::{Config, Sources};
use failures::{Failure, Failures, Logged};
use probe::Probes;
use storage::Storage;
pub(crate) use storage::first_certificate;

/// In the volume.
const FAILURES: &str = "failures.json";
/// In the state directory, like the following ones.
const CONFIG: &str = "config.json";
/// A Caddyfile with which to restart. It is removed when that is done.
const REQUEST: &str = "request";
/// The status without the results of probes.
const ISSUED: &str = "issued";
/// Held from a restart until its effect on the status is written.
const RESTART_LOCK: &str = "restart";
const TOKEN: &str = "token";
/// The Caddyfile names it.
const ERROR_LOG: &str = "errors.log";

const PROBE_INTERVAL: Duration = Duration::from_secs(20);
/// Caddy gives up after some errors that concern no single name.
const RESTART_INTERVAL: Duration = Duration::from_secs(6 * 3600);
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(60);

struct Issuer<'f> {
    files: &'f Files,
    caddy: Option<Caddy>,
    started: Instant,
    /// Distinguishes this issuer from that of another stage.
    token: String,
    sources: Sources,
    storage: Storage,
    failures: Failures,
    /// How much of the error log has been read.
    offset: u64,
    probes: Probes,
    probed: Option<Instant>,
    probing: Option<JoinHandle<Probes>>,
    published: Option<Archive>,
}

pub(crate) fn run(files: &Files, text: &str) -> Result<()> {
    // Caddy does not sync its files, so a power failure could leave an empty key. New files inherit this attribute.
    let synchronize = |data: File| {
        Ok(ioctl_setflags(
            &data,
            ioctl_getflags(&data)? | IFlags::SYNC,
        )?)
    };
    if let Err(error) = File::open(&files.data).and_then(synchronize) {
        eprintln!("certificates are written asynchronously: {error}");
    }
    let mut issuer = Issuer {
        files,
        caddy: None,
        started: Instant::now(),
        token: files::unique(),
        sources: Sources::new(),
        storage: Storage::default(),
        failures: read_failures(files),
        offset: 0,
        probes: Probes::new(),
        probed: None,
        probing: None,
        published: None,
    };
    files.write(TOKEN, &issuer.token)?;
    issuer.start(text, &BTreeSet::new())?;
    signal::catch();
    let (born, mut is_registered, mut log) = (Instant::now(), false, Log::default());
    while !signal::is_stopping() {
        issuer.caddy.as_mut().map_or(Ok(()), Caddy::check)?;
        issuer.observe();
        let request = fs::read_to_string(files.state.join(REQUEST)).ok();
        let lock = files.lock_file(RESTART_LOCK)?;
        issuer.restart_if_needed(request.as_deref())?;
        log.record("offering the certificates", issuer.publish());
        drop(lock);
        if request.is_some() {
            // Only now, so that an error from before the restart is not taken for its result.
            fs::remove_file(files.state.join(REQUEST)).map_err(Error::io("ending a request"))?;
        }
        is_registered = is_registered || admit_proxies(files, born)?;
        sleep(Duration::from_secs(1));
    }
    issuer.caddy.iter_mut().for_each(Caddy::stop);
    Ok(())
}

impl Issuer<'_> {
    /// Of the names that have failed, Caddy requests only the `released` ones.
    fn start(&mut self, text: &str, released: &BTreeSet<String>) -> Result<()> {
        let config = configure(self.files, text)?;
        let mut failures = self.failures.clone();
        failures.retain(|name, failure| {
            let source = config.sources.get(name);
            source.is_some_and(|source| source.directories == failure.directories)
        });
        let mut held = BTreeSet::new();
        for (name, failure) in &mut failures {
            if released.contains(name) {
                failure.release();
            } else if failure.error.is_some() {
                failure.is_held = true;
                held.insert(name.clone());
            }
        }
        self.files
            .write(CONFIG, config.render(&held, &self.token))?;
        self.caddy.iter_mut().for_each(Caddy::stop);
        self.caddy = None;
        self.files.write(ERROR_LOG, "")?;
        self.offset = 0;
        self.caddy = Some(Caddy::start(self.files, CONFIG)?);
        (self.sources, self.failures) = (config.sources, failures);
        // A probe that has met the restart says nothing.
        (self.started, self.probing) = (Instant::now(), None);
        self.files.set_loaded(text)
    }

    fn restart_if_needed(&mut self, request: Option<&str>) -> Result<()> {
        if request.is_some() {
            self.probes = probe_failed(self.files, &self.failures);
        }
        let now = Timestamp::now();
        let is_released = |(name, failure): &(&String, &Failure)| {
            let probe = self.probes.get(*name);
            match request {
                Some(_) => failure.wait(probe.and_then(Option::as_ref), now).is_none(),
                None => failure.is_due(probe == Some(&None), now),
            }
        };
        let released = self.failures.iter().filter(is_released);
        let released = BTreeSet::from_iter(released.map(|(name, _)| name.clone()));
        if request.is_none() && released.is_empty() && self.started.elapsed() < RESTART_INTERVAL {
            return Ok(());
        }
        for name in &released {
            eprintln!("requesting the certificate of {name} again");
            self.probes.remove(name);
        }
        let loaded = self.files.loaded().ok_or(Error::NotStarted)?;
        match self.start(request.unwrap_or(&loaded), &released) {
            Err(error) if request.is_some() => {
                eprintln!("keeping the previous configuration: {error}");
                self.start(&loaded, &released)
            }
            result => result,
        }
    }

    /// Takes in new certificates, errors and results of probes.
    fn observe(&mut self) {
        for logged in self.read_log().lines().filter_map(Logged::parse) {
            if let Some(source) = self.sources.get(&logged.identifier) {
                let failure = self.failures.entry(logged.identifier.clone()).or_default();
                failure.directories.clone_from(&source.directories);
                if failure.error.is_none() {
                    self.probed = None;
                }
                failure.record(logged);
            }
        }
        self.storage.refresh(&self.files.data);
        self.failures.retain(|name, failure| {
            let accepts = |ca: &str| self.sources.get(name).is_some_and(|it| it.accepts(ca));
            let stored = self.storage.newest(name, accepts);
            stored.is_none_or(|stored| stored.modified < failure.last)
        });
        if let Some(thread) = self.probing.take_if(|thread| thread.is_finished()) {
            self.probes = thread.join().unwrap_or_default();
            for (name, failure) in &mut self.failures {
                failure.was_unreachable |= matches!(self.probes.get(name), Some(Some(_)));
            }
        }
        let is_time = self
            .probed
            .is_none_or(|time| time.elapsed() > PROBE_INTERVAL);
        if is_time && self.probing.is_none() {
            let (files, failures) = (self.files.clone(), self.failures.clone());
            self.probing = Some(spawn(move || probe_failed(&files, &failures)));
            self.probed = Some(Instant::now());
        }
    }

    /// The complete lines that are new.
    fn read_log(&mut self) -> String {
        let mut bytes = Vec::new();
        let mut read = || {
            let mut file = File::open(self.files.state.join(ERROR_LOG))?;
            // Caddy rotates it.
            if file.metadata()?.len() < self.offset {
                self.offset = 0;
            }
            file.seek(SeekFrom::Start(self.offset))?;
            file.read_to_end(&mut bytes)
        };
        drop(read());
        let end = bytes.iter().rposition(|byte| *byte == b'\n');
        bytes.truncate(end.map_or(0, |end| end + 1));
        self.offset += bytes.len() as u64;
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn publish(&mut self) -> Result<()> {
        let mut archive = offer::archive(&self.sources, &self.storage);
        archive.root = fs::read_to_string(self.files.data.join(LOCAL_ROOT)).ok();
        archive.status += &offer::errors(&self.failures);
        let issued = archive.status.clone();
        archive.status += &offer::waits(&self.failures, &self.probes, Timestamp::now());
        let json = serde_json::to_vec(&self.failures).map_err(Error::io("saving the failures"));
        // A full volume must not keep the certificates from the proxies.
        let stored = json.and_then(|json| self.files.store(FAILURES, json));
        if self.published.as_ref() != Some(&archive) {
            let packed = archive.pack().map_err(Error::io("packing the archive"))?;
            let version = hex::encode(digest(&SHA256, &packed));
            self.files.write(ISSUED, issued)?;
            self.files
                .write(&format!("public/{}", archive::FILE), packed)?;
            self.files
                .write(&format!("public/{}", archive::VERSION), version + "\n")?;
            self.published = Some(archive);
        }
        stored
    }
}

fn configure(files: &Files, text: &str) -> Result<Config> {
    let domains = caddyfile::certificate_names(text).collect();
    Ok(Config::new(caddy::adapt(files, text)?, &domains))
}

/// A damaged file counts as empty.
fn read_failures(files: &Files) -> Failures {
    let json = fs::read(files.data.join(FAILURES)).unwrap_or_default();
    serde_json::from_slice(&json).unwrap_or_default()
}

fn probe_failed(files: &Files, failures: &Failures) -> Probes {
    let failed = failures.iter().filter(|(_, failure)| failure.needs_probe());
    let names = Vec::from_iter(failed.map(|(name, _)| name.clone()));
    let token = fs::read_to_string(files.state.join(TOKEN)).unwrap_or_default();
    let own = caddyfile::addresses(&files.loaded().unwrap_or_default());
    probe::run(&names, &token, &own)
}

/// Opens the archive to the subnet that only the proxies share. Returns whether that is known yet.
///
/// Docker resolves the issuer's name once its task is healthy, but never if the node reconnected to the managers while
/// it was starting. Then only another task can help, so this one fails.
fn admit_proxies(files: &Files, born: Instant) -> Result<bool> {
    let name = std::env::var("ISSUER").unwrap_or_default();
    match network::resolve(&name).first() {
        Some(IpAddr::V4(address)) => {
            let [a, b, c, _] = address.octets();
            files.write(&format!("admitted/{a}.{b}.{c}"), "")?;
            Ok(true)
        }
        _ if born.elapsed() > REGISTRATION_TIMEOUT => Err(Error::Unresolved(name)),
        _ => Ok(false),
    }
}

pub(crate) fn validate(files: &Files, text: &str) -> Result<()> {
    let config = configure(files, text)?;
    files.write(CONFIG, config.render(&BTreeSet::new(), ""))?;
    Caddy::validate(files, CONFIG)
}

pub(crate) fn load(files: &Files, text: &str) -> Result<()> {
    let _lock = files.lock()?;
    if !files.is_loaded(text) {
        request_restart(files, text)?;
    }
    files.is_loaded(text).then_some(()).ok_or(Error::NotLoaded)
}

pub(crate) fn retry(files: &Files) -> Result<()> {
    let _lock = files.lock()?;
    request_restart(files, &files.loaded().ok_or(Error::NotStarted)?)
}

fn request_restart(files: &Files, text: &str) -> Result<()> {
    // That of an interrupted command.
    let is_done = || !files.state.join(REQUEST).exists();
    files::wait_until(is_done)?;
    files.write(REQUEST, text)?;
    files::wait_until(is_done)
}

/// What the proxies get, with the results of new probes. It is empty before Caddy's first start.
pub(crate) fn status(files: &Files) -> String {
    let probes = probe_failed(files, &read_failures(files));
    // A probe fails during a restart, which may be the next attempt for that very name.
    let _lock = files.lock_file(RESTART_LOCK);
    let issued = fs::read_to_string(files.state.join(ISSUED)).unwrap_or_default();
    issued + &offer::waits(&read_failures(files), &probes, Timestamp::now())
}
