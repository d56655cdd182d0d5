//! The state of all resources, from either DRBD version.

use std::fs;
use std::path::Path;
use std::time::Duration;

use hive_system::drbd;
use hive_volumes::seen::{Resource, proc_drbd, status_json};
use hive_volumes::{Module, Record};

use super::error::{Error, Result};
use crate::volumes::executor::{Executor, with_causes};

pub(super) const PROC_DRBD: &str = "/proc/drbd";
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) enum Status {
    /// The text of `/proc/drbd`.
    Drbd84(String),
    /// The output of `drbdsetup status --json`.
    Drbd9(String),
}

pub fn require_module() -> Result<()> {
    (Path::new(PROC_DRBD).exists().then_some(())).ok_or(Error::NoModule)
}

impl Status {
    pub async fn read(executor: &Executor) -> Result<Self> {
        let text = fs::read_to_string(PROC_DRBD).map_err(|_| Error::NoModule)?;
        match proc_drbd::version(&text) {
            Some((_, 1)) => Ok(Self::Drbd84(text)),
            Some(_) => Ok(Self::Drbd9(executor.run(drbd::status(), TIMEOUT).await?)),
            None => Err(Error::NoVersion),
        }
    }

    pub fn resource(&self, record: &Record, me: &str) -> Result<Option<Resource>> {
        let name = &record.identity.name;
        let mismatch = |loaded, wanted| Error::OtherModule {
            volume: name.clone(),
            wanted,
            loaded,
        };
        let resource = match (self, record.identity.module) {
            (Self::Drbd9(text), Module::Drbd9) => {
                status_json::read(text).map(|mut all| all.remove(name.as_str()))
            }
            (Self::Drbd84(text), Module::Drbd84) => proc_drbd::resource(text, record, me),
            (Self::Drbd9(_), Module::Drbd84) => return Err(mismatch("9", "8.4")),
            (Self::Drbd84(_), Module::Drbd9) => return Err(mismatch("8.4", "9")),
        };
        resource.map_err(|error| Error::Status(with_causes(&error)))
    }
}
