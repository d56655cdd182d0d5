//! Typed access to the inventory's variables, as one host sees them.

use hive_site::{Diagnostic, Diagnostics, Evaluation, Excerpt, Location, Severity, redact};
use serde_json::Value;

use crate::error::{CommandError, Result};
use crate::site::phase_context::Context;

/// Variables of the first hive.
pub struct Variables<'e> {
    evaluation: &'e Evaluation,
    host: &'e str,
}

impl<'e> Variables<'e> {
    /// The variables of the stage's first swarm node.
    pub fn new(context: &Context<'e>, evaluation: &'e Evaluation) -> Self {
        let hosts = context.stage.hosts();
        let first = hosts.iter().find(|host| host.is_first_hive());
        let host = first.or(hosts.first()).map_or("", |h| h.name.as_str());
        Self { evaluation, host }
    }

    /// The variables of another host.
    pub fn of_host(evaluation: &'e Evaluation, host: &'e str) -> Self {
        Self { evaluation, host }
    }

    /// A value; `None` when there is no such variable, or it is empty.
    pub fn value(&self, name: &str) -> Result<Option<Value>> {
        let Some(value) = self.evaluation.variable(self.host, name) else {
            return Ok(None);
        };
        let value = serde_json::to_value(value?)?;
        Ok(Some(value).filter(|value| !value.is_null() && value != ""))
    }

    /// Where `keys` below a variable are written.
    pub(crate) fn locate(&self, name: &str, keys: &[&str]) -> Option<Location> {
        self.evaluation.locate(self.host, name, keys)
    }

    /// An error at the line of `keys` below a variable. The line is not quoted, since it may hold a password.
    pub(crate) fn invalid(&self, name: &str, keys: &[&str], cause: &str) -> CommandError {
        let excerpt = self
            .locate(name, keys)
            .map(|Location { path, line, .. }| Excerpt {
                path,
                line,
                column: 1,
                length: 1,
                text: String::new(),
            });
        CommandError::from(Diagnostics(vec![Diagnostic {
            severity: Severity::Error,
            message: redact::values(&format!("the variable `{name}` is invalid: {cause}")),
            excerpt,
            notes: Vec::new(),
            help: None,
        }]))
    }

    /// A text or number.
    pub fn text(&self, name: &str) -> Result<Option<String>> {
        match self.value(name)? {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(Value::Number(number)) => Ok(Some(number.to_string())),
            Some(other) => Err(wrong(name, &other, "a text")),
        }
    }

    /// A port number.
    pub fn port(&self, name: &str) -> Result<Option<u16>> {
        let Some(text) = self.text(name)? else {
            return Ok(None);
        };
        match text.parse() {
            Ok(port) if port > 0 => Ok(Some(port)),
            _ => Err(wrong(name, &text.into(), "a port, 1 to 65535")),
        }
    }

    /// A boolean.
    pub fn truth(&self, name: &str) -> Result<Option<bool>> {
        let Some(value) = self.value(name)? else {
            return Ok(None);
        };
        let word = value.as_str().map(str::to_lowercase);
        match (&value, word.as_deref()) {
            (Value::Bool(truth), _) => Ok(Some(*truth)),
            (_, Some("true" | "yes" | "on" | "1")) => Ok(Some(true)),
            (_, Some("false" | "no" | "off" | "0")) => Ok(Some(false)),
            _ => Err(wrong(name, &value, "True or False")),
        }
    }
}

fn wrong(name: &str, value: &Value, wanted: &str) -> CommandError {
    let value = match value {
        Value::Array(_) => "a list".into(),
        Value::Object(_) => "a mapping".into(),
        // Only quoted values are masked whatever their length.
        Value::Number(number) if redact::is_in_decrypted(&number.to_string()) => {
            redact::HIDDEN.into()
        }
        other => other.to_string(),
    };
    let error = anyhow::anyhow!("the variable `{name}` is {value}; expected {wanted}");
    CommandError::from(error).hint("correct it in group_vars/, host_vars/ or with `hive set`")
}
