//! The configuration of rsyslog.

use super::account::RUNTIME;
use super::{ERROR_LOG, LOG_DIRECTORY, OTHER_LOG, SERVICES};
use crate::config::Logs;
use crate::host::{Host, short_name};

const TIME: &str = "%timegenerated:::date-year%/%timegenerated:::date-month%/%timegenerated:::date-day% \
    %timegenerated:::date-hour%:%timegenerated:::date-minute%:%timegenerated:::date-second%";

/// A RainerScript string constant.
fn quote(text: &str) -> String {
    let escape = |c: char| match c {
        '\\' | '"' | '$' => format!("\\{c}"),
        c if c.is_ascii_control() => format!("\\{:03o}", u32::from(c)),
        c => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

fn array(items: impl Iterator<Item = String>) -> String {
    format!(
        "[{}]",
        Vec::from_iter(items.map(|item| quote(&item))).join(", ")
    )
}

fn matches_any(patterns: &[String]) -> String {
    let tests = patterns
        .iter()
        .map(|pattern| format!("re_match($.text, {})", quote(pattern)));
    Vec::from_iter(tests.chain(["0".to_owned()])).join(" or ")
}

pub fn render(host: &Host, settings: &Logs) -> String {
    let path = |path: &str| quote(&host.path(path).display().to_string());
    let log = |name: &str| path(&format!("{LOG_DIRECTORY}/{name}"));
    let aliases = host.peers.iter().flat_map(|peer| {
        [
            peer.host.clone(),
            short_name(peer).into(),
            peer.address.to_string(),
        ]
    });
    let alerts = settings.alerts.iter().map(|(service, patterns)| {
        format!(
            "  if $.service == {} and ({}) and not ({}) then call alert\n",
            quote(service),
            matches_any(&patterns.monitor),
            matches_any(&patterns.ignore)
        )
    });
    format!(
        include_str!("rsyslog.conf"),
        authority = path(&format!("{RUNTIME}/authority.pem")),
        certificate = path(&format!("{RUNTIME}/server-certificate.pem")),
        key = path(&format!("{RUNTIME}/server-key.pem")),
        peers = array(host.peers.iter().map(|peer| peer.host.clone())),
        hosts = array(aliases.chain(["localhost".to_owned()])),
        directory = log(&format!("{SERVICES}/")),
        error_log = log(ERROR_LOG),
        other_log = log(OTHER_LOG),
        time = TIME,
        port = settings.port,
        alerts = alerts.collect::<String>(),
    )
}
