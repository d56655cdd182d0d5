//! Sending with curl. Its options arrive on standard input, so no process list shows a secret.

use std::io::Write as _;
use std::thread;
use std::time::Duration;

use hive_system::{Failure, Program};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;

use super::message::Message;
use super::settings::{Format, Mail, Settings};
use crate::error::{Result, fail};
use crate::files::Partial;
use crate::host::Host;

const TIMEOUT: Duration = Duration::from_secs(20);
/// Exit statuses: the proxy or host cannot be resolved, the connection failed, or time ran out.
const CURL_UNREACHABLE: [i32; 4] = [5, 6, 7, 28];
const TOO_MANY_REQUESTS: u16 = 429;
/// A rate limit that lasts longer counts as a failed delivery.
const MAX_THROTTLING: Duration = Duration::from_secs(120);
const MAX_REPLY_CHARS: usize = 60;
/// The name of all mail channels, and the ledger's key for what every recipient has received.
pub const MAIL: &str = "mail";

/// Why a message did not arrive.
#[derive(Debug, thiserror::Error)]
pub enum Undelivered {
    /// The other recipients are unaffected. A status from 500 on is permanent.
    #[error("the server refused the recipient {0} with status {1}")]
    Recipient(String, u16),
    #[error(transparent)]
    Server(#[from] crate::Error),
}

/// A way to deliver messages.
#[derive(Clone, Copy)]
pub enum Channel<'a> {
    Webhook(&'a str, &'a Settings),
    /// To one recipient, so that no other depends on it.
    Mail(&'a Mail, &'a str),
}

impl<'a> Channel<'a> {
    /// The webhook is last, because it may have to wait for a rate limit.
    pub fn all(settings: &'a Settings) -> impl Iterator<Item = Self> {
        let recipients = |mail: &'a Mail| mail.to.iter().map(move |to| Self::Mail(mail, to));
        let webhook = settings.webhook.as_deref();
        let webhook = webhook.map(|url| Self::Webhook(url, settings));
        settings.mail.iter().flat_map(recipients).chain(webhook)
    }

    /// Names the server.
    pub fn name(self) -> &'static str {
        match self {
            Self::Webhook(..) => "webhook",
            Self::Mail(..) => MAIL,
        }
    }

    /// Identifies the channel in the ledger.
    pub fn key(self) -> String {
        match self {
            Self::Webhook(..) => self.name().to_owned(),
            Self::Mail(_, to) => format!("{MAIL} to {to}"),
        }
    }

    /// Whether a message may cover several problems. Programs that read `json` expect one in each document.
    pub fn combines(self) -> bool {
        !matches!(self, Self::Webhook(_, settings) if settings.format == Format::Json)
    }

    /// Whether the server accepts connections. This sends no message.
    pub fn is_reachable(self, host: &Host) -> bool {
        let (url, flags): (&str, &[&str]) = match self {
            Self::Webhook(url, _) => (url, &["--head", "--request-target", "/"]),
            Self::Mail(mail, _) => (&mail.server, &["--request", "NOOP", "--ssl-reqd"]),
        };
        let is_unreachable = |code| CURL_UNREACHABLE.contains(&code);
        !matches!(
            curl(host, url, &[]).args(flags).text(),
            Err(Failure::Failed { status, .. }) if status.code().is_some_and(is_unreachable)
        )
    }

    pub fn send(self, host: &Host, message: &Message<'_>) -> Result<(), Undelivered> {
        match self {
            Self::Webhook(url, settings) => Ok(post(host, url, settings, message)?),
            Self::Mail(mail, to) => submit(host, mail, to, message).map_err(|error| {
                let text = error.to_string();
                let status = text.split_once("RCPT failed: ");
                match status.and_then(|(_, status)| status.trim().parse().ok()) {
                    Some(status) => Undelivered::Recipient(to.to_owned(), status),
                    None => error.into(),
                }
            }),
        }
    }
}

/// A temporary file, and its path.
fn body(host: &Host, content: &str) -> Result<(Partial, String)> {
    let mut body = Partial::create(&host.path("/run/hive/alert"), 0o600)?;
    body.file.write_all(content.as_bytes())?;
    let path = body.path.display().to_string();
    Ok((body, path))
}

fn post(host: &Host, url: &str, settings: &Settings, message: &Message<'_>) -> Result {
    let (mut headers, content) = message.webhook(settings.format)?;
    let (_file, path) = body(host, &content)?;
    headers.extend(settings.headers.iter().map(|(k, v)| format!("{k}: {v}")));
    let mut options = vec![("data-binary", format!("@{path}"))];
    options.extend(headers.into_iter().map(|header| ("header", header)));
    let (curl, mut waited) = (curl(host, url, &options), Duration::ZERO);
    loop {
        let response = Response::of(&curl)?;
        let pause = retry_after(&response.retry_after, Timestamp::now()).unwrap_or(waited);
        let pause = pause.max(Duration::from_secs(1));
        waited = waited.saturating_add(pause);
        if response.status != TOO_MANY_REQUESTS || waited > MAX_THROTTLING {
            return response.require_success();
        }
        thread::sleep(pause);
    }
}

