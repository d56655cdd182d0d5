//! Reports YAML syntax errors with their likely cause.

use granit_parser::ScanError;

use super::report::{Place, Report};

/// Characters that look like YAML syntax, typically pasted from a web page or typed with an IME.
const LOOKALIKES: [(char, &str); 6] = [
    ('\u{a0}', "no-break space"),
    ('\u{2003}', "em space"),
    ('\u{200b}', "zero-width space"),
    ('\u{202f}', "narrow no-break space"),
    ('\u{3000}', "ideographic space"),
    ('\u{ff1a}', "full-width colon"),
];

pub(super) fn report(error: &ScanError, file: usize, text: &str, report: &mut Report<'_>) {
    let place = Place {
        file,
        line: error.marker().line().max(1),
        column: error.marker().col() + 1,
        length: 1,
    };
    let cause = error.info();
    let help = match lookalike(text, place.line) {
        Some(help) => help,
        None if cause.contains("tab") && text.contains('\t') => {
            "indent this line and the next with spaces instead of tabs".into()
        }
        None if cause.contains("anchor") || cause.contains("alias") => {
            "put a value that starts with `*` or `&` in quotes, or define the anchor first".into()
        }
        None if cause.contains('@') => "put a value that starts with `@` in quotes".into(),
        None => "check the colons, quotes and indentation here".into(),
    };
    report.error(place, format!("not valid YAML: {cause}"), help);
}

/// Names the last lookalike in the first `lines` lines that is used as indentation or after a key.
fn lookalike(text: &str, lines: usize) -> Option<String> {
    let hints = text
        .lines()
        .take(lines)
        .enumerate()
        .filter_map(|(index, line)| {
            let rest = line
                .trim_start_matches([' ', '-'])
                .trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "_-.:".contains(c));
            let (character, name) = LOOKALIKES.iter().find(|(c, _)| rest.starts_with(*c))?;
            Some(format!(
                "replace the {name} (U+{:04X}) at line {}, column {} with its ASCII equivalent",
                u32::from(*character),
                index + 1,
                line.len() - rest.len() + 1
            ))
        });
    hints.last()
}
