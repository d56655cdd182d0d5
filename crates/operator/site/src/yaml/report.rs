//! Collects what is found while reading, so that a person sees all of it at once.

use std::borrow::Cow;

use hive_templates::redact;

use super::diagnostic::{Diagnostic, Diagnostics, Excerpt, Severity};
use crate::{SourceFile, Warning};

/// The number of errors, and of warnings, that a report keeps.
pub const MAX_FINDINGS: usize = 200;
/// Longer lines, as in minified JSON, are not quoted.
const MAX_QUOTED_BYTES: usize = 1000;

/// A place in one of the source files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// Index of the file.
    pub file: usize,
    /// Line, counted from 1.
    pub line: usize,
    /// Column in characters, counted from 1.
    pub column: usize,
    /// Length in characters; it ends with the line at the latest.
    pub length: usize,
}

impl Place {
    /// The place of a value that is derived from what is written here. Such a value is never a template.
    pub(crate) fn generated(self) -> Self {
        Self {
            length: usize::MAX,
            ..self
        }
    }

    pub(crate) fn is_generated(self) -> bool {
        self.length == usize::MAX
    }
}

/// The findings so far.
pub struct Report<'s> {
    sources: Cow<'s, [SourceFile]>,
    errors: Findings,
    warnings: Findings,
}

#[derive(Default)]
struct Findings {
    kept: Vec<(Option<Place>, Diagnostic)>,
    /// How many came after the list was full.
    omitted: usize,
}

impl Findings {
    /// Sorts by file and line; what has no place comes last.
    fn sorted(mut self) -> Vec<Diagnostic> {
        self.kept
            .sort_by_key(|(place, _)| (place.is_none(), *place));
        let mut list = Vec::from_iter(self.kept.into_iter().map(|(_, diagnostic)| diagnostic));
        if self.omitted > 0 {
            list.push(Diagnostic::truncated(list[0].severity));
        }
        list
    }
}

impl<'s> Report<'s> {
    /// An empty report about these files.
    pub fn new(sources: &'s [SourceFile]) -> Self {
        Self {
            sources: Cow::Borrowed(sources),
            errors: Findings::default(),
            warnings: Findings::default(),
        }
    }

    /// Appends a file that another one refers to, and returns its index.
    pub fn add_source(&mut self, source: SourceFile) -> usize {
        self.sources.to_mut().push(source);
        self.sources.len() - 1
    }

    /// Notes an error at a place; `help` says what to do next.
    pub fn error(&mut self, place: Place, message: impl Into<String>, help: impl Into<String>) {
        self.error_with_notes(place, message, Vec::new(), help);
    }

    /// Notes an error at a place, and what led there.
    pub fn error_with_notes(
        &mut self,
        place: Place,
        message: impl Into<String>,
        notes: Vec<String>,
        help: impl Into<String>,
    ) {
        self.note(
            Severity::Error,
            Some(place),
            message.into(),
            notes,
            Some(help.into()),
        );
    }

    /// The file and line of a place, as `inventory/hive.yml:12`.
    pub fn shown(&self, place: Place) -> String {
        format!("{}:{}", self.sources[place.file].path, place.line)
    }

    /// Notes an error about all files together.
    pub fn error_anywhere(&mut self, message: impl Into<String>, help: impl Into<String>) {
        self.note(
            Severity::Error,
            None,
            message.into(),
            Vec::new(),
            Some(help.into()),
        );
    }

    /// Notes a warning at a place; an empty `help` is left out.
    pub fn warn(&mut self, place: Place, message: impl Into<String>, help: impl Into<String>) {
        self.note(
            Severity::Warning,
            Some(place),
            message.into(),
            Vec::new(),
            Some(help.into()).filter(|help| !help.is_empty()),
        );
    }

    /// Notes a warning about all files together.
    pub fn warn_anywhere(&mut self, message: impl Into<String>, help: impl Into<String>) {
        self.note(
            Severity::Warning,
            None,
            message.into(),
            Vec::new(),
            Some(help.into()),
        );
    }

    /// Adds a finding of another report, which is shown at `place` unless it has its own.
    pub(crate) fn adopt(&mut self, mut finding: Diagnostic, place: Place) {
        finding.excerpt.get_or_insert_with(|| Excerpt {
            text: String::new(),
            ..self.excerpt(place)
        });
        let list = self.list(finding.severity);
        match list.kept.len() {
            MAX_FINDINGS => list.omitted += 1,
            _ => list.kept.push((Some(place), finding)),
        }
    }

    /// How many errors there are.
    pub fn errors(&self) -> usize {
        self.errors.kept.len() + self.errors.omitted
    }

    /// How many warnings there are.
    pub fn warnings(&self) -> usize {
        self.warnings.kept.len() + self.warnings.omitted
    }

    fn note(
        &mut self,
        severity: Severity,
        place: Option<Place>,
        message: String,
        notes: Vec<String>,
        help: Option<String>,
    ) {
        let list = self.list(severity);
        if list.kept.len() == MAX_FINDINGS {
            list.omitted += 1;
            return;
        }
        let source = place.map(|place| self.sources[place.file].text.as_str());
        let decrypted = source.filter(|text| redact::is_decrypted(text));
        let mask = |text: String| {
            let is_secret = |part: &str| decrypted.is_some_and(|file| file.contains(part));
            redact::values(&redact::quoted(&text, is_secret))
        };
        let mut excerpt = place.map(|place| self.excerpt(place));
        if let Some(excerpt) = excerpt
            .as_mut()
            .filter(|excerpt| decrypted.is_some() || excerpt.text.len() > MAX_QUOTED_BYTES)
        {
            excerpt.text.clear();
        }
        let diagnostic = Diagnostic {
            severity,
            message: mask(message),
            excerpt,
            notes: notes.into_iter().map(mask).collect(),
            help: help.map(mask),
        };
        let list = &mut self.list(severity).kept;
        // What all stages share (group_vars/all, a merged mapping) is read once for each of them.
        if !list.iter().any(|(_, known)| *known == diagnostic) {
            list.push((place, diagnostic));
        }
    }

    fn list(&mut self, severity: Severity) -> &mut Findings {
        match severity {
            Severity::Error => &mut self.errors,
            Severity::Warning => &mut self.warnings,
        }
    }

    fn excerpt(&self, place: Place) -> Excerpt {
        let source = &self.sources[place.file];
        let text = source
            .text
            .lines()
            .nth(place.line.saturating_sub(1))
            .unwrap_or_default()
            .trim_start_matches('\u{feff}');
        let rest = text.chars().count().saturating_sub(place.column - 1);
        Excerpt {
            path: source.path.clone(),
            line: place.line,
            column: place.column,
            length: place.length.min(rest).max(1),
            text: text.to_owned(),
        }
    }

    /// The verdict: the warnings if there is no error, else the errors.
    pub fn finish(self) -> Result<Vec<Warning>, Diagnostics> {
        match self.errors() {
            0 => Ok(self.warnings.sorted()),
            _ => Err(Diagnostics(self.errors.sorted())),
        }
    }

    /// Like [`Self::finish`], but the errors are followed by the warnings, which may explain them.
    pub fn finish_with_warnings(self) -> Result<Vec<Warning>, Diagnostics> {
        match self.errors() {
            0 => Ok(self.warnings.sorted()),
            _ => Err(Diagnostics(
                [self.errors.sorted(), self.warnings.sorted()].concat(),
            )),
        }
    }
}
