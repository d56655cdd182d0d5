//! Messages and their formats. No I/O.

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::rules::Problem;
use super::settings::{Format, Mail};
use crate::error::Result;

/// Discord accepts 2,000 characters, and ntfy turns more than 4,096 bytes into an attachment.
const MAX_CHAT_BYTES: usize = 1800;
/// How long a message that is due waits for those of related problems.
const MAX_GROUP_WAIT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Firing,
    Resolved,
    Test,
}

pub struct Message<'a> {
    pub status: Status,
    /// The problem in the title.
    pub first: &'a Problem,
    /// Always empty in the format `json`.
    pub others: Vec<&'a Problem>,
    pub site: &'a str,
    pub stage: &'a str,
    pub sender: &'a str,
    pub time: Timestamp,
}

/// The body of a webhook in the format `json`.
#[derive(Serialize)]
struct Document<'a> {
    version: u32,
    status: Status,
    #[serde(flatten)]
    problem: &'a Problem,
    site: &'a str,
    stage: &'a str,
    sender: &'a str,
    time: Timestamp,
}

/// Whether to send the changes that have lasted for `delay`, given the ages of all pending ones.
/// The consequences of one failure appear over several polls, and belong in one message.
pub fn is_group_due(ages: &[Duration], delay: Duration) -> bool {
    let longest_wait = delay + delay.min(MAX_GROUP_WAIT);
    ages.iter().all(|age| *age >= delay) || ages.iter().any(|age| *age >= longest_wait)
}

impl Message<'_> {
    /// The name is the problem's heading in the runbook.
    fn line(&self, problem: &Problem) -> String {
        match self.status {
            Status::Test => problem.summary.clone(),
            _ => format!("{}: {}", problem.alert, problem.summary),
        }
    }

    fn title(&self) -> String {
        let label = match self.status {
            Status::Firing => "PROBLEM",
            Status::Resolved => "RESOLVED",
            Status::Test => "TEST",
        };
        let Self { site, stage, .. } = self;
        let mut title = format!("[{label}] {site} {stage}: {}", self.line(self.first));
        if !self.others.is_empty() {
            title += &format!(", and {} more", self.others.len());
        }
        title.replace(char::is_control, " ")
    }

    /// The title, then as many details as fit into `max_bytes`.
    fn text(&self, max_bytes: usize) -> String {
        let is_firing = self.status == Status::Firing;
        let details: Vec<String> = match self.others.is_empty() {
            true => self
                .first
                .series
                .iter()
                .filter(|_| is_firing)
                .cloned()
                .collect(),
            false => self.others.iter().map(|other| self.line(other)).collect(),
        };
        let mut text = self.title();
        for (index, line) in details.iter().enumerate() {
            if text.len() + line.len() > max_bytes {
                text += &format!("\n({} not shown)", details.len() - index);
                break;
            }
            text += &format!("\n{}", line.replace(char::is_control, " "));
        }
        if is_firing {
            text += &format!("\nSee `hive status -s {}`.", self.stage);
        }
        text
    }

    /// The headers and the body of a webhook request.
    pub fn webhook(&self, format: Format) -> Result<(Vec<String>, String)> {
        let json = vec!["Content-Type: application/json".to_owned()];
        Ok(match format {
            Format::Json => {
                let document = Document {
                    version: 1,
                    status: self.status,
                    problem: self.first,
                    site: self.site,
                    stage: self.stage,
                    sender: self.sender,
                    time: self.time,
                };
                (json, serde_json::to_string(&document)?)
            }
            Format::Slack => {
                let text = self
                    .text(MAX_CHAT_BYTES)
                    .replace('&', "&amp;")
                    .replace('<', "&lt;")
                    .replace('>', "&gt;");
                (json, serde_json::json!({ "text": text }).to_string())
            }
            Format::Ntfy => {
                let priority = match self.status {
                    Status::Firing => "high",
                    _ => "default",
                };
                let headers = vec![
                    "Content-Type: text/plain; charset=utf-8".to_owned(),
                    format!("Title: {} {}", self.site, self.stage),
                    format!("Priority: {priority}"),
                ];
                (headers, self.text(MAX_CHAT_BYTES))
            }
        })
    }

    /// The mail, with its headers.
    pub fn mail(&self, mail: &Mail) -> String {
        let Self { time, sender, .. } = self;
        let text = format!(
            "From: {}\nTo: {}\nSubject: {}\nDate: {}\nMessage-ID: <{}@{sender}>\nMIME-Version: 1.0\n\
             Content-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: 8bit\nAuto-Submitted: auto-generated\n\n{}\n",
            mail.from,
            mail.to.join(", "),
            self.title().replace(|c: char| !c.is_ascii(), "?"),
            time.strftime("%a, %d %b %Y %H:%M:%S +0000"),
            time.as_nanosecond(),
            self.text(usize::MAX),
        );
        text.replace('\n', "\r\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_due_message_waits_for_related_ones_but_not_indefinitely() {
        let is_due = |ages: &[u64]| {
            let ages = Vec::from_iter(ages.iter().copied().map(Duration::from_secs));
            is_group_due(&ages, Duration::from_secs(120))
        };
        assert!(is_due(&[120]) && is_due(&[150, 120]) && is_due(&[180, 0]));
        assert!(!is_due(&[119]) && !is_due(&[120, 90]) && !is_due(&[179, 0]));
    }

    #[test]
    fn a_long_list_is_cut_for_chats_only() {
        let problem = Problem {
            alert: "HiveServiceShort".into(),
            summary: "service web is short of replicas".into(),
            ..Problem::default()
        };
        let message = Message {
            status: Status::Firing,
            first: &problem,
            others: vec![&problem; 200],
            site: "a",
            stage: "b",
            sender: "c",
            time: Timestamp::UNIX_EPOCH,
        };
        let (_, text) = message.webhook(Format::Ntfy).unwrap();
        assert!(text.len() < 2000 && text.contains("and 200 more") && text.contains("not shown"));
        assert_eq!(
            message
                .text(usize::MAX)
                .matches("HiveServiceShort: service web")
                .count(),
            201
        );
    }
}
