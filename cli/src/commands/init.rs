//! `hive init`: a small site that works as it is.

use std::fs;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use hive_inventory::architecture::Architecture;
use hive_operations::args::Global;
use hive_site::sample;

use crate::error::{CommandError, Result};
use crate::output;

/// What lies in the site folder and not in version control: images, keys, machines.
const IGNORED: &str = ".hive/\n";

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Creates inventory/hive.yml with a `private` stage of three QEMU hosts, a \
     service definition, a test and a .gitignore. Existing files are never overwritten."
)]
pub struct Init {
    /// Directory of the new site; created if missing
    #[arg(value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl Init {
    /// Writes the files.
    ///
    /// # Errors
    /// There is a site already, or the folder can't be written.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let dir = self
            .dir
            .or_else(|| global.root_dir.clone())
            .unwrap_or_else(|| PathBuf::from("."));
        if let Some(there) = sample::FILES
            .iter()
            .chain([&sample::TEST])
            .map(|f| dir.join(f.path))
            .find(|path| path.exists())
        {
            let error = anyhow::anyhow!("{} already exists; nothing was written", there.display());
            return Err(CommandError::from(error).hint(
                "choose an empty directory (`hive init DIR`), or continue with this site: `hive apply`",
            ));
        }
        for file in sample::FILES {
            write_new(&dir.join(file.path), &for_this_machine(file.text), 0o666)?;
        }
        write_new(&dir.join(sample::TEST.path), sample::TEST.text, 0o777)?;
        let ignore = dir.join(".gitignore");
        if !ignore.exists() {
            write_new(&ignore, IGNORED, 0o666)?;
        }
        output::say(&next_steps(&dir));
        Ok(ExitCode::SUCCESS)
    }
}

/// Gives the sample's local VMs this machine's architecture, unless that is the default.
fn for_this_machine(text: &str) -> String {
    const PROVIDER: &str = "    provider: qemu\n";
    match Architecture::NATIVE {
        Architecture::Amd64 => text.into(),
        other => text.replace(
            PROVIDER,
            &format!("{PROVIDER}    image: {{architecture: {other}}}\n"),
        ),
    }
}

fn write_new(path: &Path, text: &str, mode: u32) -> Result<()> {
    let doing = || format!("writing {}", path.display());
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).with_context(doing)?;
    }
    let mut file = fs::File::options()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path)
        .with_context(doing)?;
    Ok(std::io::Write::write_all(&mut file, text.as_bytes()).with_context(doing)?)
}

fn next_steps(dir: &Path) -> String {
    let files: String = sample::FILES
        .iter()
        .chain([&sample::TEST])
        .map(|f| format!("  {}\n", dir.join(f.path).display()))
        .collect();
    let enter = if dir == Path::new(".") {
        String::new()
    } else {
        format!("  cd {}\n", dir.display())
    };
    format!(
        "Wrote\n{files}Next:\n{enter}  hive apply            bake, boot and deploy stage `private` in QEMU\n  \
         hive ssh -t p-hive0   log in\nAfter an edit, run `hive check`, `hive plan` and `hive apply`."
    )
}
