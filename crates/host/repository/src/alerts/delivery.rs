//! Sending with curl. Its options arrive on standard input, so no process list shows a secret.

use std::io::Write as _;
use std::time::Duration;

use hive_system::{Failure, Program};
use jiff::Timestamp;
use serde::Serialize;

use super::settings::{Format, Mail, Settings};
use crate::error::{Result, fail};
use crate::files::Partial;
use crate::host::Host;

const TIMEOUT: Duration = Duration::from_secs(20);
/// Exit statuses: the proxy or host cannot be resolved, the connection failed, or time ran out.
const CURL_UNREACHABLE: [i32; 4] = [5, 6, 7, 28];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Firing,
    Resolved,
    Test,
}

/// The body of a webhook in the format `json`.
#[derive(Serialize)]
pub struct Message<'a> {
    pub version: u32,
    pub status: Status,
    pub alert: &'a str,
    pub subject: &'a str,
    pub summary: &'a str,
    pub series: Vec<&'a str>,
    pub site: &'a str,
    pub stage: &'a str,
    pub sender: &'a str,
    pub time: Timestamp,
}

impl Message<'_> {
    fn title(&self) -> String {
        let label = match self.status {
            Status::Firing => "PROBLEM",
            Status::Resolved => "RESOLVED",
            Status::Test => "TEST",
        };
        let title = format!("[{label}] {} {}: {}", self.site, self.stage, self.summary);
        title.replace(char::is_control, " ")
    }

    fn text(&self) -> String {
        let mut lines = vec![self.title()];
        if self.status == Status::Firing {
            lines.extend(self.series.iter().map(|series| (*series).to_owned()));
            lines.push(format!("See `hive status -s {}`.", self.stage));
        }
        lines.join("\n")
    }
}

/// A way to deliver messages.
#[derive(Clone, Copy)]
pub enum Channel<'a> {
    Webhook(&'a str, &'a Settings),
    Mail(&'a Mail),
}

impl<'a> Channel<'a> {
    pub fn all(settings: &'a Settings) -> impl Iterator<Item = Self> {
        let webhook = settings.webhook.as_deref();
        let webhook = webhook.map(|url| Self::Webhook(url, settings));
        webhook
            .into_iter()
            .chain(settings.mail.as_ref().map(Self::Mail))
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Webhook(..) => "webhook",
            Self::Mail(_) => "mail",
        }
    }

    /// Whether the server accepts connections. This sends no message.
    pub fn is_reachable(self, host: &Host) -> bool {
        let (url, flags): (&str, &[&str]) = match self {
            Self::Webhook(url, _) => (url, &["--head", "--request-target", "/"]),
            Self::Mail(mail) => (&mail.server, &["--request", "NOOP", "--ssl-reqd"]),
        };
        let is_unreachable = |code| CURL_UNREACHABLE.contains(&code);
        !matches!(
            curl(host, url, Vec::new(), flags).text(),
            Err(Failure::Failed { status, .. }) if status.code().is_some_and(is_unreachable)
        )
    }

    pub fn send(self, host: &Host, message: &Message<'_>) -> Result {
        let mut body = Partial::create(&host.path("/run/hive/alert"), 0o600)?;
        let path = body.path.display().to_string();
        match self {
            Self::Webhook(url, settings) => {
                let (mut headers, content) = webhook(settings.format, message)?;
                body.file.write_all(content.as_bytes())?;
                headers.extend(settings.headers.iter().map(|(k, v)| format!("{k}: {v}")));
                let mut options = vec![("data-binary", format!("@{path}"))];
                options.extend(headers.into_iter().map(|header| ("header", header)));
                request(host, url, options, &[])
            }
            Self::Mail(mail) => {
                body.file.write_all(letter(mail, message).as_bytes())?;
                let mut options = vec![("upload-file", path), ("mail-from", mail.from.clone())];
                options.extend(mail.to.iter().map(|to| ("mail-rcpt", to.clone())));
                let login = mail.user.as_ref().zip(mail.password.as_ref());
                options
                    .extend(login.map(|(user, password)| ("user", format!("{user}:{password}"))));
                let has_secret = login.is_some() || mail.server.contains('@');
                // curl names the path in EHLO, and would otherwise take the file's name.
                let url = format!("{}/{}", mail.server.trim_end_matches('/'), host.me.host);
                request(
                    host,
                    &url,
                    options,
                    if has_secret { &["--ssl-reqd"] } else { &[] },
                )
            }
        }
    }
}

