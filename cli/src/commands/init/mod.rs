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
use hive_operations::workflow::check::Finding;
use hive_operations::workflow::new_site::{Application, Request, Selection, Written, compose_file};
use hive_site::sample;

use crate::error::{CommandError, Result, Usage};
use crate::output;

/// What lies in the site folder and not in version control: images, keys, machines.
const IGNORED: &str = ".hive/\n";

const LISTED_FILES: usize = 12;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "In an application's directory, the site is written beside its Compose file, and nothing is copied. Variable \
     files and secrets are encrypted. What the files do not say is asked on a terminal; otherwise it stays as an error of \
     the site, and the exit status is 1. Without options or a terminal, it writes a sample site: a `private` stage of three \
     QEMU hosts, a service and a test. Existing files are never overwritten."
)]
pub struct Init {
    /// Directory of the new site; created if missing
    #[arg(value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Add a `production` stage with these servers: one or three IPv4 addresses, comma-separated
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    servers: Vec<Ipv4Addr>,
    /// Run the application of this Compose file or directory; repeat it to merge files [default: the one in DIR]
    #[arg(long, value_name = "FILE")]
    compose: Vec<PathBuf>,
    /// Read its variables from this file; can be repeated [default: .env beside the Compose file]
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Run the services of this profile too; can be repeated
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
    /// Serve the application with HTTPS under this name
    #[arg(long, value_name = "NAME")]
    domain: Option<String>,
    /// Give the domain to this service of the Compose file [default: the one that evidently serves it]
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
        let mut selection = Selection {
            files: self.compose,
            env_files: self.env_file,
            profiles: self.profile,
        };
        let needs_file = self.domain.is_some()
            || !selection.env_files.is_empty()
            || !selection.profiles.is_empty();
        let request = if needs_file || !selection.files.is_empty() || !self.servers.is_empty() {
            if selection.files.is_empty() && compose_file(&dir).is_some() {
                selection.files.push(dir.clone());
            } else if selection.files.is_empty() && needs_file {
                let error = Usage(format!("{} has no compose.yaml", dir.display()));
                return Err(
                    CommandError::from(error).hint("name the Compose file with `--compose`")
                );
            }
            let read = || Application::read(&selection, &dir, &questions::choose);
            Some(Request {
                addresses: self.servers,
                application: (!selection.files.is_empty()).then(read).transpose()?,
                domain: self.domain,
                service: self.service,
            })
        } else if questions::is_possible() {
            questions::request(&dir)?
        } else {
            None
        };
        if let Some(request) = request {
            let written = request.write(&dir, &questions::choose)?;
            output::say(&summary(&dir, &request, &written));
            return Ok(ExitCode::from(u8::from(
                written.findings.iter().any(Finding::is_error),
            )));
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
    for (topic, decisions) in &written.summary {
        lines.push(format!("{topic:?}"));
        lines.extend(decisions.iter().map(|line| format!("  {line}")));
    }
    let findings = written.findings.iter();
    lines.extend(findings.map(|finding| finding.to_string().trim_end().to_owned()));
    let has_errors = written.findings.iter().any(Finding::is_error);
    lines.push(match has_errors {
        true => "The site is written, but cannot be deployed until its errors are resolved. Next:"
            .into(),
        false => "To change a decision, edit inventory/services.yml. Next:".into(),
    });
    lines.extend((dir != Path::new(".")).then(|| format!("  cd {}", dir.display())));
    let mut steps = Vec::from_iter(
        has_errors.then_some(("hive check", "after each edit of inventory/services.yml")),
    );
    steps.push(("hive apply", "try it in local VMs (optional)"));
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