/// Reads the header `Retry-After`: seconds or a date.
fn retry_after(value: &str, now: Timestamp) -> Option<Duration> {
    if let Ok(seconds) = value.parse() {
        return Duration::try_from_secs_f64(seconds).ok();
    }
    let time = DateTimeParser::new().parse_timestamp(value).ok()?;
    time.duration_since(now).try_into().ok()
}

fn submit(host: &Host, mail: &Mail, to: &str, message: &Message<'_>) -> Result {
    let (_file, path) = body(host, &message.mail(mail))?;
    let mut options = vec![
        ("upload-file", path),
        ("mail-from", mail.from.clone()),
        ("mail-rcpt", to.to_owned()),
    ];
    let login = mail.user.as_ref().zip(mail.password.as_ref());
    options.extend(login.map(|(user, password)| ("user", format!("{user}:{password}"))));
    // curl names the path in EHLO, and would otherwise take the file's name.
    let url = format!("{}/{}", mail.server.trim_end_matches('/'), host.me.host);
    let tls = mail.requires_tls().then_some("--ssl-reqd");
    Response::of(&curl(host, &url, &options).args(tls))?.require_success()
}

/// Returns the start of the reply, unless that may repeat the URL's secret.
pub fn heartbeat(host: &Host, url: &str) -> Result<Option<String>> {
    let response = Response::of(&curl(host, url, &[]))?;
    response.require_success()?;
    let reply = response.body.trim();
    // Healthchecks.io sends this with status 200.
    if reply == "OK (not found)" {
        fail!("the server does not know this URL; it replied {reply:?}");
    }
    let mut tokens = url.split(|c: char| !c.is_ascii_alphanumeric());
    let repeats_url = tokens.any(|token| token.len() > 3 && reply.contains(token));
    let is_shown = !reply.is_empty() && !repeats_url;
    Ok(is_shown.then(|| reply.chars().take(MAX_REPLY_CHARS).collect()))
}

fn curl(host: &Host, url: &str, options: &[(&str, String)]) -> Program {
    let line = |(name, value): &(&str, String)| {
        let value = value.replace('\\', r"\\").replace('"', "\\\"");
        format!(
            "{name} = \"{}\"\n",
            value.replace('\n', r"\n").replace('\r', r"\r")
        )
    };
    let url = ("url", url.to_owned());
    let mut curl = Program::new("curl")
        .args(["--disable", "--silent", "--show-error", "--globoff"])
        .args(["--write-out", r"\n%{response_code} %header{retry-after}"])
        // Together, these two bound the size of the reply.
        .args(["--limit-rate", "1M", "--max-time"])
        .arg(TIMEOUT.as_secs().to_string())
        .args(["--config", "-"])
        .stdin(String::from_iter(options.iter().chain([&url]).map(line)));
    // Read each time, because `setup-hosts` changes the proxy without restarting the agent.
    let environment = std::fs::read_to_string(host.path("/etc/environment")).unwrap_or_default();
    for (name, value) in environment.lines().filter_map(|line| line.split_once('=')) {
        if name.to_lowercase().ends_with("_proxy") && !name.starts_with('#') {
            curl = curl.env(name, value.trim_matches(['"', '\'']));
        }
    }
    curl
}

struct Response {
    status: u16,
    retry_after: String,
    body: String,
}

impl Response {
    fn of(curl: &Program) -> Result<Self> {
        let text = match curl.output() {
            Err(Failure::Failed { stderr, .. }) => {
                fail!("{}", stderr.lines().next().unwrap_or("curl failed"))
            }
            output => output?.text(),
        };
        let (body, summary) = text.rsplit_once('\n').unwrap_or_default();
        let (status, retry_after) = summary.split_once(' ').unwrap_or_default();
        Ok(Self {
            status: status.parse().unwrap_or_default(),
            retry_after: retry_after.trim().to_owned(),
            body: body.to_owned(),
        })
    }

    fn require_success(&self) -> Result {
        if !(200..300).contains(&self.status) {
            fail!("the server responded with status {}", self.status);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now = "2026-03-02T01:00:00Z".parse().unwrap();
        for (value, milliseconds) in [
            ("30", Some(30_000)),
            ("0.5", Some(500)),
            ("Mon, 02 Mar 2026 01:00:09 GMT", Some(9000)),
            ("Mon, 02 Mar 2026 00:00:00 GMT", None),
            ("-1", None),
            ("1e99", None),
            ("", None),
        ] {
            let expected = milliseconds.map(Duration::from_millis);
            assert_eq!(retry_after(value, now), expected, "{value}");
        }
    }
}
