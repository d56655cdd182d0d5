//! Derives the repository host's configuration from the inventory and delivers it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, anyhow};
use hive_inventory::image::ImageSettings;
use hive_repository::alerts::Settings;
use hive_repository::backup::dump::Engine;
use hive_repository::config::{Config, Patterns, Policy, Script};
use hive_repository::request::Request;
use hive_site::service::model::{BackupScript, Dump, Services, VolumeKind};
use hive_site::service::{HiveWide, TlsLogging};
use hive_site::{Host, Stage};
use serde::de::DeserializeOwned;

use super::restic::NAME as RESTIC;
use super::unheeded::unheeded;
use super::{Remote, RequestError, alerts, call_each, own_repository};
use crate::error::{CommandError, Result};
use crate::invocation::dry_run::Network;
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::site::site_folder::SiteFolder;
use crate::{context_folder, output};

/// The configuration of the last deployment. Absent while a stage has only used the defaults.
const DEPLOYED: &str = "repository.json";
/// Records that the repository host accepts logs over TLS, so that an outage does not switch services to UDP.
const TLS_MARKER: &str = "tls_logging_supported";
/// The same for the relay on all swarm nodes.
const RELAY_MARKER: &str = "log_relay_supported";
/// The policy of the last deployment, if it ever differed from the default.
const DEPLOYED_POLICY: &str = "backup-policy.json";
/// Exists while the repository host has not accepted the last configuration.
const UNDELIVERED: &str = "repository_undelivered";

/// What the inventory requests for backups, logs and alerts.
#[derive(Debug)]
pub struct Desired {
    pub(crate) config: Config,
    pub(crate) policy: Policy,
    pub(crate) alerts: Option<Settings>,
}

/// The stage's image settings, with restic if the stage has an off-site copy.
pub fn image(folder: &SiteFolder, stage: &Stage) -> Result<ImageSettings> {
    let variables = match stage.name == folder.variables.stage() {
        true => folder.variables.clone(),
        false => crate::invocation::variables::Variables::load(&folder.root, stage.name)?,
    };
    let evaluation = outside::evaluation(&folder.site, &variables)?;
    let hosts = stage.hosts();
    let first = hosts
        .iter()
        .find(|host| host.is_first_hive())
        .or(hosts.first());
    let value = Variables::of_host(&evaluation, first.map_or("", |host| &host.name)).value(RESTIC);
    let mut image = stage.image.clone();
    // A value that cannot be evaluated here, for lack of a vault password, is still set.
    if !matches!(value, Ok(None)) && !image.packages.iter().any(|name| name == "restic") {
        image.packages.push("restic".into());
    }
    Ok(image)
}

/// Reads a variable. A number may be quoted, as templates often leave it.
pub(super) fn setting<T: DeserializeOwned>(
    variables: &Variables<'_>,
    name: &str,
) -> Result<Option<T>> {
    let Some(value) = variables.value(name)? else {
        return Ok(None);
    };
    let number = value
        .as_str()
        .and_then(|text| text.trim().parse::<u64>().ok());
    serde_json::from_value(number.map_or(value, Into::into))
        .map_err(|error| variables.invalid(name, &[], &super::mapping::explain(&error, "")))
}

fn script(script: &BackupScript) -> Script {
    let script = script.clone();
    match script.dump {
        Some(Dump::Postgres) => return Script::dump(&script.name, Engine::Postgres),
        Some(Dump::Mysql) => return Script::dump(&script.name, Engine::Mysql),
        None => {}
    }
    Script {
        name: script.name,
        ext: script.ext,
        directory: script.directory,
        backup_command: script.backup_command,
        backup_file: script.backup_file,
        restore_command: script.restore_command,
        restore_file: script.restore_file,
        keep_days: script.cleanup_days_before,
        batch_scripts: script.batch_scripts,
        dump: None,
    }
}

fn volumes(variables: &Variables<'_>, services: &Services) -> Result<BTreeSet<String>> {
    const NAME: &str = "hive_backup_volumes";
    match variables.value(NAME)? {
        Some(value) if value == "all" => {
            let mirrored = services
                .volumes
                .iter()
                .filter(|(_, volume)| matches!(volume.kind, VolumeKind::Drbd { .. }));
            Ok(mirrored.map(|(name, _)| name.clone()).collect())
        }
        Some(value) if !value.is_array() => {
            Err(variables.invalid(NAME, &[], "write `all` or a list of mirrored volumes"))
        }
        _ => Ok(setting(variables, NAME)?.unwrap_or_default()),
    }
}

