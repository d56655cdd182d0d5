//! `hive bake`: the sealed image of a stage; with `--plan` what would be done, with `--verify` how
//! two images differ.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use hive_builder::bake::{self, BakeReport, Format, StepPlan};
use hive_builder::cache::Cache;
use hive_builder::media::{self, Media, MediaFormat};
use hive_builder::verify;
use hive_builder::vm_image::VmFormat;
use hive_operations::baking;
use hive_operations::invocation::args::Global;
use hive_operations::invocation::progress::Reporter;
use hive_operations::provisioning::exports::{self, Export, ExportFormat};
use hive_operations::provisioning::install_media;
use hive_operations::site::site_folder::SiteFolder;

use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Images are written to .hive/STAGE/images; hive.raw is a bootable disk image \
     and sbom.cdx.json lists its packages. \
     Unchanged steps are reused from the cache. The same hive binary, lock file, inventory and \
     public keys produce the same bytes. The image contains no secrets."
)]
pub struct Bake {
    /// Show what would be rebuilt and why, without building
    #[arg(short = 'C', long, conflicts_with_all = ["verify", "locked", "offline"])]
    plan: bool,
    /// Fail rather than change hive.lock
    #[arg(long)]
    locked: bool,
    /// Fail rather than use the network
    #[arg(long)]
    offline: bool,
    /// Image formats, comma-separated: raw, qcow2, iso (installer), pxe (network installer), vhd (Azure), box (Vagrant with libvirt), ova, gce, ami (uploads to AWS); raw is always written
    #[arg(long, value_name = "FORMAT", value_delimiter = ',', value_parser = format, default_value = "raw")]
    format: Vec<Output>,
    /// Omit the stage's public admin key from the image, so that only a seed grants login
    #[arg(long, conflicts_with = "verify")]
    no_admin_key: bool,
    /// Compare two images and report the first difference
    #[arg(long, num_args = 2, value_names = ["A", "B"], conflicts_with_all = ["locked", "offline", "format"])]
    verify: Option<Vec<PathBuf>>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// A value of `--format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Output {
    Disk(Format),
    Media(MediaFormat),
    Export(ExportFormat),
}

/// The result for `--json`.
#[derive(serde::Serialize)]
struct Baked<'a> {
    #[serde(flatten)]
    report: &'a BakeReport,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    media: Vec<Media>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    exports: Vec<Export>,
}

fn format(word: &str) -> Result<Output, String> {
    match word {
        "raw" => Ok(Output::Disk(Format::Raw)),
        "qcow2" => Ok(Output::Disk(Format::Qcow2)),
        "iso" => Ok(Output::Media(MediaFormat::Iso)),
        "pxe" => Ok(Output::Media(MediaFormat::Pxe)),
        "vhd" => Ok(Output::Export(ExportFormat::Vm(VmFormat::Vhd))),
        "box" => Ok(Output::Export(ExportFormat::Vm(VmFormat::Box))),
        "ova" => Ok(Output::Export(ExportFormat::Vm(VmFormat::Ova))),
        "gce" => Ok(Output::Export(ExportFormat::Gce)),
        "ami" => Ok(Output::Export(ExportFormat::Ami)),
        other => Err(format!(
            "unknown format `{other}`; formats are raw, qcow2, iso, pxe, vhd, box, ova, gce and ami"
        )),
    }
}

