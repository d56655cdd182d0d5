//! Files of variables for interpolation, such as `.env`. Unlike a service's `env_file`, they have quotes,
//! comments and variables of their own.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use hive_site::yaml::report::Report;

use crate::Surroundings;
use crate::interpolation::{escape_lone_dollars, substitute};

/// The file that Docker Compose reads by default.
pub(crate) const DEFAULT: &str = ".env";
/// Variables that refer to each other can double in size on every line.
const MAX_VALUE_BYTES: usize = 1 << 20;

/// A line that cannot be read. Its text is left out, since it may hold a password.
#[derive(Debug, PartialEq, Eq)]
pub struct Error {
    line: usize,
    cause: &'static str,
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "line {}: {}", self.line, self.cause)
    }
}

impl std::error::Error for Error {}

/// Adds the variables of a file to `variables`. References are looked up in `environment` first.
pub fn read(
    text: &str,
    environment: &dyn Fn(&str) -> Option<String>,
    variables: &mut BTreeMap<String, String>,
) -> Result<(), Error> {
    let text = hive_system::text::without_bom(text).replace("\r\n", "\n");
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let lookup = |name: &str| environment(name).or_else(|| variables.get(name).cloned());
        let (assignment, tail) = statement(rest, &lookup).map_err(|cause| Error {
            line: text[..text.len() - rest.len()].matches('\n').count() + 1,
            cause,
        })?;
        variables.extend(assignment);
        rest = tail.trim_start();
    }
    Ok(())
}

type Assignment = Option<(String, String)>;

/// Reads the comment or assignment at the start of `text`, and returns what follows it.
fn statement<'t>(
    text: &'t str,
    lookup: &dyn Fn(&str) -> Option<String>,
) -> Result<(Assignment, &'t str), &'static str> {
    let line = |text: &'t str| text.split_once('\n').unwrap_or((text, ""));
    if text.starts_with('#') {
        return Ok((None, line(text).1));
    }
    let exported = text
        .strip_prefix("export")
        .filter(|rest| rest.starts_with([' ', '\t']));
    let text = exported.map_or(text, str::trim_start);
    let (name, rest) = text.split_at(text.find(['=', ':', '\n']).unwrap_or(text.len()));
    let name = name.trim_end();
    if name.is_empty()
        || !name
            .chars()
            .all(|c| c.is_alphanumeric() || "_.-[]".contains(c))
    {
        return Err("the name of the variable is invalid");
    }
    let Some(rest) = rest.strip_prefix(['=', ':']) else {
        return Ok((lookup(name).map(|value| (name.to_owned(), value)), rest));
    };
    let rest = rest.trim_start_matches([' ', '\t']);
    let (value, tail) = match rest.chars().next() {
        Some('\'') => quoted(&rest[1..], '\'')?,
        Some('"') => {
            let (value, tail) = quoted(&rest[1..], '"')?;
            (expand(&value, lookup)?, tail)
        }
        _ => {
            let (value, tail) = line(rest);
            (
                expand(value.split(" #").next().unwrap_or(value).trim_end(), lookup)?,
                tail,
            )
        }
    };
    Ok((Some((name.to_owned(), value)), tail))
}

/// Splits at the closing quote and resolves escapes. Within single quotes, only the quote can be escaped.
fn quoted(text: &str, quote: char) -> Result<(String, &str), &'static str> {
    let (mut value, mut characters) = (String::new(), text.chars());
    while let Some(character) = characters.next() {
        if character == quote {
            return Ok((value, characters.as_str()));
        }
        match (character == '\\').then(|| characters.next()).flatten() {
            None => value.push(character),
            Some(escaped) if escaped == quote => value.push(quote),
            Some('$') if quote == '"' => value.push_str("$$"),
            Some(escaped) => match "abfnrtv\\".find(escaped).filter(|_| quote == '"') {
                Some(index) => value.push(char::from(b"\x07\x08\x0c\n\r\t\x0b\\"[index])),
                None => value.extend(['\\', escaped]),
            },
        }
    }
    Err("the quote is not closed")
}