/// Reads and validates the configuration without contacting a host.
pub fn of(context: &Context<'_>, services: &Services) -> Result<Desired> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let variables = Variables::new(context, &evaluation);
    let mut config = Config {
        volumes: volumes(&variables, services)?,
        restic: super::restic::read(&variables)?,
        ..Config::default()
    };
    for (name, days) in [
        (
            "hive_volume_backup_cleanup_days_before",
            &mut config.volume_keep_days,
        ),
        (
            "hive_registry_backup_cleanup_days_before",
            &mut config.registry_keep_days,
        ),
        (
            "hive_zabbix_backup_cleanup_days_before",
            &mut config.zabbix_keep_days,
        ),
    ] {
        *days = setting(&variables, name)?.unwrap_or(*days);
    }
    config.logs.port = setting(&variables, "hive_syslog_port")?.unwrap_or(config.logs.port);
    config.logs.max_megabytes = setting(&variables, "hive_log_max_megabytes")?;
    for (name, service) in &services.services {
        if !service.backup_scripts.is_empty() {
            config.scripts.insert(
                name.clone(),
                service.backup_scripts.iter().map(script).collect(),
            );
        }
        if !service.monitor_error.is_empty() {
            let patterns = Patterns {
                monitor: service.monitor_error.clone(),
                ignore: service.ignore_error.clone(),
            };
            config.logs.alerts.insert(name.clone(), patterns);
        }
    }
    config.validate()?;
    let policy = super::policy::read(context.stage, &variables, &config)?;
    super::restic::refuse_port_in_path(context, &variables, config.restic.as_ref())?;
    super::policy::refuse_misspelled_volume(&variables, &config, &policy, services)?;
    super::kit::excluded(&variables, &context.folder.root)?;
    Ok(Desired {
        config,
        policy,
        alerts: alerts::read(&variables)?,
    })
}

/// Sends the configuration. A stage that has only ever used the defaults needs no connection.
pub fn deploy(context: &Context<'_>, desired: &Desired, services: &Services) -> Result<()> {
    let Desired { config, policy, .. } = desired;
    for line in super::endings::of_change(context, desired, services) {
        output::say(&line);
    }
    alerts::deploy(context, desired.alerts.as_ref())?;
    let (path, policy_path) = (
        context.private.path(DEPLOYED),
        context.private.path(DEPLOYED_POLICY),
    );
    if *policy != Policy::default() || policy_path.exists() {
        context_folder::write(&policy_path, 0o600, &serde_json::to_vec(policy)?)?;
    } else if *config == Config::default() && !path.exists() {
        return Ok(());
    }
    let supported = match own_repository(context.stage) {
        Some(host) => send(context, host, config)?,
        None => false,
    };
    if !supported && let Some(warning) = unheeded(services, &context.options.limit) {
        output::warn(&warning);
    }
    context_folder::write(&path, 0o600, &serde_json::to_vec(config)?)?;
    // The deployment may fail halfway. The packages can wait until it has succeeded.
    super::update_offsite(context, super::kit::deliver_site);
    Ok(())
}

/// The settings that differ from those that the hosts last accepted. No value is included, since some are passwords.
pub fn differences(context: &Context<'_>, desired: &Desired) -> Result<Vec<&'static str>> {
    let (old, new) = (deployed(context)?.unwrap_or_default(), &desired.config);
    let policy = deployed_policy(context)?;
    let parts = [
        (old.scripts != new.scripts, "dump or backup_scripts"),
        (old.volumes != new.volumes, "hive_backup_volumes"),
        (old.restic != new.restic, RESTIC),
        (old.logs != new.logs, "log collection or monitor_error"),
        (policy != desired.policy, super::policy::DIFFERENCE),
    ];
    let mut names = Vec::from_iter(
        parts
            .into_iter()
            .filter_map(|(differs, name)| differs.then_some(name)),
    );
    if names.is_empty() && old != *new {
        names.push("retention");
    }
    if context.private.path(UNDELIVERED).exists() && own_repository(context.stage).is_some() {
        names.push("the repository host has not accepted the last settings");
    }
    if !alerts::is_delivered(context, desired.alerts.as_ref())? {
        names.push("hive_alerts");
    }
    Ok(names)
}

fn stored<T: DeserializeOwned>(context: &Context<'_>, name: &str) -> Result<Option<T>> {
    let path = context.private.path(name);
    if !path.exists() {
        return Ok(None);
    }
    let reading = || {
        format!(
            "reading {}; `hive deploy-services` rewrites it",
            path.display()
        )
    };
    let parsed = serde_json::from_slice(&fs::read(&path)?)
        .map_err(|error| anyhow!(hive_site::redact::json_error(&error)));
    Ok(parsed.with_context(reading)?)
}

/// The configuration of the last deployment.
pub(super) fn deployed(context: &Context<'_>) -> Result<Option<Config>> {
    stored(context, DEPLOYED)
}

/// The policy of the last deployment.
pub(super) fn deployed_policy(context: &Context<'_>) -> Result<Policy> {
    Ok(stored(context, DEPLOYED_POLICY)?.unwrap_or_default())
}

/// Sends the configuration of the last deployment again.
pub(crate) fn resend(context: &Context<'_>, host: &Host) -> Result<()> {
    if let Some(config) = deployed(context)? {
        send(context, host, &config)?;
    }
    Ok(())
}

/// Gives a repository host that has no settings yet the address of the off-site repository.
pub(super) fn send_offsite(context: &Context<'_>, remote: &Remote) -> Result<()> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let config = Config {
        restic: super::restic::read(&Variables::new(context, &evaluation))?,
        ..Config::default()
    };
    remote.call(&Request::Configure(Box::new(config)))?;
    Ok(())
}

