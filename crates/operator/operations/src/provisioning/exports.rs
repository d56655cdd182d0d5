//! The cloud and VM formats of `hive bake`, which are derived from the finished raw image.

use std::fmt;
use std::path::PathBuf;

use anyhow::Context;
use hive_builder::bake::record::Record;
use hive_builder::bake::{BakeRequest, Format, ImageFile, StepPlan};
use hive_builder::cache::Cache;
use hive_builder::gce;
use hive_builder::vm_image::{self, Machine, VmFormat, VmImage};
use hive_providers::cloud::{DEFAULT_JOBS, Published};
use hive_site::{Host, Provider, Stage};
use serde::Serialize;

use crate::error::{Result, Usage};
use crate::invocation::progress::Reporter;
use crate::output;
use crate::provisioning::cloud;
use crate::site::site_folder::SiteFolder;

/// A format to export to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the values of `--format`")]
pub enum ExportFormat {
    Gce,
    Ami,
    Vm(VmFormat),
}

/// An exported file or a published image.
#[derive(Debug, Serialize)]
#[allow(missing_docs, reason = "the JSON of `hive bake`")]
#[serde(tag = "format", rename_all = "lowercase")]
pub enum Export {
    Gce {
        path: PathBuf,
        size: u64,
        sha256: String,
    },
    Ami(Published),
    #[serde(untagged)]
    Vm {
        format: VmFormat,
        path: PathBuf,
        size: u64,
        sha256: String,
    },
}

impl fmt::Display for Export {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gce { path, size, sha256 }
            | Self::Vm {
                path, size, sha256, ..
            } => write!(
                f,
                "{}  {}  sha256:{sha256}",
                path.display(),
                output::size(*size)
            ),
            Self::Ami(published) => f.write_str(&published.image),
        }
    }
}

/// Rejects, before the bake, what could not be done after it.
pub fn check(formats: &[ExportFormat], stage: &Stage, offline: bool) -> Result<()> {
    for format in formats {
        if let ExportFormat::Vm(format) = format {
            format.check(&stage.image)?;
        }
    }
    let problem = match stage.provider {
        _ if !formats.contains(&ExportFormat::Ami) => return Ok(()),
        Provider::Aws if offline => "it cannot be used with --offline".to_owned(),
        Provider::Aws => return Ok(()),
        other => format!(
            "it needs an aws stage; stage {} has provider {other}",
            stage.name
        ),
    };
    Err(Usage(format!("--format ami uploads the image, so {problem}")).into())
}

/// The steps for `--plan`. `baked` says whether the raw image is up to date.
pub fn plan(
    formats: &[ExportFormat],
    folder: &SiteFolder,
    stage: &Stage,
    baked: bool,
) -> Vec<StepPlan> {
    let step = |format: &ExportFormat| match format {
        ExportFormat::Gce => StepPlan {
            step: "gce".into(),
            cached: baked && raw(folder).and_then(|raw| gce::current(&raw)).is_some(),
            because: Vec::new(),
        },
        ExportFormat::Vm(format) => StepPlan {
            step: format.name().into(),
            cached: baked && raw(folder).is_some_and(|raw| vm(&raw, *format, stage).is_current()),
            because: Vec::new(),
        },
        ExportFormat::Ami => StepPlan {
            step: "ami".into(),
            cached: false,
            because: vec!["uploaded unless it is already published".into()],
        },
    };
    formats.iter().map(step).collect()
}

/// Creates these formats from the image that was just baked.
pub fn create(
    formats: &[ExportFormat],
    folder: &SiteFolder,
    stage: &Stage,
    request: &BakeRequest,
    cache: &Cache,
) -> Result<Vec<Export>> {
    let raw = raw(folder).context("the bake recorded no raw image")?;
    gce::remove_stale(&raw);
    vm_image::remove_stale(&raw);
    let create = |format: &ExportFormat| match format {
        ExportFormat::Gce => {
            let gce::Archive {
                path, size, sha256, ..
            } = gce::ensure(&raw, &Reporter::new())?;
            Ok(Export::Gce { path, size, sha256 })
        }
        ExportFormat::Vm(format) => {
            let program = hive_builder::namespace::this_program()?;
            let file =
                vm(&raw, *format, stage).ensure(request, cache, &program, &Reporter::new())?;
            Ok(Export::Vm {
                format: *format,
                path: file.path,
                size: file.size,
                sha256: file.sha256,
            })
        }
        ExportFormat::Ami => cloud::with(folder, stage, &[], &|| Ok(()), |cloud| {
            cloud.publish(DEFAULT_JOBS, false)
        })
        .map(Export::Ami),
    };
    formats.iter().map(create).collect()
}

/// One image serves all hosts, so it gets the hardware of the largest.
fn vm<'a>(raw: &'a ImageFile, format: VmFormat, stage: &Stage) -> VmImage<'a> {
    let largest = |setting: fn(&Host) -> Option<u64>, default: u64| {
        let values = stage
            .hosts()
            .iter()
            .map(|host| setting(host).unwrap_or(default));
        values.max().unwrap_or(default)
    };
    let machine = Machine {
        cpus: largest(|host| host.cpus, 1),
        memory_mib: largest(|host| host.memory_mb, 1536),
        disk_gib: largest(|host| host.disk_gb, 24),
    };
    VmImage {
        raw,
        format,
        machine,
    }
}

fn raw(folder: &SiteFolder) -> Option<ImageFile> {
    let files = Record::load(&folder.context().images())?.files;
    files.into_iter().find(|file| file.format == Format::Raw)
}
