//! Finds shell syntax in a command that runs without a shell.

/// Names the first construct that a shell would interpret, without quoting the command.
pub(super) fn find(command: &str) -> Option<&'static str> {
    let text = mask_quoted(command.trim());
    let (name, _) = text.split_once('=').unwrap_or_default();
    if name.starts_with(|c: char| c.is_ascii_uppercase())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    {
        return Some("a variable assignment");
    }
    let starts_name = |c: char| c.is_ascii_alphabetic() || "_{(".contains(c);
    if text
        .split('$')
        .skip(1)
        .any(|rest| rest.starts_with(starts_name))
    {
        return Some("a `$` substitution");
    }
    for word in text.split_whitespace() {
        // The value of an option is often a pattern or a URL.
        let is_plain = !word.starts_with('-') && !word.contains('=');
        if word.ends_with(';') || is_plain && word.contains(['&', '|', ';', '<', '>', '`']) {
            return Some("a shell operator");
        }
        if is_plain && word.contains("/*") {
            return Some("a wildcard");
        }
    }
    if text.contains('\\') {
        return Some("a backslash at the end of a line");
    }
    let mut later = text.lines().skip(1).map(str::trim);
    later
        .any(|line| !line.is_empty() && !line.starts_with('-'))
        .then_some("several lines")
}

/// Replaces quotes, and the characters that they or a backslash protect, with dots.
fn mask_quoted(command: &str) -> String {
    // In `sh -c "echo $A"`, that shell expands the variable.
    let has_shell = command.contains("sh -");
    let (mut text, mut quote, mut characters) = (String::new(), None, command.chars());
    while let Some(character) = characters.next() {
        text.push(match (quote, character) {
            (None | Some('"'), '\\') => match (quote, characters.next()) {
                (None, Some('\n')) => '\\',
                _ => '.',
            },
            (None, '"' | '\'') | (Some('"'), '"') | (Some('\''), '\'') => {
                quote = quote.xor(Some(character));
                '.'
            }
            (Some('"'), '$' | '{' | '(' | 'A'..='Z') if !has_shell => character,
            (Some(_), _) => '.',
            (None, _) => character,
        });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::find;

    #[test]
    fn only_unprotected_syntax_is_found() {
        for command in [
            "a && b",
            "a|b",
            "a -x; b",
            "a 2>b",
            "a `b`",
            "a --url=$URL",
            "a \"${URL}\"",
            "MODE=live a",
            "rm /tmp/*",
            "a\nb\n",
            "a \\\n -b",
        ] {
            assert!(find(command).is_some(), "{command}");
        }
        for command in [
            "sh -c 'a && b\nc $D'",
            "bash -ec \"a \\\" $B | c\"",
            "find -exec a {} \\;",
            "env A=b c '$D'",
            "a --exclude=^/(b|c)($|/) http://d?e=f&g",
            "a\n  --b\n\n  --c\n",
            "",
        ] {
            assert_eq!(find(command), None, "{command}");
        }
    }
}
