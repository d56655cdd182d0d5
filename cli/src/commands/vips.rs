//! `hive vips`: who holds which virtual IP, since when, and where marks are.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::site_status;

use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Exits with status 1 if a running service's virtual IP is unassigned, a host \
     cannot hold virtual IPs, or a host reports an error."
)]
pub struct Vips {
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Vips {
    /// Asks all hosts at once.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let stage = folder.stage(global)?;
        let hosts = site_status::ask(&folder.context(), stage)?;
        for host in hosts.iter().filter(|host| host.status.is_none()) {
            let why = host.error.as_deref().unwrap_or("unknown error");
            output::warn(&format!("{} is unreachable: {why}", host.host));
        }
        let vips = site_status::vips(&hosts);
        match self.json {
            true => output::data(&output::json_text("vips", &vips)?)?,
            false => {
                let text = site_status::vips_text(&vips);
                output::data(match text.is_empty() {
                    true => "no service has a HIVE_VIP or HIVE_MARK label\n",
                    false => &text,
                })?;
            }
        }
        let lost = |vip: &site_status::Vip| vip.owner.is_some() && vip.holders.len() != 1;
        let content = vips.complaints.is_empty()
            && vips.fenced.is_empty()
            && !vips.addresses.iter().any(lost);
        Ok(ExitCode::from(u8::from(!content)))
    }
}
