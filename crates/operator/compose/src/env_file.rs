//! Files of environment variables, as docker reads them: no quotes, no substitution.

use std::collections::BTreeMap;

use crate::dotenv;

/// Names with values.
pub(crate) type Variables = Vec<(String, Option<String>)>;

/// Names with values; a name alone takes its value from outside, if there is one.
///
/// # Errors
/// The number of a line and what is wrong with it.
pub(crate) fn read(text: &str) -> Result<Variables, (usize, String)> {
    let mut variables = Vec::new();
    let text = hive_system::text::without_bom(text);
    for (number, line) in text.lines().enumerate() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, value) = match line.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (line.trim_end(), None),
        };
        if name.is_empty() {
            return Err((number + 1, "there is no name before the `=`".into()));
        }
        if name.starts_with("export ") {
            return Err((number + 1, "an `env_file` does not support `export`".into()));
        }
        if name.contains(char::is_whitespace) {
            return Err((number + 1, "the name has a space in it".into()));
        }
        variables.push((name.to_owned(), value));
    }
    Ok(variables)
}

/// The variables to which Docker Compose gives another value, with their line numbers.
pub(crate) fn differences(text: &str) -> Vec<(&str, usize)> {
    let mut resolved = BTreeMap::new();
    // Any value reveals a substitution, and the lines before an invalid one suffice for a warning.
    dotenv::read(text, &|_| Some("set".into()), &mut resolved).ok();
    let lines = hive_system::text::without_bom(text).lines().zip(1..);
    let literal = BTreeMap::from_iter(lines.filter_map(|(line, number)| {
        let (name, value) = line.trim_start().split_once('=')?;
        Some((name, (value, number)))
    }));
    literal
        .into_iter()
        .filter(|(name, (value, _))| resolved.get(*name).is_some_and(|other| other != value))
        .map(|(name, (_, number))| (name, number))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::{differences, read};

    #[test]
    fn differences_from_compose_name_no_part_of_a_value() {
        let text =
            "A='a'\nB=b # c\nC=${D:?}\nD=$$\nE=\"a\nsecret=\"\nF='old'\nF=a#b 5$\r\n#G='g'\nH";
        assert_eq!(
            differences(text),
            [("A", 1), ("B", 2), ("C", 3), ("D", 4), ("E", 5)]
        );
    }

    #[test]
    fn lines_are_taken_as_they_are() {
        let text = "# comment\n A=1\n\nB=\"x\" # y\nC\nD=\n";
        let pair = |name: &str, value: Option<&str>| (name.to_owned(), value.map(str::to_owned));
        let expected = [
            pair("A", Some("1")),
            pair("B", Some("\"x\" # y")),
            pair("C", None),
            pair("D", Some("")),
        ];
        assert_eq!(read(text).unwrap(), expected);
        assert_eq!(read("A=1\n=2").unwrap_err().0, 2);
        assert_eq!(read("export A=1").unwrap_err().0, 1);
    }
}