fn webhook(format: Format, message: &Message<'_>) -> Result<(Vec<String>, String)> {
    let json = vec!["Content-Type: application/json".to_owned()];
    Ok(match format {
        Format::Json => (json, serde_json::to_string(message)?),
        Format::Slack => {
            let text = message
                .text()
                .replace('&', "&amp;")
                .replace('<', "&lt;")
                .replace('>', "&gt;");
            (json, serde_json::json!({ "text": text }).to_string())
        }
        Format::Ntfy => {
            let priority = match message.status {
                Status::Firing => "high",
                _ => "default",
            };
            let headers = vec![
                "Content-Type: text/plain; charset=utf-8".to_owned(),
                format!("Title: {} {}", message.site, message.stage),
                format!("Priority: {priority}"),
            ];
            (headers, message.text())
        }
    })
}

fn letter(mail: &Mail, message: &Message<'_>) -> String {
    let Message { time, sender, .. } = message;
    let text = format!(
        "From: {}\nTo: {}\nSubject: {}\nDate: {}\nMessage-ID: <{}@{sender}>\nMIME-Version: 1.0\n\
         Content-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: 8bit\nAuto-Submitted: auto-generated\n\n{}\n",
        mail.from,
        mail.to.join(", "),
        message.title().replace(|c: char| !c.is_ascii(), "?"),
        time.strftime("%a, %d %b %Y %H:%M:%S +0000"),
        time.as_nanosecond(),
        message.text(),
    );
    text.replace('\n', "\r\n")
}

pub fn heartbeat(host: &Host, url: &str) -> Result {
    request(host, url, Vec::new(), &[])
}

fn curl(host: &Host, url: &str, mut options: Vec<(&str, String)>, flags: &[&str]) -> Program {
    options.push(("url", url.to_owned()));
    let line = |(name, value): &(&str, String)| {
        let value = value.replace('\\', r"\\").replace('"', "\\\"");
        format!(
            "{name} = \"{}\"\n",
            value.replace('\n', r"\n").replace('\r', r"\r")
        )
    };
    let mut curl = Program::new("curl")
        .args([
            "--disable",
            "--silent",
            "--show-error",
            "--globoff",
            "--output",
            "/dev/null",
        ])
        .args([
            "--write-out",
            "%{response_code}",
            "--config",
            "-",
            "--max-time",
        ])
        .arg(TIMEOUT.as_secs().to_string())
        .args(flags)
        .stdin(String::from_iter(options.iter().map(line)));
    // Read each time, because `setup-hosts` changes the proxy without restarting the agent.
    let environment = std::fs::read_to_string(host.path("/etc/environment")).unwrap_or_default();
    for (name, value) in environment.lines().filter_map(|line| line.split_once('=')) {
        if name.to_lowercase().ends_with("_proxy") && !name.starts_with('#') {
            curl = curl.env(name, value.trim_matches(['"', '\'']));
        }
    }
    curl
}

fn request(host: &Host, url: &str, options: Vec<(&str, String)>, flags: &[&str]) -> Result {
    match curl(host, url, options, flags).text() {
        Ok(code) if code.starts_with('2') => Ok(()),
        Ok(code) => fail!("the server responded with status {code}"),
        Err(Failure::Failed { stderr, .. }) => {
            fail!("{}", stderr.lines().next().unwrap_or("curl failed"))
        }
        Err(error) => Err(error.into()),
    }
}
