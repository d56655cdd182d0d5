//! Copying a snapshot of a volume to an archive or another host.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, ExitCode, Stdio};

use anyhow::{Context as _, anyhow};
use flate2::read::MultiGzDecoder;
use hive_repository::backup::transfer::Transfer;
use hive_repository::request::Request;
use hive_seeds::git;

use super::endpoint::Endpoint;
use super::{PLACEHOLDER, spawn};
use crate::error::{Result, Usage};
use crate::output;
use crate::repository::Remote;
use crate::site::names;
use crate::site::phase_context::Context;

/// Arguments of `hive volumes export`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Reads a snapshot, so services keep running. A file must not exist yet, and a directory or \
     Docker volume must be empty."
)]
pub struct Export {
    /// Volume name
    #[arg(value_name = "NAME", add = names::mirrored_volumes())]
    name: String,
    /// Write to a tar.gz or tar FILE, to HOST:/PATH or to HOST:DOCKER-VOLUME
    #[arg(long, value_name = "DESTINATION")]
    to: String,
    /// Connect to HOST with this ssh configuration instead of your own
    #[arg(long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,
}

/// Why a file of this name is not what the operator means.
fn file_problem(path: &str) -> Option<&'static str> {
    const OTHER_FORMATS: [&str; 9] = [
        "7z", "bz2", "lz4", "tbz2", "txz", "tzst", "xz", "zip", "zst",
    ];
    let extension = Path::new(path).extension().unwrap_or_default();
    if path == "-" {
        Some("an export cannot go to standard output; name a file")
    } else if path.ends_with('/') || Path::new(path).is_dir() {
        Some("name a file in that directory, or write HOST:/PATH to extract the volume")
    } else if (OTHER_FORMATS.iter()).any(|other| extension.eq_ignore_ascii_case(other)) {
        Some("hive writes only .tar.gz and .tar")
    } else {
        None
    }
}

impl Export {
    /// Exports the volume.
    pub fn run(&self, context: &Context<'_>) -> Result<ExitCode> {
        let name = &self.name;
        let to = &self.to.replace(PLACEHOLDER, name);
        let endpoint = Endpoint::parse(to, self.ssh_config.as_deref())?;
        if let Some(cause) = file_problem(to).filter(|_| endpoint.is_none()) {
            return Err(Usage(format!("cannot export to `{to}`: {cause}")).into());
        }
        let remote = Remote::repository(&context.private, context.stage)?;
        remote.call(&Request::Transfer(Transfer::Find(vec![name.clone()])))?;
        let written = match endpoint {
            Some(endpoint) => self.extract(&remote, &endpoint),
            None => self.save(&remote, &context.folder.root, Path::new(to)),
        };
        written.map_err(|error| error.about(&format!("exporting volume {name} to {to}")))?;
        output::say(&format!("volume {name}: exported to {to}"));
        Ok(ExitCode::SUCCESS)
    }

    fn read(&self, remote: &Remote, write: impl FnOnce(ChildStdout) -> Result<()>) -> Result<()> {
        let request = Request::Transfer(Transfer::Export(self.name.clone()));
        match remote.stream(&request, write)? == ExitCode::SUCCESS {
            true => Ok(()),
            false => Err(anyhow!("the volume could not be read").into()),
        }
    }

    fn save(&self, remote: &Remote, site: &Path, path: &Path) -> Result<()> {
        if path.symlink_metadata().is_ok() {
            return Err(anyhow!("it already exists").into());
        }
        let scratch = git::scratch_beside(path)?;
        git::hide(site, path, "the data of a volume")?;
        let mut file = tempfile::NamedTempFile::new_in(&scratch)?;
        self.read(remote, |mut data| {
            match path.extension().is_some_and(|extension| extension == "tar") {
                true => io::copy(&mut MultiGzDecoder::new(data), file.as_file_mut())?,
                false => io::copy(&mut data, file.as_file_mut())?,
            };
            Ok(file.as_file().sync_all()?)
        })?;
        file.persist_noclobber(path).context("renaming the file")?;
        Ok(())
    }

    fn extract(&self, remote: &Remote, endpoint: &Endpoint) -> Result<()> {
        self.read(remote, |data| {
            let status = spawn(&endpoint.extractor(), data, Stdio::null())?.wait()?;
            match status.success() {
                true => Ok(()),
                false => Err(anyhow!("the destination has no complete copy ({status})").into()),
            }
        })
    }
}
