//! Status notices about outdated images and seeds, and about failed upgrades.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use hive_builder::bake::record::Record;
use hive_site::Host;
use hive_upgrade::changes;
use hive_upgrade::client::{Probe, in_parallel};

use crate::site::phase_context::Context;
use crate::site_status::HostStatus;

/// How long `hive status --watch` reuses a host's notices, since they cost a login.
const MAX_AGE: Duration = Duration::from_secs(30);

/// The notices by host.
#[derive(Default)]
pub struct Notices(BTreeMap<String, (Instant, Vec<String>)>);

impl Notices {
    /// Adds the notices to each host that responded.
    pub fn add_to(&mut self, context: &Context<'_>, statuses: &mut [HostStatus]) {
        self.0.retain(|_, (time, _)| time.elapsed() < MAX_AGE);
        let due = statuses
            .iter()
            .filter(|status| !self.0.contains_key(&status.host))
            .filter_map(|status| {
                let host = context.stage.host(&status.host)?;
                let running = &status.status.as_ref()?.boot.as_ref()?.image.image_version;
                Some((host, running, super::observer(context, host)))
            });
        for (host, running, probe) in
            in_parallel(due, |(host, running, agent)| (host, running, agent.probe()))
        {
            self.0.insert(
                host.name.clone(),
                (Instant::now(), notices(context, host, running, probe.ok())),
            );
        }
        for host in statuses {
            if let (Some(status), Some((_, notices))) = (&mut host.status, self.0.get(&host.host)) {
                status.notices.extend_from_slice(notices);
            }
        }
    }
}

fn notices(context: &Context<'_>, host: &Host, running: &str, probe: Option<Probe>) -> Vec<String> {
    let baked = Record::load(&context.private.images()).map(|record| record.image.image_version);
    let mut notices = Vec::new();
    if let Some(baked) = baked.as_ref().filter(|baked| *baked != running) {
        notices.push(format!(
            "the image is out of date; `hive upgrade` installs {baked}"
        ));
    }
    let Some(probe) = probe else { return notices };
    if let Some(trial) = probe.trial {
        let is_relevant = trial.image.is_rollback || baked.as_deref() != Some(running);
        if trial.image.version == running {
            notices.push(format!(
                "image {running} is on trial; a reboot returns to the previous image"
            ));
        } else if is_relevant && trial.has_failed(&probe.boot_id, running) {
            notices.push(trial.to_string());
        }
    }
    // `setup-hosts` reports why a seed cannot be created.
    if let (Some(old), Ok(Some((new, _)))) = (probe.seed, super::seeds::wanted(context, host)) {
        let parts = changes::of_seed(&old, &new).join(", ");
        if !parts.is_empty() {
            notices.push(format!(
                "the seed is out of date ({parts}); run `hive apply`"
            ));
        }
    }
    notices
}
