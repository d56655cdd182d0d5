//! Recognizes passwords in variable and configuration files, by the names that they are assigned to.

use std::collections::BTreeSet;

/// Whether a variable or setting of this name holds a password.
pub fn is_password_name(name: &str) -> bool {
    let name = name.to_uppercase();
    let last = name.rsplit(['_', '-', '.']).next().unwrap_or_default();
    let is_key = last.ends_with("KEY") && last != name && !name.contains("PUBLIC");
    is_key
        || ["PASS", "PW", "PWD", "SALT", "APIKEY"].contains(&last)
        || [
            "PASSWORD",
            "PASSWD",
            "PASSPHRASE",
            "SECRET",
            "TOKEN",
            "SECRET_KEY_BASE",
            "REQUIREPASS",
        ]
        .iter()
        .any(|end| name.ends_with(end))
}

/// Whether the text has a private key in PEM format.
pub fn has_private_key(text: &str) -> bool {
    text.contains("PRIVATE KEY-----")
}

/// The passwords in lines such as `NAME=VALUE` and `NAME: VALUE`, and in URLs.
pub fn passwords(text: &str) -> BTreeSet<&str> {
    fn bare(text: &str) -> &str {
        text.trim_matches([' ', '\t', '"', '\'', ',', ';', '>'])
    }
    fn assigned(line: &str) -> Option<&str> {
        let (name, value) = line.split_once(['=', ':'])?;
        let name = bare(name).rsplit([' ', '"', '\'']).next()?;
        is_password_name(name).then(|| bare(value.split(" #").next().unwrap_or(value)))
    }
    fn in_url(line: &str) -> Option<&str> {
        let authority = line.split_once("://")?.1.split(['/', ' ']).next()?;
        Some(authority.rsplit_once('@')?.0.split_once(':')?.1)
    }
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with(['#', ';']));
    let values = lines
        .flat_map(|line| [assigned(line), in_url(line)])
        .flatten();
    let is_value = |value: &&str| {
        let words = ["", "0", "1", "true", "false", "yes", "no", "null", "none"];
        let is_reference = value.starts_with("${")
            || value.starts_with(['{', '%'])
            || value.starts_with("/run/secrets/");
        let is_variable = (value.strip_prefix('$'))
            .is_some_and(|name| name.chars().all(|c| c.is_ascii_uppercase() || c == '_'));
        !is_reference && !is_variable && !words.contains(&value.to_lowercase().as_str())
    };
    values.filter(is_value).collect()
}

#[cfg(test)]
mod tests {
    use super::passwords;

    #[test]
    fn values_count_and_references_do_not() {
        let text = "export DB_PASS='a' # note\n  - API_KEY=b\n\"secret\": \"c\",\nURL=redis://:d@host/0\n\
            #OLD_TOKEN=e\nPASSWORD=${OTHER}\nPASSWORD_FILE=f\nRANDOM_PASSWORD=yes\nTOKEN=\nkey: g\nSITE=http://h:80/";
        assert_eq!(Vec::from_iter(passwords(text)), ["a", "b", "c", "d"]);
    }
}
