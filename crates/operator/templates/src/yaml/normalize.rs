//! Accepts the layouts that YAML 1.2 forbids but libyaml, and therefore Ansible and Docker, allow.

use std::borrow::Cow;
use std::ops::Range;

use granit_parser::{ErrorKind, Parser, ScanError};
use hive_system::text::without_bom;

/// Each repair parses the text again. Repairs stop after this many bytes in total.
const MAX_REPARSED: usize = 32 << 20;

/// Inserts the spaces and quotes that a YAML 1.2 parser requires and removes a byte order mark.
///
/// Values and line numbers do not change. Other syntax errors are left for the caller's parser.
pub fn normalize_yaml(source: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(without_bom(source));
    let margin = |line: &str| line.len() - line.trim_start_matches([' ', '-', '?', ':']).len();
    let indent = text.lines().map(margin).max().unwrap_or(0) + 2;
    let mut reparsed = 0;
    while reparsed < MAX_REPARSED {
        let error = Parser::new_from_str(&text).find_map(Result::err);
        let Some((range, replacement)) = error.and_then(|error| repair(&text, &error, indent))
        else {
            break;
        };
        text.to_mut().replace_range(range, &replacement);
        reparsed += text.len();
    }
    text
}

/// The replacement that gets the parser past `error`.
fn repair(text: &str, error: &ScanError, indent: usize) -> Option<(Range<usize>, String)> {
    let at = error.marker().byte_offset()?;
    let (before, after) = text.split_at_checked(at)?;
    let space = |at| Some((at..at, " ".to_owned()));
    let line = before.trim_end_matches([' ', '\t']).len();
    let reindent = || (at - line < indent).then(|| (line..line, " ".repeat(indent)));
    match error.kind() {
        // Both occur only on continuation lines of quoted scalars, where leading blanks are dropped.
        ErrorKind::InvalidQuotedScalarIndent | ErrorKind::TabInIndentation => reindent(),
        ErrorKind::TabInBlockIndentation
            if before[line..].contains('\t') && ends_inside_brackets(&before[..line]) =>
        {
            Some((line..at, " ".repeat(indent)))
        }
        ErrorKind::CommentNotSeparated if after.starts_with('#') && !before.ends_with(' ') => {
            space(at)
        }
        // `[cat, -]`
        ErrorKind::PlainScalarStartsWithDashFlowIndicator if after.starts_with('-') => {
            Some((at..at + 1, "'-'".into()))
        }
        // `*name: value`
        ErrorKind::UnknownAnchor => {
            space(at + after.split_whitespace().next()?.strip_suffix(':')?.len())
        }
        // A block scalar indicator directly below its key.
        ErrorKind::SimpleKeyExpected
            if after.starts_with(['|', '>']) && before.trim_end().ends_with(':') =>
        {
            reindent()
        }
        _ => None,
    }
}

fn ends_inside_brackets(text: &str) -> bool {
    Parser::new_from_str(text)
        .find_map(Result::err)
        .is_some_and(|error| matches!(error.kind(), ErrorKind::UnclosedFlowCollection { .. }))
}