fn expand(value: &str, lookup: &dyn Fn(&str) -> Option<String>) -> Result<String, &'static str> {
    match substitute(&escape_lone_dollars(value), lookup, &mut BTreeSet::new(), 0) {
        Ok(value) if value.len() > MAX_VALUE_BYTES => Err("the value is larger than 1 MiB"),
        Ok(value) => Ok(value),
        Err(_) => Err(
            "a `${...}` is invalid or requires a variable that is not set; single quotes keep it literal",
        ),
    }
}

/// Surroundings that record which variables were looked up in vain.
pub(crate) struct Unset<'a> {
    inner: &'a dyn Surroundings,
    names: RefCell<BTreeSet<String>>,
}

impl<'a> Unset<'a> {
    pub fn record(inner: &'a dyn Surroundings) -> Self {
        Self {
            inner,
            names: RefCell::default(),
        }
    }

    /// Warns if Docker Compose would have set one of them, or taken it from `.env`.
    pub fn warn_of_dotenv(self, report: &mut Report<'_>) {
        let mut names = self.names.into_inner();
        // Setting it would change the volume names and paths of deployed stacks.
        if names.contains("COMPOSE_PROJECT_NAME") {
            report.warn_anywhere(
                "unlike Docker Compose, hive does not set COMPOSE_PROJECT_NAME",
                "set it to the stack's name in the environment or an --env-file",
            );
        }
        if names.is_empty() || self.inner.has_env_files() {
            return;
        }
        let Ok(bytes) = self.inner.read_file(Path::new(DEFAULT)) else {
            return;
        };
        let mut defined = BTreeMap::new();
        // The lines before an invalid one suffice for a hint.
        read(&String::from_utf8_lossy(&bytes), &|_| None, &mut defined).ok();
        names.retain(|name| defined.contains_key(name));
        if !names.is_empty() {
            report.warn_anywhere(
                format!(
                    "{DEFAULT} sets {}, but it is not read by default",
                    Vec::from_iter(names).join(", ")
                ),
                format!(
                    "add `--env-file {}`",
                    self.inner.folder().join(DEFAULT).display()
                ),
            );
        }
    }
}

impl Surroundings for Unset<'_> {
    fn variable(&self, name: &str) -> Option<String> {
        let value = self.inner.variable(name);
        if value.is_none() {
            self.names.borrow_mut().insert(name.to_owned());
        }
        value
    }

    fn read_file(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.inner.read_file(path)
    }

    fn folder(&self) -> PathBuf {
        self.inner.folder()
    }

    fn home(&self) -> Option<PathBuf> {
        self.inner.home()
    }

    fn profiles(&self) -> Option<Vec<String>> {
        self.inner.profiles()
    }

    fn has_env_files(&self) -> bool {
        self.inner.has_env_files()
    }

    fn decrypt(&self, content: Vec<u8>) -> io::Result<Vec<u8>> {
        self.inner.decrypt(content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Result<String, String> {
        let mut variables = BTreeMap::new();
        let environment = |name: &str| (name == "OUTER").then(|| "outer".to_owned());
        read(text, &environment, &mut variables).map_err(|error| error.to_string())?;
        Ok(variables["A"].clone())
    }

    #[test]
    fn quotes_comments_and_variables_are_resolved() {
        for (text, expected) in [
            ("\u{feff}# note\r\nexport A = a b # note\r\n", "a b"),
            ("A=a#b", "a#b"),
            ("A: 5$ $$x $1", "5$ $x $1"),
            ("B=b\nOUTER=inner\nA=${B}-$OUTER-${C:-c}", "b-outer-c"),
            ("A='$B \\n it\\'s' # note", "$B \\n it's"),
            ("A=\"1\n2\\t\\\"\\$B\\\\\\z\"", "1\n2\t\"$B\\\\z"),
            ("A=", ""),
        ] {
            assert_eq!(value(text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn errors_name_the_line_and_quote_nothing() {
        let doubling = format!("A=hunter\n{}", "A=$A$A\n".repeat(40));
        for (text, line) in [
            ("\nA='hunter", 2),
            ("A=1\nmy hunter=2", 2),
            ("A=${hunter", 1),
            (&doubling, 19),
        ] {
            let error = value(text).unwrap_err();
            assert!(
                error.starts_with(&format!("line {line}: ")) && !error.contains("hunter"),
                "{error}"
            );
        }
    }
}
