//! Delivers `hive_alerts` to the hosts that may send alerts.

use hive_inventory::seed::Member;
use hive_repository::alerts::{Format, Settings};
use hive_repository::request::Request;
use hive_site::{Host, Stage};

use super::{RequestError, call_each};
use crate::error::Result;
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::{context_folder, output};

/// In the context directory; exists once hosts have settings, so that removing the variable reaches them.
/// It holds their digest once all hosts have accepted them.
const MARKER: &str = "alerts_configured";

/// Reads and validates the settings without contacting a host.
pub fn of(context: &Context<'_>) -> Result<Option<Settings>> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    read(&Variables::new(context, &evaluation))
}

pub(super) fn read(variables: &Variables<'_>) -> Result<Option<Settings>> {
    let settings = super::mapping::read(variables, "hive_alerts", Settings::from_variable)?;
    Ok(settings.map(fit_receivers))
}

/// The host and port, and the path without the query.
fn split(url: &str) -> (&str, &str) {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    (
        authority.rsplit('@').next().unwrap_or(authority),
        path.split('?').next().unwrap_or(path),
    )
}

/// Uses the only format or protocol that a well-known receiver accepts. With another, every alert would be lost.
fn fit_receivers(mut settings: Settings) -> Settings {
    if let Some(mail) = &mut settings.mail {
        let (address, rest) = (split(&mail.server).0, mail.server.split_once("://"));
        match (rest, address.rsplit_once(':').map(|(_, port)| port)) {
            (Some(("smtp", rest)), Some("465")) => {
                (mail.server, mail.tls) = (format!("smtps://{rest}"), None);
            }
            (Some(("smtps", rest)), Some("25" | "587")) => {
                (mail.server, mail.tls) = (format!("smtp://{rest}"), Some(true));
            }
            _ => {}
        }
    }
    let Some(url) = &mut settings.webhook else {
        return settings;
    };
    match split(url) {
        ("hooks.slack.com", path) if path.starts_with("services/") => {}
        ("discord.com" | "discordapp.com", path) if path.ends_with("/slack") => {}
        ("discord.com" | "discordapp.com", _) => {
            let (address, query) = url.split_at(url.find('?').unwrap_or(url.len()));
            *url = format!("{}/slack{query}", address.trim_end_matches('/'));
        }
        _ => return settings,
    }
    settings.format = Format::Slack;
    settings
}

/// The managers and the repository host.
pub fn senders(stage: &Stage) -> impl Iterator<Item = &Host> {
    let may_send = |host: &&Host| host.member() == Some(Member::Manager) || host.is_repository();
    stage.hosts().iter().filter(may_send)
}

/// Services must remain deployable while a host is down, so a failure is only a warning.
pub fn deploy(context: &Context<'_>, settings: Option<&Settings>) -> Result<()> {
    let marker = context.private.path(MARKER);
    if settings.is_none() && !marker.exists() {
        return Ok(());
    }
    context_folder::write(&marker, 0o600, b"")?;
    let request = Request::ConfigureAlerts(settings.cloned().map(Box::new));
    let outcomes = call_each(&context.private, senders(context.stage), &request);
    let errors: Vec<RequestError> = outcomes.into_iter().filter_map(Result::err).collect();
    for error in &errors {
        output::warn(&format!("hive_alerts was not delivered: {error}"));
    }
    if settings.is_none() && errors.is_empty() {
        std::fs::remove_file(marker)?;
    } else if errors.is_empty() {
        context_folder::write(&marker, 0o600, &digest(settings)?)?;
    }
    Ok(())
}

/// Whether all hosts have accepted these settings.
pub(super) fn is_delivered(context: &Context<'_>, settings: Option<&Settings>) -> Result<bool> {
    let delivered = std::fs::read(context.private.path(MARKER)).ok();
    Ok(delivered == settings.map(|_| digest(settings)).transpose()?)
}

fn digest(settings: Option<&Settings>) -> Result<Vec<u8>> {
    let digest = ring::digest::digest(&ring::digest::SHA256, &serde_json::to_vec(&settings)?);
    Ok(digest.as_ref().to_vec())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn well_known_receivers_get_what_they_accept() {
        let read = |value| fit_receivers(Settings::from_variable(value).unwrap());
        for (given, url, format) in [
            (
                "hooks.slack.com/services/A",
                "hooks.slack.com/services/A",
                Format::Slack,
            ),
            (
                "hooks.slack.com/triggers/A",
                "hooks.slack.com/triggers/A",
                Format::Json,
            ),
            (
                "discord.com/api/webhooks/1/a?b=c",
                "discord.com/api/webhooks/1/a/slack?b=c",
                Format::Slack,
            ),
            (
                "discord.com/api/webhooks/1/a/slack",
                "discord.com/api/webhooks/1/a/slack",
                Format::Slack,
            ),
            (
                "example.com/discord.com",
                "example.com/discord.com",
                Format::Json,
            ),
        ] {
            let settings = read(json!(format!("https://{given}")));
            assert_eq!(settings.webhook, Some(format!("https://{url}")));
            assert_eq!(settings.format, format);
        }
        for (given, server, tls) in [
            ("smtp://u:p@a:465", "smtps://u:p@a:465", None),
            ("smtps://a:587", "smtp://a:587", Some(true)),
            ("smtp://a:587", "smtp://a:587", None),
            ("smtps://a", "smtps://a", None),
        ] {
            let settings = read(json!({"mail": {"server": given, "from": "a@b", "to": "a@b"}}));
            let mail = settings.mail.unwrap();
            assert_eq!((mail.server.as_str(), mail.tls), (server, tls));
        }
    }
}
