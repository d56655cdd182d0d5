//! The ages of services and of their images.

use std::collections::{BTreeMap, BTreeSet};

use hive_inventory::options::LAST_UPDATE_LABEL;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::docker_get;
use crate::error::Result;
use crate::host::Host;
use crate::machine::midnight;

/// How long a new service may take to pull its image, wait for its volume and become healthy.
const START_SECONDS: u64 = 15 * 60;
/// A service with this label and value is never reported for the age of its image.
const IGNORE: (&str, &str) = ("hive.image-age", "ignore");
/// Reproducible builds set the date to 1970 or 1980. This is 2013, before any real image.
const EARLIEST: i64 = 1_356_998_400;
/// The fixed date of the images that hive builds from packages.
const PLACEHOLDER: i64 = 1_735_689_600;

pub type Labels = Option<BTreeMap<String, String>>;

/// What a manager knows about the age of a service.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Age {
    /// Unix time.
    pub created: i64,
    /// Whether it is new, and none of its tasks has failed or been replaced.
    pub is_starting: bool,
    pub ignores_image_age: bool,
}

impl Age {
    pub fn new(created: Timestamp, labels: &Labels, now: Timestamp) -> Self {
        let label = labels.as_ref().and_then(|labels| labels.get(IGNORE.0));
        Self {
            created: created.as_second(),
            is_starting: now.as_second().abs_diff(created.as_second()) < START_SECONDS,
            ignores_image_age: label.is_some_and(|value| value == IGNORE.1),
        }
    }
}

/// The IDs of the services that have had a task end.
pub fn with_ended_tasks(host: &Host) -> Result<BTreeSet<String>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Task {
        #[serde(rename = "ServiceID")]
        service: String,
        desired_state: String,
    }
    let tasks: Vec<Task> = docker_get(host, "/tasks")?;
    let ended = tasks
        .into_iter()
        .filter(|it| it.desired_state == "shutdown");
    Ok(ended.map(|task| task.service).collect())
}

/// The Unix time from which an image's age counts, if it has one.
pub fn image_date(created: i64, labels: &Labels) -> Option<i64> {
    let label = labels.as_ref().and_then(|it| it.get(LAST_UPDATE_LABEL));
    let is_real = created > EARLIEST && created != PLACEHOLDER;
    label
        .and_then(|day| midnight(day))
        .or(is_real.then_some(created))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_dates_an_image_and_a_placeholder_does_not() {
        let labels = Some([(LAST_UPDATE_LABEL.to_owned(), "2027-01-04".to_owned())].into());
        assert_eq!(image_date(1_900_000_000, &labels), Some(1_799_020_800));
        assert_eq!(image_date(1_900_000_000, &None), Some(1_900_000_000));
        for created in [0, 315_532_800, PLACEHOLDER] {
            assert_eq!(image_date(created, &None), None);
        }
    }
}
