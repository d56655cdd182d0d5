//! Chooses the subnets of a new AWS stage before the site is read for an operation that may create it.

use hive_providers::cloud::{can_spread, is_new};

use crate::Phase;
use crate::error::Result;
use crate::invocation::args::Global;
use crate::invocation::dry_run::Network;
use crate::provisioning::{cloud, machines};
use crate::site::site_folder::SiteFolder;
use crate::workflow::check;
use crate::{output, ssh_files};

/// Returns the options with which the site shows the chosen subnets. Creating the stage records them.
pub fn spread(global: &Global) -> Result<Global> {
    choose(global, |_| Ok(true))
}

/// The same for `hive all`, if it starts with `build-infra`. `first` is the phase that the operator named.
pub fn for_sequence(global: &Global, first: Option<&str>) -> Result<Global> {
    choose(global, |folder| checked(global, is_at_start(folder, first)))
}

/// The same for `hive plan` and `hive apply`, unless the stage has hosts that were created by other means.
pub fn for_plan(global: &Global) -> Result<Global> {
    choose(global, |folder| {
        let has_hosts = !ssh_files::hosts(&folder.context())?.is_empty();
        checked(global, is_at_start(folder, None) || !has_hosts)
    })
}

fn is_at_start(folder: &SiteFolder, first: Option<&str>) -> bool {
    let first = first.or(folder.variables.text("start_phase"));
    first.is_none_or(|phase| phase == Phase::BuildInfra.name())
}

/// Reports the site's errors before credentials are needed.
fn checked(global: &Global, creates: bool) -> Result<bool> {
    if creates {
        check::require(global, Phase::BuildInfra)?;
    }
    Ok(creates)
}

fn choose(global: &Global, creates: impl FnOnce(&SiteFolder) -> Result<bool>) -> Result<Global> {
    let mut global = global.clone();
    // The operation reports a site that cannot be read.
    if let Ok((folder, _)) = SiteFolder::open_dry(&global, Network::Online)
        && let Ok(stage) = folder.stage(&global)
        && can_spread(stage)
        && is_new(&folder.context(), stage)
        && !machines::are_here(&folder.context(), stage)
        && creates(&folder)?
    {
        global.default_subnets = cloud::with(&folder, stage, &[], &|| Ok(()), |cloud| {
            cloud.choose_subnets()
        })?;
        let (folder, _) = SiteFolder::open_dry(&global, Network::Online)?;
        for subnet in &folder.stage(&global)?.subnets {
            if let Some(zone) = &subnet.available_zone {
                output::say(&format!(
                    "Using {} in zone {zone}; `subnets` overrides this.",
                    subnet.cidr
                ));
            }
        }
    }
    Ok(global)
}
