//! Spreads a new AWS stage that has no `subnets` over zones.
//!
//! An EC2 subnet has one zone, so that takes a subnet per zone, which changes the hosts' addresses. The subnets are
//! therefore chosen once, before anything exists, and recorded.

use std::{fs, io};

use anyhow::{Context, anyhow};
use hive_site::{Provider, Stage, Subnet};
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

use super::Cloud;
use super::execute::explain;
use super::resource::{Kind, Observed, Property};
use crate::context_folder::{ContextFolder, write};
use crate::error::{CommandError, Result};

pub(super) const FILE: &str = "subnets.json";
const VERSION: u32 = 1;
/// The fourth quarter of `cidr` stays free.
const MAX_ZONES: usize = 3;
/// The addresses of a subnet that no host gets: four at its start, the load balancer's and the mount target's.
const RESERVED: usize = 6;
const LONGEST_PREFIX: u8 = 28;
const RESTORE: &str =
    "run `hive build-infra --relocate`, which reads the stage's subnets from the cloud";

#[derive(Serialize, Deserialize)]
struct Record {
    version: u32,
    subnets: Vec<Recorded>,
}

#[derive(Serialize, Deserialize)]
struct Recorded {
    name: String,
    cidr: String,
    zone: Option<String>,
}

fn name(stage: &Stage, index: usize) -> String {
    format!("{}-default-{index}", stage.site)
}

/// Whether the stage has several nodes, and only the subnet that `cidr` implies.
pub fn can_spread(stage: &Stage) -> bool {
    has_implied_subnet(stage) && stage.hosts().iter().filter(|host| host.is_hive()).count() > 1
}

fn has_implied_subnet(stage: &Stage) -> bool {
    stage.provider == Provider::Aws
        && stage.cloud.existing_network.is_none()
        && matches!(&stage.subnets[..], [only] if only.name == format!("{}-default", stage.site))
}

/// The subnets that were chosen when the stage was created. Empty for most stages.
pub fn recorded_subnets(context: &ContextFolder) -> Result<Vec<Subnet>> {
    let path = context.path(FILE);
    let reading = || format!("reading {}", path.display());
    let text = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        text => text.with_context(reading)?,
    };
    parse(&text)
        .with_context(reading)
        .map_err(|error| CommandError::from(error).hint(format!("delete the file and {RESTORE}")))
}

fn parse(text: &[u8]) -> anyhow::Result<Vec<Subnet>> {
    let record: Record = serde_json::from_slice(text)?;
    anyhow::ensure!(
        record.version == VERSION,
        "it has version {}",
        record.version
    );
    let subnet = |recorded: Recorded| -> anyhow::Result<Subnet> {
        Ok(Subnet {
            name: recorded.name,
            cidr: recorded.cidr.parse()?,
            available_zone: recorded.zone,
        })
    };
    record.subnets.into_iter().map(subnet).collect()
}

/// The chosen subnets that exist in the cloud.
fn existing(stage: &Stage, observed: &Observed) -> Vec<Subnet> {
    let subnet = |index| {
        let found = observed.find(Kind::Subnet, &name(stage, index))?;
        Some(Subnet {
            name: found.name.clone(),
            cidr: found.get(Property::Cidr)?.parse().ok()?,
            available_zone: found.get(Property::Zone).map(str::to_owned),
        })
    };
    (0..MAX_ZONES).filter_map(subnet).collect()
}

/// A quarter of `cidr` for each zone. Empty if there is only one zone, or the hosts would not fit.
fn split(cidr: Ipv4Net, hosts: usize, zones: usize) -> Vec<Ipv4Net> {
    let (prefix, zones) = (cidr.prefix_len() + 2, zones.min(MAX_ZONES));
    let fits = |part: &Ipv4Net| {
        part.hosts()
            .nth(hosts.div_ceil(zones) + RESERVED - 1)
            .is_some()
    };
    match cidr.trunc().subnets(prefix) {
        Ok(parts) if zones > 1 && prefix <= LONGEST_PREFIX => {
            parts.take(zones).filter(fits).collect()
        }
        _ => Vec::new(),
    }
}

impl Cloud<'_> {
    /// The subnets for a stage that [`can_spread`]. Empty if it exists in one zone, or has to stay in one.
    pub fn choose_subnets(&self) -> Result<Vec<Subnet>> {
        let (stage, observed) = (self.spec.stage, self.api.observe().map_err(explain)?);
        if observed.all(Kind::Network).next().is_some() {
            return Ok(existing(stage, &observed));
        }
        let zones = self.api.subnet_zones().map_err(explain)?;
        let hosts = stage.hosts().last().map_or(0, |host| host.index + 1);
        let parts = split(stage.cidr, hosts, zones.len()).into_iter();
        let subnet = |(index, (cidr, zone)): (usize, (Ipv4Net, String))| Subnet {
            name: name(stage, index),
            cidr,
            available_zone: Some(zone),
        };
        Ok(parts.zip(zones).enumerate().map(subnet).collect())
    }

    /// Without the record, the inventory would give the hosts addresses that they do not have.
    pub(super) fn check_subnets(&self, observed: &Observed) -> Result<()> {
        let stage = self.spec.stage;
        if !has_implied_subnet(stage) || existing(stage, observed).is_empty() {
            return Ok(());
        }
        let path = self.local.context.path(FILE);
        let error = anyhow!(
            "the stage has a subnet per zone, but {} is missing",
            path.display()
        );
        Err(CommandError::from(error).hint(RESTORE))
    }

    pub(super) fn record_subnets(&self) -> Result<()> {
        let (stage, path) = (self.spec.stage, self.local.context.path(FILE));
        let is_chosen = (stage.subnets.first()).is_some_and(|first| first.name == name(stage, 0));
        if !is_chosen || path.exists() {
            return Ok(());
        }
        let recorded = |subnet: &Subnet| Recorded {
            name: subnet.name.clone(),
            cidr: subnet.cidr.to_string(),
            zone: subnet.available_zone.clone(),
        };
        let record = Record {
            version: VERSION,
            subnets: stage.subnets.iter().map(recorded).collect(),
        };
        write(&path, 0o644, &serde_json::to_vec_pretty(&record)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_is_split_only_if_every_part_has_room() {
        let parts = |cidr: &str, hosts, zones| {
            let parts = split(cidr.parse().unwrap(), hosts, zones);
            Vec::from_iter(parts.iter().map(ToString::to_string)).join(" ")
        };
        assert_eq!(
            parts("10.0.0.0/24", 4, 6),
            "10.0.0.0/26 10.0.0.64/26 10.0.0.128/26"
        );
        assert_eq!(parts("10.0.0.0/26", 16, 2), "10.0.0.0/28 10.0.0.16/28");
        for (cidr, hosts, zones) in [
            ("10.0.0.0/26", 17, 2),
            ("10.0.0.0/27", 3, 3),
            ("10.0.0.0/24", 3, 1),
            ("10.0.0.0/32", 3, 0),
        ] {
            assert_eq!(parts(cidr, hosts, zones), "", "{cidr}");
        }
    }
}
