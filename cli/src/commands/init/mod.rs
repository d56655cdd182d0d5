//! `hive init`: a site for the operator's servers and Compose file, or the sample site.

mod questions;

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use hive_inventory::architecture::Architecture;
use hive_operations::invocation::args::Global;
use hive_operations::workflow::new_site::{Application, Request, Written};
use hive_site::sample;

use crate::error::{CommandError, Result};
use crate::output;

/// What lies in the site folder and not in version control: images, keys, machines.
const IGNORED: &str = ".hive/\n";

const LISTED_FILES: usize = 12;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Without options, it asks on a terminal, and otherwise writes a sample site: a `private` stage of three \
     QEMU hosts, a service and a test. Existing files are never overwritten."
)]
pub struct Init {
    /// Directory of the new site; created if missing
    #[arg(value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Add a `production` stage with these servers: one or three IPv4 addresses, comma-separated
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    servers: Vec<Ipv4Addr>,
    /// Run the application of this Compose file, which is copied into the site
    #[arg(long, value_name = "FILE")]
    compose: Option<PathBuf>,
    /// Serve the application with HTTPS under this name
    #[arg(long, value_name = "NAME", requires = "compose")]
    domain: Option<String>,
    /// Give the domain to this service of the Compose file [default: the one that publishes a web port]
    #[arg(long, value_name = "NAME", requires = "domain")]
    service: Option<String>,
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
        let request = if self.compose.is_some() || !self.servers.is_empty() {
            let read = |path: PathBuf| Application::read(&path, &dir);
            Some(Request {
                addresses: self.servers,
                application: self.compose.map(read).transpose()?,
                domain: self.domain,
                service: self.service,
            })
        } else if questions::is_possible() {
            questions::request(&dir)?
        } else {
            None
        };
        if let Some(request) = request {
            output::say(&summary(&dir, &request, &request.write(&dir)?));
            return Ok(ExitCode::SUCCESS);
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

fn summary(dir: &Path, request: &Request, written: &Written) -> String {
    let mut lines = vec!["Wrote".to_owned()];
    let files = written
        .files
        .iter()
        .map(|file| format!("  {}", dir.join(file).display()));
    lines.extend(files.clone().take(LISTED_FILES));
    if let more @ 1.. = files.len().saturating_sub(LISTED_FILES) {
        lines.push(format!("  and {more} more"));
    }
    lines.extend(
        written
            .warnings
            .iter()
            .map(|warning| warning.to_string().trim_end().to_owned()),
    );
    lines.extend(written.existing_data.iter().map(|path| {
        format!(
            "The content of {} is not copied; load it into its volume with `hive volumes import`.",
            path.display()
        )
    }));
    lines.push("Review the volumes' sizes in inventory/services.yml. Next:".into());
    lines.extend((dir != Path::new(".")).then(|| format!("  cd {}", dir.display())));
    let mut steps = vec![("hive apply", "try it in local VMs (optional)")];
    if !request.addresses.is_empty() {
        steps.push(match written.is_on_lan {
            true => (
                "hive -s production flash /dev/sdX",
                "write a USB drive, and install the servers from it",
            ),
            false => (
                "hive -s production build-infra --takeover",
                "erase the servers, and install hive on them",
            ),
        });
        steps.push(("hive -s production apply", "deploy"));
    }
    lines.extend(
        steps
            .iter()
            .map(|(command, effect)| format!("  {command:<43}{effect}")),
    );
    lines.join("\n")
}