impl Bake {
    /// Bakes, plans or compares.
    ///
    /// # Errors
    /// The site is wrong, or a step fails; a difference between the images of `--verify` is exit code 1.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        if let Some(images) = &self.verify {
            return compare(&images[0], &images[1], self.json, global);
        }
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let cache = Cache::open(global.cache.as_deref())?;
        let (mut disks, mut installers, mut exported) = (Vec::new(), Vec::new(), Vec::new());
        for output in &self.format {
            match *output {
                Output::Disk(format) => disks.push(format),
                Output::Media(format) => {
                    format.check(stage.image.architecture)?;
                    installers.push(format);
                }
                Output::Export(format) => exported.push(format),
            }
        }
        exports::check(&exported, stage, self.offline)?;
        let mut request = baking::request(&folder, stage, disks)?;
        request.locked = self.locked;
        request.offline = self.offline;
        if self.plan {
            let mut plan = baking::plan(&folder, stage, &mut request, !self.no_admin_key, &cache)?;
            let baked = plan.last().is_some_and(|step| step.cached);
            plan.extend(exports::plan(&exported, &folder, stage, baked));
            for format in installers {
                let wanted = install_media::request(&folder, stage, &request, format);
                plan.push(StepPlan {
                    step: format.name().into(),
                    cached: baked && media::is_current(&wanted)?,
                    because: Vec::new(),
                });
            }
            if self.json {
                output::json("plan", &plan)?;
            } else {
                output::data(&plan_text(&plan))?;
            }
            return Ok(ExitCode::SUCCESS);
        }
        let mut report = baking::run(&folder, stage, &mut request, !self.no_admin_key, &cache)?;
        let media = installers
            .into_iter()
            .map(|format| {
                install_media::bake(&folder, stage, &request, format, &mut report, &cache)
            })
            .collect::<Result<Vec<_>>>()?;
        let exports = exports::create(&exported, &folder, stage, &request, &cache)?;
        if self.json {
            let report = &report;
            output::json(
                "bake",
                &Baked {
                    report,
                    media,
                    exports,
                },
            )?;
        } else {
            output::say(&baking::summary(&report, stage));
            let certificate = request.out.join(bake::secure_boot::CERTIFICATE_FILE);
            if certificate.exists() {
                output::say(&format!(
                    "  Secure Boot certificate {}",
                    certificate.display()
                ));
            }
            output::data(&files_text(&report))?;
            for export in exports {
                output::data(&format!("{export}\n"))?;
            }
            for file in media {
                let (path, size) = (file.path.display(), output::size(file.size));
                output::data(&format!("{path}  {size}  sha256:{}\n", file.sha256))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn files_text(report: &BakeReport) -> String {
    let line = |f: &bake::ImageFile| {
        format!(
            "{}  {}  sha256:{}\n",
            f.path.display(),
            output::size(f.size),
            f.sha256
        )
    };
    report.files.iter().map(line).collect()
}

fn plan_text(plan: &[StepPlan]) -> String {
    const SHOWN: usize = 8;
    let mut text = String::new();
    for step in plan {
        text.push_str(&format!(
            "{:<10} {}\n",
            step.step,
            if step.cached { "cached" } else { "to do" }
        ));
        for reason in step.because.iter().take(SHOWN) {
            text.push_str(&format!("{:<10}   - {reason}\n", ""));
        }
        if step.because.len() > SHOWN {
            text.push_str(&format!(
                "{:<10}   - and {} more\n",
                "",
                step.because.len() - SHOWN
            ));
        }
    }
    text
}

/// The result of `--verify`.
#[derive(serde::Serialize)]
struct Comparison {
    #[serde(flatten)]
    first: verify::Difference,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    root_files: Vec<PathBuf>,
}

/// The files that differ in the root. The images differ whether or not this succeeds.
fn root_files(a: &Path, b: &Path, global: &Global) -> Vec<PathBuf> {
    let files = Cache::open(global.cache.as_deref()).and_then(|cache| {
        verify::root::differing_files(a, b, &cache, &std::env::current_exe()?, &Reporter::new())
    });
    files
        .inspect_err(|error| {
            output::warn(&format!("cannot compare the files in the root: {error:#}"))
        })
        .unwrap_or_default()
}

fn compare(a: &Path, b: &Path, json: bool, global: &Global) -> Result<ExitCode> {
    let difference = verify::compare(a, b)?.map(|first| Comparison {
        first,
        root_files: root_files(a, b, global),
    });
    if json {
        output::json("difference", &difference)?;
    } else {
        output::data(&match &difference {
            None => format!("{} and {} are identical\n", a.display(), b.display()),
            Some(Comparison { first, root_files }) => {
                let files = root_files
                    .iter()
                    .map(|path| format!("root file differs: {}\n", path.display()));
                format!("{first}\n{}", files.collect::<String>())
            }
        })?;
    }
    Ok(ExitCode::from(u8::from(difference.is_some())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_tells_why() {
        let step = |name: &str, because: &[&str]| StepPlan {
            step: name.into(),
            cached: because.is_empty(),
            because: because.iter().map(|b| (*b).to_owned()).collect(),
        };
        let text = plan_text(&[step("lock", &[]), step("image", &["site file /etc/hosts"])]);
        assert_eq!(
            text,
            "lock       cached\nimage      to do\n             - site file /etc/hosts\n"
        );
    }
}
