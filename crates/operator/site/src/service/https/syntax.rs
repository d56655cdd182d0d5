//! Splits Caddyfile text into its outermost statements, so that hive can check it and add to its blocks.

/// The advice for an [`Unbalanced`] text.
pub(super) const HELP: &str =
    "a block starts with ` {` at the end of a line, and ends with `}` on a line of its own";

/// A line outside all blocks, with the block that it opens.
#[derive(Debug, Default)]
pub(super) struct Statement<'t> {
    /// The tokens before the block.
    pub tokens: Vec<&'t str>,
    /// The offset after the opening brace.
    pub body: Option<usize>,
    /// The first token of each line directly in the block.
    pub children: Vec<&'t str>,
}

impl Statement<'_> {
    pub fn name(&self) -> &str {
        self.tokens.first().copied().unwrap_or_default()
    }
}

/// A mistake that would change the meaning of whatever follows the text.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unbalanced {
    #[error("the `{{` in its line {0} is never closed")]
    Open(usize),
    #[error("the `}}` in its line {0} closes nothing")]
    Close(usize),
    #[error("the quotation in its line {0} never ends")]
    Quote(usize),
}

pub(super) fn statements(text: &str) -> Result<Vec<Statement<'_>>, Unbalanced> {
    let line_of = |offset: usize| 1 + text[..offset].matches('\n').count();
    let mut all: Vec<Statement<'_>> = Vec::new();
    let mut open = Vec::new();
    let mut starts_line = true;
    let mut offset = 0;
    while let Some(first) = text[offset..].chars().next() {
        let rest = &text[offset..];
        if first.is_whitespace() {
            starts_line |= first == '\n';
            offset += first.len_utf8();
            continue;
        }
        if first == '#' {
            offset += rest.find('\n').unwrap_or(rest.len());
            continue;
        }
        if let Some(next) = rest.strip_prefix("\\\n") {
            offset = text.len() - next.len();
            continue;
        }
        let length = token_length(rest).ok_or_else(|| Unbalanced::Quote(line_of(offset)))?;
        let token = &rest[..length];
        // The addresses of a site may continue on the next line after a comma.
        let continues = all.last().is_some_and(|last| {
            last.body.is_none() && last.tokens.last().is_some_and(|token| token.ends_with(','))
        });
        if open.is_empty() && starts_line && !continues {
            all.push(Statement::default());
        }
        if let Some(statement) = all.last_mut() {
            match (token, open.len()) {
                ("}", _) => drop(
                    open.pop()
                        .ok_or_else(|| Unbalanced::Close(line_of(offset)))?,
                ),
                ("{", depth) => {
                    if depth == 0 {
                        statement.body = Some(offset + 1);
                    }
                    open.push(offset);
                }
                (_, 0) => statement.tokens.push(token),
                (_, 1) if starts_line => statement.children.push(token),
                _ => {}
            }
        }
        starts_line = false;
        offset += length;
    }
    match open.last() {
        Some(offset) => Err(Unbalanced::Open(line_of(*offset))),
        None => Ok(all),
    }
}

/// The length of the token at the start of `text`; `None` if its quotation does not end.
fn token_length(text: &str) -> Option<usize> {
    if let Some(rest) = text.strip_prefix('`') {
        return Some(rest.find('`')? + 2);
    }
    if let Some(rest) = text.strip_prefix('"') {
        let mut is_escaped = false;
        let end = rest.bytes().position(|byte| {
            let ends = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            ends
        })?;
        return Some(end + 2);
    }
    let length = text.find(char::is_whitespace).unwrap_or(text.len());
    let (token, rest) = text.split_at(length);
    match token.strip_prefix("<<") {
        Some(marker) if !marker.is_empty() && rest.starts_with(['\r', '\n']) => {
            Some(length + rest.find(marker)? + marker.len())
        }
        _ => Some(length),
    }
}

/// Returns `text` with the lines that `addition` gives for a statement at the start of its block.
pub(super) fn extend_blocks(
    text: &str,
    addition: impl Fn(&Statement<'_>) -> Option<String>,
) -> String {
    let mut result = text.to_owned();
    // Unbalanced text has been reported.
    for statement in statements(text).unwrap_or_default().iter().rev() {
        if let Some((offset, lines)) = statement.body.zip(addition(statement)) {
            result.insert_str(offset, &format!("\n{lines}"));
        }
    }
    result
}

/// The addresses of a site block; none for a snippet, a named route or an import.
pub(super) fn addresses<'t>(statement: &Statement<'t>) -> Vec<&'t str> {
    if statement.body.is_none() || statement.name().starts_with(['(', '&']) {
        return Vec::new();
    }
    let tokens = statement.tokens.iter();
    tokens.map(|token| token.trim_matches([',', '"'])).collect()
}

/// Whether Caddy serves a site address over TLS.
pub(super) fn is_https(address: &str) -> bool {
    address.starts_with("https://")
        || address.ends_with(":443")
        || !(address.starts_with("http://") || address.starts_with(':') || address.ends_with(":80"))
}
