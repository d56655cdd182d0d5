//! Derives the repository host's configuration from the inventory and delivers it.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context as _, anyhow};
use hive_repository::config::{Config, Patterns, Script};
use hive_repository::request::Request;
use hive_site::Host;
use hive_site::service::TlsLogging;
use hive_site::service::model::{BackupScript, Services, VolumeKind};
use serde::de::DeserializeOwned;

use super::{Remote, RequestError, own_repository};
use crate::deployment::unheeded::unheeded;
use crate::desired::hive_wide::Variables;
use crate::error::Result;
use crate::phases::Context;
use crate::{context_folder, output, outside};

/// The configuration of the last deployment. Absent while a stage has only used the defaults.
const DEPLOYED: &str = "repository.json";
/// Records that the repository host accepts logs over TLS, so that an outage does not switch services to UDP.
const TLS_MARKER: &str = "tls_logging_supported";

/// Reads a variable. A number may be quoted, as templates often leave it.
fn setting<T: DeserializeOwned>(variables: &Variables<'_>, name: &str) -> Result<Option<T>> {
    let Some(value) = variables.value(name)? else {
        return Ok(None);
    };
    let number = value
        .as_str()
        .and_then(|text| text.trim().parse::<u64>().ok());
    let parsed = serde_json::from_value(number.map_or(value, Into::into))
        .map_err(|error| anyhow::anyhow!(hive_site::redact::json_error(&error)));
    Ok(Some(parsed.with_context(|| {
        format!("the variable `{name}` is invalid")
    })?))
}

fn script(script: &BackupScript) -> Script {
    let script = script.clone();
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
        Some(value) if !value.is_array() => Err(anyhow!(
            "the variable `{NAME}` is {value}; write `all` or a list of mirrored volumes"
        )
        .into()),
        _ => Ok(setting(variables, NAME)?.unwrap_or_default()),
    }
}

/// Reads and validates the configuration without contacting a host.
pub fn of(context: &Context<'_>, services: &Services) -> Result<Config> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let variables = Variables::new(context, &evaluation);
    let mut config = Config {
        volumes: volumes(&variables, services)?,
        restic: setting(&variables, "hive_backup_restic")?,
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
    Ok(config)
}

/// Sends the configuration. A stage that has only ever used the defaults needs no connection.
pub fn deploy(context: &Context<'_>, config: &Config, services: &Services) -> Result<()> {
    let path = context.private.path(DEPLOYED);
    if *config == Config::default() && !path.exists() {
        return Ok(());
    }
    let supported = match own_repository(context.stage) {
        Some(host) => send(context, host, config)?,
        None => false,
    };
    if !supported && let Some(warning) = unheeded(services, &context.options.limit) {
        output::warn(&warning);
    }
    context_folder::write(&path, 0o600, &serde_json::to_vec(config)?)
}

/// Sends the configuration of the last deployment again.
pub(super) fn resend(context: &Context<'_>, host: &Host) -> Result<()> {
    let path = context.private.path(DEPLOYED);
    if path.exists() {
        let config = serde_json::from_slice(&fs::read(&path)?)
            .map_err(|error| anyhow::anyhow!(hive_site::redact::json_error(&error)));
        let config = config.with_context(|| {
            format!(
                "reading {}; `hive deploy-services` rewrites it",
                path.display()
            )
        })?;
        send(context, host, &config)?;
    }
    Ok(())
}

/// Returns false if the host's image is too old. Services must remain deployable while the host is down.
fn send(context: &Context<'_>, host: &Host, config: &Config) -> Result<bool> {
    match Remote::new(&context.private, host).call(&Request::Configure(Box::new(config.clone()))) {
        Ok(_) => Ok(true),
        Err(error @ RequestError::Failed(..)) => Err(error.into()),
        Err(error) => {
            output::warn(&format!(
                "backups and log alerts were not updated: {error}. Run `hive setup-hosts` afterwards"
            ));
            Ok(matches!(error, RequestError::Unreachable(..)))
        }
    }
}

/// The log driver's TLS files, once the receiver is known to exist. Without it, no container could start.
pub fn tls_logging(context: &Context<'_>) -> Result<Option<TlsLogging>> {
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
        context_folder::write(&marker, 0o600, b"")?;
    }
    Ok(Some(TlsLogging {
        ca_cert: hive_repository::TLS_AUTHORITY.into(),
        cert: hive_repository::TLS_CERTIFICATE.into(),
        key: hive_repository::TLS_KEY.into(),
    }))
}
