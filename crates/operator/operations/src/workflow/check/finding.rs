//! An error or warning of a check.

use std::fmt;

use hive_site::{Diagnostic, Excerpt, Location, Severity, StageName, redact};
use serde::{Serialize, Serializer};

use crate::Phase;

/// An error or warning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// What is wrong, and where.
    pub diagnostic: Diagnostic,
    /// The stages that it was found in; empty for a file that all share.
    pub stages: Vec<StageName>,
    /// The last phase that would fail because of it.
    pub(super) stops: Option<Phase>,
    /// Whether it may disappear once a phase has generated a file.
    pub(super) is_deferred: bool,
}

impl From<Diagnostic> for Finding {
    fn from(diagnostic: Diagnostic) -> Self {
        Self {
            diagnostic,
            stages: Vec::new(),
            stops: None,
            is_deferred: false,
        }
    }
}

impl Finding {
    pub(super) fn error(message: impl Into<String>) -> Self {
        Self::from(Diagnostic {
            severity: Severity::Error,
            message: redact::values(&message.into()),
            excerpt: None,
            notes: Vec::new(),
            help: None,
        })
    }

    pub(super) fn warning(message: impl Into<String>) -> Self {
        let mut finding = Self::error(message);
        finding.diagnostic.severity = Severity::Warning;
        finding
    }

    /// Sets the place. The line is not quoted, since it may hold a password.
    pub(super) fn at(mut self, path: &str, line: usize) -> Self {
        self.diagnostic.excerpt = Some(Excerpt {
            path: path.to_owned(),
            line,
            column: 1,
            length: 1,
            text: String::new(),
        });
        self
    }

    pub(super) fn located(self, location: Option<Location>) -> Self {
        match location {
            Some(location) => self.at(&location.path, location.line),
            None => self,
        }
    }

    pub(super) fn help(mut self, help: impl Into<String>) -> Self {
        self.diagnostic.help = Some(redact::values(&help.into()));
        self
    }

    pub(super) fn stops(self, phase: Phase) -> Self {
        Self {
            stops: Some(phase),
            ..self
        }
    }

    /// Turns it into a warning, because a phase may yet generate the file that it lacks.
    pub(super) fn deferred(mut self) -> Self {
        self.diagnostic.severity = Severity::Warning;
        self.diagnostic
            .notes
            .push("this is an error unless a phase generates the missing file".into());
        Self {
            stops: None,
            is_deferred: true,
            ..self
        }
    }

    /// Whether it makes `hive check` fail.
    pub fn is_error(&self) -> bool {
        self.diagnostic.severity == Severity::Error
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut diagnostic = self.diagnostic.clone();
        if let [stage] = self.stages[..] {
            diagnostic.notes.push(format!("in stage {stage}"));
        }
        write!(f, "{diagnostic}")
    }
}

impl Serialize for Finding {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Json<'a> {
            severity: &'a str,
            message: &'a str,
            file: Option<&'a str>,
            line: Option<usize>,
            column: Option<usize>,
            notes: &'a [String],
            help: Option<&'a str>,
            stages: Vec<&'a str>,
        }
        let (diagnostic, place) = (&self.diagnostic, self.diagnostic.excerpt.as_ref());
        Json {
            severity: if self.is_error() { "error" } else { "warning" },
            message: &diagnostic.message,
            file: place.map(|place| place.path.as_str()),
            line: place.map(|place| place.line),
            column: place.map(|place| place.column),
            notes: &diagnostic.notes,
            help: diagnostic.help.as_deref(),
            stages: self.stages.iter().map(|stage| stage.name()).collect(),
        }
        .serialize(serializer)
    }
}
