//! The steps of `setup-hosts` that change `/etc`: settings and addon roles.

use anyhow::{Context as _, anyhow};
use hive_inventory::node::NodeStatus;
use hive_layers::Name;
use hive_roles::hosts::authorities::Authority;
use hive_roles::hosts::settings::Settings;
use hive_roles::hosts::{Remote, addons};
use hive_site::Host;
use serde_json::Value;

use crate::error::Result;
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::site_status::HostStatus;
use crate::{output, ssh_files};

/// The hosts that `-l` selects.
pub fn selected<'a>(context: &Context<'a>) -> Result<Vec<&'a Host>> {
    let (stage, limit) = (context.stage, &context.options.limit);
    if limit.is_empty() {
        return Ok(stage.hosts().iter().collect());
    }
    let unknown = |name| crate::error::Usage(format!("stage {} has no host `{name}`", stage.name));
    limit
        .iter()
        .map(|name| stage.host(name).ok_or_else(|| unknown(name).into()))
        .collect()
}

pub(crate) fn settings(context: &Context<'_>, host: &Host) -> Result<Settings> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let proxy = crate::site::proxy::of(context, &evaluation)?;
    let variables = Variables::of_host(&evaluation, &host.name);
    let docker_api = variables.truth("hive_docker_api")? == Some(true);
    let settings = Settings::new(context.stage, host, proxy.as_ref(), docker_api);
    Ok(settings.trusting(authorities(context, &variables)?))
}

fn authorities(context: &Context<'_>, variables: &Variables<'_>) -> Result<Vec<Authority>> {
    let paths: Vec<String> = match variables.value("hive_ca_certificates")? {
        None => Vec::new(),
        Some(Value::String(path)) => vec![path],
        Some(list) => serde_json::from_value(list).unwrap_or_else(|_| vec![String::new()]),
    };
    // The value is not quoted, because it may be a pasted file.
    if paths
        .iter()
        .any(|path| path.is_empty() || path.contains("-----"))
    {
        let error = anyhow!("the variable `hive_ca_certificates` must list the paths of PEM files");
        return Err(error.into());
    }
    let read = |path| Authority::read(&context.folder.root.join(path));
    let files = anyhow::Result::<Vec<_>>::from_iter(paths.iter().map(read));
    Ok(files
        .context("the variable `hive_ca_certificates` is invalid")?
        .concat())
}

/// Applies the settings, one host at a time, and then the addon roles.
pub fn apply(context: &Context<'_>, statuses: &[HostStatus]) -> Result<()> {
    let options = &context.options;
    let ansible = crate::workloads::roles::ansible(context.folder, &context.variables);
    let mut roles = addons::present(&ansible);
    roles.retain(|role| options.tags.is_empty() || options.tags.contains(role));
    let config = ssh_files::config_file(&context.private);
    let mut targets = Vec::new();
    for host in selected(context)? {
        let settings = settings(context, host)?;
        let status = statuses
            .iter()
            .find(|status| status.host == host.name)
            .and_then(|host| host.status.as_ref());
        let configured = status.is_some_and(|status| Name::Settings.is_reported(&status.notices));
        if roles.is_empty() && settings.revision().is_none() && !configured {
            continue;
        }
        let remote = Remote {
            config: &config,
            host: &host.name,
        };
        let layers = remote.layers()?;
        targets.push(remote);
        let applied = layers
            .into_iter()
            .find(|layer| layer.name == Name::Settings);
        if !options.tags.is_empty()
            || applied.map(|layer| layer.revision) == settings.revision().map(Some)
        {
            continue;
        }
        if options.check {
            output::say(&format!(
                "{}: would apply changed settings and restart Docker",
                host.name
            ));
        } else {
            output::say(&format!(
                "{}: applying changed settings and restarting Docker",
                host.name
            ));
            settings.apply(remote)?;
        }
    }
    if roles.is_empty() || targets.is_empty() {
        return Ok(());
    }
    ansible.require()?;
    if options.check {
        output::say(&format!("Would apply the roles: {}", roles.join(", ")));
        return Ok(());
    }
    let _tunnels = crate::site::proxy::forward(context)?;
    addons::apply(
        &crate::workloads::roles::prepare(context)?,
        &targets,
        &roles,
    )
}

/// The layers that the site calls for and a host lacks.
pub fn missing_layers(
    context: &Context<'_>,
    host: &Host,
    status: &NodeStatus,
) -> Vec<&'static str> {
    let has_addons = !addons::present(&crate::workloads::roles::ansible(
        context.folder,
        &context.variables,
    ))
    .is_empty();
    // `setup-hosts` reports invalid settings.
    let has_settings =
        settings(context, host).map_or(true, |settings| settings.revision().is_some());
    let layers = [
        (
            has_settings,
            Name::Settings,
            "proxy, CA or Docker API settings",
        ),
        (has_addons, Name::Addon, "addon roles"),
    ];
    let missing = layers
        .into_iter()
        .filter(|(wanted, layer, _)| *wanted && !layer.is_reported(&status.notices));
    missing.map(|(.., what)| what).collect()
}

/// Adds a notice to each host for its [`missing_layers`].
pub fn note_pending(context: &Context<'_>, statuses: &mut [HostStatus]) {
    for host in statuses {
        let (Some(status), Some(host)) = (&mut host.status, context.stage.host(&host.host)) else {
            continue;
        };
        for what in missing_layers(context, host, status) {
            status
                .notices
                .push(format!("{what} are pending; run `hive apply`"));
        }
    }
}
