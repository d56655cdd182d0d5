//! Keeps text from containers, such as logs, from controlling the operator's terminal.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};

const RESET: &str = "\x1b[0m";

/// The length of the sequence that sets colours or styles (SGR, ECMA-48) at the start of `text`.
fn colour_length(text: &str) -> Option<usize> {
    let parameters = text.strip_prefix("\x1b[")?;
    let rest = parameters.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';' || c == ':');
    rest.starts_with('m').then(|| text.len() - rest.len() + 1)
}

/// Shows control characters as escapes, except for tabs, line ends and colours. Colours end with their line.
fn escape(text: &str) -> String {
    let (mut shown, mut rest, mut is_coloured) = (String::new(), text, false);
    while let Some(character) = rest.chars().next() {
        let colour = colour_length(rest);
        let (piece, after) = rest.split_at(colour.unwrap_or(character.len_utf8()));
        match character {
            _ if colour.is_some() => {
                is_coloured = piece != RESET;
                shown += piece;
            }
            '\r' if after.starts_with('\n') => {}
            '\n' if std::mem::take(&mut is_coloured) => shown.extend([RESET, piece]),
            '\n' | '\t' => shown += piece,
            _ if character.is_control() => shown += &format!("\\x{:02x}", u32::from(character)),
            _ => shown += piece,
        }
        rest = after;
    }
    shown + if is_coloured { RESET } else { "" }
}

/// `text` for standard output: escaped if that is a terminal, and otherwise unchanged.
pub fn for_stdout(text: &str) -> Cow<'_, str> {
    match io::stdout().is_terminal() {
        true => escape(text).into(),
        false => text.into(),
    }
}

/// Writes `bytes`: escaped to a terminal, and otherwise unchanged.
pub fn write(mut stream: impl Write + IsTerminal, bytes: &[u8]) -> io::Result<()> {
    match stream.is_terminal() {
        true => stream.write_all(escape(&String::from_utf8_lossy(bytes)).as_bytes()),
        false => stream.write_all(bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tabs_line_ends_and_colours_pass() {
        for (text, shown) in [
            ("a\tb é\r\n", "a\tb é\n"),
            ("\x1b[1;31mred\x1b[0m", "\x1b[1;31mred\x1b[0m"),
            ("\x1b[8mhidden\nnext", "\x1b[8mhidden\x1b[0m\nnext"),
            ("\x1b[8m", "\x1b[8m\x1b[0m"),
            ("\x1b[2Jforged", "\\x1b[2Jforged"),
            ("\x1b[>4;2m", "\\x1b[>4;2m"),
            ("\x1b]52;c;eA==\x07", "\\x1b]52;c;eA==\\x07"),
            ("x\rweb.2 |\x08", "x\\x0dweb.2 |\\x08"),
            ("\u{9b}2J\x7f\x1b", "\\x9b2J\\x7f\\x1b"),
        ] {
            assert_eq!(escape(text), shown);
        }
    }
}
