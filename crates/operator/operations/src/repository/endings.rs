//! Which backups a change of the site, or the deletion of a host, ends.

use std::collections::BTreeSet;

use hive_repository::config::{Config, Policy};
use hive_site::service::model::{Services, VolumeKind};

use super::config::{self, Desired};
use super::own_repository;
use crate::site::phase_context::Context;

/// A line for each backup of the last deployment that `desired` no longer has.
pub fn of_change(context: &Context<'_>, desired: &Desired, services: &Services) -> Vec<String> {
    // A deployment rewrites a damaged record.
    let old = config::deployed(context).ok().flatten().unwrap_or_default();
    let old_policy = config::deployed_policy(context).unwrap_or_default();
    let volumes = services.volumes.iter();
    let mirrored = volumes.filter(|(_, volume)| matches!(volume.kind, VolumeKind::Drbd { .. }));
    let mirrored = mirrored.map(|(name, _)| name).chain(&old.volumes);
    let mut lines = Vec::new();
    for (service, scripts) in &old.scripts {
        let kept = desired.config.scripts.get(service);
        for script in scripts {
            if !kept.into_iter().flatten().any(|it| it.name == script.name) {
                let name = &script.name;
                lines.push(format!("! ENDS the backup {name} of service {service}"));
            }
        }
    }
    for name in BTreeSet::from_iter(mirrored) {
        if saves(&old, &old_policy, name) && !saves(&desired.config, &desired.policy, name) {
            lines.push(format!("! volume {name} gets NO backups from now on"));
        }
    }
    // An address may hold a password.
    match (&old.restic, &desired.config.restic) {
        (Some(_), None) => lines.push(
            "! ENDS the off-site copy; new backups are only on the repository host".to_owned(),
        ),
        (Some(old), Some(new)) if old.repository != new.repository => {
            lines.push("! ENDS the off-site copy at its current address".to_owned());
        }
        _ => {}
    }
    lines
}

/// Whether a mirrored volume is backed up.
pub(super) fn saves(config: &Config, policy: &Policy, volume: &String) -> bool {
    match policy.all_volumes.unwrap_or(config.volumes.is_empty()) {
        true => !policy.ignored.contains(volume),
        false => config.volumes.contains(volume),
    }
}

/// What is lost if the disks of these hosts are erased and one of them has the backups. No name means all hosts.
pub fn of_erasing(context: &Context<'_>, hosts: &[String]) -> Option<String> {
    let host = own_repository(context.stage)?;
    let is_named = |name: &String| *name == host.name || name == host.short_name();
    // Damaged records must not prevent a deletion.
    let has_run = !matches!(crate::known_swarm::load(&context.private), Ok(None));
    let deployed = config::deployed(context).ok().flatten();
    let name = host.short_name();
    let loss = match deployed.and_then(|config| config.restic) {
        Some(_) => {
            format!("This erases the backups on {name}. Only those in the off-site copy remain.")
        }
        None => format!("This erases the ONLY COPY of the stage's backups, on {name}."),
    };
    (has_run && (hosts.is_empty() || hosts.iter().any(is_named))).then_some(loss)
}