/// Returns false if the host's image is too old. Services must remain deployable while the host is down.
fn send(context: &Context<'_>, host: &Host, config: &Config) -> Result<bool> {
    let remote = Remote::new(&context.private, host);
    let undelivered = context.private.path(UNDELIVERED);
    context_folder::write(&undelivered, 0o600, b"")?;
    match remote.call(&Request::configure(config.clone())) {
        Ok(_) => {
            if let Some(policy) = stored(context, DEPLOYED_POLICY)? {
                remote.call(&Request::ConfigurePolicy(policy))?;
            }
            // Another deployment may have removed it.
            drop(fs::remove_file(undelivered));
            Ok(true)
        }
        Err(error @ RequestError::Failed(..)) => Err(error.into()),
        Err(error) if error.is_unsupported() && config.has_dumps() => {
            let error = anyhow!(error).context("the repository host cannot run `dump`");
            Err(CommandError::from(error).hint("`hive apply --upgrade` upgrades the hosts first"))
        }
        Err(error) => {
            output::warn(&format!(
                "backups and log alerts were not updated: {error}. Run `hive setup-hosts` afterwards"
            ));
            Ok(matches!(error, RequestError::Unreachable(..)))
        }
    }
}

/// Directs logs to the TLS relay on each node, or over TLS to the repository host while a node has no relay.
pub fn use_tls_logging(context: &Context<'_>, hive: &mut HiveWide) -> Result<()> {
    if context
        .variables
        .dry_run()
        .is_some_and(|run| run.network == Network::Offline)
    {
        return Ok(());
    }
    let Some(files) = tls_logging(context)? else {
        return Ok(());
    };
    let marker = context.private.path(RELAY_MARKER);
    if !marker.exists() {
        let nodes = context
            .stage
            .hosts()
            .iter()
            .filter(|host| host.member().is_some());
        let outcomes = call_each(&context.private, nodes, &Request::Capabilities);
        if let Some(error) = outcomes.into_iter().find_map(Result::err) {
            output::warn(&format!(
                "with tls_logging, containers cannot start while the repository host is down, until all nodes can relay logs: {error}"
            ));
            hive.tls_logging = Some(files);
            return Ok(());
        }
        remember(context, &marker)?;
    }
    hive.repository = Some("127.0.0.1".into());
    hive.syslog_port = hive_repository::logs::RELAY_PORT;
    Ok(())
}

fn remember(context: &Context<'_>, marker: &Path) -> Result<()> {
    match context.variables.dry_run() {
        Some(_) => Ok(()),
        None => context_folder::write(marker, 0o600, b""),
    }
}

/// The log driver's TLS files, once the receiver is known to exist. Without it, no container could start.
fn tls_logging(context: &Context<'_>) -> Result<Option<TlsLogging>> {
    let marker = context.private.path(TLS_MARKER);
    if !marker.exists() {
        let remote = Remote::repository(&context.private, context.stage);
        if let Err(error) = remote.and_then(|remote| Ok(remote.call(&Request::CheckTlsLogging)?)) {
            output::warn(&format!(
                "tls_logging is not in effect, and logs are sent over UDP: {}",
                error.last_cause()
            ));
            return Ok(None);
        }
        remember(context, &marker)?;
    }
    Ok(Some(TlsLogging {
        ca_cert: hive_repository::TLS_AUTHORITY.into(),
        cert: hive_repository::TLS_CERTIFICATE.into(),
        key: hive_repository::TLS_KEY.into(),
    }))
}
