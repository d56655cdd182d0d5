//! Checks settings that parse, but that fail on the hosts or do not have the intended effect.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hive_site::service::model::{Services, VolumeKind};
use hive_site::yaml::spelling;

use super::Finding;
use crate::repository::config::Desired;
use crate::repository::{policy, restic};
use crate::site::hive_variables::Variables;
use crate::site::phase_context::Context;

/// The shortest RSA key that OpenSSH accepts.
const MIN_RSA_BITS: usize = 1024;

/// Checks the time zone and the keys of accounts.
pub fn hosts(context: &Context<'_>, variables: &Variables<'_>) -> Vec<Finding> {
    let settings = &context.stage.settings;
    let zone = settings.timezone.as_deref().and_then(time_zone);
    let mut findings =
        Vec::from_iter(zone.map(|finding| finding.located(variables.locate("hive_timezone", &[]))));
    for (name, user) in &settings.users {
        if let Some(bits) = rsa_bits(&user.id_rsa_pub).filter(|bits| *bits < MIN_RSA_BITS) {
            let finding = Finding::error(format!(
                "`hive_users.{name}.id_rsa_pub` is an RSA key of {bits} bits; OpenSSH requires {MIN_RSA_BITS}"
            ));
            let place = variables.locate("hive_users", &[name, "id_rsa_pub"]);
            findings.push(
                finding
                    .help("create another key with `ssh-keygen -t ed25519`")
                    .located(place),
            );
        }
    }
    findings
}

/// The image's own database exists only after a bake, so that of this machine stands in for it, if it has one.
fn time_zone(zone: &str) -> Option<Finding> {
    let database = jiff::tz::db();
    let found = database.get(zone).ok();
    if database.is_definitively_empty()
        || found.as_ref().and_then(|found| found.iana_name()) == Some(zone)
    {
        return None;
    }
    let names = Vec::from_iter(database.available().map(|name| name.to_string()));
    let meant =
        spelling::nearest(zone, names.iter().map(String::as_str)).filter(|name| name.contains('/'));
    let help = meant.map_or(
        "`timedatectl list-timezones` lists the names".into(),
        |name| format!("did you mean `{name}`?"),
    );
    Some(
        Finding::error(format!(
            "`hive_timezone` is `{zone}`, which is not a time zone"
        ))
        .help(help),
    )
}

/// The size of the modulus, which is the third length-prefixed field of an RSA key.
fn rsa_bits(key: &str) -> Option<usize> {
    let blob = BASE64_STANDARD
        .decode(key.strip_prefix("ssh-rsa ")?.split_whitespace().next()?)
        .ok()?;
    let (mut field, mut rest) = (&[][..], &blob[..]);
    for _ in 0..3 {
        let (length, tail) = rest.split_first_chunk::<4>()?;
        (field, rest) = tail.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    }
    let first = field.iter().position(|byte| *byte != 0)?;
    Some((field.len() - first) * 8 - field[first].leading_zeros() as usize)
}

/// Checks backups.
pub fn repository(
    context: &Context<'_>,
    variables: &Variables<'_>,
    desired: &Desired,
    services: &Services,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut warn = |name: &str, keys: &[&str], message: String, help: &str| {
        findings.push(
            Finding::warning(message)
                .help(help)
                .located(variables.locate(name, keys)),
        );
    };
    let packages = &context.stage.image.packages;
    if let Some((cause, help)) = desired
        .config
        .restic
        .as_ref()
        .and_then(|settings| restic::warning(settings, packages))
    {
        warn(
            restic::NAME,
            &["repository"],
            format!("`repository` of `{}` {cause}", restic::NAME),
            help,
        );
    }
    for (keys, cause, help) in (desired.config.restic.iter()).flat_map(restic::value_warnings) {
        let message = format!("`{}` of `{}` {cause}", keys[0], restic::NAME);
        warn(restic::NAME, &keys, message, help);
    }
    if let Some((message, help)) = policy::schedule_warning(&desired.policy) {
        warn(policy::SCHEDULE, &[], message, &help);
    }
    if let Some((message, help)) = policy::space_warning(context.stage, desired, services) {
        warn(policy::BUDGET, &[], message, help);
    }
    let mirrored = services
        .volumes
        .values()
        .filter(|volume| matches!(volume.kind, VolumeKind::Drbd { .. }));
    let mut known = Vec::from_iter(mirrored.map(|volume| volume.name.as_str()));
    // The volumes of a single node may be local, and the list usually serves all stages.
    if context
        .stage
        .hosts()
        .iter()
        .filter(|host| host.is_hive())
        .count()
        == 1
    {
        let mounts = services
            .services
            .values()
            .flat_map(|service| &service.mounts);
        known.extend(mounts.map(|mount| mount.source.as_str()));
    }
    for name in desired
        .config
        .volumes
        .iter()
        .filter(|name| !known.contains(&name.as_str()))
    {
        let message = format!(
            "`hive_backup_volumes` names `{name}`, which is not a mirrored volume; only the listed volumes are backed up"
        );
        warn(
            "hive_backup_volumes",
            &[name],
            message,
            &spelling::advice(name, &known),
        );
    }
    findings
}
