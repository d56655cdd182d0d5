//! `hive doctor cloud`: checks a cloud account before anything is created in it.

use std::process::ExitCode;

use hive_operations::invocation::args::Global;
use hive_operations::provisioning::cloud;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::phases::Context;
use hive_operations::workflow::zones;
use hive_providers::cloud::{Check, Status};

use crate::error::{Result, Usage};
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Sends only read-only and dry-run requests. For a host that does not respond, prints the \
    end of its console log. Exits with status 1 if a check fails."
)]
pub struct DoctorCloud {
    /// Print the checks as JSON
    #[arg(long)]
    json: bool,
}

impl DoctorCloud {
    /// Runs the checks and prints them.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        // The checks report what fails here.
        let global = &zones::spread(global).unwrap_or_else(|_| global.clone());
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        let stage = context.stage;
        if !stage.provider.is_cloud() {
            return Err(Usage(format!(
                "stage {} has provider {}; select an aws, azure, gcp or openstack stage with `-s STAGE`",
                stage.name, stage.provider
            ))
            .into());
        }
        let checks = cloud::for_infrastructure(&context, true, |cloud| Ok(cloud.diagnose()))?;
        match self.json {
            true => output::json("checks", &checks)?,
            false => output::data(&checks.iter().map(line).collect::<String>())?,
        }
        let failed = checks.iter().any(|check| check.status == Status::Error);
        Ok(ExitCode::from(u8::from(failed)))
    }
}

fn line(check: &Check) -> String {
    let status = match check.status {
        Status::Ok => "ok",
        Status::Warning => "warning",
        _ => "error",
    };
    let detail = check.detail.replace('\n', "\n         ");
    format!("{status:8} {}: {detail}\n", check.name)
}
