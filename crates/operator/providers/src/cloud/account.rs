//! Records where a stage is, so that other credentials cannot create it a second time.

use std::{fmt, fs, io};

use anyhow::{Context, anyhow};
use hive_site::Stage;
use serde::{Deserialize, Serialize};

use super::Cloud;
use super::execute::explain;
use super::resource::{Kind, Observed, Property};
use crate::context_folder::{ContextFolder, write};
use crate::error::{CommandError, Result};
use crate::seeds::logins;

const FILE: &str = "cloud.json";
const VERSION: u32 = 1;
/// In a host's directory. Releases without the record wrote it too.
const PUBLIC_ADDRESS: &str = "public_address";
/// In the stage directory: exists once `--relocate` has removed a record.
const RELOCATED: &str = "relocated";
const NEXT_STEP: &str = "restore the credentials and settings; if the stage was deleted with other tools, recreate it with `hive build-infra --relocate`";

#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Location {
    version: u32,
    provider: String,
    account: String,
    region: String,
    existing_network: Option<String>,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.provider, self.account)?;
        if !self.region.is_empty() {
            write!(f, ", region {}", self.region)?;
        }
        (self.existing_network.iter()).try_for_each(|network| write!(f, ", network {network}"))
    }
}

impl Cloud<'_> {
    /// Where the credentials and the inventory put the stage.
    pub(super) fn location(&self) -> Result<Location> {
        Ok(Location {
            version: VERSION,
            provider: self.spec.stage.provider.to_string(),
            account: self.api.account().map_err(explain)?,
            region: self.api.region().to_owned(),
            existing_network: self.spec.borrowed_network().map(str::to_owned),
        })
    }

    /// Compares the location with the recorded one. Returns false if there is none.
    pub(super) fn check_account(&self) -> Result<bool> {
        let path = self.local.context.path(FILE);
        let reading = || format!("reading {}", path.display());
        let text = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            text => text.with_context(reading)?,
        };
        let recorded = serde_json::from_slice::<Location>(&text).with_context(reading);
        let recorded = recorded.map_err(|error| {
            CommandError::from(error).hint("delete the file; `hive build-infra` writes it again")
        })?;
        if recorded.version != VERSION {
            let error = anyhow!("{} has version {}", path.display(), recorded.version);
            return Err(CommandError::from(error).hint("use the release of hive that wrote it"));
        }
        let current = self.location()?;
        if recorded != current {
            let error = anyhow!(
                "stage {} is in {recorded}, but the credentials and settings select {current}",
                self.spec.stage.name
            );
            return Err(CommandError::from(error).hint(NEXT_STEP));
        }
        Ok(true)
    }

    /// Without a record, a stage that had hosts has to have left something in the selected account.
    pub(super) fn check_unrecorded(&self, observed: &Observed) -> Result<()> {
        let (context, stage) = (self.local.context, self.spec.stage);
        let exists = observed.resources.iter().any(|r| {
            !(r.kind.is_published() || r.kind == Kind::ReservedAddress || r.has(Property::Borrowed))
        });
        if had_hosts(context, stage) && !exists {
            let error = anyhow!(
                "stage {} has hosts, but nothing of it is in {}",
                stage.name,
                self.location()?
            );
            return Err(CommandError::from(error).hint(NEXT_STEP));
        }
        Ok(())
    }

    pub(super) fn record_account(&self) -> Result<()> {
        let path = self.local.context.path(FILE);
        if path.exists() {
            return Ok(());
        }
        write(&path, 0o644, &serde_json::to_vec_pretty(&self.location()?)?)
    }
}

fn had_hosts(context: &ContextFolder, stage: &Stage) -> bool {
    let mut hosts = stage.hosts().iter();
    hosts.any(|host| {
        context
            .host(host.short_name())
            .join(PUBLIC_ADDRESS)
            .exists()
    })
}

/// Whether the stage's directory shows no sign that the stage exists in a cloud.
pub fn is_new(context: &ContextFolder, stage: &Stage) -> bool {
    !is_recorded(context) && !had_hosts(context, stage)
}

/// Whether the stage was ever created from this directory, whose keys are then those of its instances.
pub(super) fn has_created(context: &ContextFolder, stage: &Stage) -> bool {
    !is_new(context, stage) || context.path(RELOCATED).exists()
}

/// Whether `build-infra` has created or adopted the stage in a cloud.
pub fn is_recorded(context: &ContextFolder) -> bool {
    context.path(FILE).exists()
}

pub(super) fn remove_record(context: &ContextFolder) -> Result<()> {
    for path in [FILE, super::zones::FILE].map(|name| context.path(name)) {
        match fs::remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result.with_context(|| format!("removing {}", path.display()))?,
        }
    }
    Ok(())
}

/// Forgets the stage's account, region, subnets and addresses, so that it can be created elsewhere.
pub fn forget_account(context: &ContextFolder, stage: &Stage) -> Result<()> {
    if !is_new(context, stage) {
        write(&context.path(RELOCATED), 0o644, b"")?;
    }
    logins::remember(context, stage, &[])?;
    remove_record(context)
}
