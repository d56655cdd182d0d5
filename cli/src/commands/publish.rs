//! `hive publish`: upload the baked image to the stage's cloud.

use std::process::ExitCode;

use clap::builder::RangedU64ValueParser;
use hive_operations::baking;
use hive_operations::invocation::args::Global;
use hive_operations::provisioning::cloud;
use hive_operations::site::site_folder::SiteFolder;
use hive_providers::cloud::DEFAULT_JOBS;

use super::phase_options::Check;
use crate::error::Result;
use crate::output;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "For AWS, Azure, Google Cloud and OpenStack. Prints the cloud's identifier of the image. An image \
    that is already there is not uploaded again. `hive apply` publishes the image whenever it creates a host."
)]
pub struct Publish {
    /// Delete the stage's other images that none of its instances uses
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    check: Check,
    /// Number of concurrent upload requests
    #[arg(short, long, value_name = "N", default_value_t = DEFAULT_JOBS, value_parser = RangedU64ValueParser::<usize>::new().range(1..=128))]
    jobs: usize,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl Publish {
    /// Publishes the image, or prints the plan.
    ///
    /// # Errors
    /// The stage is not in a cloud, or a request fails.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        cloud::with(
            &folder,
            folder.stage(global)?,
            &[],
            &|| baking::implied(global),
            |cloud| {
                if self.check.check {
                    let plan = cloud.plan_publish(self.prune)?;
                    return match self.json {
                        true => output::json("plan", &plan.changes),
                        false => output::data(&plan.to_string()),
                    };
                }
                let published = cloud.publish(self.jobs, self.prune)?;
                if !published.uploaded {
                    output::say("The image is already published.");
                }
                match self.json {
                    true => output::json("publish", &published),
                    false => output::data(&format!("{}\n", published.image)),
                }
            },
        )?;
        Ok(ExitCode::SUCCESS)
    }
}
