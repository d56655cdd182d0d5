//! The variable `hive_alerts`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::error::{Result, fail};

const MAX_DELAY_SECONDS: u32 = 24 * 3600;
const DEFAULT_REPEAT_HOURS: u32 = 24;

/// Where alerts are sent. URLs, headers and passwords are secrets, so no message quotes them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Settings {
    /// A URL that receives each alert as a POST request.
    pub webhook: Option<String>,
    /// The body of that request.
    pub format: Format,
    /// Its further headers.
    pub headers: BTreeMap<String, String>,
    /// A mail server and the recipients.
    pub mail: Option<Mail>,
    /// A URL that is requested regularly while there is no problem other than advice.
    pub heartbeat: Option<String>,
    /// How long a problem, or its absence, must last before it is reported.
    pub delay_seconds: Option<u32>,
    /// The age of a host image or container image that raises an alert; 0 for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_image_age_days: Option<u32>,
    /// After how long an open alert is sent again; 0 for never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeat_hours: Option<u32>,
}

/// The body of a webhook request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Format {
    /// hive's own JSON document.
    #[default]
    Json,
    /// `{"text": …}`.
    Slack,
    /// Plain text, with a title and a priority in headers.
    Ntfy,
}

/// Delivery over SMTP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Mail {
    /// `smtp://HOST[:PORT]` or `smtps://HOST[:PORT]`.
    pub server: String,
    /// The sender's address.
    pub from: String,
    /// The recipients' addresses.
    pub to: Vec<String>,
    /// The login; it requires TLS.
    pub user: Option<String>,
    /// Its password.
    pub password: Option<String>,
    /// Whether `smtp://` requires STARTTLS; by default, if there is a login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<bool>,
}

impl Mail {
    pub(super) fn requires_tls(&self) -> bool {
        self.tls == Some(true) || self.user.is_some() || self.server.contains('@')
    }
}

impl Settings {
    /// Reads the variable: a mapping, or just the URL of a webhook.
    ///
    /// # Errors
    /// A key is unknown or a value is unusable.
    pub fn from_variable(mut value: serde_json::Value) -> Result<Self> {
        if value.is_string() {
            value = serde_json::json!({ "webhook": value });
        }
        if let Some(to) = value.pointer_mut("/mail/to").filter(|to| to.is_string()) {
            *to = serde_json::json!([to]);
        }
        // Hosts ignore unknown keys, so that releases can be mixed; the inventory must not have any.
        for (pointer, keys) in [
            (
                "",
                "webhook format headers mail heartbeat delay_seconds max_image_age_days repeat_hours",
            ),
            ("/mail", "server from to user password tls"),
            ("/headers", ""),
        ] {
            let Some(part) = value.pointer(pointer) else {
                continue;
            };
            let Some(mapping) = part.as_object() else {
                fail!("hive_alerts{} must be a mapping", pointer.replace('/', "."));
            };
            let is_known = |key: &&String| keys.is_empty() || keys.split(' ').any(|k| k == *key);
            if let Some(key) = mapping.keys().find(|key| !is_known(key)) {
                fail!("unknown key `{key}`; expected one of: {keys}");
            }
        }
        if value
            .pointer("/mail/password")
            .is_some_and(|p| !p.is_string())
        {
            fail!("`mail.password` must be a string; put it in quotes");
        }
        let settings: Self = serde_json::from_value(value)?;
        settings.validate()?;
        Ok(settings)
    }

    /// The seconds after which an open alert is sent again.
    pub(super) fn repeat_seconds(&self) -> u64 {
        match self.repeat_hours.unwrap_or(DEFAULT_REPEAT_HOURS) {
            0 => u64::MAX,
            hours => u64::from(hours) * 3600,
        }
    }

    pub(super) fn validate(&self) -> Result {
        let is_word = |text: &str| !text.contains(|c: char| c.is_control() || c.is_whitespace());
        let server = self.mail.as_ref().map(|mail| &mail.server);
        let urls = [
            ("webhook", self.webhook.as_ref(), "http"),
            ("heartbeat", self.heartbeat.as_ref(), "http"),
            ("mail.server", server, "smtp"),
        ];
        if urls.iter().all(|(_, url, _)| url.is_none()) {
            fail!("set at least one of `webhook`, `mail` and `heartbeat`");
        }
        for (key, url, scheme) in urls {
            let is_valid = |url: &String| {
                url.split_once("://").is_some_and(|(given, rest)| {
                    given.strip_suffix('s').unwrap_or(given) == scheme && !rest.is_empty()
                }) && is_word(url)
            };
            if !url.is_none_or(is_valid) {
                fail!("`{key}` must be a URL that starts with {scheme}:// or {scheme}s://");
            }
        }
        if self.webhook.is_none() && (self.format != Format::Json || !self.headers.is_empty()) {
            fail!("`format` and `headers` have no effect without `webhook`");
        }
        if self.webhook.is_none() && self.mail.is_none() && self.repeat_hours.is_some() {
            fail!("`repeat_hours` has no effect without `webhook` or `mail`");
        }
        for (name, value) in &self.headers {
            if name.is_empty()
                || !is_word(name)
                || name.contains([':', '@'])
                || value.contains(char::is_control)
            {
                fail!("header {name:?} has an invalid name, or a control character in its value");
            }
        }
        if let Some(mail) = &self.mail {
            let is_address = |text: &String| {
                is_word(text) && text.contains('@') && !text.contains(['<', '>', ','])
            };
            if mail.to.is_empty() || !mail.to.iter().chain([&mail.from]).all(is_address) {
                fail!("`mail.from` and `mail.to` must be plain addresses, such as ops@example.com");
            }
            if mail.user.is_some() != mail.password.is_some() {
                fail!("set both `mail.user` and `mail.password`, or neither");
            }
            if mail.tls == Some(false) && (mail.requires_tls() || mail.server.starts_with("smtps"))
            {
                fail!("`mail.tls` cannot be false with a login or with smtps://");
            }
        }
        if self.delay_seconds > Some(MAX_DELAY_SECONDS) {
            fail!("`delay_seconds` must be at most {MAX_DELAY_SECONDS}");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn invalid_settings_are_refused_without_quoting_secrets() {
        let mail = |to| json!({"mail": {"server": "smtp://m", "from": "a@b", "to": to}});
        assert!(Settings::from_variable(json!("https://h/secret")).is_ok());
        assert!(Settings::from_variable(mail("c@d")).is_ok());
        for (value, message) in [
            (json!({}), "at least one"),
            (json!("file:///secret"), "must be a URL"),
            (json!("https://h/secret\noutput = x"), "must be a URL"),
            (json!({"hook": "https://h/secret"}), "unknown key `hook`"),
            (json!({"mail": "smtp://u:secret@m"}), "must be a mapping"),
            (
                json!({"heartbeat": "http://h", "format": "slack"}),
                "no effect",
            ),
            (
                json!({"webhook": "http://h", "headers": {"A": "secret\r\nB: c"}}),
                "header",
            ),
            (
                json!({"heartbeat": "http://h", "repeat_hours": 1}),
                "no effect",
            ),
            (mail("c@d\r\nBcc: e@f"), "plain addresses"),
            (
                json!({"mail": {"server": "smtp://u:secret@m", "from": "a@b", "to": "c@d", "tls": false}}),
                "cannot be false",
            ),
        ] {
            let error = Settings::from_variable(value).unwrap_err().to_string();
            assert!(
                error.contains(message) && !error.contains("secret"),
                "{error}"
            );
        }
    }
}
