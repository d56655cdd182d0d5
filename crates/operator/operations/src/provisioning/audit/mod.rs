//! `hive audit`: the known vulnerabilities of a stage's images, according to Debian's security tracker.

mod ignore;
mod packages;
mod report;
mod tracker;
mod version;

use std::collections::BTreeSet;

use anyhow::Context as _;
use hive_builder::cache::Cache;
use hive_builder::lock::Lock;
use hive_builder::lock::archive::SECURITY;
use hive_ssh::remote;
use hive_upgrade::client::in_parallel;
use jiff::Timestamp;

use crate::error::Result;
use crate::site::phase_context::Context;
use crate::{baking, ssh_files};
pub use ignore::{FILE as IGNORE_FILE, Ignore};
use packages::{HOST_FILES, Image};
pub use report::{Finding, Fix, Report};
use tracker::Tracker;

const CONNECT_TIMEOUT: u64 = 20;

/// What to audit, and with which data.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Options {
    /// Read the security tracker's JSON data from this URL or file
    #[arg(long, value_name = "URL|FILE", default_value = tracker::URL)]
    data: String,
    /// Fail if the data is older than this many days
    #[arg(long, value_name = "DAYS", default_value_t = 7)]
    max_age: u16,
    /// Audit only the images in hive.lock, without contacting hosts
    #[arg(long)]
    lock_only: bool,
    /// Consider only vulnerabilities that have a fix
    #[arg(long)]
    fixable: bool,
}

/// Audits the context's stage.
///
/// # Errors
/// The lock, the ignore list or the data cannot be read. Other gaps are in [`Report::errors`].
pub fn run(context: &Context<'_>, options: &Options) -> Result<Report> {
    let site = &context.folder.root;
    let ignored = ignore::load(site)?;
    let lock = Lock::load(site)?.context("the site has no hive.lock; run `hive lock` first")?;
    let (tracker, data_time) = Tracker::load(&options.data)?;
    let request = baking::request(context.folder, context.stage, Vec::new())?;
    let cache = Cache::open(context.global.cache.as_deref())?;
    let (mut images, foreign) = packages::locked(&lock, &request, &cache)?;
    let mut errors = Vec::new();
    let mut not_covered = vec![
        "container images that are not built from hive.lock".to_owned(),
        "whatever roles and addons install".to_owned(),
        "libraries that are linked statically into Go programs, such as Docker and Caddy"
            .to_owned(),
    ];
    for image in images.iter().filter(|image| !image.backports.is_empty()) {
        let names = Vec::from_iter(image.backports.iter().cloned()).join(", ");
        not_covered.push(format!("backports in {} ({names})", image.name));
    }
    if !foreign.is_empty() {
        let names = Vec::from_iter(foreign.iter().cloned()).join(", ");
        not_covered.push(format!("packages that are not Debian's ({names})"));
    }
    if options.lock_only {
        not_covered.push("running hosts".into());
    } else {
        for image in running(context, &foreign)? {
            match image {
                Ok(image) => images.push(image),
                Err(error) => errors.push(format!("{error:#}; --lock-only leaves hosts out")),
            }
        }
    }
    let has_security_archive = lock.archives.iter().any(|archive| archive.name == SECURITY);
    let mut report = Report::new(&tracker, &images, has_security_archive);
    report.errors.extend(errors);
    report.not_covered = not_covered;
    report.check_age(data_time, options.max_age, Timestamp::now());
    if options.fixable {
        report.findings.retain(|finding| finding.fix != Fix::None);
    }
    report.ignore(ignored, Timestamp::now());
    Ok(report)
}

fn running(
    context: &Context<'_>,
    foreign: &BTreeSet<String>,
) -> Result<Vec<anyhow::Result<Image>>> {
    let created = ssh_files::hosts(&context.private)?;
    let config = ssh_files::config_file(&context.private);
    Ok(in_parallel(context.stage.hosts(), |host| {
        let name = &host.name;
        anyhow::ensure!(created.contains(name), "{name} has not been created");
        let cat = remote::on_host(&config, name, CONNECT_TIMEOUT, &["cat"]).args(HOST_FILES);
        let text = cat.text().map_err(Into::into);
        text.and_then(|text| Image::running(host.short_name(), &text, foreign))
            .with_context(|| format!("reading the packages of {name}"))
    }))
}
